//! The automatic backups of one member in a directory.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};
use std::{fs, io};

use portolan_consensus::files::UNFINISHED;
use portolan_consensus::{DiskBudget, MemberId, Revision};
use portolan_types::{Message, age_ms, message, now_ms, unix_ms};

use crate::file::BackupFile;
use crate::write::Backup;

/// The extension of backup files.
const ENDING: &str = ".backup";

/// The backups of one member in a directory, which other members may share.
#[derive(Debug, Clone)]
pub(crate) struct BackupDirectory {
    pub(crate) directory: PathBuf,
    pub(crate) member: MemberId,
}

/// A backup file, with the time and the revision from its name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct DatedBackup {
    at_ms: u64,
    revision: u64,
    name: String,
}

impl BackupDirectory {
    /// When the last backup was made.
    pub(crate) fn last_ms(&self) -> Option<u64> {
        Some(self.list().ok()?.pop()?.at_ms)
    }

    /// The backups that may be deleted to free disk space: all but the newest, oldest first.
    pub(crate) fn expendable(&self) -> Vec<PathBuf> {
        let mut backups = self.list().unwrap_or_default();
        backups.pop();
        backups.into_iter().map(|it| self.directory.join(it.name)).collect()
    }

    /// Writes a backup, if the disk budget has room. The previous backup stays until the new one is complete.
    pub(crate) fn add(
        &self,
        backup: Backup,
        keep: NonZeroUsize,
        budget: &DiskBudget,
    ) -> Result<(), Message> {
        let at = |path: &Path| {
            let path = path.display().to_string();
            move |error: io::Error| message!("{path}: {error}")
        };
        fs::create_dir_all(&self.directory).map_err(at(&self.directory))?;
        let header = backup.header();
        let name = self.name(header.at_ms, header.revision);
        let path = self.directory.join(&name);
        let last = self.thin_out(keep, &name).unwrap_or_default().pop();
        let replaced = last
            .and_then(|it| fs::metadata(self.directory.join(it.name)).ok())
            .map_or(0, |it| it.len());
        budget.make_room(&self.directory, backup.estimated_bytes(), replaced).map_err(|reason| message!("backup-skipped", "it was skipped, because {reason}; enlarge the disk, or name another one in `backup.directory`"))?;
        budget.expect_replacement(self.directory.join(format!("{name}{UNFINISHED}")), replaced);
        let mut file = BackupFile::create(&path).map_err(at(&path))?;
        for part in backup {
            let written = part.and_then(|part| file.write(&part));
            written.map_err(at(&path))?;
        }
        let finished = file.finish();
        let summary =
            finished.map_err(|error| message!("{path}: {error}", path = path.display()))?;
        tracing::info!(
            file = %path.display(), rows = summary.rows, bytes = summary.bytes,
            "wrote a backup"
        );
        if let Err(error) = self.thin_out(keep, &name) {
            // A failure to remove old backups is only a warning, because the new backup was written successfully.
            tracing::warn!(%error, directory = %self.directory.display(), "cannot remove old backups");
        }
        Ok(())
    }

    /// Removes all but the newest `keep` backups, and unfinished files from a daemon that was stopped. Returns the
    /// remaining backups. `latest` counts as the newest, whatever the dates of the others.
    fn thin_out(&self, keep: NonZeroUsize, latest: &str) -> io::Result<Vec<DatedBackup>> {
        let is_unfinished = |name: &String| {
            let finished = name.strip_suffix(UNFINISHED);
            finished.is_some_and(|name| self.parse(name).is_some())
        };
        let unfinished = names(&self.directory)?.into_iter().filter(is_unfinished);
        let mut backups = self.list()?;
        backups.sort_by_key(|it| it.name == latest);
        let old = backups.len().saturating_sub(keep.get());
        let old = backups.drain(..old).map(|it| it.name);
        for name in unfinished.chain(old) {
            fs::remove_file(self.directory.join(name))?;
        }
        Ok(backups)
    }

    /// Lists this member's backups, oldest first. A backup dated in the future was made before the clock was set back.
    /// It sorts as the oldest once a correctly dated backup has the same or a later store revision.
    fn list(&self) -> io::Result<Vec<DatedBackup>> {
        let mut found =
            Vec::from_iter(names(&self.directory)?.iter().filter_map(|it| self.parse(it)));
        let now_ms = now_ms();
        let is_past = |it: &DatedBackup| age_ms(it.at_ms, now_ms) < u64::MAX;
        found.sort();
        let saved = found.iter().rfind(|it| is_past(it)).map(|it| it.revision);
        found.sort_by_key(|it| is_past(it) || Some(it.revision) > saved);
        Ok(found)
    }

