//! What one look at a migration has found, and the commands that follow from it.

use portolan_engine::{
    Capacity, Choice, Contents, Depth, Emptied, Method, NodeError, NodeId, Report, Role, Sent,
    SlotRange, SlotSet,
};
use portolan_types::{Message, message};

use crate::model::{Cluster, Node};
use crate::moves::{Job, ShardFill};
use crate::probed::ProbeResult;

/// The two masters between which a migration's next slots move.
#[derive(Clone, Copy)]
pub(super) struct Route<'a> {
    /// The indexes of their shards.
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) source: &'a Node,
    pub(super) target: &'a Node,
    /// The first slots of the step, or between steps of the migration, that the source still has.
    pub(super) rest: SlotRange,
}

impl<'a> Route<'a> {
    /// `None` if the target has all those slots. The error says why they can never move.
    pub(super) fn of(job: &Job, cluster: &'a Cluster) -> Result<Option<Self>, Message> {
        let to = cluster.index_of(job.target).ok_or_else(|| {
            message!("cluster-target-shard-no-longer-exists", "the target shard no longer exists")
        })?;
        let rest = cluster.remaining_slots(job.in_flight(), to);
        let Some(first) = rest.iter().next().and_then(SlotRange::single) else { return Ok(None) };
        let route = cluster.owner(first).and_then(|from| {
            let (source, target) =
                cluster.shards[from].master().zip(cluster.shards[to].master())?;
            let rest = *rest.common(&cluster.shards[from].slots).ranges().first()?;
            Some(Self { from, to, source, target, rest })
        });
        let none = || message!("cluster-source-target-no-master", "source or target has no master");
        route.map(Some).ok_or_else(none)
    }

    /// An error of a request that went to both masters.
    pub(super) fn at_either(self, error: &NodeError) -> Message {
        let (addr, target_addr) = (&self.source.addr, &self.target.addr);
        message!("cluster-or", "{addr} or {target_addr} {error}")
    }
}

/// What the servers say, as far as the migration's phase depends on it.
pub(super) enum Observation {
    /// The documents alone decide.
    Nothing,
    Outset(Box<Outset>),
    Transit(Box<Transit>),
    Aftermath(Box<Aftermath>),
}

/// The master at one end.
#[derive(Debug, Clone)]
pub(super) struct End {
    pub(super) probe: ProbeResult,
    /// Set if it is new or has restarted, and the rounds have not checked its data yet.
    pub(super) unchecked: Option<Message>,
    /// Only for Kvrocks: whether its process has exited, so that it remembers no migration.
    pub(super) has_ended: bool,
}

impl End {
    /// Whether it answers as a replica. A failover is stored before the successor is promoted.
    pub(super) fn is_replica(&self) -> bool {
        self.probe.as_ref().is_ok_and(|it| it.role == Role::Slave)
    }
}

/// Before a step.
pub(super) struct Outset {
    pub(super) source: End,
    pub(super) target: End,
    /// Why the group cannot store a new step yet.
    pub(super) upgrade: Option<Message>,
    /// Why these slots can go only to another shard.
    pub(super) half_moved: Option<Message>,
    /// Why no wave can begin.
    pub(super) disagreement: Option<Message>,
    pub(super) copies: Copies,
    pub(super) facts: Result<Facts, NodeError>,
}

pub(super) struct Facts {
    pub(super) choice: Choice,
    pub(super) source: ShardFill,
    pub(super) target: ShardFill,
    /// Only for Kvrocks: what the ends remember of earlier migrations.
    pub(super) report: Option<Report>,
    /// Only for Kvrocks: whether the source saves its topology, which it must not during a step.
    pub(super) persists: bool,
    /// Whether nothing is stored yet by which such a source would be recognised after a restart.
    pub(super) is_log_unnoted: bool,
}

/// What the target's replicas have of their master's data, in ascending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Copies {
    Silent,
    /// A replica answers, but does not follow the master.
    Unlinked,
    Behind,
    /// A replica has everything, or none is needed.
    Confirmed,
}

/// During a step.
pub(super) struct Transit {
    pub(super) source: End,
    pub(super) target: End,
    pub(super) report: Report,
    /// Whether the group can store that slots are being undone.
    pub(super) may_undo: bool,
    /// The target, if it is watched for evictions or dropped commands.
    pub(super) capacity: Option<Capacity>,
    /// Only for Kvrocks: the node to which the source says it has sent slots, if that is not the target's master.
    pub(super) holder: Option<Holder>,
    pub(super) is_ttl_extended: bool,
    /// Set if slots have arrived.
    pub(super) landing: Option<Landing>,
}

pub(super) enum Holder {
    /// A former master of the target shard.
    Replaced(Box<ProbeResult>),
    /// A node of the shard with this index, and whether that shard serves the slots.
    Elsewhere(usize, Result<bool, NodeError>),
}

/// The state of slots that have just arrived.
#[derive(Debug, Clone)]
pub(super) struct Landing {
    /// What each replica has of them.
    pub(super) replicas: Vec<(NodeId, Copies)>,
    /// Only for Kvrocks.
    pub(super) emptied: Result<Emptied, NodeError>,
    /// Only for Kvrocks: whether the node that has sent them may be running as a replica by now.
    pub(super) is_sender_demoted: bool,
}

/// After a step, or after the last slot.
pub(super) struct Aftermath {
    pub(super) target: End,
    pub(super) copies: Copies,
    /// How many keys the slots of an unconfirmed step have, once a new process at the target has been checked.
    pub(super) found_keys: Option<u64>,
    /// Only for Kvrocks, after the last slot: the slots to which the target forbids writes.
    pub(super) forbidden: Result<Option<SlotRange>, NodeError>,
}

#[derive(Debug, Clone)]
pub(super) enum Command {
    /// Readies the target, and measures the first slots.
    Prepare {
        choice: Choice,
        depth: Depth,
    },
    /// Readies the source, and asks for the step. Key by key, it moves nothing yet.
    Begin(Method),
    /// Moves keys of these slots one by one.
    Send(SlotRange),
    CallOff(Method),
    TakeBack(SlotSet),
    /// Has a Kvrocks source keep the keys that it has sent.
    KeepSentKeys,
}

/// The result of the last [`Command`].
#[derive(Debug, Clone)]
pub(super) enum Reply {
    /// `is_exact` says that the keys were measured, and not only counted.
    Measured {
        method: Method,
        is_exact: bool,
        contents: Contents,
    },
    /// The target would not serve the source's clients.
    Unsuitable(Message),
    Sent(Sent),
    Kept(Result<(), NodeError>),
    Failed(NodeError),
}
