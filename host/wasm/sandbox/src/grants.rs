//! What an operator grants to one configured use of a plugin (a "binding"): hosts, credentials and settings.
//!
//! Anything that is not granted here is forbidden. A plugin's manifest only *requests*.

use std::{collections::BTreeMap, fmt, net::IpAddr, num::NonZeroU32, str::FromStr};

use portolan_types::{Message, ToMessage, message};
use schemars::JsonSchema;
use secrecy::SecretString;
use serde::{Deserialize, Deserializer, Serialize};
use url::{Host, Url};

use crate::{Access, host_name, server::DnsServer};

/// The grants of one binding (a plugin with settings and credentials).
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Grants {
    /// The name of this configured use of the plugin, such as a DNS provider account. It appears in messages and logs,
    /// and identifies the circuit breaker.
    pub binding: String,
    /// The servers to which the plugin may send HTTP requests and DNS messages.
    #[serde(default)]
    pub hosts: Vec<HostGrant>,
    /// Credentials by the name in the manifest. They never enter the sandbox.
    #[serde(default)]
    pub credentials: BTreeMap<String, SecretString>,
    /// A JSON object that fits the manifest's schema; null stands for `{}`.
    #[serde(default)]
    pub settings: serde_json::Value,
    /// The maximum number of requests per second. It replaces the rates in the manifest.
    #[serde(default)]
    pub requests_per_second: Option<NonZeroU32>,
    /// The binding's connection settings: proxy, certificates, limits and credentials file.
    #[serde(default)]
    pub access: Access,
    /// The login for the binding's proxy, as `USER:PASSWORD`.
    #[serde(default)]
    pub proxy_login: Option<SecretString>,
    /// The private key, in PEM, of the client certificate that is configured for the plugin.
    #[serde(default)]
    pub client_key: Option<SecretString>,
    /// If set, records the binding's HTTP exchanges.
    #[serde(skip)]
    pub tape: Option<std::sync::Arc<crate::Tape>>,
}

impl Grants {
    /// Whether the binding has a credential of this name, either stored or read from a file.
    pub(crate) fn has_credential(&self, name: &str) -> bool {
        let rotating = self.access.rotating_credentials.as_ref();
        self.credentials.contains_key(name)
            || rotating.is_some_and(|it| it.fields.contains_key(name))
    }
}

/// A destination to which a configured plugin may send requests: a scheme, a host and a port.
///
/// As text: `[http://|https://|dns://]host[:port]`. The default scheme is `https`, and the default
/// port is that of the scheme. A host that begins with `*.` covers every name below it. As an
/// object: `{"url": "<such a text>", "private": true}`.
///
/// Private, loopback, link-local and other special addresses are refused unless the grant names the
/// address itself (or `localhost`) or has `private`. `private` applies to the host, on any port.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "WrittenGrant", into = "WrittenGrant")]
pub struct HostGrant {
    given: WrittenGrant,
    scheme: Scheme,
    host: Pattern,
    port: u16,
}

/// A host that a plugin may contact, exactly as the operator wrote it. Keeping this form lets it be shown again
/// unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "a host grant is a text \"[http://|https://|dns://]host[:port]\" or an object {\"url\": \"…\", \"private\": true}"
)]
#[schemars(inline)]
enum WrittenGrant {
    Text(String),
    Object {
        url: String,
        #[serde(default)]
        private: bool,
    },
}

/// The protocols that a plugin may use to reach a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scheme {
    Http,
    Https,
    /// DNS messages over TCP.
    Dns,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Pattern {
    /// Exactly this host: a name in lower-case A-labels without a trailing dot, or an address.
    Exact(Host<String>),
    /// Every name that ends in this text. The text begins with a dot.
    Below(String),
}

/// Why a text is not a valid host grant.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("host grant `{given}`: {reason}; write it as `[http://|https://|dns://]host[:port]`")]
#[message("plugin-host-grant-write-http-https")]
pub struct HostGrantError {
    given: String,
    reason: Message,
}

impl HostGrant {
    /// Deserialises a stored list of grants, skipping those whose host is not a valid DNS name. Earlier releases stored
    /// such grants, and no request can match them.
    ///
    /// # Errors
    /// If the value is not a list of strings and objects.
    pub fn stored<'de, D: Deserializer<'de>>(list: D) -> Result<Vec<Self>, D::Error> {
        let given = Vec::<WrittenGrant>::deserialize(list)?.into_iter();
        Ok(given.filter_map(|it| it.try_into().ok()).collect())
    }

    /// Whether this grant covers a request to `url`. Only scheme, host and port count.
    pub fn covers(&self, url: &Url) -> bool {
        let (Some(host), Some(port)) = (url.host(), url.port_or_known_default()) else {
            return false;
        };
        url.scheme() == self.scheme.as_str() && port == self.port && self.host.matches(&host)
    }

    /// Whether this grant covers DNS messages to this server.
    pub(crate) fn covers_server(&self, server: &DnsServer) -> bool {
        self.scheme == Scheme::Dns
            && server.port == self.port
            && self.host.matches(&borrowed(&server.host))
    }

