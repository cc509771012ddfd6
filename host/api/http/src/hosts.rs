//! Refuses requests from pages of other sites, by `Host` and `Origin`.
//!
//! The `Host` header must name an address or a host name of this member. A request from a web page must also come from
//! a page served under that name. This is needed because any page in an operator's browser can send requests to this
//! member. `Origin` and `Sec-Fetch-Site` normally reveal a foreign page. They do not with DNS rebinding, where a
//! website points its own host name at this member's address. Then only `Host` names the foreign website.

use std::borrow::Cow;
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

use axum::extract::Request;
use http::{HeaderValue, StatusCode, Version, header};
use portolan_consensus::Member;
use portolan_types::{Message, ToMessage, message};

use crate::ApiError;
use crate::connection::Connection;

/// The addresses and host names of this member.
pub struct Hosts {
    configured: Vec<HostName>,
    member: Member,
}

impl Hosts {
    /// Creates the list of accepted hosts. `configured` are this member's host names in addition to the addresses of
    /// the group.
    pub fn new(member: Member, configured: Vec<HostName>) -> Self {
        Self { configured, member }
    }

    /// Refuses requests for other hosts, and requests from pages of other sites.
    pub(crate) fn admit(&self, request: &Request) -> Result<(), ApiError> {
        let asked = asked(request)?;
        let local = request.extensions().get::<Connection>();
        for host in &asked {
            if !self.is_ours(host, local.map(|reached| reached.local)) {
                return Err(not_ours(host));
            }
        }
        match origin(request)? {
            Some(origin) if !self.is_our_page(&origin, &asked) => Err(foreign(&origin.to_string())),
            _ => Ok(()),
        }
    }

    fn is_ours(&self, asked: &HostName, local: Option<IpAddr>) -> bool {
        let is_here = match &asked.host {
            Host::Address(ip) => {
                is_localhost(*ip) || local.map(|ip| ip.to_canonical()) == Some(*ip)
            }
            Host::Name(name) => name == "localhost",
        };
        is_here
            || self.configured.iter().any(|known| known.covers(asked))
            // Also accept the addresses that members use among themselves, on any port: behind a proxy or port
            // forwarding, the port differs.
            || is_member(self.member.advertise(), asked)
            || self.member.addresses().values().any(|known| is_member(known, asked))
    }

    /// Whether an origin is a page of this member: it matches the requested host, or a configured name (a proxy may
    /// rewrite `Host`).
    fn is_our_page(&self, origin: &Origin, asked: &[HostName]) -> bool {
        let is_same = |known: &HostName| {
            known.host == origin.site.host
                && known.port.unwrap_or(origin.standard_port) == origin.port()
        };
        asked.iter().chain(&self.configured).any(is_same)
    }
}

/// Whether the member address `known` has the requested host, ignoring the port.
fn is_member(known: &str, asked: &HostName) -> bool {
    known.parse().is_ok_and(|known: HostName| known.host == asked.host)
}

/// An IP address or a name, with an optional port, as in a `Host` header.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostName {
    host: Host,
    port: Option<u16>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Host {
    Address(IpAddr),
    /// A host name in lower case, without a trailing dot.
    Name(String),
}

/// The error for a text that is neither a host name nor an IP address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("{0:?} is not a host: expected a name or an address, with an optional port")]
#[message("api-not-a-host", host)]
pub struct NoHost(String);

impl HostName {
    /// The name or the address, without the port and without brackets.
    pub fn host(&self) -> String {
        match &self.host {
            Host::Address(ip) => ip.to_string(),
            Host::Name(name) => name.clone(),
        }
    }

    /// Whether this name matches the requested one. A name without a port matches all ports.
    fn covers(&self, asked: &Self) -> bool {
        self.host == asked.host && (self.port.is_none() || self.port == asked.port)
    }
}

impl FromStr for HostName {
    type Err = NoHost;

    fn from_str(text: &str) -> Result<Self, NoHost> {
        let wrong = || NoHost(text.to_owned());
        let (host, port) = match text.rsplit_once(':') {
            // The last colon of an IPv6 address is within its brackets.
            Some((host, port)) if !port.ends_with(']') => (host, port),
            _ => (text, ""),
        };
        let port = match port {
            "" => None,
            port => Some(port.parse().map_err(|_| wrong())?),
        };
        let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let host = match bracketed {
            Some(v6) => {
                // Drop an IPv6 zone identifier (`%eth0`), which has a meaning only on the client's machine (RFC 6874).
                let v6 = v6.split('%').next().unwrap_or_default();
                let ip: Ipv6Addr = v6.parse().map_err(|_| wrong())?;
                Host::Address(IpAddr::V6(ip).to_canonical())
            }
            None => name_or_address(host).ok_or_else(wrong)?,
        };
        Ok(Self { host, port })
    }
}

fn name_or_address(text: &str) -> Option<Host> {
    let text = text.strip_suffix('.').unwrap_or(text);
    if let Ok(ip) = text.parse::<Ipv4Addr>() {
        return Some(Host::Address(ip.into()));
    }
    let of_a_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let is_name = !text.is_empty() && text.chars().all(of_a_name);
    is_name.then(|| Host::Name(text.to_ascii_lowercase()))
}

