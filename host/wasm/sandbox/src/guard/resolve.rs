//! Name resolution that checks the resulting addresses.
//!
//! The HTTP client connects to exactly the addresses that are checked here. No second lookup can return others (DNS
//! rebinding). Each configured use of a plugin (a binding) has its own client and connections. So a connection to a
//! private address that was allowed for one binding is never used by another.

use std::{
    error::Error,
    io,
    net::{IpAddr, SocketAddr},
    pin::Pin,
    sync::Arc,
};

use portolan_types::ToMessage;
use portolan_types::address::is_global;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};

use crate::Grants;

/// Finds the addresses of a host name. The daemon uses the system's resolver; tests use their own.
pub trait Lookup: Send + Sync + 'static {
    /// The addresses of `host`, at least one.
    fn lookup(&self, host: String)
    -> Pin<Box<dyn Future<Output = io::Result<Vec<IpAddr>>> + Send>>;
}

/// The operating system's resolver.
pub(crate) struct SystemLookup;

impl Lookup for SystemLookup {
    fn lookup(
        &self,
        host: String,
    ) -> Pin<Box<dyn Future<Output = io::Result<Vec<IpAddr>>> + Send>> {
        Box::pin(async move {
            Ok(tokio::net::lookup_host((host, 0)).await?.map(|address| address.ip()).collect())
        })
    }
}

/// Resolves host names for a plugin, and refuses addresses that the plugin is not allowed to reach.
pub(crate) struct GuardedResolver {
    pub(crate) grants: Arc<Grants>,
    pub(crate) lookup: Arc<dyn Lookup>,
}

/// The error for a host name that a plugin may reach only at public addresses, but that has resolved to a non-public
/// one.
#[derive(Clone, Debug, thiserror::Error, ToMessage)]
#[error("`{host}` resolves to {ip}, which is not a public address")]
#[message("plugin-host-not-public")]
pub(crate) struct NotPublic {
    pub(crate) host: String,
    pub(crate) ip: IpAddr,
}

/// Why a name has no usable address.
#[derive(Debug, thiserror::Error, ToMessage)]
pub(crate) enum NoAddress {
    #[error(transparent)]
    NotPublic(NotPublic),
    #[error(transparent)]
    Unknown(#[from] io::Error),
}

/// The addresses of a name to which connections are allowed.
pub(super) fn addresses(
    grants: &Grants,
    lookup: &dyn Lookup,
    host: String,
) -> impl Future<Output = Result<Vec<IpAddr>, NoAddress>> + Send + use<> {
    let open = grants.hosts.iter().any(|grant| grant.opens_private(&host));
    checked(open, lookup, host)
}

/// Resolves a name. Fails if any of its addresses is not public, unless `open` allows private addresses.
pub(super) fn checked(
    open: bool,
    lookup: &dyn Lookup,
    host: String,
) -> impl Future<Output = Result<Vec<IpAddr>, NoAddress>> + Send + use<> {
    let looking = lookup.lookup(host.clone());
    async move {
        let ips = looking.await?;
        // If one address is not allowed, refuse them all: the result must not depend on which one
        // is tried.
        match ips.iter().copied().find(|ip| !open && !is_global(*ip)) {
            Some(ip) => Err(NoAddress::NotPublic(NotPublic { host, ip })),
            None => Ok(ips),
        }
    }
}

impl Resolve for GuardedResolver {
    fn resolve(&self, name: Name) -> Resolving {
        let looking = addresses(&self.grants, &*self.lookup, name.as_str().to_owned());
        Box::pin(async move {
            let ips = looking.await.map_err(|error| match error {
                NoAddress::NotPublic(refused) => Box::<dyn Error + Send + Sync>::from(refused),
                NoAddress::Unknown(error) => error.into(),
            })?;
            let addresses: Addrs = Box::new(ips.into_iter().map(|ip| SocketAddr::new(ip, 0)));
            Ok(addresses)
        })
    }
}
