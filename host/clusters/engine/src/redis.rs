//! The engine for Redis 7 and Valkey in cluster mode. The nodes tell one another who is in the cluster and who owns
//! which slots. To apply a topology, the engine compares it with what a node knows, and sends the commands that remove
//! the differences without losing data.
//!
//! The nodes decide who owns a slot: it changes its owner only together with its keys, by a migration
//! ([`atomic`], [`key_by_key`]).

mod atomic;
mod batches;
mod contents;
mod fence;
mod flushes;
mod hidden_keys;
mod hold;
mod inheritance;
mod key_by_key;
mod load;
mod meet;
mod migrate;
mod open_slots;
mod probe;
mod promote;
mod topology;
mod turns;
mod undo;
mod view;
mod withhold;
mod writes;

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use portolan_types::{Message, message};
use redis::FromRedisValue;

use self::atomic::Atomic;
use self::batches::Batches;
pub(crate) use self::fence::ReplicaQuorum;
use self::flushes::FlushCounts;
pub(crate) use self::hold::own_password;
use self::key_by_key::{KeyByKey, count_by_slot};
use self::turns::Turns;
use self::view::GossipView;
use self::writes::LastWrites;
use crate::capacity::Capacity;
use crate::clients;
use crate::commands::EngineCommands;
use crate::contents::{Contents, Depth, TopKeys};
use crate::disk::{self, DiskRoom};
use crate::engine::Engine;
use crate::failover::{FailoverSettings, RoleSwitch};
use crate::figures::NodeFigures;
use crate::info::databases;
use crate::info::{field, without_cluster_mode};
use crate::key_comparison::{self, KeyComparison};
use crate::kind::{ClusterMode, EngineKind};
use crate::link::{NodeConnections, command};
use crate::migration::{Carried, Choice, HiddenKeys, Method, Mover, StepTerms, Transfer};
use crate::names::NodeAddr;
use crate::names::NodeId;
use crate::node::{
    Inspection, NodeAccess, NodeError, Peer, Probe, SinceStart, SlotStatistics, Statistics,
};
use crate::permit::Permit;
use crate::profile::{Asked, KnownCommands, Profile};
use crate::slots::{SlotRange, SlotSet};
use crate::standing::{EarlyFence, StandingConnection};
use crate::storage::{self, Durability};
use crate::topology::{PushMode, Pushed, Topology};
use crate::{functions, info, settings};
use crate::{rehearsal, risks, write_test};

/// The interval for polling a node while waiting for a change.
const LOOK_AGAIN: Duration = Duration::from_millis(50);
/// How long to wait for the answer to a command that moves keys. The server does nothing else meanwhile.
const MOVING: Duration = Duration::from_secs(30);

/// The engine for Redis and Valkey.
#[derive(Clone)]
pub struct Redis {
    pub(crate) links: NodeConnections,
    /// Connections with a longer timeout, for commands that can take long.
    slow_links: NodeConnections,
    /// Connections for `CLUSTER SETSLOT`. Valkey answers it only when its replicas have, and probes must not wait for that.
    slot_links: NodeConnections,
    turns: Turns,
    batches: Batches,
    last_writes: LastWrites,
    flush_counts: FlushCounts,
    commands: KnownCommands,
}

impl Redis {
    /// Creates an engine whose connections appear in a node's `CLIENT LIST` as `client_name`.
    pub fn new(client_name: &str) -> Self {
        Self {
            links: NodeConnections::new(client_name),
            slow_links: NodeConnections::patient(client_name, MOVING),
            slot_links: NodeConnections::new(client_name),
            turns: Turns::default(),
            batches: Batches::default(),
            last_writes: LastWrites::default(),
            flush_counts: FlushCounts::default(),
            commands: KnownCommands::default(),
        }
    }

    async fn ask<T: FromRedisValue>(
        &self,
        node: &NodeAccess,
        words: &[&str],
    ) -> Result<T, NodeError> {
        self.links.ask(node, &command(words)).await
    }

    async fn execute(&self, node: &NodeAccess, words: &[&str]) -> Result<(), NodeError> {
        self.ask::<redis::Value>(node, words).await.map(drop)
    }

    pub(crate) async fn min_replicas(&self, node: &NodeAccess) -> Result<u32, NodeError> {
        let count = self.links.setting(node, "min-replicas-to-write").await?;
        Ok(count.and_then(|it| it.parse().ok()).unwrap_or(0))
    }

    /// The major release of Valkey; none for Redis.
    async fn valkey_release(&self, node: &NodeAccess) -> Result<Option<u32>, NodeError> {
        let server: String = self.ask(node, &["INFO", "server"]).await?;
        Ok(field(&server, "valkey_version").and_then(|it| it.split('.').next()?.parse().ok()))
    }

