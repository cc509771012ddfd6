//! A consistent view of all data in the store, for a slow reader.

use std::sync::Arc;

use portolan_store::{Key, Record, Revision, Space, State};

/// Everything in the store as of one revision. Writes continue while this view exists, but each has to copy what it
/// changes, so keep the view no longer than needed.
#[derive(Clone)]
pub struct Contents(pub(super) Arc<State>);

impl Contents {
    /// The revision of the store that this view shows.
    pub fn revision(&self) -> Revision {
        self.0.revision()
    }

    /// The underlying state of the store.
    pub fn state(&self) -> &State {
        &self.0
    }

    /// The number of keys in a space.
    pub fn keys(&self, space: Space) -> usize {
        self.0.keys(space)
    }

    /// The rows after the key `after`, space by space in key order; all rows if `after` is `None`.
    pub fn rows_after<'a>(
        &'a self,
        after: Option<&'a (Space, Key)>,
    ) -> impl Iterator<Item = (Space, Key, Record)> {
        self.0.iter_after(after)
    }
}
