//! A webhook as operators configure and see it.

mod format;
mod url;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use portolan_sandbox::{Access, BindingLimits, HostGrant, Proxy};
use portolan_translations::Language;
use portolan_types::{Message, Severity, TroubleKind, from_json, message};
use schemars::JsonSchema;
use secrecy::{ExposeSecret as _, SecretString};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

pub use self::format::WebhookFormat;
use self::url::{kept_url, masked};
use crate::binding::{self, NotifierBinding};
use crate::error::WebhookError;
use crate::mail::{Mail, Server};
use crate::message::Context;
use crate::template::Template;

/// The placeholder for a secret in answers. In a request it means "keep the stored secret".
pub(crate) const SET: &str = "set";
const MAX_NAME: usize = 63;

/// Where to send messages. The URL is a secret, because with chat services it is all that is needed to post to a
/// channel. As JSON:
///
/// ```json
/// {"url": "https://oapi.dingtalk.com/robot/send?access_token=…", "format": "dingtalk",
///  "secret": "SEC…", "template": "{summary} ({state})", "kinds": ["site-down"]}
/// ```
///
/// Instead of a URL and a format, a webhook may have a plugin:
///
/// ```json
/// {"plugin": "wecom", "credentials": {"key": "…"}, "hosts": ["qyapi.weixin.qq.com"]}
/// ```
#[derive(Clone)]
pub struct Webhook {
    name: String,
    url: SecretString,
    pub(crate) format: WebhookFormat,
    pub(crate) template: Option<Template>,
    secret: Option<SecretString>,
    min_severity: Option<Severity>,
    kinds: BTreeSet<String>,
    pub(crate) allow_private: bool,
    binding: Option<NotifierBinding>,
    language: Language,
    time_zone: Option<String>,
    pub(crate) mail: Option<Mail>,
    interval_ms: Option<u64>,
}

/// A webhook without its secrets, for answers. It can be sent back as a request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct WebhookView {
    /// The webhook's name.
    pub name: String,
    /// The URL, with the word `set` in place of everything after the scheme, host and port. Empty with a plugin.
    pub url: String,
    /// The kind of service that the URL belongs to. Not used with a plugin.
    pub format: WebhookFormat,
    /// The operator's template, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub template: Option<Template>,
    /// The word `set` if the webhook has a signing secret or the password of a mail server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// The kinds of problem that the webhook gets. If empty, all except `node-drained`.
    pub kinds: BTreeSet<String>,
    /// The lowest severity of the alerts that the webhook gets. If left out, it gets all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min_severity: Option<Severity>,
    /// Whether the webhook's host may have a private address.
    pub allow_private: bool,
    /// The language of the webhook's messages.
    #[serde(default, skip_serializing_if = "Language::is_english")]
    pub language: Language,
    /// The time zone of the times in messages, such as `Asia/Shanghai`. If left out, UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
    /// The sender and the recipients, for the format `email`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mail: Option<Mail>,
    /// How often a `heartbeat` is called: from 5 seconds to a day. If left out, every minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval_ms: Option<u64>,
    /// The notifier plugin that delivers the webhook's messages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plugin: Option<String>,
    /// The plugin's settings.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub settings: Map<String, Value>,
    /// The names of the plugin's stored credentials, each mapped to the placeholder `set` instead of its secret value.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub credentials: BTreeMap<String, String>,
    /// The hosts that the plugin may reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<HostGrant>,
    /// How the plugin connects to its hosts: proxy, certificates and limits.
    #[serde(flatten)]
    pub access: Access,
    /// The word `set` if the webhook has a login for its proxy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy_login: Option<String>,
    /// The word `set` if the webhook has the key of a client certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_key: Option<String>,
}

