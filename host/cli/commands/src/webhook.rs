//! `portolan webhook`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use portolan_api_types::resource::{NoOptions, Resource as _};
use portolan_api_types::webhooks::{self, WebhookList, WebhookResource};
use secrecy::ExposeSecret as _;
use serde_json::{Value, json};

use crate::dns::joined;
use crate::dns::provider_access::AccessFlags;
use crate::dns::provider_changes::host;
use crate::dns::secrets::{CredentialFlags, from_file};
use crate::resource::{self, Fields, SetArguments};
use crate::settings::{schema_of, typed_settings};
use crate::table::{table, word};
use crate::{ClientError, Run, Session, key_value};

/// The subcommands of `portolan webhook`.
#[derive(Debug, Subcommand)]
pub enum WebhookCommand {
    /// Show all webhooks, with only the hosts of their URLs
    List,
    /// Show a webhook, with only the host of its URL
    Show {
        /// The webhook
        name: String,
    },
    /// Create or change a webhook; what is not given stays the same
    Set {
        /// The webhook
        name: String,
        #[command(flatten)]
        changes: Box<WebhookChanges>,
        #[command(flatten)]
        credentials: CredentialFlags,
        #[command(flatten)]
        access: Box<AccessFlags>,
        /// The whole webhook as JSON, from a file or, with -, from stdin; fields that are left out get their
        /// defaults
        #[arg(long, value_name = "FILE|-", conflicts_with_all = ["WebhookChanges", "AccessFlags", "credential_file", "credential_env", "forget_credential"])]
        file: Option<PathBuf>,
    },
    /// Send a test message to a webhook; if that fails, show the answer of its service
    Test {
        /// The webhook
        name: String,
    },
    /// Allow a webhook's plugin to reach more hosts
    Grant {
        /// The webhook
        name: String,
        /// The hosts that the webhook's plugin may reach
        #[arg(value_name = "[https://]HOST[:PORT]|JSON", required_unless_present = "private", value_parser = host)]
        hosts: Vec<Value>,
        /// A host that may have private addresses; may be given several times
        #[arg(long, value_name = "[https://]HOST[:PORT]")]
        private: Vec<String>,
    },
    /// Delete a webhook
    Delete {
        /// The webhook
        name: String,
    },
}

/// The fields of a webhook. Those that are not given stay the same.
#[derive(Debug, Default, Args)]
pub struct WebhookChanges {
    /// The file with the webhook's URL, which is a secret: anybody who has it can post to the chat
    #[arg(long, value_name = "FILE")]
    url_file: Option<PathBuf>,
    /// The format of the messages; `heartbeat` calls the URL at intervals while the group has a leader
    #[arg(
        long,
        value_name = "generic|slack|dingtalk|feishu|email|heartbeat",
        hide_possible_values = true
    )]
    format: Option<Format>,
    /// The file with the secret that signs messages (DingTalk, Feishu), or with the password of the mail server
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    /// The text of the messages, with the placeholders {headline}, {severity}, {summary}, {state}, {kind}, {subject},
    /// {since}, {details}, {group} and {link}
    #[arg(long)]
    template: Option<String>,
    /// Send only alerts of at least this severity
    #[arg(long, value_name = "info|warning|critical", value_parser = ["info", "warning", "critical"], hide_possible_values = true)]
    min_severity: Option<String>,
    /// The language of the messages
    #[arg(long, value_name = "en|zh", value_parser = ["en", "zh"], hide_possible_values = true)]
    language: Option<String>,
    /// The time zone of the times in messages, such as Asia/Shanghai [default: UTC]
    #[arg(long, value_name = "ZONE")]
    time_zone: Option<String>,
    /// The sender of e-mails
    #[arg(long, value_name = "ADDRESS")]
    mail_from: Option<String>,
    /// A recipient of e-mails; the flags replace the whole list
    #[arg(long, value_name = "ADDRESS")]
    mail_to: Vec<String>,
    /// The user at the mail server [default: the sender's address]
    #[arg(long, value_name = "USER")]
    mail_user: Option<String>,
    /// How often a heartbeat is called [default: 1m]
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    interval: Option<std::time::Duration>,
    /// The kinds of trouble to report [default: all]
    #[arg(long, value_name = "KIND,...|all", value_delimiter = ',')]
    kinds: Vec<String>,
    /// Whether the webhook's host may have a private address
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", hide_possible_values = true)]
    allow_private: Option<bool>,
    /// The notifier plugin that delivers the messages, instead of a URL and a format
    #[arg(long, value_name = "NAME", conflicts_with_all = ["url_file", "format", "secret_file", "allow_private"])]
    plugin: Option<String>,
    /// One of the plugin's settings, KEY=null removes it; may be given several times
    #[arg(long = "setting", value_name = "KEY=VALUE", value_parser = key_value::label)]
    settings: Vec<(String, String)>,
    /// A host that the plugin may reach; the flags replace the whole list (`grant` adds to it)
    #[arg(long = "host", value_name = "[https://]HOST[:PORT]|JSON", value_parser = host)]
    hosts: Vec<Value>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Format {
    Generic,
    Slack,
    Dingtalk,
    Feishu,
    Email,
    Heartbeat,
}

