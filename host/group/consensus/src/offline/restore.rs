//! Restores a backup: founds a new group that begins with the data of another one.
//!
//! The restored group's first member gets a data directory with a checkpoint and an empty log. When the member starts,
//! the log continues after the checkpoint's revision, as it does after a snapshot. The new group has its own id, so
//! members of the old group that come back are refused and do not interfere.

use std::io::ErrorKind;
use std::path::Path;

use portolan_seal::ClusterKey;
use portolan_store::{
    ClusterId, Incarnation, Key, MemberId, MemberNode, Record, Revision, Space, State,
};

use crate::directory::{DataDir, MemberFile};
use crate::documents::{Document, decode, encode};
use crate::error::StartError;
use crate::offline::refounding::{self, NewGroup};
use crate::upgrade::features::{self, FeatureLevel};
use crate::upgrade::versions::Versions;

/// The key prefixes in the space `system` that describe the old group's members, certificates and cluster keys. These
/// rows are not restored, because the new group has its own.
const OF_MEMBERS: [&str; 4] = ["members/", "runs/", "tls/", "cluster-key"];

/// The directory entries that do not count as data when checking that a directory is empty.
const NO_DATA: [&str; 2] = ["LOCK", "lost+found"];

/// The store contents that are restored from a backup, with which a new group will be founded.
#[derive(Default)]
pub struct Restoration {
    state: State,
}

impl Restoration {
    /// Whether a row is restored into the new group. Rows about the old group's members are not.
    pub fn keeps(space: Space, key: &str) -> bool {
        space != Space::System || !OF_MEMBERS.iter().any(|prefix| key.starts_with(prefix))
    }

    /// Adds a row from the old group's store to the restored store, if a restore [keeps](Self::keeps) such rows.
    pub fn add(&mut self, space: Space, key: Key, record: Record) {
        if Self::keeps(space, &key) {
            self.state.set(space, key, Some(record));
        }
    }

    /// The keys that begin with `prefix`, without the prefix.
    pub fn names(&self, space: Space, prefix: &str) -> Vec<String> {
        self.state.list(space, prefix).map(|it| it.key[prefix.len()..].to_owned()).collect()
    }

    /// Stores a document. If it replaces another, it keeps that document's revisions.
    pub fn put<D: Document>(&mut self, space: Space, key: &str, document: &D) {
        let before = self.state.get(space, key).map(|it| (it.created, it.modified));
        let (created, modified) = before.unwrap_or((Revision(1), Revision(1)));
        self.state.set(
            space,
            key.into(),
            Some(Record { value: encode(document), created, modified }),
        );
    }

    /// Removes a row.
    pub fn remove(&mut self, space: Space, key: &str) {
        self.state.set(space, key.into(), None);
    }

    /// Changes each document below `prefix`. An unreadable document stays as it is; the group does not act on such a
    /// document.
    pub fn update<D: Document>(&mut self, space: Space, prefix: &str, change: impl Fn(&mut D)) {
        for (key, record) in Vec::from_iter(self.state.range(space, prefix, "")) {
            if let Ok(mut document) = decode::<D>(&key, &record.value) {
                change(&mut document);
                self.put(space, &key, &document);
            }
        }
    }

    /// Raises the new group to this release's feature level (the data formats that it may write). That keeps older
    /// releases from running the group, because they would ignore the changes made during the restore.
    ///
    /// # Errors
    /// [`StartError::TooOld`] if the `backup` has a later feature level. This release would drop that level's new
    /// fields when it changes a document.
    pub fn raise_level(&mut self, backup: &Path) -> Result<(), StartError> {
        let versions = Versions::default();
        FeatureLevel::of(&self.state).map_or(Ok(()), |level| level.check(&versions, backup))?;
        self.put(Space::System, features::KEY, &FeatureLevel::new(versions.features, &versions));
        Ok(())
    }

    /// The rows that have been restored so far.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// The number of rows that have been restored so far.
    pub fn rows(&self) -> u64 {
        self.state.rows()
    }

