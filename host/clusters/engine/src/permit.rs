//! Decides whether a server's data may be overwritten.
//!
//! Each command that makes a server copy another, take another's place, or drop what it has takes a [`Permit`], and only
//! this module can make one. A permit names the processes that were judged, so it is void after a restart. A topology that
//! comes without a permit still makes a master a replica, but that replica is held, and keeps its data.
//!
//! A permit is necessary, and not sufficient: the controller and the engines may hold a replica for reasons of their own.

use portolan_types::{Message, message};

use crate::migration::{Method, Transfer};
use crate::names::NodeAddr;
use crate::node::{NodeAccess, NodeError, Probe};
use crate::topology::Role;

/// The right to overwrite the data of one server, or to delete keys at the two ends of a [`Transfer`].
#[derive(Clone)]
pub struct Permit<Subject = NodeAccess> {
    subject: Subject,
    ground: Ground,
}

/// Why no write is lost unawares.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ground {
    /// An operator has ordered it.
    Consent,
    /// The server has no keys.
    Empty,
    /// The command makes the server copy nobody, and nobody copy it. A Kvrocks master drops the keys that it has sent
    /// away, because a topology names their new owner only after the mover has seen them there and at its replicas.
    NoCopy,
    /// The store has made this replica the master, and has recorded what it lacks. It may drop a copy of another shard.
    Appointed,
    /// The server is receiving this master's writes, and so has none of its own.
    Linked(NodeAddr),
    /// This master has the shard's data. Writes that only the server has are reported before it follows.
    Survives(NodeAddr, MasterData),
    /// This master has the shard's data, and the server's own writes have been reported as lost.
    GivenUp(NodeAddr, MasterData),
    /// Both ends of a transfer are masters, and each deletes a key only when the other has it.
    BothAreMasters,
    /// The target drops an unfinished copy of slots that the source has never given up.
    Unfinished,
}

/// Whether a master is known to still have its shard's data, which decides whether replicas may copy from it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum MasterData {
    /// The master has the shard's data.
    Sound,
    /// The master may have less data than its replicas, either now or when it is back up.
    InDoubt,
    /// The master does not answer, but nothing suggests that it has ended or restarted.
    Elsewhere,
    /// The master has not been checked since it was chosen, or not by this member.
    #[default]
    Unknown,
}

/// The ways in which a server comes to be overwritten by a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Erasure {
    /// The server is told which master to follow, or that it is the master.
    Follow,
    /// A held replica may connect to its master again.
    Release,
    /// A replica is made to take a full copy.
    Resync,
    /// A master sends the full copies that it has withheld.
    SendCopies,
}

/// The ways in which a migration comes to delete keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Motion {
    /// Slots go to the target.
    Send,
    /// A step is ended early. Key by key, that finishes the slots which are half moved.
    CallOff(Method),
    /// Half-moved slots go back to the source.
    TakeBack,
}

/// What is known about a server and its shard.
#[derive(Clone, Copy)]
pub struct Case<'a> {
    /// Access to the process that has answered `probe`.
    pub server: &'a NodeAccess,
    pub probe: &'a Probe,
    /// The shard's master, which may be the server itself.
    pub master: &'a NodeAddr,
    pub master_data: MasterData,
    /// Whether the server reports that master as its own.
    pub follows_master: bool,
    /// Whether the server has writes that its shard lacks, and that no operator has given up.
    pub is_keeper: bool,
    /// Whether the writes that only the server has are recorded as lost.
    pub is_given_up: bool,
}

impl<Subject: Clone> Permit<Subject> {
    /// The permit for what an operator has ordered.
    pub fn by_consent(subject: &Subject) -> Self {
        Self { subject: subject.clone(), ground: Ground::Consent }
    }

    pub fn ground(&self) -> &Ground {
        &self.ground
    }
}

impl Permit {
    /// Judges a case. Fails with [`NodeError::Unsupported`] if the last copy of a write could be overwritten.
    pub fn ask(erasure: Erasure, case: Case<'_>) -> Result<Self, NodeError> {
        let ground = judge(erasure, case).map_err(NodeError::Unsupported)?;
        Ok(Self { subject: case.server.clone(), ground })
    }

    /// The server that gets the command.
    pub(crate) fn server(&self) -> &NodeAccess {
        &self.subject
    }

    /// Whether the permit was made for this process.
    pub(crate) fn covers(&self, server: &NodeAccess) -> bool {
        (&self.subject.addr, &self.subject.process) == (&server.addr, &server.process)
    }
}

impl Permit<Transfer> {
    /// Judges a transfer by the roles that its source and its target have just reported. An end that is still a replica
    /// answers as if it lacked the keys, and the other end would act on that.
    pub fn ask_to_move(
        motion: Motion,
        transfer: Transfer,
        roles: [Option<Role>; 2],
    ) -> Result<Self, NodeError> {
        let ground = match (motion, roles) {
            (Motion::CallOff(Method::Atomic | Method::Kvrocks), _) => Ground::Unfinished,
            (_, [Some(Role::Master), Some(Role::Master)]) => Ground::BothAreMasters,
            _ => {
                return Err(NodeError::Refused(message!(
                    "node-end-is-no-master",
                    "an end of the migration is not a master at the moment"
                )));
            }
        };
        Ok(Self { subject: transfer, ground })
    }