impl WebhookChanges {
    /// The changes to apply to the webhook `stored`, which is null for a new webhook. Switching the plugin, or between
    /// a plugin and a URL, clears the fields of the old delivery method.
    async fn to(
        self,
        session: &Session,
        stored: &Value,
        credentials: CredentialFlags,
    ) -> Result<Fields, ClientError> {
        let before = stored["plugin"].as_str();
        let after = self.plugin.as_deref().or(before.filter(|_| self.url_file.is_none()));
        let mut changes = Fields::new();
        if after != before {
            changes = resource::given([
                ("url", Some(Value::Null)),
                ("secret", Some(Value::Null)),
                ("format", Some("generic".into())),
                ("allow_private", Some(false.into())),
                ("plugin", Some(after.into())),
                ("settings", Some(removal(&stored["settings"]))),
                ("credentials", Some(removal(&stored["credentials"]))),
                ("hosts", Some(json!([]))),
                ("limits", Some(removal(&stored["limits"]))),
            ]);
            let connection = ["proxy", "proxy_login", "ca", "client_certificate", "client_key"];
            changes.extend(connection.map(|field| (field.to_owned(), Value::Null)));
        }
        let format = self.format.and_then(|it| it.to_possible_value());
        if after != before || format.is_some_and(|it| stored["format"] != it.get_name()) {
            let own = ["mail", "interval_ms"].into_iter().filter(|it| !stored[it].is_null());
            changes.extend(own.map(|field| (field.to_owned(), Value::Null)));
        }
        let schema = schema_of(session, after.unwrap_or_default(), &self.settings).await?;
        let settings = typed_settings(&schema, &self.settings);
        for (field, members) in [("settings", settings), ("credentials", credentials.read()?)] {
            for (name, value) in members {
                changes.entry(field).or_insert(Value::Null)[name] = value;
            }
        }
        changes.extend(self.fields()?);
        Ok(changes)
    }

    fn fields(self) -> Result<Fields, ClientError> {
        let secret = |file: PathBuf| from_file(&file).map(|it| Value::from(it.expose_secret()));
        let format = self.format.and_then(|format| format.to_possible_value());
        let kinds = match &self.kinds[..] {
            [] => None,
            [all] if all == "all" => Some(json!([])),
            kinds => Some(json!(kinds)),
        };
        let mail = resource::given([
            ("from", self.mail_from.map(Value::from)),
            ("to", (!self.mail_to.is_empty()).then(|| self.mail_to.into())),
            ("user", self.mail_user.map(Value::from)),
        ]);
        Ok(resource::given([
            ("language", self.language.map(Value::from)),
            ("time_zone", self.time_zone.map(Value::from)),
            ("mail", (!mail.is_empty()).then(|| mail.into())),
            (
                "interval_ms",
                self.interval.map(|it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX).into()),
            ),
            ("url", self.url_file.map(secret).transpose()?),
            ("secret", self.secret_file.map(secret).transpose()?),
            ("format", format.map(|format| format.get_name().into())),
            ("template", self.template.map(Value::from)),
            ("kinds", kinds),
            ("min_severity", self.min_severity.map(Value::from)),
            ("allow_private", self.allow_private.map(Value::from)),
            ("hosts", (!self.hosts.is_empty()).then(|| self.hosts.into())),
        ]))
    }
}

