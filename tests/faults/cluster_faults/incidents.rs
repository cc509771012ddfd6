//! Causes an incident and takes it back, and sees for itself which writes were at risk.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use portolan_tests::{CLUSTER, Flavour, RedisServer, Resp, Rng, eventually};
use portolan_types::now_ms;
use serde_json::json;
use tokio::time::{sleep, timeout};

use crate::damage::{Snapshot, cut_log, empty};
use crate::oracle::{Exposure, LAST_INSTANT_MS, Remains};
use crate::plan::{Fault, Incident, SHARDS, pick};
use crate::testbed::{MEMBER_HOSTS, Shard, Testbed, host_of};
use crate::values::Values;
use crate::writers::{WriteId, redirection};

/// Writes go on for so long where some of them must be older than a master's last instant.
const BEYOND_LAST_INSTANT: Duration = Duration::from_millis(LAST_INSTANT_MS + 400);
/// Longer than the members need to agree that they cannot reach a node.
const UNREACHABLE_FOR: Duration = Duration::from_millis(2_500);

/// Plays an incident. Afterwards all processes run and all routes work.
pub(crate) async fn cause(testbed: &mut Testbed, incident: Incident) -> Option<Exposure> {
    let mut scene = Scene::new(testbed, incident);
    scene.testbed.writers.hurry(&scene.shard.writers);
    let lead_in = scene.millis(200, 500);
    scene.testbed.writers.write_for(lead_in).await;
    let exposure = match incident.fault {
        Fault::Kill => Some(scene.kill().await),
        Fault::Restart => Some(scene.restart_intact().await),
        Fault::RestartEmpty => Some(scene.restart_with_less(empty).await),
        Fault::RestartFromSnapshot => Some(scene.restart_from_snapshot().await),
        Fault::RestartWithCutLog => {
            // From a write or two, which no probe has seen, to some dozens.
            let bytes = pick(&mut scene.rng, &[70, 400, 3_000]);
            Some(scene.restart_with_less(|it| cut_log(it, bytes)).await)
        }
        Fault::RestartShardWithLess => Some(scene.restart_shard_with_less().await),
        Fault::Hang => Some(scene.hang().await),
        Fault::CutReplicasAndKill => Some(scene.cut_replicas_and_kill().await),
        Fault::Isolate => Some(scene.isolate().await),
        Fault::MigrateAndRestart => Some(scene.migrate_and_restart().await),
        Fault::BlockReplicaAndKill => Some(scene.block_replica_and_kill().await),
        Fault::MoveValuesAndKill => {
            scene.move_values().await;
            Some(scene.kill().await)
        }
        Fault::MoveValuesAndLoseMachine => {
            scene.move_values().await;
            Some(scene.lose_machine().await)
        }
        Fault::RestartReplica => {
            scene.restart_replica().await;
            None
        }
        Fault::CutMembers => {
            scene.cut_members().await;
            None
        }
        Fault::Failover => {
            scene.fail_over().await;
            None
        }
        Fault::Migrate => {
            scene.migrate().await;
            None
        }
    };
    if incident.kills_leader {
        let group = &mut testbed.cluster.group;
        assert_eq!(group.running().len() + 1, group.members.len());
        group.leader().await;
        group.restart_all().await;
    }
    exposure
}

/// One incident while it is played.
struct Scene<'a> {
    testbed: &'a mut Testbed,
    incident: Incident,
    /// The shard that is hit, as it was before.
    index: usize,
    shard: Shard,
    rng: Rng,
}

impl<'a> Scene<'a> {
    fn new(testbed: &'a mut Testbed, incident: Incident) -> Self {
        let writers = |shard: &usize| testbed.shards[*shard].writers.len();
        // Each shard keeps two writers, so that a fault always meets writes.
        let index = match incident.fault.migrates() && writers(&incident.shard) <= 2 {
            true => (0..SHARDS).max_by_key(writers).unwrap(),
            false => incident.shard,
        };
        Self {
            shard: testbed.shards[index].clone(),
            rng: Rng::new(incident.details),
            testbed,
            incident,
            index,
        }
    }

    async fn kill(&mut self) -> Exposure {
        self.kill_leader_if_planned().await;
        self.master().kill();
        let exposure = self.witness(self.intact()).await;
        self.testbed.replaced(self.index).await;
        self.master().restart().await;
        exposure
    }

