//! Keeps this release from changing a group whose feature level is older than the previous release.
//!
//! This release writes no format older than that of its predecessor. An older group is therefore upgraded with all
//! members stopped, and the leader raises the level as soon as all have started again. Until then, the old program must
//! still be able to open each data directory. So the group looks like one without a leader to all other crates: writes
//! and linearizable reads fail, and the leader's workers do not start. Nothing is stored, and nothing acts on the world
//! outside that would not do so without a quorum.
//!
//! Only changes of the membership pass, which every release can read. Without them, a member that has moved or is gone
//! for good would hold the level down for ever.

use portolan_store::MemberId;
use portolan_types::{Joined as _, Message, message};

use crate::error::Error;
use crate::member::{Member, REQUEST_TIMEOUT};

/// Whether requests reach the group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Gate {
    /// Requests wait: the level is too low, and nothing is known to keep it from rising.
    Opening,
    /// Requests fail with this error, which names the members that are missing or too old.
    Closed(Error),
    /// Requests pass, from now on.
    Open,
}

impl Member {
    /// Why this member refuses writes and linearizable reads, while other members keep the group at a feature level
    /// that this release does not write.
    pub fn unfinished_upgrade(&self) -> Option<Error> {
        match &*self.0.upgrade.gate.borrow() {
            Gate::Closed(error) if !self.writes_group_level() => Some(error.clone()),
            _ => None,
        }
    }

    /// Whether this release can write the formats of the group's feature level.
    pub(super) fn writes_group_level(&self) -> bool {
        self.has_level(self.versions().oldest_level())
    }

    /// Lets a request pass once the group's feature level is high enough.
    ///
    /// # Errors
    /// [`Error::UpgradeUnfinished`] if the level cannot rise. Without a leader, the errors of a linearizable read.
    pub(crate) async fn pass_gate(&self) -> Result<(), Error> {
        match self.writes_group_level() {
            true => Ok(()),
            // Box the rare wait, to keep the future of every request small.
            false => Box::pin(self.wait_at_gate()).await,
        }
    }

    async fn wait_at_gate(&self) -> Result<(), Error> {
        let mut gate = self.0.upgrade.gate.subscribe();
        let gives_up = async {
            self.catch_up_at_any_level().await?;
            tokio::time::sleep(REQUEST_TIMEOUT).await;
            Err(Error::NoLeader { waited_ms: REQUEST_TIMEOUT.as_millis() as u64 })
        };
        tokio::select! {
            biased;
            Ok(gate) = gate.wait_for(|it| *it != Gate::Opening) => match &*gate {
                Gate::Closed(error) => Err(error.clone()),
                Gate::Opening | Gate::Open => Ok(()),
            },
            given_up = gives_up => given_up,
        }
    }

    /// Waits, without a timeout, until requests pass.
    pub(crate) async fn gate_opened(&self) {
        // The channel cannot close, because this member owns its sender.
        let _ = self.0.upgrade.gate.subscribe().wait_for(|it| *it == Gate::Open).await;
    }

    /// Opens the gate if the level is high enough. Otherwise closes it if there are `absent` members, which do not
    /// answer or are too old, and logs each new reason once.
    pub(super) fn set_gate(&self, absent: &[MemberId]) {
        let gate = match absent {
            _ if self.writes_group_level() => Gate::Open,
            [] => Gate::Opening,
            _ => Gate::Closed(Error::UpgradeUnfinished {
                from: self.feature_level().release,
                to: self.versions().name(),
                members: Vec::from_iter(absent.iter().filter_map(|id| self.why_absent(*id)))
                    .joined("; "),
            }),
        };
        self.0.upgrade.gate.send_if_modified(|known| {
            let is_new = *known != gate;
            if let (true, Gate::Closed(error)) = (is_new, &gate) {
                tracing::warn!(%error, "the group's feature level cannot rise");
            }
            *known = gate;
            is_new
        });
    }

    fn why_absent(&self, id: MemberId) -> Option<Message> {
        let node = self.core().node_of(id)?;
        let (addr, link) = (&node.addr, self.core().peers.link(id, &node));
        Some(match link.refusal() {
            Some(refusal) => message!("group-member-at", "member {id} at {addr}: {refusal}"),
            None => message!("group-member-at-is-silent", "member {id} at {addr} does not answer"),
        })
    }
}
