//! The addresses of nodes that have host names. They are resolved ahead of time, so that a failover waits for no resolver.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::net::lookup_host;
use tokio::time::{Instant, sleep, timeout};

const RESOLVE_EVERY: Duration = Duration::from_secs(2);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
const LOOKUPS_AT_ONCE: usize = 16;
/// How long the resolved address of a node's host name is cached. The limit matters only on Raft followers, because the
/// leader refreshes the addresses in the background.
const FRESH_FOR: Duration = Duration::from_secs(30);
/// The interval at which the leader must again list the host names of database nodes that it needs resolved. A name
/// that is not listed for twice this time is dropped from the cache.
const ROLL_CALL: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct HostAddresses(Mutex<BTreeMap<String, Host>>);

struct Host {
    /// The addresses from the last successful lookup. They are kept when a lookup fails, because that is no evidence
    /// that the node has moved.
    addresses: Vec<IpAddr>,
    tried: Option<Instant>,
    wanted: Instant,
}

impl HostAddresses {
    /// Adds a host name to those that are resolved in the background.
    pub(super) fn follow(&self, name: &str) {
        if name.parse::<IpAddr>().is_err() {
            let new = Host { addresses: Vec::new(), tried: None, wanted: Instant::now() };
            self.0.lock().entry(name.to_owned()).or_insert(new).wanted = Instant::now();
        }
    }

    /// The addresses of `name`, which is an IP literal or a host name. Empty if the name has never resolved.
    pub(super) async fn of(&self, name: &str) -> Vec<IpAddr> {
        if let Ok(address) = name.parse() {
            return vec![address];
        }
        let tried = self.0.lock().get(name).and_then(|it| it.tried);
        if tried.is_none_or(|it| it.elapsed() > FRESH_FOR) {
            self.resolve(name.to_owned()).await;
        }
        self.0.lock().get(name).map(|it| it.addresses.clone()).unwrap_or_default()
    }

    /// Re-resolves the nodes' host names periodically, and returns when an address changes. Also returns about once a
    /// minute, so that the caller can register its names again with `follow`; names that are not registered again
    /// expire.
    pub(super) async fn moved(&self) {
        let began = Instant::now();
        self.0.lock().retain(|_, it| it.wanted.elapsed() < 2 * ROLL_CALL);
        loop {
            sleep(RESOLVE_EVERY).await;
            let names = Vec::from_iter(self.0.lock().keys().cloned());
            let is_roll_call = !names.is_empty() && began.elapsed() >= ROLL_CALL;
            let lookups =
                stream::iter(names).map(|it| self.resolve(it)).buffer_unordered(LOOKUPS_AT_ONCE);
            if is_roll_call || lookups.collect::<Vec<_>>().await.contains(&true) {
                return;
            }
        }
    }

    /// Resolves a host name, and returns whether its addresses have changed.
    async fn resolve(&self, name: String) -> bool {
        let found = lookup(&name).await.unwrap_or_default();
        let mut hosts = self.0.lock();
        let Some(host) = hosts.get_mut(&name) else { return false };
        host.tried = Some(Instant::now());
        let has_moved = !found.is_empty() && found != host.addresses;
        if has_moved {
            host.addresses = found;
        }
        has_moved
    }
}

async fn lookup(name: &str) -> io::Result<Vec<IpAddr>> {
    let mut found =
        Vec::from_iter(timeout(LOOKUP_TIMEOUT, lookup_host((name, 0))).await??.map(|it| it.ip()));
    found.sort();
    found.dedup();
    Ok(found)
}