/// The definition of a webhook, as a client sends it in an API request.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WebhookSpec {
    #[serde(default)]
    name: Option<String>,
    #[serde(default)]
    #[schemars(with = "Option<String>")]
    url: Option<SecretString>,
    #[serde(default)]
    format: WebhookFormat,
    #[serde(default)]
    template: Option<Template>,
    #[serde(default)]
    #[schemars(with = "Option<String>")]
    secret: Option<SecretString>,
    #[serde(default)]
    kinds: BTreeSet<String>,
    /// The lowest severity of the alerts that the webhook gets. If left out, it gets all.
    #[serde(default)]
    min_severity: Option<Severity>,
    #[serde(default)]
    allow_private: bool,
    /// The language of the webhook's messages.
    #[serde(default)]
    language: Language,
    /// The time zone of the times in messages, such as `Asia/Shanghai`. If left out, UTC.
    #[serde(default)]
    time_zone: Option<String>,
    /// The sender and the recipients, for the format `email`.
    #[serde(default)]
    mail: Option<Mail>,
    /// How often a `heartbeat` is called: from 5 seconds to a day. If left out, every minute.
    #[serde(default)]
    interval_ms: Option<u64>,
    /// A notifier plugin, instead of `url` and `format`.
    #[serde(default)]
    plugin: Option<String>,
    /// The plugin's settings.
    #[serde(default)]
    settings: Map<String, Value>,
    /// The plugin's credentials, by the names that it declares. The word `set` keeps a stored credential.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, String>")]
    credentials: BTreeMap<String, SecretString>,
    /// The hosts that the plugin may reach. Granting one needs the right to write `plugins`.
    #[serde(default)]
    hosts: Vec<HostGrant>,
    /// The proxy for the plugin's requests. Setting it, like setting `ca` or `limits`, needs the right to write
    /// `plugins`.
    #[serde(default)]
    proxy: Option<Proxy>,
    /// `USER:PASSWORD` for the proxy. The word `set` keeps the stored one.
    #[serde(default)]
    #[schemars(with = "Option<String>")]
    proxy_login: Option<SecretString>,
    /// The only certificate authorities that the plugin trusts, in PEM.
    #[serde(default)]
    ca: Option<String>,
    /// The client certificate that the plugin presents to its hosts, in PEM.
    #[serde(default)]
    client_certificate: Option<String>,
    /// The private key of the client certificate, in PEM. The word `set` keeps the stored key.
    #[serde(default)]
    #[schemars(with = "Option<String>")]
    client_key: Option<SecretString>,
    /// The webhook's own limits for each call of the plugin.
    #[serde(default)]
    limits: BindingLimits,
}

impl WebhookSpec {
    fn access(&self) -> Access {
        Access {
            proxy: self.proxy.clone(),
            ca: self.ca.clone(),
            client_certificate: self.client_certificate.clone(),
            limits: self.limits.clone(),
            rotating_credentials: None,
        }
    }

    /// Replaces the masked secrets in a submitted webhook with their stored values. The stored client key and
    /// credentials are not reused if the webhook switches to another plugin.
    fn unmask(
        &mut self,
        plugin: &str,
        existing: Option<&NotifierBinding>,
    ) -> Result<(), WebhookError> {
        let login = existing.and_then(|it| it.proxy_login.as_ref());
        self.proxy_login = kept("proxy_login", self.proxy_login.take(), login)?;
        let same = existing.filter(|it| it.plugin == plugin);
        let key = same.and_then(|it| it.client_key.as_ref());
        self.client_key = kept("client_key", self.client_key.take(), key)?;
        binding::unmask(&mut self.credentials, plugin, existing)
    }

    /// Refuses URL fields on a webhook with a plugin, and plugin fields on a webhook with a URL.
    fn check_fields(&self) -> Result<(), WebhookError> {
        let (given, message): (&[_], _) = match self.plugin {
            Some(_) => (
                &[
                    ("url", self.url.is_some()),
                    ("format", self.format != WebhookFormat::Generic),
                    ("secret", self.secret.is_some()),
                    ("allow_private", self.allow_private),
                ],
                message!(
                    "webhook-not-go-plugin-settings-credentials",
                    "does not go with a plugin, which has settings, credentials and hosts instead; leave it out"
                ),
            ),
            None => (
                &[
                    ("plugin", !self.settings.is_empty()),
                    ("plugin", !self.credentials.is_empty()),
                    ("plugin", !self.hosts.is_empty()),
                    ("plugin", self.access() != Access::default()),
                    ("plugin", self.proxy_login.is_some() || self.client_key.is_some()),
                    ("url", self.url.is_none()),
                ],
                message!(
                    "webhook-missing-url",
                    "is missing; a webhook has a url, or a plugin with settings, credentials and hosts"
                ),
            ),
        };
        match given.iter().find(|(_, is_wrong)| *is_wrong) {
            Some((field, _)) => Err(WebhookError::new(*field, message)),
            None => Ok(()),
        }
    }
}

