//! Installed plugins as [`Providers`]: translates between the types of the sandbox and those of this crate.

mod details;
mod records;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use portolan_dns::{
    AttributeSchemas, AttributeValue, Attributes, Caps, Change, ConnectError, Details, DnsProvider,
    DomainName, Features, InvalidValue, Line, LineCode, LineMap, Masking, Outcome, PerItem,
    ProviderError, Providers, RecordData, RecordKey, RecordPage, RecordSet, RecordType,
    RecordValue, Recorder, Serving, SetId, UnsealedBinding, Zone, ZoneName, ZonePage,
};
use portolan_quota::QuotaAccount;
use portolan_sandbox::{
    self as sandbox, Absence, BindingError, CallError, CnameSupport, DnsPlugin, Grants, HostGrant,
    Plugin, Plugins, Tape,
};
use portolan_types::{Message, ToMessage, message};
use serde_json::Value;
use tokio::sync::watch;

use self::details::of_sets::{from_facts, from_value, to_value};
use self::records::parse_all;

/// The size limit of the HTTP exchanges that are recorded during a provider test. Bytes.
const RECORDED_BYTES: usize = 8 << 20;

/// Provides the installed plugins as DNS providers.
pub struct PluginProviders(pub Plugins);

#[async_trait]
impl Providers for PluginProviders {
    fn connect(&self, unsealed: UnsealedBinding) -> Result<Arc<dyn DnsProvider>, ConnectError> {
        let name = &unsealed.plugin;
        let plugin = find(&self.0, name)?;
        connect_to(&plugin, unsealed)
    }

    fn connect_recorded(
        &self,
        unsealed: UnsealedBinding,
    ) -> Result<(Arc<dyn DnsProvider>, Recorder), ConnectError> {
        let name = &unsealed.plugin;
        let plugin = find(&self.0, name)?;
        let tape = Arc::new(Tape::of_bytes(RECORDED_BYTES));
        let provider = connect_with(&plugin, unsealed, Some(Arc::clone(&tape)))?;
        let exchanges = move || {
            let all = Some(tape.exchanges()).filter(|it| !it.is_empty() && !tape.is_full())?;
            serde_json::to_value(all).ok()
        };
        Ok((provider, Box::new(exchanges)))
    }

    async fn prepare(&self, plugin: &str) {
        self.0.prepare(plugin).await;
    }

    async fn credentials_fault(&self, plugin: &str, rotating: Value) -> Option<Message> {
        let rotating = serde_json::from_value(rotating).ok()?;
        self.0.get(plugin)?.credentials_fault(&rotating).await
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.0.changes()
    }
}

/// Connects a provider binding to the given version of its plugin, which need not be the active version.
///
/// # Errors
/// If the binding does not match the plugin. The error names the field.
pub fn connect_to(
    plugin: &Plugin,
    unsealed: UnsealedBinding,
) -> Result<Arc<dyn DnsProvider>, ConnectError> {
    connect_with(plugin, unsealed, None)
}

