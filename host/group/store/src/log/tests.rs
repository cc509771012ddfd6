//! How the log handles damage: it cuts off a torn tail, refuses anything else, and serves nothing wrong.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::raft::{Command, Entry, LogId, Payload, TypeConfig};
use crate::{Space, Txn};
use futures_util::FutureExt;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use openraft::vote::{RaftLeaderId, RaftVote};

use super::LogError;
use super::{Location, LogStore};

const ENTRIES: u64 = 12;

/// Opens the log in `dir` without checking that its files are complete. For that, it first deletes `log.json`, the list
/// of expected files.
fn open(dir: &Path) -> Result<LogStore, LogError> {
    let _ = std::fs::remove_file(dir.join("log.json"));
    open_known(dir, 1 << 20)
}

/// Opens the log in `dir`, and checks it against `log.json`, the inventory of the log files that must exist.
fn open_known(dir: &Path, file_bytes: u64) -> Result<LogStore, LogError> {
    let fsyncs = super::Fsyncs {
        seconds: prometheus::Histogram::with_opts(prometheus::HistogramOpts::new("fsyncs", "s"))
            .unwrap(),
        are_skipped: false,
    };
    let at = Location {
        dir: dir.to_path_buf(),
        inventory: dir.join("log.json"),
        data: dir.to_path_buf(),
        must_exist: false,
    };
    LogStore::open(&at, file_bytes, fsyncs)
}

fn entry(index: u64) -> Entry {
    let leader = openraft::alias::LeaderIdOf::<TypeConfig>::new(1, 1);
    let txn = Txn::new().put(Space::User, format!("key-{index}"), format!("value-{index}"));
    Entry { log_id: LogId::new(leader, index), payload: Payload::Normal(Command(Arc::new(txn))) }
}

async fn append(log: &mut LogStore, index: u64) {
    log.append([entry(index)], IOFlushed::noop()).await.unwrap();
    log.flush().await.unwrap();
}

/// Writes entries, one fsync each, and returns the log's only file.
async fn written(dir: &Path) -> PathBuf {
    let mut log = open(dir).unwrap();
    for index in 0..ENTRIES {
        append(&mut log, index).await;
    }
    drop(log);
    let files = std::fs::read_dir(dir).unwrap().map(|file| file.unwrap().path());
    files.into_iter().find(|path| path.extension().is_some_and(|e| e == "wal")).unwrap()
}

async fn entries(log: &mut LogStore) -> Vec<Entry> {
    log.try_get_log_entries(..).await.unwrap()
}

#[tokio::test]
async fn entries_are_there_after_a_reopen() {
    let dir = tempfile::tempdir().unwrap();
    written(dir.path()).await;
    let mut log = open(dir.path()).unwrap();
    assert_eq!(entries(&mut log).await, (0..ENTRIES).map(entry).collect::<Vec<_>>());
    assert_eq!(log.get_log_state().await.unwrap().last_log_id, Some(entry(ENTRIES - 1).log_id));
}

#[tokio::test]
async fn a_torn_tail_is_cut_off_at_the_last_whole_entry() {
    for cut in [1, 3, 20, 60, 200] {
        let dir = tempfile::tempdir().unwrap();
        let file = written(dir.path()).await;
        let whole = std::fs::read(&file).unwrap();
        std::fs::write(&file, &whole[..whole.len() - cut]).unwrap();
        let mut log = open(dir.path()).unwrap();
        let left = entries(&mut log).await;
        assert!(!left.is_empty() && left.len() < ENTRIES as usize, "cut {cut}");
        assert_eq!(left, (0..left.len() as u64).map(entry).collect::<Vec<_>>(), "cut {cut}");
        // Appends continue after the last whole entry.
        let next = left.len() as u64;
        append(&mut log, next).await;
        assert_eq!(entries(&mut log).await.len() as u64, next + 1);
    }
}

#[tokio::test]
async fn zeros_behind_the_last_entry_are_a_torn_tail() {
    let dir = tempfile::tempdir().unwrap();
    let file = written(dir.path()).await;
    let mut bytes = std::fs::read(&file).unwrap();
    bytes.extend_from_slice(&[0; 4_096]);
    std::fs::write(&file, bytes).unwrap();
    let mut log = open(dir.path()).unwrap();
    assert_eq!(entries(&mut log).await.len() as u64, ENTRIES);
}