    /// Whether this grant allows connections to private addresses for the name `host`.
    pub(crate) fn opens_private(&self, host: &str) -> bool {
        let private = matches!(self.given, WrittenGrant::Object { private: true, .. });
        let named = matches!(&self.host, Pattern::Exact(Host::Domain(name)) if name == "localhost");
        (private || named) && self.host.matches(&Host::Domain(host))
    }
}

impl Scheme {
    fn as_str(self) -> &'static str {
        match self {
            Scheme::Http => "http",
            Scheme::Https => "https",
            Scheme::Dns => "dns",
        }
    }

    /// Parses `host[:port]`, or returns what is wrong with it.
    fn destination(self, text: &str) -> Result<(Host<String>, u16), Message> {
        if self == Scheme::Dns {
            let server: DnsServer = text.parse()?;
            return Ok((server.host, server.port));
        }
        let url = Url::parse(&format!("{}://{text}", self.as_str())).map_err(Message::verbatim)?;
        let host =
            url.host().ok_or(message!("plugin-names-no-host", "it names no host"))?.to_owned();
        host_name::check(&host)?;
        let port = url
            .port_or_known_default()
            .ok_or(message!("plugin-names-no-port", "it names no port"))?;
        Ok((host, port))
    }
}

impl Pattern {
    fn matches(&self, host: &Host<&str>) -> bool {
        match (self, host) {
            (Pattern::Exact(Host::Domain(own)), Host::Domain(name)) => {
                own.eq_ignore_ascii_case(without_root_dot(name))
            }
            (Pattern::Below(suffix), Host::Domain(name)) => {
                let name = without_root_dot(name).to_ascii_lowercase();
                name.len() > suffix.len() && name.ends_with(suffix.as_str())
            }
            (Pattern::Exact(own), _) => {
                let own = address(&borrowed(own));
                own.is_some() && own == address(host)
            }
            (Pattern::Below(_), _) => false,
        }
    }
}

/// Borrows a `Host<String>` as a `Host<&str>`. The `url` crate has no `Host::as_ref`.
fn borrowed(host: &Host<String>) -> Host<&str> {
    match host {
        Host::Domain(name) => Host::Domain(name),
        Host::Ipv4(ip) => Host::Ipv4(*ip),
        Host::Ipv6(ip) => Host::Ipv6(*ip),
    }
}

/// The host's IP address, or `None` for a domain name. An IPv4-mapped IPv6 address becomes IPv4.
fn address(host: &Host<&str>) -> Option<IpAddr> {
    match host {
        Host::Domain(_) => None,
        Host::Ipv4(ip) => Some(IpAddr::V4(*ip)),
        Host::Ipv6(ip) => Some(IpAddr::V6(*ip).to_canonical()),
    }
}

/// `example.com.` and `example.com` are the same host.
fn without_root_dot(name: &str) -> &str {
    name.strip_suffix('.').unwrap_or(name)
}

impl FromStr for HostGrant {
    type Err = HostGrantError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        WrittenGrant::Text(text.to_owned()).try_into()
    }
}

impl TryFrom<WrittenGrant> for HostGrant {
    type Error = HostGrantError;

    fn try_from(given: WrittenGrant) -> Result<Self, Self::Error> {
        let text = given.text();
        let fail =
            |reason: &Message| HostGrantError { given: text.to_owned(), reason: reason.to_owned() };

        let (scheme, rest) = match text.split_once("://") {
            None => (Scheme::Https, text),
            Some(("https", rest)) => (Scheme::Https, rest),
            Some(("http", rest)) => (Scheme::Http, rest),
            Some(("dns", rest)) => (Scheme::Dns, rest),
            Some(_) => {
                return Err(fail(&message!(
                    "plugin-scheme-none-http-https-dns",
                    "the scheme is none of http, https and dns"
                )));
            }
        };
        let (wildcard, rest) = match rest.strip_prefix("*.") {
            Some(rest) => (true, rest),
            None => (false, rest),
        };
        if rest.contains('*') {
            return Err(fail(&message!(
                "plugin-wildcard-allowed-only-beginning",
                "a wildcard is allowed only at the beginning, as `*.`"
            )));
        }
        let rest = rest.strip_suffix('/').unwrap_or(rest);
        if rest.contains(['/', '?', '#', '@', '\\', '\'', '"'])
            || rest.contains(|c: char| c.is_whitespace() || c.is_control())
        {
            return Err(fail(&message!(
                "plugin-more-than-host-port",
                "it has more than a host and a port"
            )));
        }
        let (host, port) = scheme.destination(rest).map_err(|reason| fail(&reason))?;
        let host = match (wildcard, host) {
            (false, Host::Domain(name)) => {
                Pattern::Exact(Host::Domain(without_root_dot(&name).to_ascii_lowercase()))
            }
            (false, host) => Pattern::Exact(host),
            (true, Host::Domain(name)) => {
                Pattern::Below(format!(".{}", without_root_dot(&name).to_ascii_lowercase()))
            }
            (true, _) => {
                return Err(fail(&message!(
                    "plugin-address-no-names-below",
                    "an address has no names below it"
                )));
            }
        };
        Ok(Self { given, scheme, host, port })
    }
}