fn connect_with(
    plugin: &Plugin,
    unsealed: UnsealedBinding,
    tape: Option<Arc<Tape>>,
) -> Result<Arc<dyn DnsProvider>, ConnectError> {
    let UnsealedBinding {
        binding,
        plugin: name,
        settings,
        credentials,
        hosts,
        calls_per_second,
        access,
    } = unsealed;
    let declared: Vec<&str> = plugin
        .manifest()
        .credentials
        .iter()
        .filter(|ask| ask.token.is_none())
        .map(|ask| ask.name.as_str())
        .collect();
    if let Some(unknown) = credentials.keys().find(|given| !declared.contains(&given.as_str())) {
        let known = match declared.as_slice() {
            [] => message!("dns-it-uses-none", "it uses none"),
            names => message!("dns-it-uses", "it uses {names}", names = names.join(", ")),
        };
        return Err(refuse(
            format!("credentials.{unknown}"),
            message!(
                "dns-plugin-uses-no-credential-name",
                "the plugin {name} uses no credential of this name; {known}"
            ),
        ));
    }
    let grants = Arc::new(Grants {
        binding: binding.to_string(),
        hosts: granted(hosts)?,
        credentials,
        settings,
        requests_per_second: calls_per_second,
        access: serde_json::from_value(access.fields.into())
            .map_err(|error| refuse(String::new(), error.to_message()))?,
        proxy_login: access.proxy_login,
        client_key: access.client_key,
        tape,
    });
    let reachable = plugin.check_access(&grants);
    reachable.map_err(|error| refuse(error.at, error.reason))?;
    plugin.check(&grants).map_err(|error| match error {
        BindingError::Settings { path, reason } => {
            refuse(format!("settings{}", path.trim().replace('/', ".")), reason)
        }
        BindingError::MissingCredential { name: credential, description } => refuse(
            format!("credentials.{credential}"),
            match description.as_str() {
                "" => message!("dns-is-missing-2", "{name} needs {credential}"),
                _ => message!(
                    "dns-is-missing",
                    "{name} needs {credential}",
                    description = description
                ),
            },
        ),
    })?;
    let codes = &plugin.manifest().lines;
    let wrong_lines = |why: Message| {
        let message = message!(
            "dns-lines-manifest-plugin",
            "`lines` in the manifest of the plugin {name}: {why}"
        );
        refuse("plugin".to_owned(), message)
    };
    let attributes = attribute_schemas(plugin).map_err(|why| {
        refuse(
            "plugin".to_owned(),
            message!(
                "dns-attributes-manifest",
                "`attributes` in the manifest of the plugin {name}: {why}"
            ),
        )
    })?;
    let serving = plugin.manifest().name_servers_for(&grants.settings).map(|it| Serving {
        lag: Duration::from_secs(it.lag_seconds.into()),
        may_pick: it.may_pick,
    });
    let serving = serving.unwrap_or_default();
    if let Some(provider) = records::connect(plugin, &grants, &attributes, serving) {
        return match codes.is_empty() {
            true => Ok(provider),
            false => Err(wrong_lines(message!(
                "dns-only-world-provider",
                "only the world `dns-provider` has it"
            ))),
        };
    }
    Ok(Arc::new(PluginProvider {
        plugin: plugin.dns(grants),
        line_map: LineMap::new(codes).map_err(|why| wrong_lines(why.0))?,
        cname: plugin.manifest().cname.clone(),
        serving,
        attributes,
    }))
}

fn attribute_schemas(plugin: &Plugin) -> Result<AttributeSchemas, Message> {
    let declared = plugin.manifest().attributes.clone();
    let names =
        Attributes::from_iter(declared.keys().map(|it| (it.clone(), AttributeValue::Unmanaged)));
    names.check().map_err(|error| error.message)?;
    serde_json::from_value(declared.into()).map_err(|error| error.to_message())
}

/// Converts the hosts that a provider's plugin may contact from JSON to the sandbox's type.
fn granted(hosts: Vec<Value>) -> Result<Vec<HostGrant>, ConnectError> {
    let hosts = hosts.into_iter().enumerate().map(|(index, host)| {
        serde_json::from_value(host)
            .map_err(|error| refuse(format!("hosts[{index}]"), error.to_message()))
    });
    hosts.collect()
}

fn refuse(at: String, message: Message) -> ConnectError {
    ConnectError::Refused { at, message }
}

/// The running version of a plugin, or an error that explains why there is none.
fn find(plugins: &Plugins, name: &str) -> Result<Plugin, ConnectError> {
    let reason = match plugins.find(name) {
        Ok(plugin) => return Ok(plugin),
        Err(Absence::Compiling { seconds }) => {
            return Err(ConnectError::Compiling { plugin: name.to_owned(), seconds });
        }
        Err(Absence::Awaited) => return Err(ConnectError::Awaited { plugin: name.to_owned() }),
        Err(Absence::Broken(error)) => {
            message!("dns-plugin-not-run", "the plugin {name} does not run: {error}")
        }
        Err(Absence::Unknown) => {
            let known = plugins.list();
            let names: Vec<&str> = known.iter().map(|status| status.name.as_str()).collect();
            let names = match names.is_empty() {
                true => "none".to_owned(),
                false => names.join(", "),
            };
            message!(
                "dns-no-plugin-member-install-portolan",
                "there is no plugin {name} on this member (there is: {names}); install it with `portolan \
                 plugin install`, or put its .wasm file into the plugin directory"
            )
        }
    };
    Err(refuse("plugin".to_owned(), reason))
}

/// A DNS provider that is implemented by a plugin, called with the settings of one configured account.
#[derive(Clone)]
struct PluginProvider {
    plugin: DnsPlugin,
    line_map: LineMap,
    cname: Vec<CnameSupport>,
    serving: Serving,
    attributes: AttributeSchemas,
}

#[async_trait]
impl DnsProvider for PluginProvider {
    fn charged_to(&self, account: Arc<QuotaAccount>) -> Option<Arc<dyn DnsProvider>> {
        Some(Arc::new(Self { plugin: self.plugin.charged_to(account), ..self.clone() }))
    }

    fn line_map(&self) -> LineMap {
        self.line_map.clone()
    }

