//! The operations on clusters that clients use.

use std::fmt::Display;

use http::Method;
use portolan_shards::{Automatic, ClusterRef, Name, TakeoverPreview, TlsSettings};
use portolan_types::mode::{Mode, ModeChange};
use serde_json::{Map, Value};

use super::answers::*;
use super::requests::*;
use crate::Call;
use crate::resource::segment;

const NAMESPACES: &str = "/api/v1/namespaces";

/// Builds a request whose path is the cluster's path followed by `below`.
fn call<A>(method: Method, cluster: &ClusterRef, below: impl Display) -> Call<A> {
    let ClusterRef { namespace, cluster } = cluster;
    let path = format!("{NAMESPACES}/{namespace}/clusters/{cluster}{below}");
    Call::new(method, path)
}

/// Reads a node with its statistics and its events, by its id or its address.
pub fn node(cluster: &ClusterRef, id_or_address: &str) -> Call<Envelope<OneNode>> {
    let node = segment(id_or_address);
    call(Method::GET, cluster, format!("/nodes/{node}"))
}

/// Lists all namespaces.
pub fn namespaces() -> Call<Envelope<Namespaces>> {
    Call::new(Method::GET, NAMESPACES)
}

/// Creates a namespace.
pub fn create_namespace(name: &Name) -> Call<Envelope> {
    let namespace = name.to_string();
    Call::new(Method::POST, NAMESPACES).with(&NamespaceBody { namespace })
}

/// Deletes a namespace without clusters.
pub fn delete_namespace(name: &Name) -> Call<Envelope> {
    Call::new(Method::DELETE, format!("{NAMESPACES}/{name}"))
}

/// Lists the clusters of a namespace.
pub fn clusters(namespace: &Name) -> Call<Envelope<Clusters>> {
    Call::new(Method::GET, format!("{NAMESPACES}/{namespace}/clusters"))
}

/// Creates a cluster from empty nodes.
pub fn create_cluster(namespace: &Name, body: &ClusterBody) -> Call<Envelope> {
    Call::new(Method::POST, clusters(namespace).path).with(body)
}

/// Takes over a running cluster.
pub fn import_cluster(cluster: &ClusterRef, body: &ImportBody) -> Call<Envelope> {
    call(Method::POST, cluster, "/import").with(body)
}

/// Reads a cluster, with the passwords or the current state of its nodes if asked to.
pub fn cluster(cluster: &ClusterRef, secrets: bool, status: bool) -> Call<Envelope<OneCluster>> {
    let query = format!("?secrets={secrets}&status={status}");
    call(Method::GET, cluster, query)
}

/// Removes a cluster from Portolan.
pub fn delete_cluster(cluster: &ClusterRef) -> Call<Envelope> {
    call(Method::DELETE, cluster, "")
}

/// Pushes the topology to the nodes again. `force` overwrites a node's topology whatever its version; `adopt` stores
/// the nodes' topology instead.
pub fn sync(cluster: &ClusterRef, force: bool, adopt: bool) -> Call<Envelope> {
    let path = format!("/sync?force={force}&adopt={adopt}");
    call(Method::POST, cluster, path)
}

/// Reads whether Portolan manages a cluster or only watches it, and what it would change on starting to manage it.
pub fn preview(cluster: &ClusterRef) -> Call<Envelope<TakeoverPreview>> {
    call(Method::GET, cluster, "/mode")
}

/// Makes Portolan manage a cluster, or only watch it.
pub fn put_mode(cluster: &ClusterRef, mode: Mode) -> Call<Envelope> {
    call(Method::PUT, cluster, "/mode").with(&ModeChange { mode })
}

/// Stores a password that was changed on the nodes.
pub fn put_password(cluster: &ClusterRef, body: &PasswordBody) -> Call<Envelope> {
    call(Method::PUT, cluster, "/password").with(body)
}