impl From<HostGrant> for WrittenGrant {
    fn from(grant: HostGrant) -> Self {
        grant.given
    }
}

impl WrittenGrant {
    fn text(&self) -> &str {
        match self {
            WrittenGrant::Text(text) => text,
            WrittenGrant::Object { url, .. } => url,
        }
    }
}

impl fmt::Display for HostGrant {
    /// The text of the grant, as the operator wrote it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.given.text())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn covers(grant: &str, url: &str) -> bool {
        let grant: HostGrant = grant.parse().unwrap();
        grant.covers(&Url::parse(url).unwrap())
    }

    #[test]
    fn a_grant_covers_its_scheme_host_and_port_alone() {
        for (grant, url, expected) in [
            ("api.example.com", "https://api.example.com/v1", true),
            ("api.example.com", "https://API.example.com./v1", true),
            ("api.example.com", "http://api.example.com/", false),
            ("api.example.com", "https://api.example.com:8443/", false),
            ("api.example.com", "https://evil-api.example.com/", false),
            ("api.example.com", "https://api.example.com.evil.net/", false),
            ("http://127.0.0.1:8081", "http://127.0.0.1:8081/", true),
            ("http://127.0.0.1:8081", "http://2130706433:8081/", true),
            ("http://127.0.0.1:8081", "http://[::ffff:127.0.0.1]:8081/", true),
            ("http://127.0.0.1:8081", "http://127.0.0.1/", false),
            ("http://127.0.0.1", "http://127.0.0.1:80/", true),
            ("[::1]:8443", "https://[0:0:0:0:0:0:0:1]:8443/", true),
            ("*.example.com", "https://a.b.example.com/", true),
            ("*.example.com", "https://example.com/", false),
            ("*.example.com", "https://badexample.com/", false),
            ("bücher.example", "https://xn--bcher-kva.example/", true),
        ] {
            assert_eq!(covers(grant, url), expected, "{grant} against {url}");
        }
    }

    #[test]
    fn invalid_host_grant_is_refused_with_a_reason() {
        for (grant, reason) in [
            ("ftp://example.com", "none of http, https and dns"),
            ("https://example.com/path", "more than a host and a port"),
            ("https://user@example.com", "more than a host and a port"),
            ("api.*.example.com", "wildcard is allowed only at the beginning"),
            ("*", "wildcard is allowed only at the beginning"),
            ("*.127.0.0.1", "no names below it"),
            ("", "empty host"),
            ("example.com:99999", "port"),
        ] {
            let error = grant.parse::<HostGrant>().unwrap_err().to_string();
            assert!(error.contains(reason), "{grant}: {error}");
        }
    }

    #[test]
    fn a_grant_of_a_dns_server_covers_its_host_and_port_alone() {
        for (grant, server, expected) in [
            ("dns://ns1.example.com", "NS1.example.com.:53", true),
            ("dns://ns1.example.com", "ns1.example.com:5353", false),
            ("dns://127.0.0.1:5353", "2130706433:5353", true),
            ("dns://127.0.0.1:5353", "127.0.0.1", false),
            ("dns://[::1]:53", "[::1]", true),
            ("dns://*.example.com", "ns1.example.com", true),
            ("http://127.0.0.1:53", "127.0.0.1", false),
        ] {
            let grant: HostGrant = grant.parse().unwrap();
            assert_eq!(grant.covers_server(&server.parse().unwrap()), expected, "{grant}");
        }
        assert!(!covers("dns://127.0.0.1:80", "http://127.0.0.1/"));
    }

    #[test]
    fn a_grant_is_shown_again_as_it_was_given() {
        let given = r#"["http://127.0.0.1:8081",{"url":"https://intra.example","private":true}]"#;
        let grants: Vec<HostGrant> = serde_json::from_str(given).unwrap();
        assert_eq!(serde_json::to_string(&grants).unwrap(), given);
        assert!(grants[1].opens_private("intra.example"));
        assert!(!grants[0].opens_private("intra.example"));
        let error = serde_json::from_str::<HostGrant>("7").unwrap_err().to_string();
        assert!(error.contains("a host grant is a text"), "{error}");
    }

    #[test]
    fn stored_grants_with_invalid_hosts_are_skipped() {
        let stored = serde_json::json!(["api.test;id", "my_container:8081"]);
        let grants = HostGrant::stored(stored).unwrap();
        assert_eq!(grants, ["my_container:8081".parse().unwrap()]);
    }

    #[test]
    fn grant_for_localhost_allows_private_addresses() {
        let grant: HostGrant = "http://localhost:8080".parse().unwrap();
        assert!(grant.opens_private("localhost"));
        let grant: HostGrant = "public.example".parse().unwrap();
        assert!(!grant.opens_private("public.example"));
    }
}