    /// The file name of a backup, such as `member-1-2026-11-21T20-15-34Z-r1042.backup`. The time has no colons, which
    /// some file systems refuse.
    fn name(&self, at_ms: u64, revision: Revision) -> String {
        // The last moment of the year 9999, which is the latest time that RFC 3339 can express.
        const LAST_MS: u64 = 253_402_300_799_999;
        let at = UNIX_EPOCH + Duration::from_millis(at_ms.min(LAST_MS));
        let at = humantime::format_rfc3339_seconds(at).to_string();
        let at = at.replace(':', "-");
        format!("member-{}-{at}-r{revision}{ENDING}", self.member)
    }

    /// Parses the file name of a backup. `None` if it is not one of this member's backups.
    fn parse(&self, name: &str) -> Option<DatedBackup> {
        let rest = name.strip_prefix(&format!("member-{}-", self.member))?;
        let (at, revision) = rest.strip_suffix(ENDING)?.rsplit_once("-r")?;
        let revision = revision.parse().ok()?;
        let (date, time) = at.split_once('T')?;
        let at = format!("{date}T{}", time.replace('-', ":"));
        let at_ms = unix_ms(humantime::parse_rfc3339(&at).ok()?);
        Some(DatedBackup { at_ms, revision, name: name.to_owned() })
    }
}

/// The names in a directory.
fn names(directory: &Path) -> io::Result<Vec<String>> {
    let entries = fs::read_dir(directory)?;
    let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    names.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_name_encodes_its_member_and_time() {
        let backups = |member| BackupDirectory { directory: PathBuf::new(), member };
        let name = backups(1).name(1_795_292_134_999, Revision(1042));
        assert_eq!(name, "member-1-2026-11-21T20-15-34Z-r1042.backup");
        assert_eq!(backups(1).parse(&name).unwrap().at_ms, 1_795_292_134_000);
        assert_eq!(backups(11).parse(&name), None);
        for other in [
            format!("{name}.new"),
            name.replace("r1042", ""),
            name.replace("21T", "41T"),
            "notes".to_owned(),
        ] {
            assert_eq!(backups(1).parse(&other), None, "{other}");
        }
    }

    #[test]
    fn a_backup_from_the_future_does_not_displace_a_new_one() {
        let temp = tempfile::tempdir().unwrap();
        let backups = BackupDirectory { directory: temp.path().to_owned(), member: 1 };
        let [future, new] = [(now_ms() + 86_400_000, 1), (now_ms(), 2)]
            .map(|(at_ms, revision)| backups.name(at_ms, Revision(revision)));
        for name in [&future, &new] {
            fs::write(temp.path().join(name), "").unwrap();
        }
        backups.thin_out(NonZeroUsize::MIN, "").unwrap();
        assert_eq!(names(temp.path()).unwrap(), [new]);
    }

    #[test]
    fn a_clock_that_goes_back_does_not_make_the_last_backup_expendable() {
        let temp = tempfile::tempdir().unwrap();
        let backups = BackupDirectory { directory: temp.path().to_owned(), member: 1 };
        let [old, _last] =
            [(now_ms() - 86_400_000, 1), (now_ms() + 86_400_000, 2)].map(|(at_ms, revision)| {
                let path = temp.path().join(backups.name(at_ms, Revision(revision)));
                fs::write(&path, "").unwrap();
                path
            });
        assert_eq!(backups.expendable(), [old]);
    }

    #[test]
    fn pruning_keeps_the_newest_backups_and_unrelated_files() {
        let temp = tempfile::tempdir().unwrap();
        let backups = BackupDirectory { directory: temp.path().to_owned(), member: 1 };
        let other = BackupDirectory { member: 2, ..backups.clone() };
        let names: Vec<String> =
            (1..=4).map(|day| backups.name(day * 86_400_000, Revision(9 - day))).collect();
        let others = [other.name(0, Revision(1)), "notes".to_owned()];
        let unfinished = [format!("{}{UNFINISHED}", names[0])];
        for name in names.iter().chain(&others).chain(&unfinished) {
            fs::write(temp.path().join(name), "").unwrap();
        }
        backups.thin_out(NonZeroUsize::new(2).unwrap(), "").unwrap();
        let left = backups.list().unwrap().into_iter().map(|kept| kept.name);
        assert_eq!(left.collect::<Vec<_>>(), names[2..]);
        assert_eq!(fs::read_dir(temp.path()).unwrap().count(), 4);
        let left = backups.thin_out(NonZeroUsize::MIN, &names[2]).unwrap();
        assert_eq!(left[0].name, names[2], "the latest stays, whatever its date");
    }
}
