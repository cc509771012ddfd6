//! How the file descriptors of the process are shared.
//!
//! Clients decide how many connections they open, so each listener gets a fixed share of the descriptors. The rest is
//! reserved for the Raft log and checkpoints, and for calls to members, nodes and providers.

use nix::sys::resource::{Resource, getrlimit};
use portolan_health::DescriptorShare;

/// The minimum number of file descriptors reserved for uses other than HTTP connections. Capped at half of the
/// process's limit.
const LEFT: usize = 512;

/// The connection limit of the HTTP listener. It shrinks by what health checks have borrowed, so the reserve stays whole.
pub(super) fn http_connections() -> usize {
    let files = open_files();
    let share = files - (files / 4).max(LEFT.min(files / 2));
    share.saturating_sub(DescriptorShare::borrowed())
}

/// The connection limit of the HTTP listener on a member that also has a Sentinel port: a quarter of the usual limit.
/// The Sentinel port gets the other three quarters.
pub(super) fn http_connections_beside_sentinel() -> usize {
    http_connections().div_ceil(4)
}

/// The upper bound on the Sentinel port's connections, whatever `sentinel.max_connections` says.
pub(super) fn sentinel_connections() -> usize {
    http_connections() / 4 * 3
}

/// The upper bound on the DNS server's TCP connections, whatever `dns.tcp_connections` says.
pub(super) fn dns_connections() -> usize {
    open_files().div_ceil(8)
}

/// The descriptors of the health checks that run at the same time, whatever `checks.probes_at_once` says. They borrow
/// from the HTTP listener, unless a Sentinel port has most of its share.
pub(super) fn probes(has_sentinel_port: bool) -> DescriptorShare {
    let files = open_files();
    let borrowed_below = if has_sentinel_port { 0 } else { files / 2 };
    DescriptorShare { own: (files / 8).max(LEFT / 2), borrowed_below }
}

fn open_files() -> usize {
    let limit = getrlimit(Resource::RLIMIT_NOFILE).ok();
    let limit = limit.and_then(|(soft, _)| usize::try_from(soft).ok());
    limit.unwrap_or(usize::MAX)
}
