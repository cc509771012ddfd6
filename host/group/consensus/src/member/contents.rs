//! All data of the store, for a reader that takes its time.

use std::sync::Arc;

use portolan_store::{Key, Record, Revision, Space, State};

/// Everything in the store as of one revision. Writes go on while it exists. Each of them copies what it
/// changes, so keep this no longer than needed.
#[derive(Clone)]
pub struct Contents(pub(super) Arc<State>);

impl Contents {
    /// The revision that it shows.
    pub fn revision(&self) -> Revision {
        self.0.revision()
    }

    /// The tables themselves.
    pub fn state(&self) -> &State {
        &self.0
    }

    /// The number of keys in a space.
    pub fn keys(&self, space: Space) -> usize {
        self.0.keys(space)
    }

    /// The rows after this one, space by space in key order; all rows without one.
    pub fn rows_after<'a>(
        &'a self,
        after: Option<&'a (Space, Key)>,
    ) -> impl Iterator<Item = (Space, Key, Record)> {
        self.0.iter_after(after)
    }
}