/// Sets the TLS settings for a cluster's nodes, or turns TLS off. Without `force`, the nodes must be reachable with the
/// new settings.
pub fn set_tls(cluster: &ClusterRef, tls: Option<&TlsSettings>, force: bool) -> Call<Envelope> {
    let path = format!("/tls?force={force}");
    match tls {
        Some(tls) => call(Method::PUT, cluster, path).with(tls),
        None => call(Method::DELETE, cluster, path),
    }
}

/// Settings as untyped JSON, by name. A client that changes one setting must send back the others, including those that
/// it does not know.
pub type SettingsByName = Map<String, Value>;

/// A cluster's settings as untyped JSON, so that they can be read from a daemon of any version.
pub type AnySettings = SettingsView<SettingsByName, SettingsByName>;

/// Reads the settings of a cluster.
pub fn settings(cluster: &ClusterRef) -> Call<Envelope<AnySettings>> {
    call(Method::GET, cluster, "/settings")
}

/// Replaces the settings of a cluster.
pub fn put_settings(cluster: &ClusterRef, body: &SettingsByName) -> Call<Envelope<AnySettings>> {
    call(Method::PUT, cluster, "/settings").with(body)
}

/// Lists the events of a cluster.
pub fn events(cluster: &ClusterRef) -> Call<Envelope<ClusterEvents>> {
    call(Method::GET, cluster, "/events")
}

/// Lists the shards of a cluster.
pub fn shards(cluster: &ClusterRef) -> Call<Envelope<AllShards>> {
    call(Method::GET, cluster, "/shards")
}

/// Adds a shard without slots.
pub fn create_shard(cluster: &ClusterRef, body: &NodesBody) -> Call<Envelope> {
    call(Method::POST, cluster, "/shards").with(body)
}

/// Reads the shard with this index.
pub fn shard(cluster: &ClusterRef, shard: usize) -> Call<Envelope<OneShard>> {
    call(Method::GET, cluster, format!("/shards/{shard}"))
}

/// Changes the shard properties that rebalancing policies use, such as its weight, or accepts that the shard has lost
/// writes.
pub fn change_shard(
    cluster: &ClusterRef,
    shard: usize,
    body: &TraitsBody,
) -> Call<Envelope<ChangedShard>> {
    call(Method::PATCH, cluster, format!("/shards/{shard}")).with(body)
}

/// Deletes a shard without slots.
pub fn delete_shard(cluster: &ClusterRef, shard: usize) -> Call<Envelope> {
    call(Method::DELETE, cluster, format!("/shards/{shard}"))
}

/// Makes a replica the master of its shard.
pub fn failover(
    cluster: &ClusterRef,
    shard: usize,
    body: &FailoverBody,
) -> Call<Envelope<NewMaster>> {
    call(Method::POST, cluster, format!("/shards/{shard}/failover")).with(body)
}

/// Lists the nodes of a shard.
pub fn nodes(cluster: &ClusterRef, shard: usize) -> Call<Envelope<AllNodes>> {
    call(Method::GET, cluster, format!("/shards/{shard}/nodes"))
}

/// Adds an empty node to a shard.
pub fn create_node(cluster: &ClusterRef, shard: usize, body: &NodeBody) -> Call<Envelope> {
    call(Method::POST, cluster, format!("/shards/{shard}/nodes")).with(body)
}

/// Removes a replica, by its id or its address.
pub fn delete_node(cluster: &ClusterRef, shard: usize, node: &str) -> Call<Envelope> {
    let path = format!("/shards/{shard}/nodes/{}", segment(node));
    call(Method::DELETE, cluster, path)
}

/// Changes the address, the site or the priority of a node.
pub fn change_node(cluster: &ClusterRef, node: &str, body: &NodeChangeBody) -> Call<Envelope> {
    call(Method::PATCH, cluster, format!("/nodes/{}", segment(node))).with(body)
}

/// Takes a node out of service, by its id or its address. A master hands over first.
pub fn drain_node(cluster: &ClusterRef, node: &str, force: bool) -> Call<Envelope> {
    let path = format!("/nodes/{}/drain", segment(node));
    call(Method::POST, cluster, path).with(&DrainNodeBody { force })
}