    async fn describe(&self) -> Result<Caps, ProviderError> {
        caps(
            self.plugin.describe().await.map_err(reading)?,
            &self.cname,
            &self.attributes,
            self.serving,
        )
    }

    async fn validate(&self) -> Result<(), ProviderError> {
        self.describe().await.map(drop)
    }

    async fn zones(&self, cursor: Option<&str>) -> Result<ZonePage, ProviderError> {
        let page = self.plugin.zones(cursor).await.map_err(reading)?;
        let zones = page.zones.into_iter().map(|zone| {
            let name = ZoneName::parse(&zone.name).map_err(nonsense)?;
            Ok(Zone { name, min_ttl: zone.min_ttl })
        });
        Ok(ZonePage { zones: zones.collect::<Result<_, _>>()?, next: page.next })
    }

    async fn lines(&self, zone: &ZoneName) -> Result<Vec<Line>, ProviderError> {
        let lines = self.plugin.lines(zone.as_str()).await.map_err(reading)?;
        let mut lines = lines
            .into_iter()
            .map(|line| {
                let code = LineCode::parse(&line.code).map_err(nonsense)?;
                Ok(Line { code, label: line.label })
            })
            .collect::<Result<_, ProviderError>>()?;
        self.line_map.add_lines(&mut lines);
        Ok(lines)
    }

    async fn read(
        &self,
        zone: &ZoneName,
        name: Option<&DomainName>,
        cursor: Option<&str>,
    ) -> Result<RecordPage, ProviderError> {
        let name = name.map(DomainName::as_str);
        let page = self.plugin.read(zone.as_str(), name, cursor).await;
        let sandbox::Read { page, masking } = page.map_err(reading)?;
        let masking = masking_of(masking, page.sets.iter().map(|it| &*it.key.name), name);
        let read = page.sets.len();
        // A record set whose key cannot be parsed is only counted, as `foreign`. It cannot be Portolan's, because
        // Portolan never writes such a key.
        let sets: Vec<RecordSet> =
            page.sets.into_iter().filter_map(|set| from_plugin(set).ok()).collect();
        Ok(RecordPage {
            foreign: read - sets.len(),
            sets,
            masking,
            total: page.total,
            next: page.next,
        })
    }

    async fn normalize(
        &self,
        zone: &ZoneName,
        desired: &[RecordSet],
    ) -> Result<PerItem<RecordSet>, ProviderError> {
        let sets: Vec<sandbox::RecordSet> = desired.iter().map(to_plugin).collect();
        let answers = self.plugin.normalize(zone.as_str(), &sets).await;
        let answers = answers.map_err(reading)?.into_iter();
        let sets = answers.map(|it| from_plugin(it.map_err(provider_error)?).map_err(nonsense));
        Ok(sets.collect())
    }

    async fn apply(
        &self,
        zone: &ZoneName,
        changes: &[Change],
    ) -> Result<PerItem<Outcome>, ProviderError> {
        let asked: Vec<sandbox::Change> = changes
            .iter()
            .map(|change| sandbox::Change {
                key: key_to_plugin(&change.key),
                before: change.before.as_ref().map(to_plugin),
                after: change.after.as_ref().map(to_plugin),
            })
            .collect();
        let results = self.plugin.apply(zone.as_str(), &asked).await;
        let results = results.map_err(writing)?.into_iter();
        let outcome = |outcome| match outcome {
            sandbox::Outcome::Applied => Outcome::Applied,
            sandbox::Outcome::Already => Outcome::Already,
            sandbox::Outcome::Stale => Outcome::Stale,
        };
        let results = results.map(|it| it.map(outcome).map_err(provider_error));
        Ok(results.collect())
    }
}

/// What masking may have hidden from a page that lists the names `listed`, and was asked for the name `asked`.
fn masking_of<'a>(
    masking: Option<sandbox::Masking>,
    listed: impl Iterator<Item = &'a str>,
    asked: Option<&'a str>,
) -> Option<Masking> {
    masking.map(|it| {
        Masking::new(it.reason, listed, asked.filter(|_| it.hides_name)).by(it.credentials)
    })
}

/// Converts the error of a read-only plugin call. Such a call can always be repeated.
fn reading(error: CallError) -> ProviderError {
    match error {
        CallError::Provider { error, .. } => provider_error(error),
        CallError::Binding { error, .. } => ProviderError::Invalid(error.to_message()),
        other => ProviderError::Transient(other.to_message()),
    }
}

/// Converts the error of a plugin call that writes. If the change may have been made, the result is `UnknownOutcome`.
fn writing(error: CallError) -> ProviderError {
    match error.may_have_acted() && error.provider().is_none() {
        true => ProviderError::UnknownOutcome(error.to_message()),
        false => reading(error),
    }
}

