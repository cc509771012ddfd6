//! How the file descriptors of the process are shared.
//!
//! Others decide how many connections they open to the listeners. Those get a share each, and the rest stays for
//! the log and the checkpoints, and for calls to members, nodes and providers.

use nix::sys::resource::{Resource, getrlimit};

/// What the HTTP listener leaves to others, at least, unless that is more than half.
const LEFT: usize = 512;

/// The most connections of the HTTP listener.
pub(super) fn http_connections() -> usize {
    let files = open_files();
    files - (files / 4).max(LEFT.min(files / 2))
}

/// The same on a member with a Sentinel port, which gets the rest of that share.
pub(super) fn http_connections_beside_sentinel() -> usize {
    http_connections().div_ceil(4)
}

/// The most connections of the Sentinel port, whatever its option says.
pub(super) fn sentinel_connections() -> usize {
    http_connections() / 4 * 3
}

/// The most TCP connections of the DNS server, whatever its option says.
pub(super) fn dns_connections() -> usize {
    open_files().div_ceil(8)
}

fn open_files() -> usize {
    let limit = getrlimit(Resource::RLIMIT_NOFILE).ok();
    let limit = limit.and_then(|(soft, _)| usize::try_from(soft).ok());
    limit.unwrap_or(usize::MAX)
}
