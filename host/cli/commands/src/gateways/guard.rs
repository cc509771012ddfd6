//! Authenticates the clients of the ACME and external-dns gateways. The gateway passes an admitted client's changes to
//! the daemon with its own API token.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use http::uri::Authority;
use http::{HeaderMap, StatusCode, header};
use portolan_types::text::SecretText;
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;

use crate::gateways::error::GatewayError;
use crate::gateways::log::log;

/// The minimum length of a password. Failed logins are not rate-limited, so a password must be too long to guess.
const SHORTEST_PASSWORD: usize = 16;

#[derive(Debug, Args)]
pub(crate) struct BasicAuth {
    /// Require HTTP basic authentication with the USER:PASSWORD in this file; needed beyond loopback
    #[arg(long, value_name = "FILE")]
    basic_auth_file: Option<PathBuf>,
}

/// Which clients a listener admits.
pub(crate) enum Guard {
    /// Admits every client. Used for the listener of health probes.
    Open,
    /// Admits programs on this machine, but not browsers.
    Loopback,
    /// Admits clients that send the right `USER:PASSWORD`. Holds the SHA-256 of that login.
    Password([u8; 32]),
}

impl BasicAuth {
    /// Chooses how a listener on `address` authenticates its clients.
    pub(crate) fn guard(&self, address: SocketAddr) -> Result<Guard, GatewayError> {
        let is_loopback = address.ip().is_loopback();
        match &self.basic_auth_file {
            None if is_loopback => Ok(Guard::Loopback),
            None => Err(GatewayError::Invalid(format!(
                "everybody who reaches {address} could change records; listen on loopback, or set --basic-auth-file"
            ))),
            Some(file) => {
                let guard = Guard::from_file(file)?;
                if !is_loopback {
                    log(
                        "warning: the password arrives without encryption; use a private network or a TLS proxy",
                    );
                }
                Ok(guard)
            }
        }
    }
}

impl Guard {
    fn from_file(file: &Path) -> Result<Self, GatewayError> {
        let text = SecretText::read(file).map_err(|error| error.to_string());
        text.and_then(|text| Self::from_login(text.expose().trim())).map_err(|reason| {
            GatewayError::Invalid(format!("cannot use {}: {reason}", file.display()))
        })
    }

    fn from_login(login: &str) -> Result<Self, String> {
        let (user, password) = login.split_once(':').unwrap_or_default();
        if user.is_empty() || password.len() < SHORTEST_PASSWORD || login.contains('\n') {
            return Err(format!(
                "it must be one line, USER:PASSWORD, with a password of at least {SHORTEST_PASSWORD} characters"
            ));
        }
        Ok(Self::Password(Sha256::digest(login).into()))
    }

    pub(crate) fn admit(&self, headers: &HeaderMap) -> Result<(), GatewayError> {
        let is_browser =
            headers.contains_key(header::ORIGIN) || headers.contains_key("sec-fetch-site");
        let (status, reason) = match self {
            Self::Open => return Ok(()),
            _ if is_browser => (StatusCode::FORBIDDEN, "requests from browsers are refused"),
            // Check `Host` to stop DNS rebinding attacks. An attacker's page can send a GET without `Origin` or
            // `Sec-Fetch-Site`. But `Host` still holds that page's own name.
            Self::Loopback if !host(headers).is_some_and(|host| is_loopback(&host)) => {
                (StatusCode::FORBIDDEN, "the host must be localhost or a loopback address")
            }
            Self::Password(digest) if !has_login(headers, digest) => {
                (StatusCode::UNAUTHORIZED, "the user or the password is wrong or missing")
            }
            Self::Loopback | Self::Password(_) => return Ok(()),
        };
        Err(GatewayError::Rejected(status, reason))
    }
}

fn host(headers: &HeaderMap) -> Option<Authority> {
    headers.get(header::HOST)?.to_str().ok()?.parse().ok()
}

fn is_loopback(authority: &Authority) -> bool {
    let host = authority.host().trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

fn has_login(headers: &HeaderMap, digest: &[u8; 32]) -> bool {
    login(headers).is_some_and(|login| Sha256::digest(login).ct_eq(digest).into())
}

fn login(headers: &HeaderMap) -> Option<Vec<u8>> {
    let value = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, encoded) = value.split_once(' ')?;
    let login = STANDARD.decode(encoded).ok()?;
    scheme.eq_ignore_ascii_case("basic").then_some(login)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admits(guard: &Guard, headers: &[(&str, &str)]) -> bool {
        let headers = headers.iter();
        let headers = headers.map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()));
        guard.admit(&headers.collect()).is_ok()
    }

    #[test]
    fn web_pages_do_not_reach_a_gateway_on_loopback() {
        let guard = Guard::Loopback;
        for host in ["localhost:8888", "127.0.0.1", "[::1]:8888"] {
            let host = ("host", host);
            assert!(admits(&guard, &[host]));
            assert!(!admits(&guard, &[host, ("origin", "null")]));
            assert!(!admits(&guard, &[host, ("sec-fetch-site", "cross-site")]));
        }
        for host in ["localhost.evil.example", "127.0.0.1.evil.example", "0.0.0.0:8888", ""] {
            assert!(!admits(&guard, &[("host", host)]), "{host}");
        }
    }

    #[test]
    fn only_the_whole_login_is_admitted() {
        let guard = Guard::from_login("lego:0123456789abcdef").unwrap();
        let with = |login| {
            let value = format!("Basic {}", STANDARD.encode(login));
            admits(&guard, &[("authorization", &value)])
        };
        assert!(with("lego:0123456789abcdef"));
        assert!(!with("lego:0123456789abcde") && !with("other:0123456789abcdef") && !with(""));
        assert!(!admits(&guard, &[("host", "localhost")]));
    }

    #[test]
    fn a_weak_login_is_refused() {
        for login in ["", "lego:short", ":0123456789abcdef", "a:b\nc:0123456789abcdef"] {
            assert!(Guard::from_login(login).is_err(), "{login}");
        }
    }
}
