//! Decides whether a member that is not ready should still get traffic, because no other member is ready.

use std::sync::LazyLock;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::Member;
use reqwest::Client;
use reqwest::redirect::Policy;

/// The HTTP client that checks whether other members are ready. Like a load balancer, it uses plain HTTPS and does not
/// verify certificates. It avoids the peer protocol and its certificates, which may be why this member is not ready.
static PROBER: LazyLock<Option<Client>> = LazyLock::new(|| {
    portolan_tls::install_provider();
    Client::builder()
        .tls_danger_accept_invalid_certs(true)
        .no_proxy()
        .redirect(Policy::none())
        .pool_max_idle_per_host(0)
        .timeout(Duration::from_secs(2))
        .build()
        .ok()
});

pub(super) async fn is_needed(member: &Member) -> bool {
    let mut others = member.addresses();
    // A member that is not in the Raft group has no DNS records to serve, so it should get no traffic.
    let (Some(_), Some(prober)) = (others.remove(&member.id()), &*PROBER) else {
        return false;
    };
    let probes = Vec::from_iter(
        others.into_values().map(|it| prober.get(format!("https://{it}/readyz")).send()),
    );
    !join_all(probes).await.iter().flatten().any(|it| it.status().is_success())
}
