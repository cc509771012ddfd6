//! Reads and writes as a cluster's clients do.

use tokio::time::Instant;

use super::Twin;
use super::node::{Liveness, TwinNode};
use crate::keyslot::hash_slot;
use crate::names::NodeAddr;
use crate::slots::SlotRange;
use crate::topology::Role;

/// How many redirects a client follows before it gives up.
const HOPS: usize = 5;

/// Why a client's command failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TwinClientError {
    /// The node is down, is loading its data, or hangs.
    #[error("no answer")]
    NoAnswer,
    /// The node is in no cluster, or nobody serves the slot.
    #[error("CLUSTERDOWN Hash slot not served")]
    NotServed,
    /// Another node serves the slot, as far as the asked node knows.
    #[error("MOVED {0}")]
    Moved(NodeAddr),
    /// Writes are paused for a while.
    #[error("writes are paused")]
    Paused,
    /// The node's disk is full.
    #[error("ERR IO error: No space left on device")]
    NoSpace,
    /// The slot's keys have migrated to another node, but no topology names that node as the owner yet.
    #[error("TRYAGAIN Can't write to slot being migrated which is in write forbidden phase")]
    TryAgain,
}

impl Twin {
    /// Writes a key directly to the given node, without following redirects. An error means that the write was not
    /// made.
    pub fn write(&self, node: &NodeAddr, key: &str, value: &str) -> Result<(), TwinClientError> {
        let mut network = self.network.lock();
        let node = network.current(node).ok_or(TwinClientError::NoAnswer)?;
        check_writable(node, hash_slot(key))?;
        node.data.put(key, value);
        Ok(())
    }

    /// Reads a key from this node only, without following redirects.
    pub fn read(&self, node: &NodeAddr, key: &str) -> Result<Option<String>, TwinClientError> {
        let mut network = self.network.lock();
        let node = network.current(node).ok_or(TwinClientError::NoAnswer)?;
        serving(node, hash_slot(key))?;
        Ok(node.data.get(key))
    }

    /// Writes as a cluster client that starts at `seed` and follows redirects. Returns the node that has acknowledged
    /// the write. An error means that the write was not made.
    pub fn set(
        &self,
        seed: &NodeAddr,
        key: &str,
        value: &str,
    ) -> Result<NodeAddr, TwinClientError> {
        follow(seed, |node| self.write(node, key, value)).map(|(node, ())| node)
    }

    /// Reads as a cluster client that starts at `seed` and follows redirects.
    pub fn get(&self, seed: &NodeAddr, key: &str) -> Result<Option<String>, TwinClientError> {
        follow(seed, |node| self.read(node, key)).map(|(_, value)| value)
    }
}

fn follow<T>(
    seed: &NodeAddr,
    ask: impl Fn(&NodeAddr) -> Result<T, TwinClientError>,
) -> Result<(NodeAddr, T), TwinClientError> {
    let mut node = seed.clone();
    for _ in 0..HOPS {
        match ask(&node) {
            Err(TwinClientError::Moved(to)) => node = to,
            Err(error) => return Err(error),
            Ok(answer) => return Ok((node, answer)),
        }
    }
    Err(TwinClientError::Moved(node))
}

pub(super) fn check_writable(node: &TwinNode, slot: u16) -> Result<(), TwinClientError> {
    let slot = serving(node, slot)?;
    if node.run.paused_until.is_some_and(|until| Instant::now() < until) {
        return Err(TwinClientError::Paused);
    }
    let is_closed = node.run.closed.is_some_and(|closed| closed.overlaps(slot));
    if is_closed {
        return Err(TwinClientError::TryAgain);
    }
    if node.is_full {
        return Err(TwinClientError::NoSpace);
    }
    Ok(())
}

/// Checks that this node answers and considers itself the owner of a slot. Returns the slot as a range.
fn serving(node: &TwinNode, slot: u16) -> Result<SlotRange, TwinClientError> {
    if node.liveness != Liveness::Up || node.busy_until().is_some() {
        return Err(TwinClientError::NoAnswer);
    }
    let membership = node.membership.as_ref().ok_or(TwinClientError::NotServed)?;
    let slot = SlotRange::single(slot).ok_or(TwinClientError::NotServed)?;
    if let Some((_, to)) = node.run.sent.iter().find(|(sent, _)| sent.overlaps(slot)) {
        return Err(TwinClientError::Moved(to.clone()));
    }
    let has_it = membership.me().slots.contains(slot) || node.run.received.contains(slot);
    if has_it && node.role() == Role::Master {
        return Ok(slot);
    }
    match membership.owner(slot) {
        Some(owner) => Err(TwinClientError::Moved(owner.addr.clone())),
        None => Err(TwinClientError::NotServed),
    }
}
