//! Provider bindings (DNS accounts), as operators configure and see them.

mod access;
mod check;
mod conformance;
mod credentials;
mod served;
mod signed;
mod trial;

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::sync::Arc;

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::Space;
use portolan_consensus::documents::Stored;
use portolan_dns::{BindingName, DnsProvider, ProviderError, ZoneName};
use portolan_plugins::Adopter;
use portolan_sandbox::{Access, BindingLimits, HostGrant, Proxy, RotatingCredentials};
use portolan_steering_store::{
    Binding, SteeringError, SteeringStore, binding_name, delete_if, keys, put_if, revision_of,
    zone_name,
};
use portolan_types::{Revision, message};
use portolan_verify::VerifySettings;
use schemars::JsonSchema;
use secrecy::SecretString;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use self::access::check_access;
pub use self::access::{GRANT_FIELDS, changed_grant};
pub use self::check::AccountZones;
use self::credentials::{SET, seal_client_key, seal_credentials, seal_proxy_login};
use self::served::{check_zones, claim_zone, release_zone};
use super::input;
use crate::connections::Connections;

/// A DNS provider binding, as a request gives it.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BindingSpec {
    /// The provider's name. Optional; it is accepted so that a response can be sent back unchanged.
    #[serde(default)]
    name: Option<BindingName>,
    plugin: String,
    #[serde(default)]
    settings: Map<String, Value>,
    /// The credentials, by name. If left out, the stored credentials are kept.
    #[serde(default)]
    #[schemars(with = "Option<BTreeMap<String, String>>")]
    credentials: Option<BTreeMap<String, SecretString>>,
    #[serde(default)]
    hosts: Vec<HostGrant>,
    #[serde(default)]
    zones: Vec<ZoneName>,
    /// How many calls may be sent to the provider per second. Defaults to the rate in the members' configuration.
    #[serde(default)]
    calls_per_second: Option<NonZeroU32>,
    /// How the provider's zones are verified at their name servers.
    #[serde(default)]
    verify: Option<VerifySettings>,
    /// The proxy for all of the provider's HTTP requests and DNS messages.
    #[serde(default)]
    proxy: Option<Proxy>,
    /// `USER:PASSWORD` for the proxy. The word `set` keeps the stored login.
    #[serde(default)]
    #[schemars(with = "Option<String>")]
    proxy_login: Option<SecretString>,
    /// The certificate authorities to trust for the provider's hosts, instead of the default ones, in PEM.
    #[serde(default)]
    ca: Option<String>,
    /// The TLS client certificate for the provider's hosts, followed by its chain, in PEM.
    #[serde(default)]
    client_certificate: Option<String>,
    /// The private key of the client certificate, in PEM. The word `set` keeps the stored key.
    #[serde(default)]
    #[schemars(with = "Option<String>")]
    client_key: Option<SecretString>,
    /// This provider's own limits for each plugin call.
    #[serde(default)]
    limits: Option<BindingLimits>,
    /// The credentials that each member reads from a file of its own.
    #[serde(default)]
    rotating_credentials: Option<RotatingCredentials>,
}

/// A DNS provider binding as responses show it, without its secrets.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct BindingView {
    /// The provider's name.
    pub name: BindingName,
    /// The plugin's name.
    pub plugin: String,
    /// The plugin's settings, as a JSON object.
    pub settings: Map<String, Value>,
    /// The names of the provider's credentials, each with the word `set` in place of the value.
    pub credentials: BTreeMap<String, String>,
    /// The hosts to which the plugin may send requests.
    pub hosts: Vec<HostGrant>,
    /// The zones that the provider serves.
    pub zones: Vec<ZoneName>,
    /// How many calls may be sent per second, if it differs from the members' configuration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub calls_per_second: Option<NonZeroU32>,
    /// How the provider's zones are verified, if that differs from the defaults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verify: Option<VerifySettings>,
    /// How to connect to the provider's API.
    #[serde(flatten)]
    pub access: Access,
    /// The placeholder `set`, shown instead of the secret login for the proxy. `None` if no login is stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxy_login: Option<String>,
    /// The word `set`, if the key of a client certificate is stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_key: Option<String>,
    /// The document's revision, for `ETag` and `If-Match`.
    #[serde(skip)]
    pub revision: Revision,
}

impl BindingView {
    fn new(name: BindingName, stored: Stored<Binding>) -> Self {
        let binding = stored.document;
        let credentials = binding.credentials.into_keys();
        Self {
            name,
            plugin: binding.plugin,
            settings: binding.settings,
            credentials: credentials.map(|name| (name, SET.to_owned())).collect(),
            hosts: binding.hosts,
            zones: binding.zones,
            calls_per_second: binding.calls_per_second,
            verify: Some(binding.verify).filter(|it| !it.is_default()),
            access: binding.access,
            proxy_login: binding.proxy_login.map(|_| SET.to_owned()),
            client_key: binding.client_key.map(|_| SET.to_owned()),
            revision: stored.modified,
        }
    }
}