    pub(crate) fn transfer(&self) -> &Transfer {
        &self.subject
    }
}

fn judge(erasure: Erasure, case: Case<'_>) -> Result<Ground, Message> {
    use Erasure::{Follow, Release, Resync, SendCopies};
    use MasterData::{Elsewhere, Sound, Unknown};
    let (master, probe) = (case.master.clone(), case.probe);
    if case.server.addr == master && erasure == Follow && probe.role == Role::Slave {
        return Ok(Ground::Appointed);
    }
    // Only masters send copies, and only replicas take them.
    if (case.server.addr == master) != (erasure == SendCopies) {
        return Ok(Ground::NoCopy);
    }
    match erasure {
        SendCopies => {}
        Follow | Release if probe.is_empty() => return Ok(Ground::Empty),
        Follow if probe.is_linked && case.follows_master => return Ok(Ground::Linked(master)),
        Release if probe.is_linked => return Ok(Ground::Linked(master)),
        _ if case.is_keeper => {
            return Err(message!(
                "node-has-last-copy",
                "has writes that its master lacks, and keeps them until an operator accepts their loss"
            ));
        }
        Follow | Release | Resync => {}
    }
    match (erasure, case.master_data) {
        // A failover has to demote the old master before the new one has been checked.
        (_, Sound) | (Follow | Release | SendCopies, Elsewhere) | (Follow, Unknown) => {
            Ok(match case.is_given_up {
                true => Ground::GivenUp(master, case.master_data),
                false => Ground::Survives(master, case.master_data),
            })
        }
        _ => Err(message!(
            "node-master-is-unchecked",
            "waits until {master} is known to have the shard's data"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::Erasure::{Follow, Release, Resync, SendCopies};
    use super::MasterData::{Elsewhere, InDoubt, Sound, Unknown};
    use super::*;
    use crate::names::NodeId;
    use crate::node::ClusterState;
    use crate::slots::SlotRange;

    fn access(port: u16) -> NodeAccess {
        NodeAccess::new(format!("10.0.0.1:{port}").parse().unwrap())
    }

    /// Which of `Sound`, `Elsewhere`, `Unknown` and `InDoubt` allow an erasure at the server on `port`. The master has port 1.
    fn allowed(erasure: Erasure, port: u16, probe: &Probe, is_keeper: bool) -> [bool; 4] {
        let (server, master) = (&access(port), &access(1).addr);
        [Sound, Elsewhere, Unknown, InDoubt].map(|master_data| {
            let (follows_master, is_given_up) = (true, false);
            let case =
                Case { server, probe, master, master_data, follows_master, is_keeper, is_given_up };
            Permit::ask(erasure, case).is_ok()
        })
    }

    #[test]
    fn a_server_with_data_copies_only_a_master_that_is_not_in_doubt() {
        let probe = &Probe::new(ClusterState::At(1), Role::Master, 100);
        assert_eq!(allowed(Follow, 2, probe, false), [true, true, true, false]);
        assert_eq!(allowed(Release, 2, probe, false), [true, true, false, false]);
        assert_eq!(allowed(Resync, 2, probe, false), [true, false, false, false]);
        assert_eq!(allowed(SendCopies, 1, probe, false), [true, true, false, false]);
        assert_eq!(allowed(Follow, 1, probe, false), [true; 4], "a master copies nobody");
    }

    #[test]
    fn a_keeper_is_overwritten_only_if_it_has_nothing_of_its_own_left() {
        let [former_master, linked] =
            [Role::Master, Role::Slave].map(|role| Probe::new(ClusterState::At(1), role, 100));
        let empty = Probe::new(ClusterState::At(1), Role::Master, 0);
        for erasure in [Follow, Release] {
            assert_eq!(allowed(erasure, 2, &former_master, true), [false; 4]);
            assert_eq!(allowed(erasure, 2, &linked, true), [true; 4]);
            assert_eq!(allowed(erasure, 2, &empty, true), [true; 4]);
        }
        // Kvrocks keeps its own writes while it is linked.
        assert_eq!(allowed(Resync, 2, &linked, true), [false; 4]);
    }

    #[test]
    fn keys_move_only_between_masters() {
        let [source, target] = [1, 2].map(|port| (NodeId::random(), access(port)));
        let transfer = Transfer::new(SlotRange::single(0).unwrap(), source, target);
        let (master, replica) = (Some(Role::Master), Some(Role::Slave));
        let allowed = |motion| {
            [[master, master], [replica, master], [master, replica], [master, None]]
                .map(|roles| Permit::ask_to_move(motion, transfer.clone(), roles).is_ok())
        };
        for motion in [Motion::Send, Motion::TakeBack, Motion::CallOff(Method::KeyByKey)] {
            assert_eq!(allowed(motion), [true, false, false, false], "{motion:?}");
        }
        assert_eq!(allowed(Motion::CallOff(Method::Atomic)), [true; 4]);
    }

    #[test]
    fn a_permit_is_for_one_process() {
        let judged = NodeAccess { process: Some("first".into()), ..access(1) };
        let permit = Permit::by_consent(&judged);
        assert!(permit.covers(&judged));
        assert!(!permit.covers(&NodeAccess { process: Some("second".into()), ..access(1) }));
        assert!(!permit.covers(&NodeAccess { addr: access(2).addr, ..judged }));
    }
}