#[tokio::test]
async fn a_flipped_bit_anywhere_is_refused_with_the_file_and_the_way_out() {
    let dir = tempfile::tempdir().unwrap();
    let file = written(dir.path()).await;
    let whole = std::fs::read(&file).unwrap();
    for byte in 0..whole.len() {
        let mut bytes = whole.clone();
        bytes[byte] ^= 1 << (byte % 8);
        std::fs::write(&file, bytes).unwrap();
        match open(dir.path()) {
            Err(error @ LogError::Damaged { .. }) => {
                let text = error.to_string();
                assert!(text.contains(file.to_str().unwrap()), "byte {byte}: {text}");
                assert!(text.contains("--join"), "byte {byte}: {text}");
            }
            Err(other) => panic!("byte {byte}: {other}"),
            Ok(_) => panic!("byte {byte}: a damaged log was opened"),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn every_flush_is_answered_and_a_drop_waits_for_pending_ones() {
    let dir = tempfile::tempdir().unwrap();
    for _ in 0..20 {
        let log = open(dir.path()).unwrap();
        let waiters: Vec<_> = (0..8)
            .map(|_| {
                let log = log.clone();
                tokio::spawn(async move {
                    for _ in 0..50 {
                        log.flush().await.unwrap();
                        log.disk_bytes();
                    }
                })
            })
            .collect();
        for waiter in waiters {
            waiter.await.unwrap();
        }
        // Start a flush without waiting for it, so that dropping the log has to wait for it.
        let _ = log.flush().now_or_never();
        drop(log);
    }
}

/// Writes a log of several files, and returns them in order.
async fn several(dir: &Path) -> Vec<PathBuf> {
    let mut log = open_known(dir, 250).unwrap();
    for index in 0..ENTRIES {
        append(&mut log, index).await;
    }
    log.save_committed(Some(entry(ENTRIES - 2).log_id)).await.unwrap();
    log.flush().await.unwrap();
    log.inventory().write().unwrap();
    drop(log);
    files(dir)
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let files = std::fs::read_dir(dir).unwrap().map(|file| file.unwrap().path());
    let mut files: Vec<_> =
        files.filter(|path| path.extension().is_some_and(|e| e == "wal")).collect();
    files.sort();
    files
}

/// Damages a copy of a log, and returns the error of opening it.
fn refused(whole: &Path, spoil: impl FnOnce(&Path)) -> String {
    let copy = tempfile::tempdir().unwrap();
    for file in std::fs::read_dir(whole).unwrap() {
        let file = file.unwrap();
        std::fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
    }
    spoil(copy.path());
    let before = files(copy.path());
    match open_known(copy.path(), 250) {
        Err(error @ LogError::Damaged { .. }) => {
            assert_eq!(files(copy.path()), before, "a file was removed");
            error.to_string()
        }
        Err(other) => panic!("{other}"),
        Ok(_) => panic!("a log that lost files was opened"),
    }
}

#[tokio::test]
async fn each_file_that_is_missing_or_cut_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let files = several(dir.path()).await;
    assert!(files.len() > 3, "{files:?}");
    for file in &files {
        let name = file.file_name().unwrap();
        let message = refused(dir.path(), |copy| {
            std::fs::remove_file(copy.join(name)).unwrap();
        });
        assert!(message.contains(name.to_str().unwrap()), "{name:?}: {message}");
        for left in [0, 7] {
            let message = refused(dir.path(), |copy| {
                let file = std::fs::File::options().write(true).open(copy.join(name));
                file.unwrap().set_len(left).unwrap();
            });
            assert!(message.contains(name.to_str().unwrap()), "{name:?}: {message}");
        }
    }
    let message = refused(dir.path(), |copy| {
        for file in &files {
            std::fs::remove_file(copy.join(file.file_name().unwrap())).unwrap();
        }
    });
    assert!(message.contains("it is missing"), "{message}");
    // Only copies were damaged, so the original log is still complete.
    let mut log = open_known(dir.path(), 250).unwrap();
    assert_eq!(entries(&mut log).await.len() as u64, ENTRIES);
}

#[tokio::test]
async fn a_new_file_is_known_before_its_entries_are_acknowledged() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open_known(dir.path(), 250).unwrap();
    for index in 0..ENTRIES {
        append(&mut log, index).await;
        let newest = files(dir.path()).pop().unwrap();
        // Copy the log while it is open, as a kill would leave it, without a final write of `log.json`.
        let message = refused(dir.path(), |copy| {
            std::fs::remove_file(copy.join(newest.file_name().unwrap())).unwrap();
        });
        assert!(message.contains(newest.file_name().unwrap().to_str().unwrap()));
    }
}

#[tokio::test]
async fn files_that_a_purge_gave_back_are_not_missed() {
    let dir = tempfile::tempdir().unwrap();
    let before = several(dir.path()).await;
    let mut log = open_known(dir.path(), 250).unwrap();
    log.purge(entry(ENTRIES / 2).log_id).await.unwrap();
    log.flush().await.unwrap();
    drop(log);
    assert!(files(dir.path()).len() < before.len());
    let mut log = open_known(dir.path(), 250).unwrap();
    assert_eq!(
        entries(&mut log).await.first().map(|entry| entry.log_id.index),
        Some(ENTRIES / 2 + 1)
    );
}

#[tokio::test]
async fn a_file_that_was_begun_when_the_crash_came_is_no_loss() {
    let dir = tempfile::tempdir().unwrap();
    several(dir.path()).await;
    let last = files(dir.path()).pop().unwrap();
    // Simulate a crash in which the next log file was created, but the end of the previous file never reached the disk.
    let bytes = std::fs::metadata(&last).unwrap().len();
    let start: u64 =
        last.to_str().unwrap().rsplit_once("r-").unwrap().1[..26].replace('_', "").parse().unwrap();
    let next = super::inventory::path_of(dir.path(), start + bytes + 40);
    std::fs::write(next, b"").unwrap();
    let mut log = open_known(dir.path(), 250).unwrap();
    assert_eq!(entries(&mut log).await.len() as u64, ENTRIES);
}

#[tokio::test]
async fn a_vote_lost_with_a_torn_tail_is_restored() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open_known(dir.path(), 1 << 20).unwrap();
    append(&mut log, 0).await;
    let leader = openraft::alias::LeaderIdOf::<TypeConfig>::new(7, 3);
    let vote = crate::raft::Vote::from_leader_id(leader, false);
    log.save_vote(&vote).await.unwrap();
    log.inventory().write().unwrap();
    drop(log);
    let file = files(dir.path()).pop().unwrap();
    let whole = std::fs::read(&file).unwrap();
    std::fs::write(&file, &whole[..whole.len() - 5]).unwrap();
    let mut log = open_known(dir.path(), 1 << 20).unwrap();
    assert_eq!(log.read_vote().await.unwrap(), Some(vote));
}