    async fn view(&self, node: &NodeAccess) -> Result<GossipView, NodeError> {
        let text: String = self.ask(node, &["CLUSTER", "NODES"]).await?;
        let view = GossipView::parse(&text).map_err(NodeError::InvalidReply)?;
        Ok(view.reached_at(&node.addr))
    }
}

#[async_trait]
impl Engine for Redis {
    async fn inspect(&self, node: &NodeAccess) -> Result<Inspection, NodeError> {
        let info: String = self.ask(node, &["INFO"]).await?;
        if field(&info, "valkey_version").or(field(&info, "redis_version")).is_none() {
            let what = message!(
                "node-neither-redis-nor-valkey",
                "is neither Redis nor Valkey: its INFO names no redis_version"
            );
            return Err(NodeError::WrongServer(what));
        }
        if field(&info, "cluster_enabled") != Some("1") {
            return Err(without_cluster_mode(&info));
        }
        let view = self.view(node).await?;
        Ok(Inspection {
            id: Some(view.me().id.clone()),
            in_cluster: view.is_in_cluster(),
            is_empty: databases(&info).is_empty(),
        })
    }

    async fn probe(&self, node: &NodeAccess) -> Result<Probe, NodeError> {
        self.read_state(node).await
    }

    async fn identify_loading(
        &self,
        node: &NodeAccess,
        id: &NodeId,
    ) -> Result<Option<String>, NodeError> {
        let server: String = self.ask(node, &["INFO", "server"]).await?;
        let node = NodeAccess { process: info::process(&server), ..node.clone() };
        let theirs: String = self.ask(&node, &["CLUSTER", "MYID"]).await?;
        Ok(node.process.filter(|_| theirs == id.as_str()))
    }

    async fn original_settings(
        &self,
        node: &NodeAccess,
        names: &[&str],
        may_be_replaced: bool,
    ) -> Result<BTreeMap<String, String>, NodeError> {
        settings::originals(&self.links, node, names, may_be_replaced).await
    }

    fn is_moving_keys(&self, addr: &NodeAddr) -> bool {
        self.batches.is_under_way_at(addr)
    }

    async fn durability(&self, node: &NodeAccess) -> Result<Durability, NodeError> {
        storage::durability(&self.links, node).await
    }

    async fn functions(&self, node: &NodeAccess) -> Result<BTreeMap<String, String>, NodeError> {
        functions::list(&self.links, node).await
    }

    async fn risks(&self, node: &NodeAccess) -> Result<Vec<Message>, NodeError> {
        risks::find(EngineKind::Redis, ClusterMode::Sharded, &self.links, node).await
    }

    async fn failover_settings(&self, node: &NodeAccess) -> Result<FailoverSettings, NodeError> {
        let get = |name| self.links.setting(node, name);
        let (min_replicas, node_timeout_ms, abstains, needs_all_slots) = tokio::try_join!(
            self.min_replicas(node),
            get("cluster-node-timeout"),
            get("cluster-replica-no-failover"),
            get("cluster-require-full-coverage"),
        )?;
        Ok(FailoverSettings {
            min_replicas,
            node_timeout_ms: node_timeout_ms.and_then(|it| it.parse().ok()).unwrap_or(0),
            abstains: abstains.as_deref() == Some("yes"),
            needs_all_slots: needs_all_slots.as_deref() == Some("yes"),
            cannot_be_fenced: false,
        })
    }

    async fn dormant_restraints(&self, node: &NodeAccess) -> Result<(bool, bool), NodeError> {
        tokio::try_join!(self.is_held(node), self.is_withholding(node))
    }

    async fn compare_keys(
        &self,
        master: &NodeAccess,
        replica: &NodeAccess,
        earlier: Option<KeyComparison>,
        deadline: tokio::time::Instant,
    ) -> KeyComparison {
        let replayed = async {
            // Ignore the result: a replica that refuses `READONLY` also refuses the reads, which ends the comparison.
            let _ = self.execute(replica, &["READONLY"]).await;
            self.since_start(replica).await
        };
        key_comparison::compare_keys(&self.links, (master, replica), replayed, earlier, deadline)
            .await
    }

    async fn since_start(&self, node: &NodeAccess) -> Result<SinceStart, NodeError> {
        self.count_since_start(node).await
    }

    async fn rehearse(&self, node: &NodeAccess) -> Result<Option<NodeAccess>, NodeError> {
        rehearsal::run(EngineKind::Redis, ClusterMode::Sharded, node).await
    }

    async fn profile(&self, node: &NodeAccess) -> Result<Profile, NodeError> {
        let links = &self.links;
        Asked { links, node }.as_redis(&self.commands).await
    }

