//! Clusters whose shards have a master and a replica at given sites.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;

use super::{Site, TwoSites};
use crate::managed_cluster::{CLUSTERS, ManagedCluster, are_linked};
use crate::redis::{ClusterClient, ClusterLoad, Flavour, LoadReport, RedisOptions, RedisServer};
use crate::wait::eventually;

/// A sharded cluster or a replica set of real servers.
#[derive(Debug)]
pub struct Database {
    /// Its name in the namespace `ns`.
    pub name: String,
    /// Shard by shard, the first master and then its replica.
    pub nodes: Vec<RedisServer>,
    /// The site of each node.
    sites: Vec<Site>,
    client: ClusterClient,
}

impl TwoSites {
    /// Creates a cluster. `shards` has the sites of each master and its replica, which may not have caught up yet.
    pub async fn database(
        &self,
        name: &str,
        options: &RedisOptions,
        shards: &[[Site; 2]],
    ) -> Database {
        let sites = shards.concat();
        let start = |site: &Site| {
            let mut options = options.clone();
            options.host = self.address(*site).into();
            options.at = self.network.clone().map(|it| (it, *site as u8));
            RedisServer::start(options)
        };
        let nodes = join_all(sites.iter().map(start)).await;
        let placements = nodes.iter().zip(sites.iter().map(|it| json!({"site": it.code()})));
        let mut request = ManagedCluster::request(&nodes, 2);
        request["name"] = json!(name);
        let mut client = ClusterClient::of(&nodes);
        if options.cluster {
            // With sites in the request, Portolan would choose the masters.
            self.portolan.create_from(&request).await;
            for (node, placement) in placements {
                let path = format!("{CLUSTERS}/{name}/nodes/{}", node.id().await);
                let reply = self.portolan.client().send_json("PATCH", &path, &placement).await;
                assert_eq!(reply.status, 200, "{}", reply.complaint());
            }
        } else {
            request["placement"] = placements.map(|(node, it)| (node.addr(), it)).collect();
            self.portolan.create_from(&request).await;
            client = client.through(&self.portolan.group.sentinel_addresses(), name);
        }
        Database { name: name.to_owned(), nodes, sites, client }
    }

    /// The sharded clusters `valkey` and `kvrocks` with masters at these sites, and the replica sets `valkey-set` and
    /// `kvrocks-set` with theirs in the east. Each replica is at the other site.
    pub async fn databases_of_each_kind(&self, masters: &[Site]) -> Vec<Database> {
        let shards = Vec::from_iter(masters.iter().map(|site| [*site, site.other()]));
        let set = |flavour| RedisOptions::standalone(flavour).with_config_file();
        let kinds = [
            ("kvrocks", RedisOptions::new(Flavour::Kvrocks), &shards[..]),
            ("kvrocks-set", set(Flavour::Kvrocks), &[Site::ALL]),
            ("valkey", RedisOptions::new(Flavour::Valkey9), &shards),
            ("valkey-set", set(Flavour::Valkey9), &[Site::ALL]),
        ];
        join_all(kinds.map(async |(name, options, shards)| {
            let database = self.database(name, &options, shards).await;
            are_linked(&database.nodes, 2).await;
            database
        }))
        .await
    }
}

impl Database {
    /// A new client, which finds the masters as an application would.
    pub fn client(&self) -> ClusterClient {
        self.client.another()
    }

    /// The running nodes that say that they are masters, with their sites.
    pub async fn masters(&self) -> Vec<(String, Site)> {
        let running = self.nodes.iter().zip(&self.sites).filter(|(node, _)| node.is_running());
        let asked = running
            .map(async |(node, site)| node.follows().await.is_none().then(|| (node.addr(), *site)));
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Waits until each shard has one master, at this site.
    pub async fn is_at(&self, site: Site) {
        let wanted = vec![site; self.nodes.len() / 2];
        eventually(&format!("the masters of {} are at {site:?}", self.name), async || {
            let (addrs, sites): (Vec<_>, Vec<_>) = self.masters().await.into_iter().unzip();
            (sites == wanted).then_some(()).ok_or(addrs.join(" "))
        })
        .await;
    }

    /// Its nodes at a site.
    pub fn nodes_at(&mut self, site: Site) -> impl Iterator<Item = &mut RedisServer> {
        let nodes = self.nodes.iter_mut().zip(&self.sites);
        nodes.filter_map(move |(node, at)| (*at == site).then_some(node))
    }
}

/// A writer for each shard, so that none waits for another shard. Each write has a key of its own.
#[derive(Debug)]
pub struct Writers(Vec<(String, ClusterClient, ClusterLoad)>);

impl Writers {
    /// Starts them, with this time between two writes of one writer, and waits until all are served.
    pub async fn start(databases: &[Database], interval: Duration) -> Self {
        let mut writers = Self(vec![]);
        for Database { name, nodes, client, .. } in databases {
            let ranges = eventually(&format!("clients know all shards of {name}"), async || {
                let ranges = client.another().slots().await;
                let found = format!("{ranges:?}");
                (ranges.len() == nodes.len() / 2).then_some(ranges).ok_or(found)
            })
            .await;
            for (shard, slots) in ranges.into_iter().enumerate() {
                let load = ClusterLoad::start_in(slots, client, interval);
                writers.0.push((format!("{name}/{shard}"), client.another(), load));
            }
        }
        writers.are_served().await;
        // In its first seconds, a master of a new Valkey cluster may say that the cluster is down.
        writers.0.iter().for_each(|(_, _, load)| load.forget_gap());
        writers
    }

    /// Waits until each shard has acknowledged some more writes.
    pub async fn are_served(&self) {
        join_all(self.0.iter().map(|(_, _, load)| load.goes_on_for(5))).await;
    }

    /// Stops them, and returns the longest time for which one of them had no write acknowledged.
    pub async fn longest_gap(self) -> Duration {
        self.are_served().await;
        let reports = join_all(self.0.into_iter().map(|(_, _, load)| load.stop())).await;
        reports.iter().map(|it| it.longest_gap).max().unwrap_or_default()
    }

    /// Stops them and reads all keys back. Panics if a write was refused for good, or was acknowledged and is lost.
    /// Returns the report of each shard, with its name.
    pub async fn have_lost_nothing(self) -> Vec<(String, LoadReport)> {
        self.are_served().await;
        // With an async closure here, incremental builds crash the compiler of Rust 1.100.
        join_all(self.0.into_iter().map(|(shard, client, load)| async move {
            let report = load.stop().await;
            assert!(report.errors.is_empty(), "{shard}: {:?}", report.errors);
            let losses = report.verify_with(client).await;
            assert!(losses.is_empty(), "{shard}, of {} writes: {losses:?}", report.acknowledged);
            (shard, report)
        }))
        .await
    }
}