    /// Checks that a directory can become the data directory of a new group. Changes nothing.
    ///
    /// # Errors
    /// [`StartError::NotEmpty`], or an I/O error when the directory cannot be read.
    pub fn check_empty(data: &Path) -> Result<(), StartError> {
        let read = |error| StartError::io("read", data)(error);
        let entries = match std::fs::read_dir(data) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            entries => entries.map_err(read)?,
        };
        for entry in entries {
            let name = entry.map_err(read)?.file_name();
            if !NO_DATA.iter().any(|known| name == *known) {
                return Err(StartError::NotEmpty { path: data.to_path_buf() });
            }
        }
        Ok(())
    }

    /// Founds the group: `data` becomes the directory of its only member, which is reached at `advertise`.
    /// `revision` is that of the data. `add_files` writes whatever else the member needs.
    ///
    /// # Errors
    /// When the directory is not empty or cannot be written. Files from a failed attempt must be removed before the
    /// next one.
    pub fn found(
        self,
        data: &Path,
        id: MemberId,
        advertise: &str,
        revision: Revision,
        key: &ClusterKey,
        add_files: impl FnOnce() -> std::io::Result<()>,
    ) -> Result<NewGroup, StartError> {
        Self::check_empty(data)?;
        let dir = DataDir::open(data)?;
        let incarnation = Incarnation::random();
        let node = MemberNode::new(advertise, incarnation);
        // Write the restored state with Raft term 0, which a new group has before its first election.
        refounding::write_state(&dir, self.state, (id, node), 0, revision)?;
        dir.write_key(key)?;
        let cluster = ClusterId::random();
        let group = NewGroup::found(&dir, cluster, key)?;
        add_files().map_err(StartError::io("write", data))?;
        // Write `member.json` last: without it, the directory belongs to no member.
        dir.write_member(&MemberFile::new(id, incarnation, Some(cluster)))?;
        Ok(group)
    }
}

#[cfg(test)]
mod tests {
    use portolan_store::{Consistency, Txn};

    use super::*;
    use crate::testing::{start, start_ready};

    #[tokio::test(flavor = "multi_thread")]
    async fn a_new_group_has_the_data_and_its_revisions_go_on() {
        let old = tempfile::tempdir().unwrap();
        let member = start_ready(old.path()).await;
        let write = |key: &str| Txn::new().put(Space::User, key, "value");
        member.txn(write("kept")).await.unwrap();
        let contents = member.contents().await.unwrap();
        member.txn(write("later")).await.unwrap();
        let mut restoration = Restoration::default();
        for (space, key, record) in contents.rows_after(None) {
            restoration.add(space, key.clone(), record.clone());
        }
        member.lifecycle().shutdown().await.unwrap();
        drop(member);

        let new = tempfile::tempdir().unwrap();
        let key = ClusterKey::random();
        let (data, revision) = (new.path(), contents.revision());
        let group =
            restoration.found(data, 1, "127.0.0.1:21001", revision, &key, || Ok(())).unwrap();
        // The data must survive a restart, whatever the member's log holds by then.
        for round in 0..2 {
            let member = start_ready(data).await;
            assert_eq!(member.group_id().as_ref(), Some(&group.id));
            assert_eq!(member.cluster_key().unwrap().ids(), key.ids());
            let read = |key| member.get(Space::User, key, Consistency::Linearizable);
            let kept = read("kept").await.unwrap().unwrap();
            assert!(kept.modified <= revision);
            assert_eq!(read("later").await.unwrap(), None);
            let written = member.txn(write(&format!("new-{round}"))).await.unwrap();
            assert!(written.revision.0 > revision.0 + refounding::AHEAD);
            member.lifecycle().shutdown().await.unwrap();
        }
    }

    #[test]
    fn rows_about_the_old_members_are_not_restored() {
        let mut restoration = Restoration::default();
        let record = Record { value: "x".into(), created: Revision(1), modified: Revision(1) };
        for (space, key) in [
            (Space::System, "members/1"),
            (Space::System, "runs/1"),
            (Space::System, "tls/authority"),
            (Space::System, "tls/invitations/0123456789abcdef"),
            (Space::System, "access/token/a"),
            (Space::User, "members/1"),
        ] {
            restoration.add(space, key.into(), record.clone());
        }
        assert_eq!(restoration.rows(), 2);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_directory_with_data_is_refused() {
        let data = tempfile::tempdir().unwrap();
        let member = start(data.path()).await;
        let found = |data: &Path| {
            let key = ClusterKey::random();
            Restoration::default().found(data, 1, "a:1", Revision(1), &key, || Ok(()))
        };
        let refused = found(data.path()).unwrap_err();
        assert!(matches!(refused, StartError::NotEmpty { .. }), "{refused}");
        member.lifecycle().shutdown().await.unwrap();
        found(&data.path().join("new")).unwrap();
    }
}
