//! The writes that a former master has taken and that its shard lacks.
//!
//! Unlike a [`Loss`](super::Loss), this casts no doubt on the present master, so the shard's other nodes are treated as usual.

use portolan_engine::{NodeId, Role};
use portolan_types::{Joined as _, Message, message};
use serde::{Deserialize, Serialize};

use super::{Node, Shard};
use crate::events::NewEvent;

const MOST_REPORTS: usize = 3;

/// Acknowledged writes that did not reach the successor of the master that took them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StrayLoss {
    /// The texts of the first and of the latest events that have counted them.
    pub reports: Vec<Message>,
    /// The former masters that are kept from copying their successor.
    pub kept_by: Vec<NodeId>,
    /// Whether an operator has given up the data of `kept_by`. Overwriting it then raises no new trouble.
    pub is_accepted: bool,
}

impl StrayLoss {
    /// The nodes that have the writes, unless an operator has given them up.
    pub fn keepers(&self) -> &[NodeId] {
        if self.is_accepted { &[] } else { &self.kept_by }
    }
}

impl Shard {
    /// Keeps the loss that `event` reports open until an operator accepts it.
    pub(crate) fn note_stray_loss(&mut self, (_, text): &NewEvent) {
        let reports = &mut self.stray_loss.get_or_insert_default().reports;
        if reports.len() == MOST_REPORTS {
            reports.remove(1);
        }
        reports.push(text.clone());
    }

    /// Returns the event of a loss, and keeps that loss open unless the shard is a cache.
    pub(crate) fn lose_strays(&mut self, event: NewEvent, is_cache: bool) -> NewEvent {
        if !is_cache {
            self.note_stray_loss(&event);
        }
        event
    }

    pub(crate) fn accept_stray_loss(&mut self) {
        self.stray_loss.take_if(|it| it.kept_by.is_empty());
        self.stray_loss.iter_mut().for_each(|it| it.is_accepted = true);
    }

    /// Whether `node` is a former master that keeps its own writes.
    pub(crate) fn keeps_strays(&self, node: &Node) -> bool {
        node.role == Role::Slave
            && self.stray_loss.as_ref().is_some_and(|it| it.keepers().contains(&node.id))
    }

    /// Whether `node` may have the last copy of writes that no operator has given up.
    pub(crate) fn is_kept_by(&self, node: &Node) -> bool {
        let loss = self.loss.as_ref().filter(|it| !it.is_accepted);
        self.keeps_strays(node)
            || loss.is_some_and(|it| it.kept_by.as_ref() == Some(&node.addr) || node.needs_resync)
    }

    /// What was lost and what to do about it, while the loss is open. `index` is the shard's.
    pub(crate) fn stray_loss_advice(&self, index: usize) -> Option<Message> {
        let text = self.stray_loss.as_ref().filter(|it| !it.is_accepted)?.reports.joined("; ");
        Some(match self.nodes.iter().find(|it| self.keeps_strays(it)) {
            Some(keeper) => message!(
                "cluster-strays-are-kept",
                "{text}. {addr} keeps them, and takes no writes and no copy. Read what you need from it, and then give them up with \
                 `portolan shard set NS/NAME {index} --accept-loss`. To give up the new master's writes instead, run \
                 `portolan node adopt NS/NAME {addr} --keep-data`",
                addr = keeper.addr
            ),
            None => message!(
                "cluster-strays-are-gone",
                "{text}; write them again if you can, and clear this with `portolan shard set NS/NAME {index} --accept-loss`"
            ),
        })
    }
}
