//! Founds a group in an empty data directory, with or without a running daemon.

use std::path::Path;

use portolan_seal::ClusterKey;
use portolan_store::{ClusterId, Incarnation, MemberId};
use portolan_tls::Fingerprint;

use crate::certificates::authorities::Authorities;
use crate::directory::{DataDir, MemberFile};
use crate::error::StartError;

/// The id of a founding member that was given none.
const FIRST_ID: MemberId = 1;

/// An empty data directory that is reserved while a new Raft group is created in it.
pub struct Founding {
    dir: DataDir,
}

/// A newly founded group whose first member has not started yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Founded {
    /// The first member's id.
    pub id: MemberId,
    /// The fingerprint of the group's certificate authority, by which clients authenticate all its members.
    pub authority: Fingerprint,
}

/// Whether a data directory belongs to a member. One that does not exist is empty.
///
/// # Errors
/// If the directory cannot be read.
pub fn holds_member(data: &Path) -> Result<bool, StartError> {
    let file = data.join("member.json");
    file.try_exists().map_err(StartError::io("read", file))
}

impl Founding {
    /// Creates the data directory if it does not exist, and locks it.
    ///
    /// # Errors
    /// If the directory already belongs to a member, or a running daemon holds it.
    pub fn begin(data: &Path) -> Result<Self, StartError> {
        let dir = DataDir::open(data)?;
        match dir.read_member()? {
            None => Ok(Self { dir }),
            Some(file) => Err(StartError::Founded { path: data.to_path_buf(), id: file.id }),
        }
    }

    /// The path of the data directory, into which the caller can write files that the first member needs at its start.
    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    /// Founds the group. The directory counts as empty until the last step has succeeded.
    ///
    /// # Errors
    /// If the directory cannot be written.
    pub fn finish(self, id: Option<MemberId>) -> Result<Founded, StartError> {
        let (file, _, authority) = found_in(&self.dir, id)?;
        Ok(Founded { id: file.id, authority })
    }
}

/// Generates the id, the key and the certificate authority of a new group, and makes the directory its first member.
/// The authority stays in the directory until the group has a leader, which puts it into the store.
pub(crate) fn found_in(
    dir: &DataDir,
    id: Option<MemberId>,
) -> Result<(MemberFile, ClusterKey, Fingerprint), StartError> {
    let key = ClusterKey::random();
    let cluster = ClusterId::random();
    let authorities = Authorities::found(cluster, &key)?;
    let id = id.unwrap_or(FIRST_ID);
    let mut file = MemberFile::new(id, Incarnation::random(), Some(cluster));
    file.founding = true;
    file.alone = true;
    dir.write_key(&key)?;
    dir.tls()?.write_founded(&authorities)?;
    // Write `member.json` last, because its presence marks the directory as a member's data directory.
    dir.write_member(&file)?;
    Ok((file, key, authorities.signing))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::start_ready;

    #[tokio::test(flavor = "multi_thread")]
    async fn the_group_keeps_the_authority_that_its_founder_was_told() {
        let data = tempfile::tempdir().unwrap();
        let printed = Founding::begin(data.path()).unwrap().finish(Some(1));
        let printed = printed.unwrap().authority;
        let waiting = data.path().join("tls/founded.json");
        let left_by_a_crash = std::fs::read(&waiting).unwrap();
        for _ in 0..2 {
            let member = start_ready(data.path()).await;
            while waiting.exists() {
                tokio::time::sleep(std::time::Duration::from_millis(5)).await;
            }
            let authorities = member.certificates().view().await.unwrap().authorities;
            let known: Vec<Fingerprint> = authorities.iter().map(|it| it.fingerprint).collect();
            assert_eq!(known, [printed]);
            member.lifecycle().shutdown().await.unwrap();
            std::fs::write(&waiting, &left_by_a_crash).unwrap();
        }
    }

    #[test]
    fn a_directory_is_founded_once() {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().join("data");
        assert!(!holds_member(&data).unwrap());
        let founding = Founding::begin(&data).unwrap();
        assert!(matches!(Founding::begin(&data), Err(StartError::Locked { .. })));
        assert_eq!(founding.finish(Some(3)).unwrap().id, 3);
        assert!(holds_member(&data).unwrap());
        let again = Founding::begin(&data).err().unwrap().to_string();
        assert!(again.contains("member 3"), "{again}");
    }
}