/// The catalogue's operations on provider bindings.
pub struct Bindings {
    pub(super) store: SteeringStore,
    pub(super) connections: Arc<Connections>,
    pub(super) adopter: Adopter,
}

impl Bindings {
    /// All provider bindings (configured DNS accounts), by name.
    pub async fn list(&self) -> Result<Vec<BindingView>, SteeringError> {
        let stored = self.store.load_bindings(Linearizable).await?;
        let views = stored.into_iter().map(|(name, it)| BindingView::new(name, it));
        Ok(views.collect())
    }

    /// Returns the provider binding with this name.
    pub async fn get(&self, name: &str) -> Result<BindingView, SteeringError> {
        let name = binding_name(name)?;
        let stored = self.store.load_binding(&name, Linearizable).await?;
        let stored = stored.ok_or_else(|| no_binding(&name))?;
        Ok(BindingView::new(name, stored))
    }

    /// Parses a zone name, and finds the provider that serves the zone with this plugin, if any.
    pub async fn serving(
        &self,
        zone: &str,
        plugin: &str,
    ) -> Result<(ZoneName, Option<BindingName>), SteeringError> {
        let zone = zone_name(zone)?;
        let mut all = self.list().await?.into_iter();
        let serving = all.find(|it| it.plugin == plugin && it.zones.contains(&zone));
        Ok((zone, serving.map(|it| it.name)))
    }

    /// Creates or replaces a provider binding, as `PUT` does. Omitted fields get their defaults, except that omitted
    /// credentials are kept. A credential with the value `set` is kept too.
    ///
    /// `revision` is the revision that the binding must have ([`Revision::ZERO`]: it must not exist). `force` is needed
    /// to give up zones that still have records, unless another provider has them all.
    pub async fn put(
        &self,
        name: &str,
        body: Value,
        revision: Option<Revision>,
        force: bool,
    ) -> Result<BindingView, SteeringError> {
        let name = binding_name(name)?;
        // Parse the body again on each retry, because the parsed form holds secrets, which are not cloned.
        self.change(&name, revision, |current| async {
            self.replace(&name, current, input::parse(body.clone())?, force).await
        })
        .await
    }

    /// Changes the configuration of a DNS provider account with a JSON merge patch (RFC 7396). `null` removes a field
    /// or a credential.
    pub async fn patch(
        &self,
        name: &str,
        patch: Value,
        revision: Option<Revision>,
        force: bool,
    ) -> Result<BindingView, SteeringError> {
        let name = binding_name(name)?;
        input::check_patch(&patch)?;
        self.change(&name, revision, |current| async {
            let stored = current.clone().ok_or_else(|| no_binding(&name))?;
            let view = BindingView::new(name.clone(), stored);
            let document = view.patched(&patch)?;
            self.replace(&name, current, input::parse(document)?, force).await
        })
        .await
    }

    /// Adds a zone that has no provider yet to a provider binding (a configured DNS account).
    pub async fn add_zone(&self, name: &BindingName, zone: &ZoneName) -> Result<(), SteeringError> {
        self.change(name, None, |current| async {
            let stored = current.clone().ok_or_else(|| no_binding(name))?;
            match self.store.serving(zone, Stale).await? {
                Some((serving, _)) if serving == *name => return Ok(()),
                Some((other, _)) => {
                    let reason = message!(
                        "dns-provider-just-begun-serve",
                        "the provider {other} has just begun to serve {zone}"
                    );
                    return Err(SteeringError::Conflict(reason));
                }
                None => {}
            }
            let mut view = BindingView::new(name.clone(), stored);
            view.zones.push(zone.clone());
            let spec = input::parse(serde_json::json!(view))?;
            self.replace(name, current, spec, false).await.map(drop)
        })
        .await
    }

    /// Deletes a provider binding (a configured DNS account). This needs `force` as long as one of its zones has
    /// desired or owned records, unless another provider has them all. The records stay at its provider as they are.
    pub async fn delete(
        &self,
        name: &str,
        revision: Option<Revision>,
        force: bool,
    ) -> Result<(), SteeringError> {
        let name = binding_name(name)?;
        self.change(&name, revision, |current| async {
            let stored = current.ok_or_else(|| no_binding(&name))?;
            let key = keys::binding(&name);
            let mut txn =
                delete_if(key, stored.modified).delete(Space::Steering, keys::delay(&name));
            for zone in &stored.document.zones {
                txn = release_zone(&self.store, txn, &name, zone, force).await?;
            }
            self.store.commit(txn).await?;
            self.store
                .member
                .side_effect(|| tracing::info!(binding = %name, force, "provider binding deleted"));
            Ok(())
        })
        .await
    }