#[tokio::test]
async fn a_last_entry_whose_rest_is_zeros_from_a_sectors_border_on_is_cut_off() {
    let dir = tempfile::tempdir().unwrap();
    let file = written(dir.path()).await;
    let small = std::fs::metadata(&file).unwrap().len() as usize;
    let mut log = open(dir.path()).unwrap();
    let mut large = entry(ENTRIES);
    let txn = Txn::new().put(Space::User, "large", vec![7; 3_000]);
    large.payload = Payload::Normal(Command(Arc::new(txn)));
    log.append([large], IOFlushed::noop()).await.unwrap();
    log.flush().await.unwrap();
    drop(log);

    let whole = std::fs::read(&file).unwrap();
    let borders = (small.next_multiple_of(512)..whole.len()).step_by(512);
    for border in borders {
        let mut torn = whole.clone();
        torn[border..].fill(0);
        std::fs::write(&file, &torn).unwrap();
        let mut log = open(dir.path()).unwrap();
        assert_eq!(entries(&mut log).await.len() as u64, ENTRIES, "{border}");
        drop(log);
        // Zeros that begin within a sector, or that are followed by data, count as damage and are not cut off.
        let mut flipped = whole.clone();
        flipped[border..border + 512.min(whole.len() - border - 8)].fill(0);
        std::fs::write(&file, &flipped).unwrap();
        assert!(open(dir.path()).is_err(), "{border}");
    }
}