impl Webhook {
    /// Reads a webhook; the error names the field. A secret that is masked, as in a view, is taken from
    /// `existing`.
    pub fn parse(
        name: &str,
        body: Value,
        existing: Option<&Webhook>,
    ) -> Result<Self, WebhookError> {
        Self::read(name, body, |spec| {
            if let Some(plugin) = spec.plugin.clone() {
                return spec.unmask(&plugin, existing.and_then(Webhook::binding));
            }
            let existing = existing.filter(|it| it.binding.is_none());
            spec.url = spec.url.as_ref().map(|url| kept_url(url, existing)).transpose()?;
            // Keep a stored mail password only for the same server, because it is sent to that server. A signing secret
            // is never sent, so it can always be kept.
            let server = |url: &SecretString| Server::parse(url.expose_secret()).ok();
            let same = existing.filter(|it| server(&it.url) == spec.url.as_ref().and_then(server));
            spec.secret = kept("secret", spec.secret.take(), same.and_then(Webhook::secret))?;
            Ok(())
        })
    }

    /// Parses a webhook from the store. `document` is the JSON of its [`Webhook::view`], with the decrypted
    /// [`Webhook::url`], [`Webhook::secret`] and credentials. Every value is taken literally. That includes the word
    /// `set`, which in a request means "keep the stored secret".
    pub fn stored(name: &str, document: Value) -> Result<Self, WebhookError> {
        Self::read(name, document, |_| Ok(()))
    }

    fn read(
        name: &str,
        body: Value,
        unmask: impl FnOnce(&mut WebhookSpec) -> Result<(), WebhookError>,
    ) -> Result<Self, WebhookError> {
        check_name(name)?;
        let mut spec: WebhookSpec = from_json(&body)?;
        if spec.name.as_ref().is_some_and(|given| given != name) {
            return Err(WebhookError::new(
                "name",
                message!("webhook-path-says", "the path says {name}"),
            ));
        }
        // Treat an empty URL as missing, because the API returns an empty `url` for a webhook with a plugin.
        spec.url.take_if(|url| url.expose_secret().is_empty());
        spec.check_fields()?;
        unmask(&mut spec)?;
        let access = spec.access();
        let webhook = Self {
            name: name.to_owned(),
            url: spec.url.unwrap_or_default(),
            format: spec.format,
            template: spec.template,
            secret: spec.secret,
            kinds: spec.kinds,
            min_severity: spec.min_severity,
            allow_private: spec.allow_private,
            language: spec.language,
            time_zone: spec.time_zone,
            mail: spec.mail,
            interval_ms: spec.interval_ms,
            binding: spec.plugin.map(|plugin| NotifierBinding {
                plugin,
                settings: spec.settings,
                credentials: spec.credentials,
                hosts: spec.hosts,
                access,
                proxy_login: spec.proxy_login,
                client_key: spec.client_key,
            }),
        };
        webhook.check()?;
        Ok(webhook)
    }

    /// Checks the webhook's kinds of problem against the `known` ones, because a misspelt kind would never match.
    pub fn check_kinds(&self, known: &[&str]) -> Result<(), WebhookError> {
        match self.kinds.iter().find(|it| !known.contains(&it.as_str())) {
            None => Ok(()),
            Some(kind) => Err(WebhookError::new(
                "kinds",
                message!(
                    "webhook-there-is-no-kind-there",
                    "there is no kind `{kind}`; there are {known}",
                    known = known.join(", ")
                ),
            )),
        }
    }

    /// Whether the webhook gets conditions of this kind. It gets `node-drained` only if it lists that kind.
    pub fn wants(&self, kind: &str) -> bool {
        let is_usual = self.wants_all() && kind != TroubleKind::NodeDrained.name();
        self.format != WebhookFormat::Heartbeat && (is_usual || self.kinds.contains(kind))
    }

    /// Whether the webhook has no filter on the kinds of problem.
    pub fn wants_all(&self) -> bool {
        self.kinds.is_empty()
    }

    /// The data that all of this webhook's messages share: its language and time zone, the group's name, and the
    /// console's URL.
    pub fn context(&self, group: String, console: String) -> Context {
        let time_zone = self.time_zone.as_ref().and_then(|it| it.parse().ok());
        Context { group, console, language: self.language, time_zone, ..Context::default() }
    }

    /// Whether the webhook gets alerts of this severity.
    pub fn minds(&self, severity: Severity) -> bool {
        Some(severity) >= self.min_severity
    }

    /// Whether the receiver may be a program that matches each alarm with its resolved event.
    pub fn may_track_alarms(&self) -> bool {
        self.format == WebhookFormat::Generic
    }

