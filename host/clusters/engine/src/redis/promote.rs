//! Makes a replica the master.
//!
//! The promotion skips Redis Cluster's election, because a majority of Portolan's voters has already decided. That
//! election is unreliable. A master votes for a shard only once in twice its `cluster-node-timeout`, and for only one
//! shard per epoch. Redis 7 also counts the votes of its last election again. It then becomes the master under its old
//! epoch, and loses to the old master a moment later.
//!
//! On Valkey 9, an election is tried first, because `TAKEOVER` can crash replicas (seen with 9.1.2). The crash happens
//! if the node deletes keys of a slot migration while it becomes the master. The node then replicates the `TAKEOVER`
//! command, and its replicas execute it and crash.

use std::time::Duration;

use portolan_types::message;
use redis::{Cmd, Pipeline, Value};
use tokio::time::{Instant, sleep, timeout};

use super::topology::GOSSIP;
use super::turns::Turn;
use super::view::GossipView;
use super::{LOOK_AGAIN, Redis, stranger};
use crate::commands::EngineCommands;
use crate::engine::Engine;
use crate::link::command;
use crate::names::{NodeAddr, NodeId};
use crate::node::{NodeAccess, NodeError};
use crate::permit::Permit;
use crate::release::Release;
use crate::slots::SlotRange;
use crate::topology::{Pushed, Role, Topology};

/// How long a node may take to show that it is up.
pub(super) const PING: Duration = Duration::from_millis(500);
/// How long the master may take to hand over to its replica.
const HAND_OVER: Duration = Duration::from_secs(4);
/// The longest pause of the old master's writes. The pause has to last until that master hears that it is replaced.
const PAUSE: Duration = Duration::from_secs(10);
/// How long the other masters may take to vote for the replica that is being promoted.
const VOTE: Duration = Duration::from_millis(400);
/// How long a replica may take to become the master without votes.
const TAKE_OVER: Duration = Duration::from_secs(1);

/// The polling interval while the master is paused and its clients wait.
const WHILE_PAUSED: Duration = Duration::from_millis(10);

/// Which server answers at the old master's address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OldMaster {
    /// The old master itself answers.
    Itself,
    /// A different server answers at the old master's address.
    Another,
    /// The old master is loading its data or is stuck in a script. It serves no clients, but still answers on the
    /// cluster bus, so the other nodes do not see it as failed.
    Stuck,
    /// No server answers, or the server does not return its id.
    Silent,
}

/// A replica that is about to take over.
struct Successor {
    view: GossipView,
    /// Whether the replica should first try to win a cluster election, before it is promoted without one by `CLUSTER
    /// FAILOVER TAKEOVER`.
    tries_election: bool,
    /// The running slot migrations, each with its slots and its target node. The replica has to continue those of its
    /// master after the takeover. See [`Topology::imports`].
    imports: Vec<(SlotRange, NodeId)>,
}

impl Redis {
    /// Promotes a replica in place of its master. `is_decided` means that Portolan has chosen this node. In that case
    /// the old master, if reachable, is paused until the replica has all of its writes.
    ///
    /// Without `is_decided`, the node is a replica because the cluster has elected another master on its own. The
    /// promotion is then refused as long as that master is up, because the election is newer than Portolan's topology.
    pub(super) async fn promote(
        &self,
        permit: &Permit,
        view: &GossipView,
        topology: &Topology,
        is_decided: bool,
    ) -> Result<Pushed, NodeError> {
        let node = permit.server();
        let old = view.me().master.as_ref().and_then(|id| view.get(id));
        // If `CLUSTER NODES` lists the old master without an address, a different server has answered at that address.
        let Some((old, addr)) = old.and_then(|old| Some((old, old.addr.as_ref()?))) else {
            return self.force_failover(permit, topology).await;
        };
        if old.is_there() && !is_decided {
            return Err(replaced_by(addr));
        }
        let is_given_up = has_given_up_master(view, topology);
        let is_gone = async { is_given_up && self.is_silent(addr).await };
        let (found, is_gone) = tokio::join!(self.who_is_at(addr, &old.id, node), is_gone);
        // A master whose machine has rebooted accepts connections, as a busy master does. Tell them apart by the
        // replica's replication link, which a reboot breaks.
        let is_lost = is_gone
            || is_given_up && found == OldMaster::Silent && !self.probe(node).await?.is_linked;
        match found {
            OldMaster::Itself if is_decided => {
                let may_stay = topology.appointed.contains(&view.me().id)
                    && !is_known_to_lack_data(&old.id, topology);
                self.hand_over(permit, &node.to(addr), topology, may_stay).await
            }
            OldMaster::Itself => Err(replaced_by(addr)),
            OldMaster::Silent if old.is_there() && !is_lost && !self.has_ended(addr).await => {
                Err(NodeError::Refused(message!(
                    "node-master-busy",
                    "its master {addr} is busy: it does not answer, but the other nodes do not mark it as \
                     failed"
                )))
            }
            // The current master is loading data or stuck in a script. The other nodes elected it, and still see it as
            // alive. So refuse the promotion unless Portolan has explicitly chosen this replica.
            OldMaster::Stuck if !is_decided => Err(replaced_by(addr)),
            OldMaster::Silent | OldMaster::Stuck | OldMaster::Another => {
                // Read `CLUSTER NODES` again: the nodes may have elected another replica during the wait for a hung
                // master.
                let now = self.view(node).await?;
                let heir = old.slots.iter().next().and_then(|slot| now.get(now.owner(slot)?));
                match heir.filter(|heir| heir.id != old.id && heir.id != now.me().id) {
                    Some(heir) => Err(replaced_by(heir.addr.as_ref().unwrap_or(addr))),
                    None => self.force_failover(permit, topology).await,
                }
            }
        }
    }

