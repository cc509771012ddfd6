//! The certificate that this daemon presents, and the authorities that it trusts.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use portolan_tls::{CertificateSet, Credentials, Identity, MemberTls, TlsError};
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;
use tokio::sync::watch;

use crate::peers::addresses::is_loopback;

/// How often the certificates of open connections are checked for their expiry.
const RECHECK: Duration = Duration::from_secs(3_600);
/// How long a connection stays open after its certificate is no longer accepted. Meanwhile the last replies still
/// arrive, and the other member opens a new connection for its next request.
const GRACE: Duration = Duration::from_secs(30);

/// A daemon's TLS credentials, shared by its listener and its member. Clones share them.
///
/// There is no certificate until the member has opened its data directory. From then on, the daemon presents a
/// self-signed one until a group has issued a certificate for the member.
#[derive(Clone)]
pub struct Tls(Arc<TlsState>);

/// What a daemon's configuration says about TLS.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsOptions {
    /// Whether the API is served without TLS even on addresses other than loopback.
    pub insecure: bool,
    /// Whether members always present certificates to one another. Otherwise they use plaintext wherever the API does,
    /// and anyone who can connect there can read and change everything.
    pub certified_members: bool,
    /// Hosts and IP addresses at which clients reach this daemon, besides the one that it advertises.
    pub names: Vec<String>,
}

struct TlsState {
    options: TlsOptions,
    current: watch::Sender<Arc<Credentials>>,
}

impl Tls {
    /// Creates the TLS state, without a certificate yet.
    pub fn new(options: TlsOptions) -> Self {
        Self(Arc::new(TlsState { options, current: watch::Sender::new(Arc::default()) }))
    }

    /// The certificate and key that this member presents to clients of the API.
    pub fn certified(&self) -> Option<Arc<CertifiedKey>> {
        self.0.current.borrow().certified.clone()
    }

    /// The TLS server configuration for connections from other members; `None` until this member has a certificate of
    /// its group.
    pub fn for_members(&self) -> Option<Arc<ServerConfig>> {
        let members = self.members()?;
        Some(Arc::clone(&members.server))
    }

    pub(crate) fn members(&self) -> Option<Arc<MemberTls>> {
        self.0.current.borrow().members.clone()
    }

    pub(crate) fn credentials(&self) -> Arc<Credentials> {
        self.0.current.borrow().clone()
    }

    pub(crate) fn names(&self) -> &[String] {
        &self.0.options.names
    }

    /// The URL of the API of the member at this address. Assumes that all members have the same `insecure` option.
    pub fn url(&self, addr: &str) -> String {
        let scheme = match self.has_plain_api(addr) {
            true => "http",
            false => "https",
        };
        format!("{scheme}://{addr}")
    }

    fn has_plain_api(&self, addr: &str) -> bool {
        self.0.options.insecure || is_loopback(addr)
    }

    /// Whether a member at this address is called without TLS.
    pub(crate) fn is_clear(&self, addr: &str) -> bool {
        !self.0.options.certified_members && self.has_plain_api(addr)
    }

    /// Presents this identity from now on, and trusts these authorities.
    pub(crate) fn install(
        &self,
        identity: Arc<Identity>,
        authorities: Vec<CertificateDer<'static>>,
    ) -> Result<(), TlsError> {
        let group = CertificateSet { identity: Some(identity), authorities };
        self.replace(|current| Credentials::new(group, current.operator.clone()))
    }

    /// Uses the operator's certificates between members from now on.
    ///
    /// # Errors
    /// When other members would refuse the new certificates. The previous ones stay in use.
    pub fn use_operators(&self, operator: CertificateSet) -> Result<(), TlsError> {
        self.replace(|current| {
            let next = Credentials::new(current.group.clone(), operator)?;
            next.check().map(|()| next)
        })
    }

    /// Replaces the credentials atomically, because the group's certificates and the operator's can change at the same
    /// time.
    fn replace(
        &self,
        next: impl FnOnce(&Credentials) -> Result<Credentials, TlsError>,
    ) -> Result<(), TlsError> {
        let mut replaced = Ok(());
        self.0.current.send_if_modified(|current| {
            replaced = next(current).map(|next| *current = Arc::new(next));
            replaced.is_ok()
        });
        replaced
    }

    /// Waits until a caller's certificate chain stops being accepted, because it has expired or its authority was
    /// rotated, and then waits a grace period more.
    pub(crate) async fn refuses(&self, chain: &[CertificateDer<'static>]) {
        let mut current = self.0.current.subscribe();
        loop {
            let members = current.borrow_and_update().members.clone();
            if !members.is_some_and(|members| members.accepts(chain)) {
                tokio::time::sleep(GRACE).await;
                return;
            }
            // `changed` cannot fail, because `self` holds the sender.
            let _ = tokio::time::timeout(RECHECK, current.changed()).await;
        }
    }
}

impl Default for Tls {
    fn default() -> Self {
        Self::new(TlsOptions::default())
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("options", &self.0.options).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_speak_in_clear_where_the_api_does_unless_they_are_always_certified() {
        let tls = |insecure, certified_members| {
            Tls::new(TlsOptions { insecure, certified_members, names: Vec::new() })
        };
        let (here, there) = ("127.0.0.1:1", "10.0.0.1:1");
        for (tls, clear, urls) in [
            (tls(false, false), [true, false], ["http", "https"]),
            (tls(true, false), [true, true], ["http", "http"]),
            (tls(false, true), [false, false], ["http", "https"]),
            (tls(true, true), [false, false], ["http", "http"]),
        ] {
            assert_eq!([here, there].map(|it| tls.is_clear(it)), clear, "{tls:?}");
            let expected = [format!("{}://{here}", urls[0]), format!("{}://{there}", urls[1])];
            assert_eq!([here, there].map(|it| tls.url(it)), expected, "{tls:?}");
        }
    }
}