/// A change that removes every key of a JSON object, by setting each to null.
fn removal(object: &Value) -> Value {
    let names = object.as_object().into_iter().flat_map(Fields::keys);
    Fields::from_iter(names.map(|name| (name.clone(), Value::Null))).into()
}

async fn grant(session: &Session, name: &str, hosts: Vec<Value>) -> Result<(), ClientError> {
    let reply = session.api.call(WebhookResource::get(name)).await?;
    let mut webhook = Value::from(resource::fields(&reply)?);
    if webhook["plugin"].is_null() {
        return Err(ClientError::Failed(format!(
            "the webhook {name} has a URL, and needs no grants; they are for webhooks with a plugin"
        )));
    }
    let mut granted = webhook["hosts"].as_array().cloned().unwrap_or_default();
    for host in hosts {
        if !granted.contains(&host) {
            granted.push(host);
        }
    }
    webhook["hosts"] = granted.into();
    let put = WebhookResource::put(name, &webhook, NoOptions {});
    let done = format!("the plugin of webhook {name} may reach these hosts");
    session.change(put.only_if(resource::unchanged(&reply)), &done).await
}

impl Run for WebhookCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List => resource::list::<WebhookResource>(session, webhooks_table).await,
            Self::Show { name } => resource::show::<WebhookResource>(session, &name).await,
            Self::Set { name, changes, credentials, access, file } => {
                let stored = match file {
                    Some(_) => None,
                    None => resource::find(session, WebhookResource::get(&name)).await?.0,
                };
                let mut changes = changes.to(session, &json!(stored), credentials).await?;
                changes.extend(access.fields()?);
                let given = SetArguments { file, changes, flags: "--url-file, --plugin, --kinds" };
                resource::set::<WebhookResource>(session, &name, given, NoOptions {}).await
            }
            Self::Test { name } => {
                let sentence = format!("webhook {name} has received the test message");
                session.change(webhooks::test(&name), &sentence).await
            }
            Self::Grant { name, mut hosts, private } => {
                hosts.extend(private.iter().map(|url| json!({"url": url, "private": true})));
                grant(session, &name, hosts).await
            }
            Self::Delete { name } => {
                resource::delete::<WebhookResource>(session, &name, NoOptions {}).await
            }
        }
    }
}

fn webhooks_table(list: &WebhookList, width: Option<u16>) -> String {
    let rows = list.webhooks.iter().map(|webhook| {
        let kinds = match webhook.kinds.is_empty() {
            true => "all".to_owned(),
            false => joined(&webhook.kinds),
        };
        let (format, url) = match &webhook.plugin {
            Some(plugin) => (format!("plugin {plugin}"), joined(&webhook.hosts)),
            None => (word(&webhook.format), webhook.url.clone()),
        };
        [webhook.name.clone(), format, url, kinds]
    });
    table(["NAME", "FORMAT", "URL", "KINDS"], rows, width)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_become_fields_and_secrets_come_from_files() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "https://hooks.example.com/x\n").unwrap();
        let changes = WebhookChanges {
            url_file: Some(file.path().to_owned()),
            format: Some(Format::Dingtalk),
            kinds: vec!["disk".into()],
            ..WebhookChanges::default()
        };
        let fields = json!({"url": "https://hooks.example.com/x", "format": "dingtalk",
                            "kinds": ["disk"]});
        assert_eq!(Value::from(changes.fields().unwrap()), fields);
        let all = WebhookChanges { kinds: vec!["all".into()], ..WebhookChanges::default() };
        assert_eq!(Value::from(all.fields().unwrap()), json!({"kinds": []}));
    }

    #[test]
    fn a_webhook_is_a_row() {
        let webhook = json!({"name": "ops", "url": "https://hooks.example.com/set",
                             "format": "generic", "kinds": [], "allow_private": false});
        let webhook = serde_json::from_value(webhook).unwrap();
        let expected = "\
NAME  FORMAT   URL                            KINDS
ops   generic  https://hooks.example.com/set  all";
        assert_eq!(webhooks_table(&vec![webhook].into(), None), expected);
    }
}
