//! Whole sites die, are evacuated and return, with real web servers and databases.

mod account;
mod clients_view;
mod drill;
mod evacuation;
mod evidence;
mod follow;
mod fooling;
mod forecast;
mod incident;
pub(crate) mod leader_kills;
mod visitors;
mod web;

use std::net::SocketAddr;
use std::time::Duration;

use portolan_tests::{Database, Flavour, RedisOptions, RedisServer, Setup, Site, TwoSites};
use serde_json::Value;

pub(crate) const ZONE: &str = "shop.test";
pub(crate) const WWW: &str = "www.shop.test";
/// It points to the primary of PostgreSQL.
pub(crate) const DB: &str = "db.shop.test";
/// It follows the masters of [`FOLLOWED`].
const CART: &str = "cart.shop.test";
const FOLLOWED: &str = "valkey-set";
pub(crate) const WRITE_INTERVAL: Duration = Duration::from_millis(40);

/// A busy machine must cause neither an election nor a failover.
pub(crate) const CONFIG: &str = "
    [raft]
    heartbeat_ms = 250
    election_ms = [900, 1100]
    [shards]
    probe_timeout_ms = 3000
";

/// Sites on loopback, with [`WWW`] at the embedded DNS server. Returns the address of the witness's server, too.
pub(crate) async fn on_loopback(members: u64) -> (TwoSites, SocketAddr) {
    let setup =
        Setup { config: CONFIG.to_owned(), members: Some(members), dns: true, ..Setup::default() };
    let sites = TwoSites::start(setup).await;
    sites.bind_local(ZONE).await;
    sites.steer(WWW, 1, None).await;
    let dns = sites.portolan.group.members.last().unwrap().dns_address();
    sites.resolves_to(dns, WWW, Site::East).await;
    (sites, dns)
}

/// The replica set [`FOLLOWED`], with its master and its replica at these sites.
pub(crate) async fn replica_set(sites: &TwoSites, at: [Site; 2]) -> Database {
    let options = RedisOptions::standalone(Flavour::Valkey9).with_config_file();
    let set = sites.database(FOLLOWED, &options, &[at]).await;
    set.nodes[1].caught_up_with(&set.nodes[0]).await;
    set
}

/// Kills the member, the web server and the nodes in the east.
pub(crate) fn switch_off_the_east(sites: &mut TwoSites, databases: &mut [Database]) {
    sites.portolan.group.members[Site::East as usize].kill9();
    sites.kill_web_server(Site::East);
    for database in databases {
        database.nodes_at(Site::East).for_each(RedisServer::kill);
    }
}

/// The items of a JSON array.
#[track_caller]
pub(crate) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().unwrap().iter()
}

/// The sites that serve a line of a service.
async fn owners(sites: &TwoSites, service: &str, line: &str) -> Value {
    sites.get(&format!("dns/services/{service}")).await["served_by"][line]["ipv4"]["sites"].take()
}
