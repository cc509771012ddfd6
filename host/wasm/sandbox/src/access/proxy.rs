//! The proxy settings of a binding (a plugin with its settings and credentials).

use std::{fmt, str::FromStr};

use portolan_types::{Message, message};
use schemars::JsonSchema;
use secrecy::{ExposeSecret as _, SecretString};
use serde::{Deserialize, Serialize};
use url::Host;

use super::AccessError;
use crate::{Grants, server::DnsServer};

/// SOCKS has one byte for the length of a user's name, and one for that of the password (RFC 1929).
const LONGEST_SOCKS_WORD: usize = 255;
const LONGEST_LOGIN: usize = 4096;

/// A proxy through which a plugin connects. The plugin can still reach only the hosts that the operator has granted it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(
    deny_unknown_fields,
    expecting = "an object such as {\"url\": \"http://proxy.example:3128\"}"
)]
pub struct Proxy {
    /// The proxy's URL: `http://`, `https://`, `socks5://` or `socks5h://`, followed by a host and a port.
    #[schemars(with = "String")]
    pub url: ProxyUrl,
    /// Whether the proxy's host name may resolve to a private address.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub private: bool,
    /// Whether the proxy resolves host names itself, as with `socks5h`. Portolan then cannot check the resolved
    /// addresses.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resolves: bool,
}

/// The protocol, the host and the port of a proxy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ProxyUrl {
    pub(crate) protocol: Protocol,
    pub(crate) host: Host<String>,
    pub(crate) port: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Http,
    Https,
    Socks5,
    Socks5h,
}

impl Protocol {
    const ALL: [Self; 4] = [Self::Http, Self::Https, Self::Socks5, Self::Socks5h];

    fn scheme(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
            Self::Socks5 => "socks5",
            Self::Socks5h => "socks5h",
        }
    }

    pub(crate) fn is_socks(self) -> bool {
        matches!(self, Self::Socks5 | Self::Socks5h)
    }
}

impl Proxy {
    /// Whether the proxy is sent host names instead of resolved addresses.
    pub(crate) fn gets_names(&self) -> bool {
        self.resolves || self.url.protocol == Protocol::Socks5h
    }
}

impl FromStr for ProxyUrl {
    type Err = String;

    /// Parses a proxy URL. The error does not quote the URL, which may contain a password.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.contains('@') {
            return Err("has a login, which would be shown; give that as `proxy_login`, or with \
                        --proxy-login-file"
                .to_owned());
        }
        let (scheme, rest) = text.split_once("://").unwrap_or_default();
        let mut protocols = Protocol::ALL.into_iter();
        let protocol = protocols.find(|it| it.scheme().eq_ignore_ascii_case(scheme));
        let protocol =
            protocol.ok_or("must begin with http://, https://, socks5:// or socks5h://")?;
        let rest = rest.strip_suffix('/').unwrap_or(rest);
        let has_port = rest.rsplit_once(':').is_some_and(|it| !it.1.contains(']'));
        let server = rest.parse::<DnsServer>().ok().filter(|_| has_port);
        let DnsServer { host, port } =
            server.ok_or("must have a host, a port and nothing else: http://proxy.example:3128")?;
        Ok(Self { protocol, host, port })
    }
}

impl TryFrom<String> for ProxyUrl {
    type Error = String;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<ProxyUrl> for String {
    fn from(url: ProxyUrl) -> Self {
        url.to_string()
    }
}

impl fmt::Display for ProxyUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}:{}", self.protocol.scheme(), self.host, self.port)
    }
}

/// The user name and password for a proxy.
pub(crate) struct Login {
    pub(crate) user: SecretString,
    pub(crate) password: SecretString,
}

impl Login {
    /// The login for the HTTP or SOCKS proxy in a plugin's `grants`, if there is one.
    pub(crate) fn of(grants: &Grants) -> Result<Option<Self>, AccessError> {
        let Some(login) = &grants.proxy_login else {
            return Ok(None);
        };
        let wrong = |reason: &Message| Err(AccessError::new("proxy_login", reason));
        let Some(proxy) = &grants.access.proxy else {
            return wrong(&message!(
                "plugin-no-proxy-name-one-leave",
                "there is no `proxy` for it; name one, or leave it out"
            ));
        };
        let login = login.expose_secret();
        let (user, password) = login.split_once(':').unwrap_or_default();
        if user.is_empty() || login.len() > LONGEST_LOGIN || login.contains(char::is_control) {
            return wrong(&message!(
                "plugin-must-user-password-one-line",
                "must be USER:PASSWORD, on one line of at most 4096 bytes"
            ));
        }
        if proxy.url.protocol.is_socks() && user.len().max(password.len()) > LONGEST_SOCKS_WORD {
            return wrong(&message!(
                "plugin-socks-takes-most-bytes-user",
                "SOCKS takes at most 255 bytes for the user, and 255 for the password"
            ));
        }
        Ok(Some(Self { user: user.into(), password: password.into() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxy_url_needs_a_protocol_a_host_and_a_port() {
        for (text, shown) in [
            ("HTTP://Proxy.Example:80/", "http://proxy.example:80"),
            ("socks5h://[0::1]:1080", "socks5h://[::1]:1080"),
        ] {
            assert_eq!(text.parse::<ProxyUrl>().unwrap().to_string(), shown);
        }
        for (text, reason) in [
            ("proxy.example:3128", "must begin with"),
            ("socks4://proxy.example:1080", "must begin with"),
            ("http://proxy.example", "a port"),
            ("http://[::1]", "a port"),
            ("http://proxy.example:3128/path", "nothing else"),
            ("http://a;$(id):3128", "a host"),
            ("http://me:hunter2@proxy.example:3128", "has a login"),
        ] {
            let error = text.parse::<ProxyUrl>().unwrap_err();
            assert!(error.contains(reason), "{text}: {error}");
            assert!(!error.contains("hunter2"));
        }
    }
}