    async fn admits_replica(&self, node: &NodeAccess, login: &NodeAccess) -> Result<(), NodeError> {
        rehearsal::admits_replica(EngineKind::Redis, node, login).await
    }

    async fn keys_by_slot(
        &self,
        node: &NodeAccess,
        slots: &SlotSet,
    ) -> Result<Vec<(u16, u64)>, NodeError> {
        count_by_slot(&self.slow_links, node, 0, slots).await
    }

    async fn peers(&self, node: &NodeAccess) -> Result<Vec<Peer>, NodeError> {
        Ok(self.view(node).await?.peers())
    }

    async fn topology(&self, node: &NodeAccess) -> Result<Option<Topology>, NodeError> {
        let view = self.view(node).await?;
        Ok(view.is_in_cluster().then(|| view.topology()))
    }

    async fn statistics(&self, node: &NodeAccess) -> Result<Statistics, NodeError> {
        self.read_statistics(node).await
    }

    async fn slot_statistics(&self, node: &NodeAccess) -> Result<Vec<SlotStatistics>, NodeError> {
        self.read_slot_statistics(node).await
    }

    async fn capacity(&self, node: &NodeAccess) -> Result<Capacity, NodeError> {
        Ok(Capacity::of_redis(&self.ask::<String>(node, &["INFO"]).await?))
    }

    async fn contents(
        &self,
        node: &NodeAccess,
        slots: SlotRange,
        depth: Depth,
    ) -> Result<Contents, NodeError> {
        self.measure(node, slots, depth).await
    }

    async fn choose(&self, transfer: &Transfer, terms: StepTerms) -> Result<Choice, NodeError> {
        self.choose_method(transfer, terms).await
    }

    async fn figures(&self, node: &NodeAccess) -> Result<NodeFigures, NodeError> {
        let info: String = self.ask(node, &["INFO"]).await?;
        Ok(NodeFigures::of(&info))
    }

    async fn compares_histories(&self, _: &NodeAccess) -> Result<bool, NodeError> {
        // Always true for Redis: it compares replication ids when a replica connects, and does a full resync if the
        // histories differ.
        Ok(true)
    }
}

#[async_trait]
impl EngineCommands for Redis {
    async fn test_write(&self, node: &NodeAccess, slots: SlotRange) -> Result<(), NodeError> {
        write_test::run(EngineKind::Redis, node, slots).await
    }

    async fn try_disk(&self, node: &NodeAccess) -> Result<DiskRoom, NodeError> {
        disk::try_out(&self.links, node).await
    }

    async fn switch_roles(&self, replica: &Permit, master: &NodeAccess) -> RoleSwitch {
        let mut stall = None;
        let error = self.switch_in_turn(replica, master, None, &mut stall).await.err();
        RoleSwitch { stall, error }
    }

    async fn hold(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.invalidate_password(node).await
    }

    async fn release(&self, permit: &Permit, _: &Topology) -> Result<(), NodeError> {
        self.lift_fence(permit.server()).await?;
        self.restore_password(permit.server()).await
    }

    async fn fence(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.fence_master(node).await
    }

    async fn stand_by(&self, node: &NodeAccess) -> Result<Option<StandingConnection>, NodeError> {
        let fence = EarlyFence::RequireReplicas(ReplicaQuorum::read(&self.links, node).await?);
        StandingConnection::open(node, fence).await.map(Some)
    }

    async fn resync(
        &self,
        permit: &Permit,
        _: &NodeAccess,
        topology: &Topology,
    ) -> Result<u64, NodeError> {
        self.copy_anew(permit, topology).await.map(|()| 0)
    }

    async fn load_functions(&self, node: &NodeAccess, code: &str) -> Result<(), NodeError> {
        functions::load(&self.links, node, code).await
    }

    async fn restore_settings(
        &self,
        node: &NodeAccess,
        values: &BTreeMap<String, String>,
    ) -> Result<(), NodeError> {
        settings::restore(&self.links, node, values).await
    }

    async fn withhold(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.set_withholding(node, true).await
    }

    async fn send_copies(&self, permit: &Permit) -> Result<(), NodeError> {
        self.set_withholding(permit.server(), false).await
    }

    async fn bar(&self, node: &NodeAccess, is_barred: bool) -> Result<(), NodeError> {
        let value = if is_barred { "yes" } else { "no" };
        self.execute(node, &["CONFIG", "SET", "cluster-replica-no-failover", value]).await
    }

    async fn take_over(&self, replica: &Permit, topology: &Topology) -> Result<(), NodeError> {
        self.force_failover(replica, topology).await.map(drop)
    }

    async fn push(
        &self,
        node: &NodeAccess,
        id: &NodeId,
        topology: &Topology,
        mode: PushMode<'_>,
    ) -> Result<Pushed, NodeError> {
        self.push_topology(node, id, topology, mode).await
    }

