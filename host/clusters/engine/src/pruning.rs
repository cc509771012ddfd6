//! Keeps maps with an entry for each node from growing with nodes that are gone.

use std::collections::HashMap;
use std::hash::Hash;

/// Drops the unused entries of a map that is at capacity. The map then reserves room for as many entries again, so that
/// scans stay rare.
pub fn prune_if_full<K: Eq + Hash, T>(by_node: &mut HashMap<K, T>, is_used: impl Fn(&T) -> bool) {
    if by_node.len() == by_node.capacity() {
        by_node.retain(|_, entry| is_used(entry));
        by_node.reserve(by_node.len());
    }
}