    /// The webhook without its secrets.
    pub fn view(&self) -> WebhookView {
        let binding = self.binding.clone().unwrap_or_default();
        let credentials = binding.credentials.into_keys();
        WebhookView {
            name: self.name.clone(),
            url: match self.binding {
                Some(_) => String::new(),
                None => masked(self.url.expose_secret()),
            },
            format: self.format,
            template: self.template.clone(),
            secret: self.secret.as_ref().map(|_| SET.to_owned()),
            kinds: self.kinds.clone(),
            min_severity: self.min_severity,
            allow_private: self.allow_private,
            language: self.language,
            time_zone: self.time_zone.clone(),
            mail: self.mail.clone(),
            interval_ms: self.interval_ms,
            plugin: self.binding.is_some().then_some(binding.plugin),
            settings: binding.settings,
            credentials: credentials.map(|name| (name, SET.to_owned())).collect(),
            hosts: binding.hosts,
            access: binding.access,
            proxy_login: binding.proxy_login.map(|_| SET.to_owned()),
            client_key: binding.client_key.map(|_| SET.to_owned()),
        }
    }

    /// The webhook's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The full URL; empty if the webhook has a plugin.
    pub fn url(&self) -> &SecretString {
        &self.url
    }

    /// The secret that signs messages to DingTalk or Feishu, or the password of the mail server.
    pub fn secret(&self) -> Option<&SecretString> {
        self.secret.as_ref()
    }

    /// The webhook's plugin with its settings and grants, if it has one.
    pub fn binding(&self) -> Option<&NotifierBinding> {
        self.binding.as_ref()
    }

    fn check(&self) -> Result<(), WebhookError> {
        match (&self.binding, &self.template) {
            (Some(_), Some(Template::Body(_))) => {
                let message = message!(
                    "webhook-must-text-because-plugin-makes",
                    "must be a text, because the plugin makes the body"
                );
                return Err(WebhookError::new("template", message));
            }
            (Some(binding), _) => binding.check()?,
            (None, _) => self.check_url().map_err(|message| WebhookError::new("url", message))?,
        }
        if let Some(template) = &self.template {
            template.check().map_err(|(at, message)| {
                WebhookError::new(format!("template{at}"), Message::verbatim(message))
            })?;
        }
        self.check_format()?;
        let signs = matches!(
            self.format,
            WebhookFormat::Dingtalk | WebhookFormat::Feishu | WebhookFormat::Email
        );
        match &self.secret {
            Some(_) if !signs => Err(WebhookError::new(
                "secret",
                message!(
                    "webhook-signs-messages-dingtalk-feishu-only",
                    "signs messages to dingtalk and feishu only; leave it out for another format"
                ),
            )),
            Some(secret) if secret.expose_secret().is_empty() => Err(WebhookError::new(
                "secret",
                message!(
                    "webhook-empty-leave",
                    "is empty; leave it out if the bot checks no signature"
                ),
            )),
            _ => Ok(()),
        }
    }
}

impl fmt::Debug for Webhook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.view(), f)
    }
}

fn check_name(name: &str) -> Result<(), WebhookError> {
    let letters =
        |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_' | '.');
    if (1..=MAX_NAME).contains(&name.len()) && name.chars().all(letters) {
        return Ok(());
    }
    Err(WebhookError::new(
        "name",
        message!(
            "webhook-not-name",
            "`{name}` is not a webhook's name: 1 to {MAX_NAME} letters, digits, hyphens, dots and \
             underscores"
        ),
    ))
}