    /// Runs a read-modify-write of a binding's document through
    /// [`Documents::change`](portolan_consensus::documents::Documents::change).
    async fn change<T, A: Future<Output = Result<T, SteeringError>>>(
        &self,
        name: &BindingName,
        expected: Option<Revision>,
        decide: impl Fn(Option<Stored<Binding>>) -> A,
    ) -> Result<T, SteeringError> {
        self.store
            .change(
                &keys::binding(name),
                &message!("dns-provider-name", "provider {name}"),
                expected,
                decide,
            )
            .await
    }

    async fn replace(
        &self,
        name: &BindingName,
        current: Option<Stored<Binding>>,
        spec: BindingSpec,
        force: bool,
    ) -> Result<BindingView, SteeringError> {
        input::check_name("name", spec.name.as_ref(), name)?;
        check_zones(&spec.zones)?;
        let guard = revision_of(&current);
        let created = current.as_ref().map(|stored| stored.created);
        let before = current.map(|stored| stored.document);
        let binding = Binding {
            credentials: seal_credentials(&self.store, name, before.as_ref(), &spec)?,
            proxy_login: seal_proxy_login(&self.store, name, before.as_ref(), &spec)?,
            client_key: seal_client_key(&self.store, name, before.as_ref(), &spec)?,
            access: Access {
                proxy: spec.proxy,
                ca: spec.ca,
                client_certificate: spec.client_certificate,
                limits: spec.limits.unwrap_or_default(),
                rotating_credentials: spec.rotating_credentials,
            },
            plugin: spec.plugin,
            settings: spec.settings,
            hosts: spec.hosts,
            zones: spec.zones,
            calls_per_second: spec.calls_per_second,
            verify: spec.verify.unwrap_or_default(),
        };
        binding.verify.check()?;
        self.connections.providers.prepare(&binding.plugin).await;
        self.check_signed_zones(&binding).await?;
        let is_local = !self.validate(name, &binding).await?.is_remote();
        check_access(&binding, is_local)?;

        let key = keys::binding(name);
        let mut txn = put_if(key, guard, &binding);
        let old: BTreeSet<&ZoneName> = before.iter().flat_map(|before| &before.zones).collect();
        for (index, zone) in binding.zones.iter().enumerate() {
            if !old.contains(zone) {
                txn = claim_zone(&self.store, txn, name, zone, index).await?;
            }
        }
        for zone in &old - &binding.zones.iter().collect() {
            txn = release_zone(&self.store, txn, name, zone, force).await?;
        }
        // Call `check_beside`, which checks the zones' other providers, only after the zones are added to the
        // transaction. Adding them guards their revisions. The commit then fails if a zone gains another provider after
        // the check.
        self.check_beside(name, &binding, is_local).await?;
        let refusal = |reason| SteeringError::invalid("plugin", reason);
        self.adopter.adopt(&binding.plugin, &format!("the provider {name}"), refusal).await?;
        let revision = self.store.commit(txn).await?;
        self.store.member.side_effect(
            || tracing::info!(binding = %name, plugin = %binding.plugin, "provider binding set"),
        );
        let stored =
            Stored { document: binding, created: created.unwrap_or(revision), modified: revision };
        Ok(BindingView::new(name.clone(), stored))
    }

    /// Refuses to configure the embedded DNS server as a provider twice for the same zone. Both providers would write
    /// the same records.
    async fn check_beside(
        &self,
        name: &BindingName,
        binding: &Binding,
        is_local: bool,
    ) -> Result<(), SteeringError> {
        if !is_local {
            return Ok(());
        }
        for (other, stored) in self.store.load_bindings(Stale).await? {
            let is_shared = |zone: &ZoneName| stored.document.zones.contains(zone);
            if other != *name
                && stored.document.plugin == binding.plugin
                && let Some(index) = binding.zones.iter().position(is_shared)
            {
                let message = message!(
                    "dns-served-provider-already-same-embedded",
                    "{zones} is served by the provider {other} already, which is the same embedded DNS server",
                    zones = binding.zones[index]
                );
                return Err(SteeringError::invalid(format!("zones[{index}]"), message));
            }
        }
        Ok(())
    }

    /// Checks that the plugin exists and accepts the provider's configuration.
    async fn validate(
        &self,
        name: &BindingName,
        binding: &Binding,
    ) -> Result<Arc<dyn DnsProvider>, SteeringError> {
        let unsealed = self.store.unseal(name, binding)?;
        let provider = self.connections.providers.connect(unsealed)?;
        provider.validate().await.map_err(|error| match error {
            ProviderError::Invalid(message) | ProviderError::Unsupported(message) => {
                SteeringError::invalid("settings", message)
            }
            error => SteeringError::Provider { binding: name.clone(), call: "validate", error },
        })?;
        Ok(provider)
    }
}

fn no_binding(name: &BindingName) -> SteeringError {
    SteeringError::NotFound(message!(
        "adopt-no-provider-called-get-api",
        "no provider is called {name}; `portolan dns provider list` shows them"
    ))
}