fn nonsense(reason: impl ToMessage) -> ProviderError {
    ProviderError::Transient(message!(
        "dns-plugin-returned-invalid-result",
        "the plugin returned an invalid result: {reason}"
    ))
}

fn provider_error(error: sandbox::ProviderError) -> ProviderError {
    use sandbox::ProviderError as Theirs;
    match error {
        Theirs::Auth(text) => ProviderError::Auth(text),
        Theirs::Denied(text) => ProviderError::Denied(text),
        Theirs::NotFound(text) => ProviderError::NotFound(text),
        Theirs::Conflict(text) => ProviderError::Conflict(text),
        Theirs::Invalid(text) => ProviderError::Invalid(text),
        Theirs::Quota(text) => ProviderError::Quota(text),
        Theirs::Throttled { message, retry_after } => {
            ProviderError::Throttled { message, retry_after }
        }
        Theirs::Transient(text) => ProviderError::Transient(text),
        Theirs::Unsupported(text) => ProviderError::Unsupported(text),
        Theirs::UnknownOutcome(text) => ProviderError::UnknownOutcome(text),
    }
}

fn caps(
    caps: sandbox::Caps,
    cname: &[CnameSupport],
    attributes: &AttributeSchemas,
    serving: Serving,
) -> Result<Caps, ProviderError> {
    let has = |feature| caps.features.contains(feature);
    Ok(Caps {
        features: Features {
            lines: has(sandbox::Features::LINES),
            weights: has(sandbox::Features::WEIGHTS),
            disable: has(sandbox::Features::DISABLE),
            comment: has(sandbox::Features::COMMENT),
            atomic_zone: has(sandbox::Features::ATOMIC_ZONE),
            atomic_rrset: has(sandbox::Features::ATOMIC_RRSET),
            needs_default_line: has(sandbox::Features::NEEDS_DEFAULT_LINE),
            cname_per_line: cname.contains(&CnameSupport::PerLine),
            atomic_cname: cname.contains(&CnameSupport::Atomic)
                || has(sandbox::Features::ATOMIC_ZONE),
        },
        record_types: parse_all(&caps.record_types, RecordType::parse)?,
        max_values: caps.max_values,
        attributes: attributes.clone(),
        changes_per_call: caps.changes_per_call,
        settle: Duration::from_millis(caps.settle_ms.into()),
        serving,
    })
}

fn from_plugin(set: sandbox::RecordSet) -> Result<RecordSet, InvalidValue> {
    let key = RecordKey {
        name: DomainName::parse_plain(&set.key.name)?,
        rtype: RecordType::parse(&set.key.rtype)?,
        line: LineCode::parse(&set.key.line)?,
        set_id: SetId::parse(&set.key.set_id)?,
    };
    let values = set.values.into_iter().map(|value| RecordValue {
        content: value.content,
        weight: value.weight,
        enabled: value.enabled,
    });
    let mut details = Details { facts: from_facts(set.facts), ..Details::default() };
    for it in set.attributes {
        details.attributes.entry(it.content).or_default().0.insert(it.name, from_value(it.value));
    }
    Ok(RecordSet {
        key,
        data: RecordData { ttl: set.ttl, values: values.collect() },
        comment: set.comment,
        handle: set.handle,
        extras: set.extras,
        details: details.boxed(),
    })
}

fn to_plugin(set: &RecordSet) -> sandbox::RecordSet {
    let values = set.data.values.iter().map(|value| sandbox::RecordValue {
        content: value.content.clone(),
        weight: value.weight,
        enabled: value.enabled,
    });
    let attributes = set.data.values.iter().flat_map(|RecordValue { content, .. }| {
        set.attributes(content).0.iter().filter_map(|(name, value)| {
            Some(sandbox::Attribute {
                content: content.clone(),
                name: name.clone(),
                value: to_value(value)?,
            })
        })
    });
    sandbox::RecordSet {
        key: key_to_plugin(&set.key),
        ttl: set.data.ttl,
        values: values.collect(),
        comment: set.comment.clone(),
        handle: set.handle.clone(),
        extras: set.extras.clone(),
        attributes: attributes.collect(),
        facts: sandbox::Facts::NONE,
    }
}

fn key_to_plugin(key: &RecordKey) -> sandbox::RecordKey {
    sandbox::RecordKey {
        name: key.name.to_string(),
        rtype: key.rtype.to_string(),
        line: key.line.to_string(),
        set_id: key.set_id.to_string(),
    }
}