    /// Finds out whether the node `id` or another server answers at `addr`. `near` is any node of the same cluster, and
    /// supplies the login.
    async fn who_is_at(&self, addr: &NodeAddr, id: &NodeId, near: &NodeAccess) -> OldMaster {
        let access = near.to(addr);
        let answer = self.ask::<String>(&access, &["CLUSTER", "MYID"]);
        match timeout(PING, answer).await {
            Ok(Ok(answer)) if answer == id.as_str() => OldMaster::Itself,
            Ok(Ok(_)) => OldMaster::Another,
            Ok(Err(error)) if error.is_stuck() => OldMaster::Stuck,
            Ok(Err(error)) if matches!(stranger(error.clone()), NodeError::Stranger(_)) => {
                OldMaster::Another
            }
            Ok(Err(_)) | Err(_) => OldMaster::Silent,
        }
    }

    /// Promotes a replica whose master still answers. With `may_stay`, the master is kept if it has restarted and has
    /// accepted writes since. Its data is not checked yet, and it may have lost nothing.
    async fn hand_over(
        &self,
        permit: &Permit,
        old: &NodeAccess,
        topology: &Topology,
        may_stay: bool,
    ) -> Result<Pushed, NodeError> {
        let node = permit.server();
        let (ours, theirs) = (self.probe(node).await?, self.probe(old).await);
        if ours.role == Role::Master {
            // Another request has promoted it meanwhile. Its new replication id would make the old master look restarted.
            return Ok(Pushed::Unchanged);
        }
        let may_have_writes = theirs.as_ref().is_ok_and(|it| it.role == Role::Master);
        // Do not ask a restarted master to hand over to its replica: the replica would first copy the master's data,
        // however little is left.
        let has_restarted = match theirs {
            Err(NodeError::Loading) => true,
            theirs => !ours.shares_history_with(&theirs?),
        };
        // The replica may still believe in its link to the old process, if no packet has told it of that one's end.
        if has_restarted {
            // Keep the replica from reconnecting during the failover. Otherwise the restarted master could overwrite
            // the replica's data with a full copy before the election ends.
            let is_held_here = !ours.is_held && self.invalidate_password(node).await.is_ok();
            if may_stay && may_have_writes && !self.fence_if_unwritten(old).await? {
                // The old master is back and may have accepted writes, so do not promote the replica. The replica stays
                // disconnected until the leader has checked the master's data.
                return Ok(Pushed::MasterIsBack);
            }
            let forced = self.force_failover(permit, topology).await;
            if is_held_here {
                self.restore_password(node).await?;
            }
            return forced;
        }
        // If Portolan has blocked the replica from connecting to its master, let it reconnect. It needs the master's
        // last writes, and until it has them, every handover attempt would pause the master in vain.
        if ours.is_held {
            self.restore_password(node).await?;
        }
        self.switch_in_turn(permit, old, Some(topology), &mut None).await
    }

    /// Blocks writes on a restarted master, unless it has already accepted some since its start. Returns true if it has
    /// accepted none.
    async fn fence_if_unwritten(&self, master: &NodeAccess) -> Result<bool, NodeError> {
        // Block the master's writes before counting them, so that the count is final. If Portolan's database user may
        // not change settings, the block is refused and the writes are only counted.
        if let Err(error) = self.fence_master(master).await
            && !matches!(error, NodeError::Refused(_))
        {
            return Err(error);
        }
        let is_unwritten = self.count_since_start(master).await?.writes == 0;
        if !is_unwritten {
            // Ignore a failure to unblock the master's writes, because the next topology that it is sent unblocks them
            // too.
            let _ = self.lift_fence(master).await;
        }
        Ok(is_unwritten)
    }