    /// The replicas are asked before the kill and while the master starts, so that its return is not delayed.
    async fn restart(&mut self, remains: Remains, damage: impl FnOnce(&RedisServer)) -> Exposure {
        let before = self.recent_writes_on(&self.shard.replicas).await;
        self.master().kill();
        let mut exposure = self.struck(remains, before);
        damage(self.master());
        let after = self.recent_writes_on(&self.shard.replicas);
        let (after, ()) = tokio::join!(after, self.master().restart());
        exposure.copied.extend(after);
        exposure
    }

    async fn restart_intact(&mut self) -> Exposure {
        self.restart(self.intact(), |_| ()).await
    }

    async fn restart_with_less(&mut self, damage: impl FnOnce(&RedisServer)) -> Exposure {
        self.restart(Remains::Nothing, damage).await
    }

    async fn restart_from_snapshot(&mut self) -> Exposure {
        let snapshot = Snapshot::take(self.master());
        let age = self.millis(50, 800);
        self.testbed.writers.write_for(age).await;
        self.restart_with_less(|it| snapshot.restore(it)).await
    }

    async fn restart_replica(&mut self) {
        let replica = &mut self.testbed.nodes[pick(&mut self.rng, &self.shard.replicas)];
        replica.kill();
        if self.rng.below(2) == 0 {
            empty(replica);
        }
        replica.restart().await;
    }

    async fn restart_shard_with_less(&mut self) -> Exposure {
        let in_snapshot = self.recent_writes_on(&[self.shard.master]).await;
        let snapshot = Snapshot::take(self.master());
        self.testbed.writers.write_for(BEYOND_LAST_INSTANT).await;
        let mut nodes = [&[self.shard.master], &self.shard.replicas[..]].concat();
        for &node in &nodes {
            self.testbed.nodes[node].kill();
        }
        let exposure = self.struck(Remains::NoReplica, in_snapshot);
        self.testbed.writers.hurry(&[]);
        snapshot.restore(self.master());
        for &replica in &self.shard.replicas {
            empty(&self.testbed.nodes[replica]);
        }
        if self.rng.below(2) == 0 {
            nodes.reverse();
        }
        for node in nodes {
            self.testbed.nodes[node].restart().await;
        }
        exposure
    }

    async fn hang(&mut self) -> Exposure {
        self.master().pause();
        let exposure = self.witness(self.alive()).await;
        self.outage().await;
        self.master().resume();
        exposure
    }

    async fn cut_members(&mut self) {
        self.cut(MEMBER_HOSTS);
        sleep(UNREACHABLE_FOR).await;
        self.mend(MEMBER_HOSTS);
    }

    async fn cut_replicas_and_kill(&mut self) -> Exposure {
        let replicas: Vec<u8> = self.shard.replicas.iter().copied().map(host_of).collect();
        self.cut(replicas.clone());
        sleep(BEYOND_LAST_INSTANT).await;
        self.master().kill();
        let mut exposure = self.witness(self.intact()).await;
        // A dead process's sockets still deliver what they hold, so the routes stay cut until a replica has stopped
        // reading them. A failover is stored before that.
        self.testbed.replaced(self.index).await;
        eventually("a replica is promoted", async || {
            for &replica in &self.shard.replicas {
                let info = self.testbed.nodes[replica].try_call(&["INFO", "replication"]).await?;
                if info.text().contains("role:master") {
                    return Ok(());
                }
            }
            Err("all are replicas".to_owned())
        })
        .await;
        self.mend(replicas);
        if self.rng.below(2) == 0 {
            empty(self.master());
            exposure.remains = Remains::Nothing;
        }
        self.master().restart().await;
        exposure
    }

    /// Packets are dropped, so no connection ends. Clients still reach the master.
    async fn isolate(&mut self) -> Exposure {
        let host = host_of(self.shard.master);
        let nodes = (0..self.testbed.nodes.len()).map(host_of);
        let others = MEMBER_HOSTS.chain(nodes).filter(|it| *it != host);
        self.cut(others.clone());
        let exposure = self.witness(self.alive()).await;
        self.outage().await;
        self.mend(others);
        exposure
    }