impl fmt::Display for HostName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            Host::Address(IpAddr::V6(ip)) => write!(f, "[{ip}]")?,
            Host::Address(ip) => ip.fmt(f)?,
            Host::Name(name) => f.write_str(name)?,
        }
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

/// The origin of a web page, parsed from the `Origin` header.
struct Origin {
    scheme: &'static str,
    standard_port: u16,
    site: HostName,
}

impl Origin {
    fn parse(text: &str) -> Option<Self> {
        let (scheme, site) = text.split_once("://")?;
        let (scheme, standard_port) = match scheme {
            "http" => ("http", 80),
            "https" => ("https", 443),
            _ => return None,
        };
        let site = site.parse().ok()?;
        Some(Self { scheme, standard_port, site })
    }

    fn port(&self) -> u16 {
        self.site.port.unwrap_or(self.standard_port)
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.scheme, self.site)
    }
}

fn is_localhost(ip: IpAddr) -> bool {
    ip == Ipv4Addr::LOCALHOST || ip == Ipv6Addr::LOCALHOST
}

/// Returns the host names in a request: its `Host` header, and the host of its URL if that is absolute. In HTTP/2 the
/// URL is always absolute. Only an HTTP/1.0 request may have no host, and browsers do not use HTTP/1.0.
fn asked(request: &Request) -> Result<Vec<HostName>, ApiError> {
    let mut headers = request.headers().get_all(header::HOST).iter();
    let (host, second) = (headers.next(), headers.next());
    if second.is_some() {
        return Err(bad_host(message!(
            "api-request-several-host-headers",
            "the request has several Host headers"
        )));
    }
    let target = request.uri().authority().map(|target| target.as_str());
    let names_host = match request.version() {
        Version::HTTP_09 | Version::HTTP_10 => true,
        Version::HTTP_11 => host.is_some(),
        _ => host.is_some() || target.is_some(),
    };
    if !names_host {
        return Err(bad_host(message!(
            "api-request-no-host-header",
            "the request has no Host header"
        )));
    }
    let host = host.map(text);
    let named = host.into_iter().chain(target.map(Cow::Borrowed));
    named.map(|name| name.parse().map_err(|error: NoHost| bad_host(error.to_message()))).collect()
}

/// The request's `Origin` header, which names the web page that sent it. `None` if there is no such header.
fn origin(request: &Request) -> Result<Option<Origin>, ApiError> {
    let mut origins = request.headers().get_all(header::ORIGIN).iter();
    let (Some(origin), second) = (origins.next(), origins.next()) else {
        return Ok(None);
    };
    let origin = text(origin);
    match Origin::parse(&origin).filter(|_| second.is_none()) {
        Some(parsed) => Ok(Some(parsed)),
        // Treat an unparsable `Origin` header as a foreign origin. This includes `null`, which browsers send for a page
        // with an opaque origin, such as one in a sandboxed frame.
        None => Err(foreign(&origin)),
    }
}

fn text(value: &HeaderValue) -> Cow<'_, str> {
    String::from_utf8_lossy(value.as_bytes())
}

fn bad_host(reason: Message) -> ApiError {
    ApiError::new(StatusCode::BAD_REQUEST, "bad_host", reason).at("host")
}

fn not_ours(host: &HostName) -> ApiError {
    ApiError::new(
        StatusCode::MISDIRECTED_REQUEST,
        "unknown_host",
        message!("api-member-not-answer-host-use", "this member does not answer to the host {host}: use one of its addresses, or add the name to \
             the option hosts of its configuration (PORTOLAN_HOSTS) if a proxy or a name of yours leads here"),
    )
    .at("host")
}

fn foreign(origin: &str) -> ApiError {
    ApiError::new(
        StatusCode::FORBIDDEN,
        "cross_site",
        message!("api-page-another-site-may-not-use", "a page of another site ({origin:?}) may not use this API through a browser; if the site is \
             yours and behind a proxy, add its name to the option hosts (PORTOLAN_HOSTS)"),
    )
    .at("origin")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(text: &str) -> HostName {
        text.parse().unwrap_or_else(|error| panic!("{error}"))
    }

    #[test]
    fn equivalent_spellings_of_a_host_are_equal() {
        for (text, same) in [
            ("LocalHost:8420", "localhost:8420"),
            ("portolan.example.:80", "portolan.example:80"),
            ("127.0.0.1.", "127.0.0.1"),
            ("[::FFFF:10.0.0.1]:1", "10.0.0.1:1"),
            ("[FE80::1%25eth0]:1", "[fe80::1]:1"),
            ("a:", "a"),
        ] {
            assert_eq!(host(text), host(same), "{text}");
            assert_eq!(host(text).to_string(), host(same).to_string());
        }
        for wrong in
            ["", ":80", "a:b", "a:70000", "::1", "[a]:1", "u@a", "a/b", "a b", "é", ".", "*"]
        {
            assert!(wrong.parse::<HostName>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_name_with_a_port_stands_for_that_port_alone() {
        assert!(host("a").covers(&host("A:1")) && host("a:1").covers(&host("a:1")));
        assert!(!host("a:1").covers(&host("a:2")) && !host("a:1").covers(&host("a")));
        assert!(!host("a").covers(&host("b.a")));
    }
}
