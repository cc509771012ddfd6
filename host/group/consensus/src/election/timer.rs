//! Switches openraft's timer off while no election can be due.
//!
//! The timer wakes the Raft core some twenty times a second, only to check whether the election timeout has passed.
//! That would be most of the work of an idle follower.

use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::metrics::RaftServerMetrics;
use portolan_store::Raft;
use portolan_store::raft::TypeConfig;
use tokio::time::sleep;

use crate::member::WeakMember;

/// When a member needs the timer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Need {
    Always,
    /// Once the leader has been silent for the shortest election timeout.
    InSilence,
    /// A leader without other members has no elections.
    Never,
}

impl Need {
    fn of(now: &RaftServerMetrics<TypeConfig>) -> Self {
        let membership = now.membership_config.membership();
        if membership != now.committed_membership_config.membership() {
            return Self::Always;
        }
        match now.state {
            ServerState::Leader if membership.nodes().count() == 1 => Self::Never,
            ServerState::Learner => Self::InSilence,
            // The only voter elects itself without waiting for a timeout.
            ServerState::Follower if membership.voter_ids().count() > 1 => Self::InSilence,
            _ => Self::Always,
        }
    }
}

/// Runs until the Raft core ends.
pub(crate) async fn run(raft: Raft, member: WeakMember) {
    let mut server = raft.server_metrics();
    while let Some(member) = member.upgrade() {
        let (_, (election_ms, _)) = member.timing();
        let (timeout, silence) = (Duration::from_millis(election_ms), member.leader_silence());
        drop(member);
        let need = Need::of(&server.borrow_watched());
        let silence = silence.filter(|it| need == Need::InSilence && *it < timeout);
        raft.runtime_config().tick(need != Need::Never && silence.is_none());
        let pause = timeout.saturating_sub(silence.unwrap_or_default());
        tokio::select! {
            changed = server.changed() => if changed.is_err() { return },
            // A silent leader that speaks again changes no metric, so look again after a timeout.
            () = sleep(pause), if need == Need::InSilence => {}
        }
    }
}
