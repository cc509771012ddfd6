//! HTTP clients that connect only to permitted addresses.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use portolan_tls::public_https;
use portolan_types::address::{Family, is_global};
use portolan_types::{Message, ToMessage, message};
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::redirect::Policy;
use rustls::ClientConfig;
use url::{Host, Url};

use crate::{PrivateNetworks, not_allowed};

const USER_AGENT: &str = concat!("portolan/", env!("CARGO_PKG_VERSION"));
/// The timeout of a DNS lookup that is made only for a warning. The warning says that Portolan is not allowed to
/// connect to the host's address.
const QUICK_LOOKUP: Duration = Duration::from_secs(1);

/// Which addresses a client may dial.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reach {
    /// Restricts connections to this address family. `None` allows both.
    pub family: Option<Family>,
    /// Whether private addresses may be dialled too.
    pub private: bool,
    /// The private networks that this member allows.
    pub networks: PrivateNetworks,
}

/// Why a client may not dial a host.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum OutOfReach {
    /// The host has a private address, and private addresses are not enabled.
    #[error("{0} is not a global address; set `allow_private` to permit it")]
    #[message("dial-not-global-address", ip_addr)]
    Private(IpAddr),
    /// The host has a private address in a network that this member does not allow.
    #[error("{text}", text = not_allowed(.0, "private_networks"))]
    NotAllowed(IpAddr),
    /// The host has no address of the required family.
    #[error("{host} has no {family} address")]
    #[message("dial-has-no-address")]
    Family { host: String, family: Family },
}

/// Why a client cannot be set up.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum SetupError {
    /// An option is wrong.
    #[error("{option}: {reason}")]
    Option {
        /// The name of the invalid option, such as `extra_ca_file` or `commands.router`.
        option: String,
        reason: Message,
    },
    /// The HTTP client cannot be built on this system.
    #[error("no HTTP client: {0}")]
    #[message("dial-no-http-client", reason)]
    Client(Message),
}

impl SetupError {
    /// The name of the invalid option, if the error is about an option.
    pub fn at(&self) -> Option<&str> {
        match self {
            Self::Option { option, .. } => Some(option),
            Self::Client(_) => None,
        }
    }

    /// Creates the error for an invalid option.
    pub fn option(option: impl Into<String>, reason: impl Into<Message>) -> Self {
        Self::Option { option: option.into(), reason: reason.into() }
    }
}

impl Reach {
    /// Filters the addresses of `host` to those that may be dialled. If one of them is a forbidden private address, the
    /// whole host is refused, so that the outcome does not depend on which address is tried.
    ///
    /// # Errors
    /// [`OutOfReach`], if the host may not be dialled.
    pub fn admit(&self, host: &str, found: Vec<IpAddr>) -> Result<Vec<IpAddr>, OutOfReach> {
        let wanted = |address: &IpAddr| self.family.is_none_or(|it| it == Family::of(*address));
        let admitted: Vec<IpAddr> = found.into_iter().filter(wanted).collect();
        if let Some(private) = admitted.iter().find(|it| !self.private && !is_global(**it)) {
            return Err(OutOfReach::Private(*private));
        }
        if let Some(private) = admitted.iter().find(|it| !self.networks.allows(**it)) {
            return Err(OutOfReach::NotAllowed(*private));
        }
        match self.family {
            Some(family) if admitted.is_empty() => {
                Err(OutOfReach::Family { host: host.to_owned(), family })
            }
            _ => Ok(admitted),
        }
    }

    /// Checks a URL whose host is an IP address. Such a URL bypasses the resolver, which checks all other hosts.
    ///
    /// # Errors
    /// [`OutOfReach`], if the URL's address may not be dialled.
    pub fn admit_url(&self, url: &Url) -> Result<(), OutOfReach> {
        let literal = match url.host() {
            Some(Host::Ipv4(address)) => IpAddr::V4(address),
            Some(Host::Ipv6(address)) => IpAddr::V6(address),
            Some(Host::Domain(_)) | None => return Ok(()),
        };
        self.admit(&literal.to_string(), vec![literal]).map(drop)
    }

    /// Why this member would refuse to dial the host of a URL, as far as a quick DNS lookup can tell.
    pub async fn obstacle(&self, url: &Url) -> Option<Message> {
        if let Err(refusal) = self.admit_url(url) {
            return Some(refusal.to_message());
        }
        let host = url.domain().filter(|_| self.private && !self.networks.allows_all())?;
        let found = tokio::time::timeout(QUICK_LOOKUP, tokio::net::lookup_host((host, 0))).await;
        let found = found.ok()?.ok()?.map(|address| address.ip()).collect();
        self.admit(host, found).err().map(|refusal| refusal.to_message())
    }
}

