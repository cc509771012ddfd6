//! What the DNS server needs for a response besides the zones: the time, and the secrets for DNS cookies and
//! signatures.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use portolan_consensus::{ClusterKey, Member};
use portolan_dnssec::SignatureCache;

use crate::cookie::Cookies;

/// How often a member that has not joined a group looks for the cluster key.
const POLL: Duration = Duration::from_millis(250);

/// The current time and the secrets for DNS cookies and DNSSEC signatures. They are rebuilt each second.
#[derive(Default)]
pub(crate) struct ServerKeys {
    /// Seconds since 1970. They wrap around, as the times in cookies and signatures do.
    pub(crate) now: u32,
    /// The cluster key; `None` until the member has joined a group.
    pub(crate) cluster: Option<ClusterKey>,
    pub(crate) cookies: Cookies,
    pub(crate) signatures: Arc<SignatureCache>,
}

impl ServerKeys {
    pub(crate) fn new(
        now: u32,
        cluster: Option<ClusterKey>,
        signatures: Arc<SignatureCache>,
    ) -> Self {
        Self {
            now,
            cookies: cluster.as_ref().map(Cookies::derive).unwrap_or_default(),
            cluster,
            signatures,
        }
    }
}

/// Provides the secrets for DNS cookies and signatures. They are derived from the cluster key again at most once a
/// second, so a rotation of that key takes effect.
#[derive(Default)]
pub(crate) struct KeySource {
    cluster: OnceLock<ClusterKey>,
    latest: Mutex<Arc<ServerKeys>>,
}

impl KeySource {
    pub(crate) fn current(&self) -> Arc<ServerKeys> {
        let now = (portolan_types::now_ms() / 1_000) as u32;
        let (cluster, mut latest) = (self.cluster.get(), self.latest.lock());
        if latest.now != now || latest.cluster.is_some() != cluster.is_some() {
            let signatures = Arc::clone(&latest.signatures);
            *latest = Arc::new(ServerKeys::new(now, cluster.cloned(), signatures));
        }
        Arc::clone(&latest)
    }

    /// Waits until the member has the cluster key, and stores it.
    pub(crate) async fn await_cluster_key(&self, member: &Member) {
        loop {
            if let Some(key) = member.cluster_key() {
                self.cluster.get_or_init(|| key);
                return;
            }
            tokio::time::sleep(POLL).await;
        }
    }
}
