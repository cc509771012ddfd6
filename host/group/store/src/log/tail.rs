//! Repairs the end of the newest log file after a crash.

use std::fs::File;
use std::io;
use std::path::Path;

use raft_log::RaftLogRecord;
use raft_log::codeq::Decode;

use super::flush::LogTypes;

/// Disks write whole sectors of this size, or of a multiple of it.
const SECTOR: usize = 512;

/// Removes the log file's last record if its end never reached the disk. The file then has its full length, but holds
/// only zeros from a sector boundary on. Returns whether there was such a record.
///
/// `raft-log` itself cuts off a record that is too short, and zeros where no record begins.
pub(super) fn cut_unwritten(path: &Path) -> io::Result<bool> {
    let bytes = std::fs::read(path)?;
    let Some(start) =
        first_bad_record(&bytes).filter(|start| is_unwritten(&bytes[*start..], *start))
    else {
        return Ok(false);
    };
    let file = File::options().write(true).open(path)?;
    file.set_len(start as u64)?;
    file.sync_all()?;
    tracing::warn!(
        file = %path.display(), at = start,
        "the log's last record was not completely written when this member stopped; it was cut off"
    );
    Ok(true)
}

/// Whether a log file begins with a complete record. A file's first record is always complete before any write in that
/// file is acknowledged.
pub(super) fn has_beginning(path: &Path) -> io::Result<bool> {
    match RaftLogRecord::<LogTypes>::decode(io::BufReader::new(File::open(path)?)) {
        Ok(_) => Ok(true),
        Err(error) if crate::machine::is_damage(&error) => Ok(false),
        Err(error) => Err(error),
    }
}

/// The offset at which the first unreadable record begins.
fn first_bad_record(bytes: &[u8]) -> Option<usize> {
    let mut rest = bytes;
    while !rest.is_empty() {
        let start = bytes.len() - rest.len();
        if RaftLogRecord::<LogTypes>::decode(&mut rest).is_err() {
            return Some(start);
        }
    }
    None
}

/// Whether a log record looks only partly written: it begins with data, but is all zeros from some disk sector boundary
/// on. `record` holds the bytes from the offset `start` to the end of the file.
fn is_unwritten(record: &[u8], start: usize) -> bool {
    let content = record.iter().rposition(|byte| *byte != 0);
    content.is_some_and(|last| (start + last + 1).next_multiple_of(SECTOR) < start + record.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_unwritten_if_zeros_run_from_a_sector_boundary_to_its_end() {
        let record = |content: usize, zeros: usize| [vec![7; content], vec![0; zeros]].concat();
        // The log record begins at file offset 100. So the 512-byte disk sectors end 412 and 924 bytes into the record.
        assert!(is_unwritten(&record(412, 1), 100));
        assert!(is_unwritten(&record(400, 600), 100), "content may end in zeros");
        assert!(!is_unwritten(&record(400, 12), 100), "not across a border");
        assert!(!is_unwritten(&record(413, 100), 100));
        assert!(!is_unwritten(&record(2_000, 0), 100));
        let mut later = record(412, 600);
        later[1_000] = 1;
        assert!(!is_unwritten(&later, 100), "something was written behind it");
    }
}