    /// Pauses a master, and promotes its replica once the replica has all writes. `stall` receives the length of the
    /// pause. Pass `topology` only if the shard takes part in a slot migration. With `None`, the replica always takes
    /// over without an election, which spares clients the wait for votes.
    pub(super) async fn switch_in_turn(
        &self,
        permit: &Permit,
        old: &NodeAccess,
        topology: Option<&Topology>,
        stall: &mut Option<Duration>,
    ) -> Result<Pushed, NodeError> {
        let node = permit.server();
        self.hears_of_slots(node, old).await?;
        let successor = self.prepare_takeover(node, topology).await?;
        let view = &successor.view;
        let id = &view.me().id;
        let cluster = view.entries.iter().map(|it| &it.id).min().unwrap_or(id);
        let _alone = self.turns.take(Turn::Replica, id).await;
        if self.view(node).await?.me().role == Role::Master {
            return Ok(Pushed::Unchanged);
        }
        let pause = self.turns.take(Turn::Pause, cluster).await;
        let began = Instant::now();
        let switched = async {
            match self.pause(old, PAUSE).await {
                // This user may not run `CLIENT PAUSE`. Use a plain `CLUSTER FAILOVER`, in which the master pauses
                // itself.
                Err(NodeError::Refused(_)) => {
                    let _epoch = self.turns.take(Turn::Epoch, cluster).await;
                    return self.fail_over(permit, &[], vec![], HAND_OVER).await;
                }
                paused => paused?,
            }
            let ready = async {
                self.catches_up(node, old).await?;
                let epoch = self.turns.take(Turn::Epoch, cluster).await;
                match began.elapsed() < PAUSE - HAND_OVER {
                    true => Ok(epoch),
                    false => Err(NodeError::Refused(message!(
                        "node-pause-master-might-ended-before",
                        "the pause of its master might have ended before it had taken over"
                    ))),
                }
            };
            let epoch = ready.await;
            if epoch.is_err() {
                // A failure to resume can be ignored, because the pause also expires by itself.
                let _ = self.resume(old).await;
            }
            let turns = (pause, epoch?);
            let seized = self.seize(permit, &successor).await?;
            drop(turns);
            if self.has_role_within(old, Role::Slave, HAND_OVER).await == Ok(true) {
                let _ = self.resume(old).await;
            }
            Ok(seized)
        };
        let switched = switched.await;
        *stall = Some(began.elapsed());
        switched
    }

    /// Waits until a new replica has learnt through gossip which slots its master serves. On Valkey 9, a failover
    /// before that would lose data. The replica would claim only the slots in which it has keys. The old master would
    /// delete its keys in those slots, and keep the other slots.
    async fn hears_of_slots(&self, node: &NodeAccess, old: &NodeAccess) -> Result<(), NodeError> {
        let deadline = Instant::now() + GOSSIP;
        loop {
            let (ours, theirs) = tokio::try_join!(self.view(node), self.view(old))?;
            let slots = theirs.me().slots.without(&ours.served());
            if slots.is_empty() {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(NodeError::Refused(message!(
                    "node-slots-of-master-unknown",
                    "it has not heard yet that its master has the slots {slots}; try again"
                )));
            }
            sleep(LOOK_AGAIN).await;
        }
    }

    /// Waits until a replica has all writes of its paused master, or has become the master. Fails if the nodes elect
    /// another master meanwhile: that master is not paused, so it must not be replaced.
    async fn catches_up(&self, node: &NodeAccess, old: &NodeAccess) -> Result<(), NodeError> {
        let deadline = Instant::now() + HAND_OVER;
        loop {
            let theirs = self.probe(old).await?;
            let (ours, view) = tokio::try_join!(self.probe(node), self.view(node))?;
            let Some(master) = view.me().master.as_ref() else {
                return Ok(());
            };
            if theirs.id.as_ref().is_some_and(|paused| paused != master) {
                let addr = view.get(master).and_then(|it| it.addr.as_ref());
                return Err(replaced_by(addr.unwrap_or(&old.addr)));
            }
            let has_all = ours.has_caught_up_with(&theirs);
            // The replica is ready for promotion if it has all of the old master's writes and that node is still a
            // master. The second condition is needed because replicas disconnect from a master just after it steps
            // down.
            if has_all && theirs.role == Role::Master || ours.role == Role::Master {
                return Ok(());
            }
            if Instant::now() > deadline {
                return Err(NodeError::Refused(message!(
                    "node-not-get-last-writes-master",
                    "it did not get the last writes of its master within {seconds} s",
                    seconds = HAND_OVER.as_secs()
                )));
            }
            sleep(WHILE_PAUSED).await;
        }
    }

