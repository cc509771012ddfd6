//! Tells a stopped member the new addresses of the members of its group.
//!
//! A group needs a majority to record a member's new address ([`crate::membership::moving`]). If a majority has moved
//! at once, its members find one another only after the operator has given each of them all new addresses.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use portolan_store::MemberId;

use crate::directory::{DataDir, MemberFile};
use crate::error::StartError;

/// New member addresses for the directory of a stopped member. They override those in the membership until the group
/// itself has recorded them. The directory stays locked until this is dropped.
pub struct Relocation {
    dir: DataDir,
    file: MemberFile,
}

impl Relocation {
    /// Checks that the directory holds a member, and that its group has members with these ids. Changes
    /// nothing.
    ///
    /// # Errors
    /// When a daemon holds the directory, when it holds no member, or when an id is unknown.
    pub fn examine(data: &Path, moved: BTreeMap<MemberId, String>) -> Result<Self, StartError> {
        let (dir, mut file) = DataDir::open_member(data)?;
        let mut members: Vec<MemberId> = file.peers.keys().copied().chain([file.id]).collect();
        members.sort_unstable();
        if let Some(id) = moved.keys().find(|id| !members.contains(id)) {
            return Err(StartError::NoSuchMember { id: *id, path: data.to_path_buf(), members });
        }
        file.moved = moved;
        Ok(Self { dir, file })
    }

    /// Writes the new addresses to `member.json`.
    ///
    /// # Errors
    /// When the directory cannot be written.
    pub fn carry_out(self) -> Result<(), StartError> {
        self.dir.write_member(&self.file)
    }
}

/// Describes where the member will look for the others.
impl fmt::Display for Relocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let MemberFile { id, peers, moved, .. } = &self.file;
        writeln!(
            f,
            "{} is member {id}. No data changes. It is told where the members are:",
            self.dir.path().display()
        )?;
        for (id, addr) in moved {
            writeln!(f, "- member {id} has moved to {addr}")?;
        }
        for (id, addr) in peers.iter().filter(|(id, _)| !moved.contains_key(*id)) {
            writeln!(f, "- member {id} is still at {addr}")?;
        }
        write!(
            f,
            "Run the same on every member. Make sure that none of them runs at its old address, also no copy of \
             one: it would vote twice."
        )
    }
}

#[cfg(test)]
mod tests {
    use portolan_store::{ClusterId, Incarnation};

    use super::*;

    #[test]
    fn a_stopped_member_is_told_where_members_of_its_group_are() {
        let data = tempfile::tempdir().unwrap();
        let moved = |id: MemberId| BTreeMap::from([(id, "new:1".to_owned())]);
        let examine = |id| Relocation::examine(data.path(), moved(id));
        let empty = examine(1).err();
        assert!(matches!(empty, Some(StartError::NothingToRecover { .. })));

        let mut file = MemberFile::new(1, Incarnation::random(), Some(ClusterId::random()));
        file.peers = BTreeMap::from([(2, "old:2".to_owned()), (3, "old:3".to_owned())]);
        let dir = DataDir::open(data.path()).unwrap();
        dir.write_member(&file).unwrap();
        drop(dir);
        let unknown = examine(4).err();
        assert!(matches!(unknown, Some(StartError::NoSuchMember { id: 4, .. })));
        let relocation = examine(2).unwrap();
        let text = relocation.to_string();
        for line in ["member 2 has moved to new:1", "member 3 is still at old:3"] {
            assert!(text.contains(line), "no {line:?} in: {text}");
        }
        relocation.carry_out().unwrap();
        let dir = DataDir::open(data.path()).unwrap();
        assert_eq!(dir.read_member().unwrap().unwrap().moved, moved(2));
    }
}
