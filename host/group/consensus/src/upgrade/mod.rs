//! Upgrades: members of two successive releases work together, and older data waits until all members are upgraded.
//!
//! Members exchange their [`versions`] when they connect. The group's feature level says which [`features`] may be
//! written, and the leader [`raise`]s it. While the level is older than the previous release, the [`gate`] is closed.

pub(crate) mod features;
pub(crate) mod gate;
pub(crate) mod raise;
#[cfg(test)]
mod tests;
pub(crate) mod versions;

pub(crate) use features::FeatureLevel;
pub(crate) use versions::Versions;

/// What a member knows about the upgrade of its group.
pub(crate) struct UpgradeState {
    known: features::KnownLevel,
    gate: tokio::sync::watch::Sender<gate::Gate>,
    check: raise::LevelCheck,
}

impl UpgradeState {
    /// `level` is the group's feature level according to `member.json`.
    pub(crate) fn new(level: Option<FeatureLevel>, awaits_check: bool) -> Self {
        Self {
            known: features::KnownLevel::new(level),
            gate: tokio::sync::watch::Sender::new(gate::Gate::Opening),
            check: raise::LevelCheck::new(awaits_check),
        }
    }
}
