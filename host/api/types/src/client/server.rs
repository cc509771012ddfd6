//! A server's address, and whether secrets may travel to it.

use std::net::IpAddr;
use std::str::FromStr;

use reqwest::Url;

use crate::client::error::SetupError;

/// The environment variable that allows sending a token without TLS.
pub const TOKEN_IN_CLEAR_VARIABLE: &str = "PORTOLAN_TOKEN_IN_CLEAR";

/// Where `portolan serve` listens by default.
pub const DEFAULT_ADDRESS: &str = "127.0.0.1:8420";

/// A server as the operator has named it.
#[derive(Debug, Clone)]
pub enum Server {
    /// A URL with an explicit scheme.
    Url(Url),
    /// An address given as `host:port`. It is parsed once for each scheme, because their default ports differ.
    Address {
        /// The address as an `http` URL.
        plain: Box<Url>,
        /// The address as an `https` URL.
        secure: Box<Url>,
    },
}

impl FromStr for Server {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = |reason: &str| format!("{reason}; write https://HOST:PORT or HOST:PORT");
        let parse = |text: &str| Url::parse(text).map_err(|error| wrong(&error.to_string()));
        // As in the daemon, an empty variable counts as not set.
        let text = if text.is_empty() { DEFAULT_ADDRESS } else { text };
        if !text.contains("://") {
            return Ok(Self::Address {
                plain: parse(&format!("http://{text}"))?.into(),
                secure: parse(&format!("https://{text}"))?.into(),
            });
        }
        let url = parse(text)?;
        match url.scheme() {
            "http" | "https" => Ok(Self::Url(url)),
            other => Err(wrong(&format!("{other} is not supported"))),
        }
    }
}

impl Server {
    /// The server's URL. A bare address uses plain HTTP only if it is loopback and no certificate authority is given,
    /// and HTTPS otherwise.
    pub fn url(self, has_authority: bool) -> Url {
        match self {
            Self::Url(url) => url,
            Self::Address { plain, .. } if is_loopback(&plain) && !has_authority => *plain,
            Self::Address { secure, .. } => *secure,
        }
    }
}

/// Whether a request to this URL stays on this machine.
pub fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default();
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host == "localhost" || address.is_ok_and(|ip| ip.to_canonical().is_loopback())
}

/// Whether a request to this URL leaves this machine in clear.
pub(crate) fn is_readable_on_the_way(url: &Url) -> bool {
    url.scheme() == "http" && !is_loopback(url)
}

/// Refuses to send a secret where the network can read it, unless the operator has allowed that.
pub fn check_secret(what: &str, url: &Url, in_clear: bool) -> Result<(), SetupError> {
    if in_clear || !is_readable_on_the_way(url) {
        return Ok(());
    }
    Err(SetupError::Usage(format!(
        "{what} would travel to {} without encryption, so nothing was sent: use https://, or allow it with \
         --token-in-clear ({TOKEN_IN_CLEAR_VARIABLE}=true) if nobody else can read that network",
        url.origin().ascii_serialization()
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(text: &str, has_authority: bool) -> Url {
        text.parse::<Server>().unwrap().url(has_authority)
    }

    #[test]
    fn an_address_means_https_beyond_loopback_and_with_an_authority() {
        for (text, has_authority, expected) in [
            ("", false, "http://127.0.0.1:8420/"),
            ("", true, "https://127.0.0.1:8420/"),
            ("LocalHost:8420", false, "http://localhost:8420/"),
            ("[::1]:8420", false, "http://[::1]:8420/"),
            ("[::1]:8420", true, "https://[::1]:8420/"),
            ("10.0.0.1:8420", false, "https://10.0.0.1:8420/"),
            ("a.example:80", false, "https://a.example:80/"),
            ("localhost.example", false, "https://localhost.example/"),
            ("http://10.0.0.1:8420", true, "http://10.0.0.1:8420/"),
            ("https://a.example/p", false, "https://a.example/p"),
        ] {
            assert_eq!(url(text, has_authority).as_str(), expected);
        }
        for wrong in ["ftp://a", "http://", "a:b", "a:70000"] {
            assert!(wrong.parse::<Server>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_secret_leaves_the_machine_in_clear_only_if_that_is_allowed() {
        for (text, is_safe) in [
            ("http://127.0.0.1:8420", true),
            ("http://[::ffff:127.0.0.1]:8420", true),
            ("https://a.example", true),
            ("HTTP://10.0.0.1:8420", false),
            ("http://127.0.0.1.example", false),
            ("http://localhost@a.example", false),
        ] {
            let url = url(text, false);
            assert_eq!(check_secret("it", &url, false).is_ok(), is_safe, "{text}");
            assert!(check_secret("it", &url, true).is_ok(), "{text}");
        }
    }
}