/// Accepts the server at a node's address as that node, whatever data it has.
pub fn adopt_node(cluster: &ClusterRef, node: &str, keep_data: bool) -> Call<Envelope> {
    let path = format!("/nodes/{}/adopt", segment(node));
    call(Method::POST, cluster, path).with(&AdoptNodeBody { keep_data })
}

/// Puts a drained node back into service. The answer is 503 if it has not caught up in time.
pub fn resume_node(cluster: &ClusterRef, node: &str, body: &ResumeNodeBody) -> Call<Envelope> {
    let path = format!("/nodes/{}/resume", segment(node));
    call(Method::POST, cluster, path).with(body)
}

/// Queues the migration of slots.
pub fn migrate(cluster: &ClusterRef, body: &MigrateBody) -> Call<Queued> {
    call(Method::POST, cluster, "/migrate").with(body)
}

/// Lists the migrations of a cluster.
pub fn migrations(cluster: &ClusterRef) -> Call<Envelope<AllMigrations>> {
    call(Method::GET, cluster, "/migrations")
}

/// Changes a migration; `action` is `cancel`, `pause` or `resume`.
pub fn change_migration(
    cluster: &ClusterRef,
    id: u64,
    action: &str,
) -> Call<Envelope<OneMigration>> {
    call(Method::POST, cluster, format!("/migrations/{id}/{action}"))
}

/// Asks a rebalancing policy for a plan of slot migrations.
pub fn rebalance(cluster: &ClusterRef, body: &RebalanceBody) -> Call<Planned> {
    call(Method::POST, cluster, "/rebalance").with(body)
}

/// Lists the rebalancing plans of a cluster.
pub fn plans(cluster: &ClusterRef) -> Call<Envelope<AllPlans>> {
    call(Method::GET, cluster, "/plans")
}

/// Reads a cluster's rebalancing plan.
pub fn plan(cluster: &ClusterRef, id: u64) -> Call<Envelope<OnePlan>> {
    call(Method::GET, cluster, format!("/plans/{id}"))
}

/// Acts on a rebalancing plan; `action` is `apply`, `pause`, `resume` or `cancel`.
pub fn change_plan(cluster: &ClusterRef, id: u64, action: &str, rate: &PlanRate) -> Call<Planned> {
    let call = call(Method::POST, cluster, format!("/plans/{id}/{action}"));
    if rate.max_bytes_per_s.is_some() { call.with(rate) } else { call }
}

/// Reads why a rebalancing plan proposes its slot moves.
pub fn explain_plan(cluster: &ClusterRef, id: u64) -> Call<Envelope<Explained>> {
    call(Method::GET, cluster, format!("/plans/{id}/explain"))
}

/// Reads the snapshot that a plan was made from.
pub fn plan_snapshot(cluster: &ClusterRef, id: u64) -> Call<Envelope<OneSnapshot>> {
    call(Method::GET, cluster, format!("/plans/{id}/snapshot"))
}

/// Reads what the shards of a cluster report about themselves.
pub fn usage(cluster: &ClusterRef) -> Call<Envelope<OneLoad>> {
    call(Method::GET, cluster, "/load")
}

/// Measures the slots of a cluster. `secrets` adds the names of the keys that stand out.
pub fn measure(cluster: &ClusterRef, secrets: bool) -> Call<Envelope<OneLoad>> {
    call(Method::GET, cluster, format!("/load?measure=now&secrets={secrets}"))
}

/// Reads whether a cluster balances itself, and how.
pub fn automatic(cluster: &ClusterRef) -> Call<Envelope<Automation>> {
    call(Method::GET, cluster, "/automatic")
}

/// Turns on automatic rebalancing for a cluster.
pub fn put_automatic(cluster: &ClusterRef, body: &Automatic) -> Call<Envelope<Automation>> {
    call(Method::PUT, cluster, "/automatic").with(body)
}

/// Turns off automatic rebalancing for a cluster.
pub fn delete_automatic(cluster: &ClusterRef) -> Call<Envelope> {
    call(Method::DELETE, cluster, "/automatic")
}