    /// The replica that is blocked is told nothing, so it keeps its data until it is unblocked.
    async fn block_replica_and_kill(&mut self) -> Exposure {
        let replica = pick(&mut self.rng, &self.shard.replicas);
        let mut operator = self.testbed.nodes[replica].client().await;
        let settings = [
            ["ACL SETUSER default -slaveof", "ACL SETUSER default +slaveof"],
            ["ACL SETUSER default -slaveof +slaveof|-", "ACL SETUSER default +slaveof"],
            ["CONFIG SET maxclients 1", "CONFIG SET maxclients 1000"],
        ];
        let [block, unblock] = pick(&mut self.rng, &settings);
        self.testbed.note(&format!("  {block}"));
        let before = self.recent_writes_on(&self.shard.replicas).await;
        assert_eq!(operator.call(&Vec::from_iter(block.split(' '))).await, Resp::ok());
        self.master().kill();
        let exposure = self.struck(self.intact(), before);
        self.testbed.writers.write_for(Duration::ZERO).await;
        // An attempt to promote it disconnects its clients, and at `maxclients` there is none.
        let unblock = Vec::from_iter(unblock.split(' '));
        let reply = match operator.try_call(&unblock).await {
            Ok(reply) => reply,
            Err(_) => self.testbed.nodes[replica].call(&unblock).await,
        };
        assert_eq!(reply, Resp::ok());
        self.master().restart().await;
        exposure
    }

    /// Returns when the slot of the values is half moved.
    async fn move_values(&mut self) {
        let writer = pick(&mut self.rng, &self.shard.writers);
        // The last of the neighbours that always move with a writer's slot.
        let slot = self.testbed.writers.all[writer].slot() + 4;
        let nodes = self.testbed.nodes.iter().map(RedisServer::addr).collect();
        let (master, rng) = (self.master().addr(), Rng::new(self.incident.details));
        self.testbed.values = Some(Values::start(slot, &master, nodes, rng).await);
        self.testbed.cluster.probed().await;
        let target = (self.index + pick(&mut self.rng, &[1, 2])) % SHARDS;
        let slots = format!("{}-{slot}", slot - 8);
        self.testbed.cluster.migrate(json!({"target": target, "slot": slots})).await;
        let mut receiver = self.testbed.nodes[self.testbed.shards[target].master].client().await;
        let enough = self.rng.below(3_000) as i64;
        eventually("values have arrived", async || {
            let count = receiver.call(&["CLUSTER", "COUNTKEYSINSLOT", &slot.to_string()]).await;
            (count.number() > enough).then_some(()).ok_or("too few")
        })
        .await;
    }

    async fn lose_machine(&mut self) -> Exposure {
        let host = host_of(self.shard.master);
        self.testbed.network.unplug(host);
        self.master().kill();
        let exposure = self.struck(self.intact(), BTreeSet::new());
        self.testbed.replaced(self.index).await;
        self.testbed.network.plug_in(host);
        self.master().restart().await;
        exposure
    }

    async fn fail_over(&mut self) {
        let path = format!("{CLUSTER}/shards/{}/failover", self.index);
        if self.incident.kills_leader {
            let leader = self.testbed.cluster.group.leader().await;
            let client = self.testbed.cluster.group.client(leader);
            let delay = self.millis(0, 120);
            // With or without a reply, the shard must end with one master and all writes.
            let (_reply, ()) = tokio::join!(client.send("POST", &path, &[], ""), async {
                sleep(delay).await;
                self.testbed.cluster.group.members[leader].kill9();
            });
            return;
        }
        // It is refused while a replica has not been seen with all data, or is slow to catch up.
        eventually("a failover is granted", async || self.testbed.ask("POST", &path, "").await)
            .await;
        self.testbed.replaced(self.index).await;
    }

    /// Starts to move a writer's slot and its neighbours, and returns in the middle of it or at the instant
    /// when the source has sent everything: with that writer, and which of the two it is.
    async fn migrate(&mut self) -> (usize, bool) {
        let writer = pick(&mut self.rng, &self.shard.writers);
        let target = (self.index + pick(&mut self.rng, &[1, 2])) % SHARDS;
        let slot = self.testbed.writers.all[writer].slot();
        let slots = format!("{}-{}", slot - 4, slot + 4);
        let request = json!({"target": target, "slot": slots});
        self.testbed.note(&format!("  {request}"));
        self.testbed.cluster.migrate(request).await;

        let key = self.testbed.writers.all[writer].key(0);
        let mut source = self.master().client().await;
        let sent = eventually("the source has sent the slot", async || {
            let reply = source.call(&["GET", &key]).await;
            let has_moved = reply.error().and_then(redirection).is_some();
            has_moved.then_some(()).ok_or("it serves it")
        });
        let latest = match self.rng.below(3) {
            0 => self.millis(0, 400),
            _ => Duration::MAX,
        };
        let is_sent = timeout(latest, sent).await.is_ok();
        self.kill_leader_if_planned().await;
        (writer, is_sent)
    }

