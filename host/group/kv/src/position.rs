//! A position in the history of changes, from which a watch can resume at any member.

use std::fmt;
use std::str::FromStr;

use portolan_consensus::Revision;

/// A position in the history of changes. As text, `12` is after all changes of revision 12, and `12.3` after its first
/// three.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub revision: Revision,
    /// One store revision can contain several key changes. This is how many of the changes of `revision` lie before
    /// this position, counted over all keys.
    pub(crate) changes: u32,
}

impl Position {
    const ALL: u32 = u32::MAX;

    /// The position after all changes of a revision.
    pub fn after(revision: Revision) -> Self {
        Self { revision, changes: Self::ALL }
    }

    /// The last revision whose changes all lie before this position.
    pub fn complete(self) -> Revision {
        match self.changes {
            Self::ALL => self.revision,
            _ => Revision(self.revision.0.saturating_sub(1)),
        }
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.changes {
            Self::ALL => self.revision.fmt(f),
            changes => write!(f, "{}.{changes}", self.revision),
        }
    }
}

impl FromStr for Position {
    type Err = std::num::ParseIntError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (revision, changes) = match text.split_once('.') {
            Some((revision, changes)) => (revision, changes.parse()?),
            None => (text, Self::ALL),
        };
        let revision = Revision(revision.parse()?);
        Ok(Self { revision, changes })
    }
}
