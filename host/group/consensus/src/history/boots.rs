//! Detects old copies of a data directory that were put back.
//!
//! An old copy of a data directory lacks the votes and log entries that its member has acknowledged since. Yet it looks
//! like a member that was merely down. To tell the two apart, each start of a member is a *boot* with its own number
//! and token. The group stores every member's last boot, and each directory lists the boots that it has reported. If
//! that list lacks the boot that the group has stored, the directory was copied before that boot. This holds however
//! often the copy is started.

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_store::{Boot, Consistency, Incarnation, MemberId, Revision, Space, State};
use portolan_types::now_ms;
use serde::{Deserialize, Serialize};

use crate::directory::{Group, MemberFile};
use crate::documents::{Document, DocumentError, decode, guarded_put};
use crate::error::StartError;
use crate::member::{Member, WeakMember};

const PREFIX: &str = "runs/";
/// The delay before this member's start is reported to the group again after a failure.
const RETRY: Duration = Duration::from_secs(1);

/// The latest start of a member's daemon, as the group stores it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LastBoot {
    /// The identity of the data directory in which the daemon started. An emptied directory counts its starts from the
    /// beginning again.
    incarnation: Incarnation,
    #[serde(rename = "run")]
    boot: Boot,
    /// When the start was reported, in milliseconds since 1970; zero if the member's release did not record that.
    #[serde(default)]
    pub began_ms: u64,
}

impl Document for LastBoot {}

impl LastBoot {
    /// Whether this member's data directory is an old copy that was made before this start. `self` records one start of
    /// the member.
    pub(crate) fn is_forgotten_by(&self, group: &Group) -> bool {
        let file = group.file();
        self.incarnation == file.incarnation && has_forgotten(&file.reported, self.boot)
    }
}

/// A [`LastBoot`] together with its revision in the store.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct BootRecord {
    /// The revision at which the record was written.
    pub revision: u64,
    pub last: LastBoot,
}

impl BootRecord {
    /// Whether both records describe the same start of a daemon and were stored at the same revision.
    pub(crate) fn is(&self, other: &Self) -> bool {
        self.revision == other.revision && self.last.boot == other.last.boot
    }
}

/// The latest start of each member's daemon, as recorded in the store.
pub(crate) fn records(state: &State) -> BTreeMap<MemberId, BootRecord> {
    let rows = state.range(Space::System, PREFIX, "");
    let records = rows.filter_map(|(key, row)| {
        let (revision, last) = (row.modified.0, decode(&key, &row.value).ok()?);
        let id = key.strip_prefix(PREFIX)?.parse().ok()?;
        Some((id, BootRecord { revision, last }))
    });
    records.collect()
}

/// The latest recorded start of a member, if that start used this data directory.
pub(crate) fn last_of(state: &State, id: MemberId, incarnation: Incarnation) -> Option<Boot> {
    let last = records(state).remove(&id)?.last;
    (last.incarnation == incarnation).then_some(last.boot)
}

/// Records a new start of the daemon in its `member.json`.
pub(crate) fn begin(file: &mut MemberFile, boot: Boot) {
    if file.reported.is_empty() {
        // `member.json` lists the daemon starts that were reported to the group. That list is still empty, so add the
        // previous start first. An older release may have reported that start without listing it.
        file.reported.push(file.boot.unwrap_or(boot));
    }
    file.boot = Some(boot);
}

/// Whether a member's data directory is an old copy. `reported` lists the daemon starts that the directory has
/// announced to the group. `known` is the latest start that another member knows of. The directory is old if `known` is
/// not in the list. But if `known` predates the whole list, only the other member is out of date.
pub(crate) fn has_forgotten(reported: &[Boot], known: Boot) -> bool {
    let first = reported.first();
    first.is_some_and(|first| first.has_forgotten(known)) && !reported.contains(&known)
}

impl Group {
    /// The error with which a member refuses to run from an old copy of its directory.
    pub(crate) fn old_copy(&self) -> StartError {
        StartError::OldCopy { id: self.id, data: self.dir.path().to_path_buf() }
    }
}

/// Reports to the Raft group that this member has started. The group may know of an earlier start that is missing from
/// the data directory. The directory is then an outdated copy, and the member is stopped.
pub(crate) async fn report(member: WeakMember, boot: Boot) {
    while let Some(member) = member.running() {
        let group = &member.core().group;
        match record_boot(&member, boot).await {
            Ok(true) => return group.history.mark_recorded(),
            Ok(false) => return member.lifecycle().fail(group.old_copy().to_string()),
            // Without a leader, the group cannot say whether this member's data directory is an outdated copy, so try
            // again.
            Err(_) => {}
        }
        drop(member);
        tokio::time::sleep(RETRY).await;
    }
}

/// Records `boot` in the group's store as this member's latest daemon start. The group may have recorded a start that
/// this data directory does not know. In that case, this stores nothing and returns false.
async fn record_boot(member: &Member, boot: Boot) -> Result<bool, DocumentError> {
    let documents = member.system_documents();
    let key = format!("{PREFIX}{}", member.id());
    let group = &member.core().group;
    let known = documents.load::<LastBoot>(&key, Consistency::Linearizable).await?;
    let guard = known.as_ref().map_or(Revision::ZERO, |it| it.modified);
    let known = known.map(|it| it.document);
    if known.as_ref().is_some_and(|it| it.is_forgotten_by(group)) {
        return Ok(false);
    }
    // Record this start of the member in `member.json` before recording it in the store. The store write may commit
    // even if it reports an error. If the store then knew of a start that the file lacked, this data directory would
    // look like an outdated copy.
    let listed = group.update(|file| {
        let is_known = |it: &Boot| known.as_ref().is_some_and(|known| known.boot == *it);
        let outdated = file.reported.iter().position(is_known).unwrap_or(0);
        file.reported.drain(..outdated);
        if !file.reported.contains(&boot) {
            file.reported.push(boot);
        }
    });
    listed.map_err(|error| member.core().fatal(&error))?;
    let last = LastBoot { incarnation: group.incarnation(), boot, began_ms: now_ms() };
    member.commit_own(guarded_put(&key, guard, &last)).await?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_copy_stays_old_however_often_it_is_started() {
        let first = Boot::after(None);
        let second = Boot::after(Some(first));
        let third = Boot::after(Some(second));
        let mut copy = MemberFile::new(1, Incarnation::random(), None);
        copy.boot = Some(second);
        for _ in 0..5 {
            let boot = Boot::after(copy.boot);
            begin(&mut copy, boot);
            let forgotten = [first, second, third].map(|it| has_forgotten(&copy.reported, it));
            assert_eq!(forgotten, [false, false, true]);
        }
    }

    #[test]
    fn a_boot_is_stored_under_the_name_that_older_releases_read() {
        let (incarnation, boot) = (Incarnation::random(), Boot::after(None));
        let mut file = MemberFile::new(1, incarnation, None);
        begin(&mut file, boot);
        let last = LastBoot { incarnation, boot, began_ms: 0 };
        assert_eq!(json!(file)["run"], json!(boot));
        assert_eq!(json!(last)["run"], json!(boot));
    }
}