    /// A Kvrocks master whose job is still queued is no source yet, and is judged like any master that restarts.
    async fn migrate_and_restart(&mut self) -> Exposure {
        let starts = |master: &RedisServer| master.log().matches("Start migrating slot").count();
        let before = starts(self.master());
        let (writer, is_sent) = self.migrate().await;
        let mut is_source = self.testbed.flavour != Flavour::Kvrocks;
        let mut exposure = self.restart(self.intact(), |it| is_source |= starts(it) > before).await;
        assert!(is_source || !is_sent, "the source's log does not show its migration");
        self.testbed.note(&format!("  it is judged as a source: {is_source}"));
        exposure.migrating = is_source.then_some(writer);
        if is_sent {
            exposure.copied.extend(self.testbed.writers.all[writer].recent());
        }
        exposure
    }

    /// Lets a hang or an isolation last.
    async fn outage(&mut self) {
        if !self.incident.is_long {
            return sleep(self.millis(500, 1_800)).await;
        }
        self.testbed.writers.hurry(&[]);
        self.testbed.replaced(self.index).await;
    }

    /// Notes that the master is struck now. `copied` are the writes that were seen elsewhere.
    fn struck(&mut self, remains: Remains, copied: BTreeSet<WriteId>) -> Exposure {
        let master = self.master().addr();
        self.testbed.note(&format!("  {master} is struck"));
        Exposure {
            shard: self.index,
            master,
            struck_ms: now_ms(),
            copied,
            remains,
            migrating: None,
        }
    }

    /// The same, with what the replicas have now.
    async fn witness(&mut self, remains: Remains) -> Exposure {
        let mut exposure = self.struck(remains, BTreeSet::new());
        exposure.copied = self.recent_writes_on(&self.shard.replicas).await;
        exposure
    }

    /// Which of the shard's writes since the last audit any of these nodes has.
    fn recent_writes_on(&self, nodes: &[usize]) -> impl Future<Output = BTreeSet<WriteId>> + use<> {
        let nodes = Vec::from_iter(nodes.iter().map(|it| self.testbed.nodes[*it].addr()));
        let writers = self.shard.writers.iter();
        let writers = Vec::from_iter(writers.map(|it| Arc::clone(&self.testbed.writers.all[*it])));
        async move {
            let mut writes = BTreeSet::new();
            for node in &nodes {
                for writer in &writers {
                    writes.extend(writer.recent_on(node).await);
                }
            }
            writes
        }
    }

    /// What remains of an old master that returns with its files. Valkey makes itself a copy of its successor.
    fn intact(&self) -> Remains {
        match self.testbed.flavour {
            Flavour::Kvrocks => Remains::Countable,
            Flavour::Redis7 | Flavour::Redis8 | Flavour::Valkey9 => Remains::Nothing,
        }
    }

    /// What remains of an old master that lives on.
    fn alive(&self) -> Remains {
        match self.testbed.gossips() {
            true => Remains::Fleeting,
            false => Remains::Countable,
        }
    }

    async fn kill_leader_if_planned(&mut self) {
        if self.incident.kills_leader {
            let group = &mut self.testbed.cluster.group;
            let leader = group.leader().await;
            group.members[leader].kill9();
        }
    }

    fn cut(&self, hosts: impl IntoIterator<Item = u8>) {
        for host in hosts {
            self.testbed.network.cut(host, host_of(self.shard.master));
        }
    }

    fn mend(&self, hosts: impl IntoIterator<Item = u8>) {
        for host in hosts {
            self.testbed.network.mend(host, host_of(self.shard.master));
        }
    }

    fn master(&mut self) -> &mut RedisServer {
        &mut self.testbed.nodes[self.shard.master]
    }

    fn millis(&mut self, least: u64, most: u64) -> Duration {
        Duration::from_millis(least + self.rng.below(most - least))
    }
}