    fn mover(&self, method: Method) -> Result<Box<dyn Mover + '_>, NodeError> {
        match method {
            Method::Atomic => Ok(Box::new(Atomic(self))),
            Method::KeyByKey => Ok(Box::new(KeyByKey(self))),
            Method::Kvrocks => Err(NodeError::no_migrations()),
        }
    }

    async fn settle_hidden_keys(
        &self,
        permit: &Permit<Transfer>,
        fate: HiddenKeys,
    ) -> Result<u64, NodeError> {
        self.settle(permit, fate).await
    }

    async fn take_back(
        &self,
        permit: &Permit<Transfer>,
        slots: &SlotSet,
    ) -> Result<Carried, NodeError> {
        self.undo(permit.transfer(), slots).await
    }

    async fn prompt_replicas(&self, node: &NodeAccess) -> Result<(), NodeError> {
        // `WAIT` for more replicas than there are adds a request for acknowledgement to the replication stream. An idle
        // server notices the timeout only at its next tick, so it is kept busy.
        let keep_awake = async {
            loop {
                tokio::time::sleep(Duration::from_millis(2)).await;
                if let Err(error) = self.execute(node, &["PING"]).await {
                    break Err(error);
                }
            }
        };
        let wait = self.slow_links.run(node, [command(&["WAIT", "1000000", "1"])]);
        tokio::select! { biased; waited = wait => waited, failed = keep_awake => failed }
    }

    async fn track_hot_keys(
        &self,
        node: &NodeAccess,
        time: Duration,
    ) -> Result<TopKeys, NodeError> {
        self.find_hot_keys(node, time).await
    }

    async fn free_clients(&self, node: &NodeAccess, _: Duration) -> Result<usize, NodeError> {
        if self.valkey_release(node).await?.is_none() {
            return Ok(0);
        }
        // After a pause of writes, Valkey 9.1 never goes on with a command of which it had read only a part.
        clients::disconnect(&self.links, node, |it| {
            it.field("flags") == "N"
                && it.number("qbuf") > 0
                && it.is_silent_for(clients::STRANDED_AFTER)
        })
        .await
    }

    async fn renew_id(&self, permit: &Permit) -> Result<(), NodeError> {
        self.execute(permit.server(), &["CLUSTER", "RESET", "HARD"]).await
    }

    async fn pause(&self, node: &NodeAccess, time: Duration) -> Result<(), NodeError> {
        let ms = time.as_millis().to_string();
        self.execute(node, &["CLIENT", "PAUSE", &ms, "WRITE"]).await
    }

    async fn resume(&self, node: &NodeAccess) -> Result<(), NodeError> {
        self.execute(node, &["CLIENT", "UNPAUSE"]).await
    }

    async fn reset(&self, permit: &Permit) -> Result<(), NodeError> {
        let node = permit.server();
        self.lift_fence(node).await?;
        self.restore_password(node).await?;
        self.leave_cluster(permit).await
    }

    async fn detach(&self, permit: &Permit, _: &NodeId, _: &Topology) -> Result<(), NodeError> {
        let node = permit.server();
        let (view, probe) = tokio::try_join!(self.view(node), self.read_state(node))?;
        if view.me().slots.is_empty() || probe.is_empty() {
            return self.reset(permit).await;
        }
        // A master with keys cannot leave, and would go on taking writes for slots that have another owner.
        self.fence_master(node).await?;
        Err(NodeError::Refused(message!(
            "node-removed-master-has-keys",
            "it was removed and still has slots and keys, so it now refuses writes: save what you need of them, and stop it"
        )))
    }
}

/// Turns the errors "cluster support disabled" and "unknown command" into `NodeError::Stranger`, because they show that
/// the server is not a Redis cluster node. Other errors are returned unchanged.
fn stranger(error: NodeError) -> NodeError {
    const NO_CLUSTER: &str = "cluster support disabled";
    const NO_COMMAND: &str = "unknown command";
    match error {
        NodeError::Refused(reason) if reason.contains(NO_CLUSTER) => NodeError::stranger(message!(
            "node-server-without-cluster-mode-answers",
            "a server without cluster mode answers at its address; start it with `cluster-enabled yes`"
        )),
        NodeError::Refused(reason) if reason.to_lowercase().contains(NO_COMMAND) => {
            NodeError::stranger(message!(
                "node-server-another-kind-answers-address",
                "a server of another kind answers at its address: {reason}"
            ))
        }
        NodeError::InvalidReply(reason) => NodeError::stranger(message!(
            "node-what-answers-address-not-redis",
            "what answers at its address is not Redis: {reason}"
        )),
        error => error,
    }
}
