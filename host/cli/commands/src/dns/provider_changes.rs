//! The flags of `portolan dns provider set`, and the account fields that they change.

use clap::Args;
use portolan_api_types::dns::ProviderResource;
use portolan_api_types::resource::Resource as _;
use portolan_dns::{BindingName, ZoneName};
use serde_json::{Value, json};

use super::provider_access::rotating_credentials;
use super::secrets::CredentialFlags;
use crate::resource::{Fields, find, given};
use crate::settings::{schema_of, typed_settings};
use crate::table::json_text;
use crate::{ClientError, Session, key_value};

/// The fields of a provider account. Those that are not given stay the same.
#[derive(Debug, Default, Args)]
pub struct ProviderChanges {
    /// The plugin for the provider
    #[arg(long, value_name = "NAME")]
    plugin: Option<String>,
    /// A zone that the account serves; the flags replace the whole list, so give one for each zone
    #[arg(long = "zone", value_name = "ZONE", value_delimiter = ',', value_parser = ZoneName::parse)]
    zones: Vec<ZoneName>,
    /// One of the plugin's settings, KEY=null removes it; may be given several times
    #[arg(long = "setting", value_name = "KEY=VALUE", value_parser = key_value::label)]
    settings: Vec<(String, String)>,
    /// A host that the plugin may reach; the flags replace the whole list (`grant` adds to it)
    #[arg(long = "host", value_name = "[https://]HOST[:PORT]|JSON", value_parser = host)]
    hosts: Vec<Value>,
    /// The largest number of calls per second; 0 for the limit in the members' configuration
    #[arg(long, value_name = "NUMBER")]
    calls_per_second: Option<u32>,
    /// Whether to verify the account's zones by querying their name servers
    #[arg(long, value_name = "true|false", hide_possible_values = true)]
    verify: Option<bool>,
    /// A name server to ask instead of those in the NS records; the flags replace the whole list, and '' empties it
    #[arg(long = "verify-server", value_name = "HOST[:PORT]")]
    verify_servers: Vec<String>,
    /// A credential that each member rereads from a JSON file below its sandbox.credentials_dir; the flags replace the
    /// whole list, and '' empties it
    #[arg(long = "rotating-credential", value_name = "NAME=FILE#FIELD")]
    rotating: Vec<String>,
}

impl ProviderChanges {
    /// Fetches the settings schema of the plugin in `--plugin`, or else of the account's current plugin. Null if no
    /// setting is given.
    pub(super) async fn schema(
        &self,
        session: &Session,
        name: &BindingName,
    ) -> Result<Value, ClientError> {
        let plugin = match &self.plugin {
            _ if self.settings.is_empty() => return Ok(Value::Null),
            Some(plugin) => plugin.clone(),
            None => {
                let (account, _) = find(session, ProviderResource::get(name.as_str())).await?;
                json_text(&json!(account)["plugin"])
            }
        };
        schema_of(session, &plugin, &self.settings).await
    }

    /// The account fields that these flags change.
    pub(super) fn fields(
        self,
        schema: &Value,
        credentials: CredentialFlags,
    ) -> Result<Fields, ClientError> {
        let mut changes = Fields::new();
        let mut set = |field: &str, is_given: bool, value: Value| {
            if is_given {
                changes.insert(field.to_owned(), value);
            }
        };
        set("plugin", self.plugin.is_some(), json!(self.plugin));
        set("zones", !self.zones.is_empty(), json!(self.zones));
        set("hosts", !self.hosts.is_empty(), json!(self.hosts));
        let calls = self.calls_per_second.filter(|calls| *calls > 0);
        let is_given = self.calls_per_second.is_some();
        set("calls_per_second", is_given, json!(calls));
        let is_given = !self.settings.is_empty();
        let settings = typed_settings(schema, &self.settings);
        set("settings", is_given, settings.into());
        let mut verify = given([("enabled", self.verify.map(Value::from))]);
        if !self.verify_servers.is_empty() {
            let servers = self.verify_servers.into_iter().filter(|it| !it.is_empty());
            verify.insert("servers".to_owned(), servers.collect());
        }
        set("verify", !verify.is_empty(), verify.into());
        let rotating = rotating_credentials(&self.rotating)?;
        set("rotating_credentials", !self.rotating.is_empty(), rotating);
        let credentials = credentials.read()?;
        set("credentials", !credentials.is_empty(), credentials.into());
        Ok(changes)
    }
}

/// Parses a host that a plugin may connect to: a plain host name, or JSON such as `{"url": …, "private": true}`.
pub(crate) fn host(text: &str) -> Result<Value, String> {
    match text {
        "" => Err("name a host".to_owned()),
        json if json.starts_with('{') => {
            serde_json::from_str(json).map_err(|error| format!("not JSON: {error}"))
        }
        host => Ok(host.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_given_account_fields_are_changed() {
        let fields = |changes: ProviderChanges| {
            let fields = changes.fields(&Value::Null, CredentialFlags::default());
            Value::from(fields.unwrap())
        };
        assert_eq!(fields(ProviderChanges::default()), json!({}));
        let changes = ProviderChanges {
            plugin: Some("alidns".into()),
            zones: vec![ZoneName::parse("Example.com").unwrap()],
            settings: vec![("a".into(), "1".into()), ("b".into(), "null".into())],
            hosts: vec![
                host("a.example").unwrap(),
                host(r#"{"url": "b.example", "private": true}"#).unwrap(),
            ],
            calls_per_second: Some(50),
            verify: Some(false),
            verify_servers: vec![String::new()],
            rotating: Vec::new(),
        };
        let hosts = json!(["a.example", {"url": "b.example", "private": true}]);
        let expected = json!({"plugin": "alidns", "zones": ["example.com"], "hosts": hosts,
                              "settings": {"a": 1, "b": null}, "calls_per_second": 50,
                              "verify": {"enabled": false, "servers": []}});
        assert_eq!(fields(changes), expected);
        let as_configured =
            ProviderChanges { calls_per_second: Some(0), ..ProviderChanges::default() };
        assert_eq!(fields(as_configured), json!({"calls_per_second": null}));
        assert!(host("").is_err() && host("{").is_err());
    }
}
