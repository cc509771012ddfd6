//! Keeps the operator's host names for Redis and Valkey nodes, which list one another by IP address. The names matter
//! because the IP addresses of pods change.

use std::net::IpAddr;

use futures_util::future::join_all;
use portolan_engine::{NodeAddr, Peer, Topology};

/// Replaces node addresses in a topology with host names. The names come from `given` and from what the nodes announce.
/// A name is used only if it resolves to exactly one node. Nothing changes if `given` has no host name.
pub(super) async fn keep_names(topology: &mut Topology, peers: &[Peer], given: &[NodeAddr]) {
    let is_name =
        |addr: &&NodeAddr| addr.host().parse::<IpAddr>().is_err() && addr.host() != "localhost";
    if !given.iter().any(|addr| is_name(&addr)) {
        return;
    }
    let announced = peers.iter().filter_map(|peer| peer.name.as_ref());
    let names = Vec::from_iter(announced.chain(given).filter(is_name));
    let own = join_all(topology.members.iter().map(|member| member.addr.sockets())).await;
    let mut is_named = vec![false; own.len()];
    for (name, sockets) in names.iter().zip(join_all(names.iter().map(|name| name.sockets())).await)
    {
        let matching = Vec::from_iter((0..own.len()).filter(|at| !own[*at].is_disjoint(&sockets)));
        if let [at] = matching[..]
            && !std::mem::replace(&mut is_named[at], true)
        {
            topology.members[at].addr = (*name).clone();
        }
    }
}