impl Resolve for Reach {
    fn resolve(&self, name: Name) -> Resolving {
        let reach = self.clone();
        Box::pin(async move {
            let host = name.as_str();
            let found = tokio::net::lookup_host((host, 0)).await?;
            let found = found.map(|address| address.ip()).collect();
            let admitted = reach.admit(host, found)?;
            let addresses: Addrs = Box::new(admitted.into_iter().map(|ip| SocketAddr::new(ip, 0)));
            Ok(addresses)
        })
    }
}

/// A factory for outbound HTTP clients, which share its trusted certificates.
pub struct Outbound {
    tls: ClientConfig,
}

impl Outbound {
    /// Trusts what the operating system trusts, and the certificates in `extra_ca_file`.
    ///
    /// # Errors
    /// [`SetupError::Option`], if the file has no certificates.
    pub fn new(extra_ca_file: Option<&Path>) -> Result<Self, SetupError> {
        let tls = public_https(extra_ca_file)
            .map_err(|error| SetupError::option("extra_ca_file", Message::verbatim(error)))?;
        Ok(Self { tls })
    }

    /// A client that dials only what `reach` permits; `timeout` is from the first byte sent to the last
    /// byte received.
    ///
    /// # Errors
    /// [`SetupError::Client`] if the HTTP client cannot be built.
    pub fn client(&self, reach: Reach, timeout: Duration) -> Result<reqwest::Client, SetupError> {
        let client = self.builder(reach, timeout).build();
        client.map_err(|error| SetupError::Client(Message::verbatim(error)))
    }

    /// The builder for a client that dials only what `reach` permits, for a caller that needs further settings.
    pub fn builder(&self, reach: Reach, timeout: Duration) -> reqwest::ClientBuilder {
        reqwest::Client::builder()
            .tls_backend_preconfigured(self.tls.clone())
            .dns_resolver(Arc::new(reach))
            .redirect(Policy::none())
            .retry(reqwest::retry::never())
            .referer(false)
            .no_proxy()
            // Keep no idle connections: after an uplink changes, a pooled connection would still use the old one.
            .pool_max_idle_per_host(0)
            .user_agent(USER_AGENT)
            .timeout(timeout)
    }
}

/// Why a request failed, in a few words, without its URL, which may be a secret.
pub fn why(error: reqwest::Error, timeout: Duration) -> Message {
    if error.is_timeout() {
        return message!(
            "dial-no-answer-within-ms",
            "no answer within {ms} ms",
            ms = timeout.as_millis()
        );
    }
    Message::verbatim(portolan_types::messages::root_cause(&error.without_url()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(texts: &[&str]) -> Vec<IpAddr> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    }

    #[test]
    fn a_name_with_one_private_address_is_not_dialled() {
        let public = Reach { family: None, private: false, networks: PrivateNetworks::default() };
        let both = addresses(&["8.8.8.8", "10.0.0.1"]);
        let refused = public.admit("x.example.com", both.clone()).unwrap_err();
        assert_eq!(refused, OutOfReach::Private("10.0.0.1".parse().unwrap()));
        let private = Reach { private: true, ..public };
        assert_eq!(private.admit("x.example.com", both.clone()), Ok(both));
    }

    #[test]
    fn a_private_address_must_be_in_a_network_that_the_member_allows() {
        let networks = PrivateNetworks::only(vec!["10.0.0.0/8".parse().unwrap()]);
        let reach = Reach { family: None, private: true, networks };
        let admit = |address: &str| reach.admit("x.example.com", addresses(&[address]));
        assert!(admit("10.1.2.3").is_ok() && admit("8.8.8.8").is_ok());
        for outside in ["192.168.0.1", "127.0.0.1", "169.254.169.254", "::1"] {
            let error = admit(outside).unwrap_err().to_string();
            assert!(error.contains("private_networks"), "{error}");
        }
    }

    #[test]
    fn only_the_wanted_family_is_dialled() {
        let reach = Reach {
            family: Some(Family::Ipv6),
            private: false,
            networks: PrivateNetworks::default(),
        };
        let found = addresses(&["8.8.8.8", "2400:3200::1"]);
        let admitted = reach.admit("x.example.com", found).unwrap();
        assert_eq!(admitted, addresses(&["2400:3200::1"]));
        let refused = reach.admit("x.example.com", addresses(&["8.8.8.8"]));
        assert_eq!(refused.unwrap_err().to_string(), "x.example.com has no ipv6 address");
    }

    #[test]
    fn an_address_in_a_url_is_checked_too() {
        let reach = Reach { family: None, private: false, networks: PrivateNetworks::default() };
        let url = |text: &str| Url::parse(text).unwrap();
        assert!(reach.admit_url(&url("http://169.254.169.254/")).is_err());
        assert!(reach.admit_url(&url("http://[::1]:80/")).is_err());
        assert!(reach.admit_url(&url("https://1.1.1.1/")).is_ok());
        assert!(reach.admit_url(&url("https://example.com/")).is_ok());
    }
}