/// Returns the secret that a request gives for a field. If the request gives the literal word `set`, which stands for
/// "unchanged", returns the stored secret instead.
fn kept(
    field: &str,
    given: Option<SecretString>,
    stored: Option<&SecretString>,
) -> Result<Option<SecretString>, WebhookError> {
    let missing = || {
        WebhookError::new(
            field,
            message!("webhook-none-stored-keep", "there is none stored to keep; give its value"),
        )
    };
    match given {
        Some(given) if given.expose_secret() == SET => {
            stored.cloned().map(Some).ok_or_else(missing)
        }
        given => Ok(given),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn dingtalk() -> Value {
        json!({"url": "https://oapi.dingtalk.com/robot/send?access_token=t0ken",
               "format": "dingtalk", "secret": "SECret", "kinds": ["site-down"]})
    }

    fn error(name: &str, body: Value) -> String {
        Webhook::parse(name, body, None).unwrap_err().to_string()
    }

    #[test]
    fn a_webhook_of_level_4_is_read_whole() {
        let stored = json!({"url": "https://chat.example.com/hook", "format": "generic", "min_severity": "critical"});
        let webhook = Webhook::stored("ops", stored).unwrap();
        assert!(webhook.minds(Severity::Critical) && !webhook.minds(Severity::Warning));
    }

    #[test]
    fn secrets_are_shown_nowhere() {
        let webhook = Webhook::parse("ops", dingtalk(), None).unwrap();
        let view = serde_json::to_value(webhook.view()).unwrap();
        assert_eq!(
            view,
            json!({"name": "ops", "url": "https://oapi.dingtalk.com/set", "format": "dingtalk",
                   "secret": "set", "kinds": ["site-down"], "allow_private": false})
        );
        let debug = format!("{webhook:?}");
        assert!(!debug.contains("t0ken") && !debug.contains("SECret"), "{debug}");
    }

    #[test]
    fn a_masked_view_can_be_sent_back_and_keeps_the_secrets() {
        let standing = Webhook::parse("ops", dingtalk(), None).unwrap();
        let mut shown = serde_json::to_value(standing.view()).unwrap();
        shown["kinds"] = json!([]);
        let changed = Webhook::parse("ops", shown, Some(&standing)).unwrap();
        assert!(changed.url().expose_secret().ends_with("access_token=t0ken"));
        assert_eq!(changed.secret().unwrap().expose_secret(), "SECret");
        assert!(changed.wants("anything") && !standing.wants("anything"));
        assert!(!changed.wants("node-drained"));
    }

    #[test]
    fn a_masked_url_is_never_taken_for_a_real_one() {
        let standing = Webhook::parse("ops", dingtalk(), None).unwrap();
        for (url, standing) in [
            ("https://oapi.dingtalk.com/set", None),
            ("HTTPS://oapi.dingtalk.com:443/set ", None),
            ("https://other.example.com/set", Some(&standing)),
        ] {
            let error = Webhook::parse("ops", json!({ "url": url }), standing).unwrap_err();
            assert!(error.to_string().starts_with("url: is masked"), "{error}");
        }
        let real = json!({"url": "https://hooks.example.com/set?"});
        assert!(Webhook::parse("ops", real, None).is_ok());
        // A stored URL that looks masked is still accepted, because earlier releases stored such URLs.
        assert!(Webhook::stored("ops", json!({"url": "https://hooks.example.com/set"})).is_ok());
    }

    #[test]
    fn an_address_behind_nat64_or_6to4_is_as_private_as_the_one_in_it() {
        for (host, is_public) in [
            ("64:ff9b::808:808", true),
            ("2002:808:808::", true),
            ("64:ff9b::a00:1", false),
            ("2002:a00:1::", false),
        ] {
            let parsed = Webhook::parse("ops", json!({"url": format!("https://[{host}]/")}), None);
            assert_eq!(parsed.is_ok(), is_public, "{host}");
        }
    }

    #[test]
    fn an_invalid_field_is_reported_with_its_path() {
        let with = |field: &str, value: Value| {
            let mut body = dingtalk();
            body[field] = value;
            body
        };
        let cases = [
            (with("url", json!("hook")), "url: is not a URL"),
            (with("url", json!("ftp://x.example.com/")), "url: is neither"),
            (with("url", json!("http://x.example.com/")), "url: is http"),
            (with("url", json!("https://10.0.0.1/")), "url: leads to a private"),
            (with("url", json!("set")), "url: there is none stored"),
            (with("secret", json!("set")), "secret: there is none stored"),
            (with("secret", json!("")), "secret: is empty"),
            (with("format", json!("slack")), "secret: signs messages to dingtalk"),
            (with("format", json!("teams")), "format: unknown value"),
            (with("template", json!("{sumary}")), "template: has the placeholder {sumary}"),
            (with("template", json!({"a": ["{x}"]})), "template.a[0]: has the placeholder"),
            (with("template", json!(1)), "template: a template is a text"),
            (with("name", json!("other")), "name: the path says ops"),
            (with("knids", json!([])), "unknown field `knids`"),
        ];
        for (body, expected) in cases {
            let error = error("ops", body.clone());
            assert!(error.contains(expected), "{body}: {error}");
        }
        assert!(error("a b", dingtalk()).starts_with("name: `a b`"));
        let webhook = Webhook::parse("ops", dingtalk(), None).unwrap();
        let error = webhook.check_kinds(&["zone-failing"]).unwrap_err().to_string();
        assert_eq!(error, "kinds: there is no kind `site-down`; there are zone-failing");
        assert_eq!(webhook.check_kinds(&["site-down"]), Ok(()));
    }

    #[test]
    fn allow_private_permits_plain_http_to_a_private_address() {
        let own = json!({"url": "http://10.0.0.1:8080/hook", "allow_private": true});
        assert!(Webhook::parse("own", own, None).is_ok());
    }
}