    /// Promotes a replica under a new epoch, even without the consent of its master or the other masters.
    pub(super) async fn force_failover(
        &self,
        permit: &Permit,
        topology: &Topology,
    ) -> Result<Pushed, NodeError> {
        self.seize(permit, &self.prepare_takeover(permit.server(), Some(topology)).await?).await
    }

    async fn prepare_takeover(
        &self,
        node: &NodeAccess,
        topology: Option<&Topology>,
    ) -> Result<Successor, NodeError> {
        let (valkey, view) = tokio::try_join!(self.valkey_release(node), self.view(node))?;
        if let Some(topology) = topology {
            self.disclaim_lost_slots(node, &view, topology).await?;
            if valkey.is_some() {
                self.release_arrived_slots(node, &view, topology).await?;
            }
        }
        let masters = view.entries.iter().filter(|it| !it.slots.is_empty());
        let forgets_open_slots = valkey < Some(Release::REPLICATES_OPEN_SLOTS.into());
        Ok(Successor {
            tries_election: topology.is_some() && valkey >= Some(9) && masters.count() > 1,
            imports: topology
                .filter(|_| forgets_open_slots)
                .map_or(vec![], |it| it.imports.clone()),
            view,
        })
    }

    async fn seize(&self, permit: &Permit, successor: &Successor) -> Result<Pushed, NodeError> {
        let node = permit.server();
        let before = &successor.view;
        if successor.tries_election {
            if let elected @ Ok(_) = self.fail_over(permit, &["FORCE"], vec![], VOTE).await {
                return elected;
            }
            let now = self.view(node).await?;
            let follows =
                now.me().master.as_ref().filter(|it| Some(*it) != before.me().master.as_ref());
            if let Some(addr) = follows.and_then(|id| now.get(id)?.addr.as_ref()) {
                return Err(replaced_by(addr));
            }
        }
        let marks = self.marks_for(node, before, &successor.imports).await;
        self.fail_over(permit, &["TAKEOVER"], marks, TAKE_OVER).await
    }

    /// Sends `CLUSTER FAILOVER`, and waits until the node is the master. The extra commands in `marks` are sent in the
    /// same pipeline, so that no client's command runs between the failover command and them.
    async fn fail_over(
        &self,
        permit: &Permit,
        how: &[&str],
        marks: Vec<Cmd>,
        time: Duration,
    ) -> Result<Pushed, NodeError> {
        let node = permit.server();
        let mut commands = Pipeline::new();
        commands.add_command(command(&["CLUSTER", "FAILOVER"])).arg(how);
        for mark in marks {
            commands.add_command(mark);
        }
        // The node refuses the command if it has just become the master, so check its role before the result.
        let executed = self.links.ask_all::<Value>(node, &commands).await;
        if self.has_role_within(node, Role::Master, time).await? {
            return Ok(Pushed::Changed);
        }
        executed?;
        Err(NodeError::Refused(message!(
            "node-not-become-master-although-told",
            "it did not become the master, although it was told to take over"
        )))
    }

    async fn has_role_within(
        &self,
        node: &NodeAccess,
        role: Role,
        time: Duration,
    ) -> Result<bool, NodeError> {
        let deadline = Instant::now() + time;
        loop {
            if self.view(node).await?.me().role == role {
                return Ok(true);
            }
            if Instant::now() > deadline {
                return Ok(false);
            }
            sleep(WHILE_PAUSED).await;
        }
    }
}

/// Whether an automatic failover has declared this replica's master dead. The replica may then be promoted without the
/// master's last writes. False for a manual failover, which must lose no write even if the master is unreachable.
pub(super) fn has_given_up_master(view: &GossipView, topology: &Topology) -> bool {
    let master = view.me().master.as_ref();
    topology.histories.iter().any(|it| Some(&it.id) == master && it.shared_up_to.is_some())
}

/// Whether the master is replaced because it restarted with less data, and not because it was down.
fn is_known_to_lack_data(master: &NodeId, topology: &Topology) -> bool {
    let history = topology.histories.iter().find(|it| it.id == *master);
    history.is_some_and(|it| it.shared_up_to == Some(0) || it.is_recorded)
}

fn replaced_by(master: &NodeAddr) -> NodeError {
    NodeError::Refused(message!(
        "node-nodes-made-master-instead-next",
        "the nodes have made {master} the master instead, and the next probe adopts that; to make this node \
         the master again, fail over to it with `portolan failover`"
    ))
}
