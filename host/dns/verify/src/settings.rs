//! The settings for checking that the name servers of a provider's zones give the desired answers.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;
use portolan_dns::{InvalidField, LineCode, ZoneName};
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const MOST_SERVERS: usize = 16;
const MOST_SUBNETS: usize = 256;
pub(crate) const DNS_PORT: u16 = 53;

/// The settings for verifying that a DNS provider's name servers give the desired answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct VerifySettings {
    /// Whether the name servers of the provider's zones are queried at all.
    pub enabled: bool,
    /// The servers to ask instead of those in the NS records, each as `HOST` or `HOST:PORT`. At most 16.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub servers: Vec<String>,
    /// For each line, a client network that the name servers place on that line. At most 256.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, String>")]
    pub subnets: BTreeMap<LineCode, IpNet>,
    /// Whether servers in the NS records are asked at private addresses, too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_private: bool,
}

impl Default for VerifySettings {
    fn default() -> Self {
        Self { enabled: true, servers: Vec::new(), subnets: BTreeMap::new(), allow_private: false }
    }
}

impl VerifySettings {
    /// Whether all settings have their default values.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }

    /// Validates the verification settings.
    ///
    /// # Errors
    /// If a field is invalid. The error has the field's path and the reason.
    pub fn check(&self) -> Result<(), InvalidField> {
        let counts = [
            ("servers", self.servers.len(), MOST_SERVERS),
            ("subnets", self.subnets.len(), MOST_SUBNETS),
        ];
        if let Some((field, count, most)) = counts.iter().find(|(_, count, most)| count > most) {
            let message =
                message!("verify-entries-more-than", "has {count} entries, more than {most}");
            return Err(InvalidField::new(format!("verify.{field}"), message));
        }
        for (index, server) in self.servers.iter().enumerate() {
            host_and_port(server)
                .map_err(|why| InvalidField::new(format!("verify.servers[{index}]"), why))?;
        }
        for line in self.subnets.keys() {
            let wrong = |why| InvalidField::new(format!("verify.subnets.{line}"), why);
            line.check_spelling().map_err(wrong)?;
        }
        Ok(())
    }
}

/// Splits `HOST[:PORT]`. The host is an address, or a name in ASCII.
pub(crate) fn host_and_port(server: &str) -> Result<(String, u16), Message> {
    let wrong = || {
        let server = server.escape_debug();
        message!(
            "verify-not-server",
            "`{server}` is not a server; write `ns1.example.com` or `192.0.2.53:5353`"
        )
    };
    let bare = server.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    let (host, port) = if let Ok(address) = bare.unwrap_or(server).parse::<IpAddr>() {
        (address.to_string(), DNS_PORT)
    } else if let Ok(address) = server.parse::<SocketAddr>() {
        (address.ip().to_string(), address.port())
    } else {
        let (host, port) = match server.split_once(':') {
            Some((host, port)) => (host, port.parse().map_err(|_| wrong())?),
            None => (server, DNS_PORT),
        };
        (ZoneName::parse(host).map_err(|_| wrong())?.into(), port)
    };
    (port > 0).then_some((host, port)).ok_or_else(wrong)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_server_is_a_host_with_or_without_a_port() {
        for (written, host, port) in [
            ("192.0.2.53", "192.0.2.53", 53),
            ("192.0.2.53:5353", "192.0.2.53", 5353),
            ("2001:db8::53", "2001:db8::53", 53),
            ("[2001:db8::53]", "2001:db8::53", 53),
            ("[2001:db8::53]:54", "2001:db8::53", 54),
            ("NS1.example.com.", "ns1.example.com", 53),
            ("pdns:54", "pdns", 54),
        ] {
            assert_eq!(host_and_port(written), Ok((host.to_owned(), port)));
        }
        for wrong in ["", "a b", "dns://a", "a:0", "a:65536", "192.0.2.53:0"] {
            assert!(host_and_port(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn invalid_verify_setting_is_reported_with_its_path() {
        for (settings, path) in [
            (json!({"servers": ["a", "b c"]}), "verify.servers[1]"),
            (json!({"servers": vec!["a"; 17]}), "verify.servers"),
            (json!({"subnets": {"ct": "192.0.2.0/24"}}), "verify.subnets.ct"),
        ] {
            let settings: VerifySettings = serde_json::from_value(settings).unwrap();
            assert_eq!(settings.check().unwrap_err().at, path);
        }
    }
}
