use std::fs;
use std::os::unix::fs::FileExt;

use super::*;
use crate::types::{Key, Record, Revision, Space, Txn};

fn root() -> (tempfile::TempDir, PathBuf) {
    let temp = tempfile::tempdir().unwrap();
    let root = temp.path().join("state");
    (temp, root)
}

/// Waits until sled's threads have closed a catalogue that was dropped. Until then they hold its lock.
fn unlocked(root: &Path) -> &Path {
    if let Ok(db) = fs::File::open(root.join(CATALOGUE).join("db")) {
        db.lock().unwrap();
    }
    root
}

/// A test's in-memory store state, with the changes that have not been written to the checkpoint yet.
#[derive(Default)]
struct Living {
    state: State,
    changes: Changes,
    revision: u64,
}

impl Living {
    fn apply(&mut self, txn: &Txn) {
        self.revision += 1;
        self.state.apply(Revision(self.revision), txn, |change| {
            let key = (change.space, change.key);
            self.changes.rows.insert(key, change.record);
        });
    }

    fn put(&mut self, space: Space, key: &str, value: &str) {
        self.apply(&Txn::new().put(space, key, value.to_owned()));
    }

    fn commit(&mut self, checkpoint: &mut Checkpoint) {
        checkpoint.commit(&std::mem::take(&mut self.changes)).unwrap();
    }
}

fn filled(keys: usize) -> Living {
    let mut living = Living::default();
    for key in 0..keys {
        living.put(Space::ALL[key % 5], &format!("k{key}"), &format!("v{key}"));
    }
    living
}

fn rows(state: &State) -> Vec<(Space, Key, Record)> {
    state.iter().collect()
}

fn assert_holds(root: &Path, state: &State) {
    let (_, loaded) = Checkpoint::open(unlocked(root)).unwrap();
    assert_eq!(rows(&loaded), rows(state));
    assert_eq!(loaded.live_bytes(), state.live_bytes());
}

#[test]
fn committed_rows_survive_a_reopen() {
    let (_temp, root) = root();
    let mut living = filled(25_000);
    {
        let (mut checkpoint, empty) = Checkpoint::open(unlocked(&root)).unwrap();
        assert_eq!(empty.rows(), 0);
        living.commit(&mut checkpoint);
        living.apply(&Txn::new().delete(Space::User, "k0"));
        living.put(Space::Shards, "k1", "again");
        living.commit(&mut checkpoint);
    }
    assert_holds(&root, &living.state);
}

#[test]
fn the_last_row_of_a_key_counts_within_a_batch_and_beyond_it() {
    let (_temp, root) = root();
    let (mut living, (mut checkpoint, _)) =
        (Living::default(), Checkpoint::open(unlocked(&root)).unwrap());
    for round in 0..30 {
        for number in (round * 40..).take(300) {
            let key = format!("leases/{:04}", number % 1_000);
            match (number + round) % 7 {
                0 => living.apply(&Txn::new().delete(Space::System, key)),
                _ => living.put(Space::System, &key, &"v".repeat(round * 10)),
            }
        }
        living.commit(&mut checkpoint);
    }
    drop(checkpoint);
    assert_holds(&root, &living.state);
}

#[test]
fn rows_missing_from_the_catalogue_are_ignored_and_overwritten() {
    let (_temp, root) = root();
    let mut living = filled(100);
    let (mut checkpoint, _) = Checkpoint::open(unlocked(&root)).unwrap();
    living.commit(&mut checkpoint);
    // Simulate a crash between writing the rows and the metadata that makes them valid, with more rows than the next
    // commit has.
    let after = living.state.clone();
    let other = filled(1_000);
    let all = other.state.iter().map(|(s, k, r)| (s, k, Some(r)));
    checkpoint.rows.append(checkpoint.entry.extent, all).unwrap();
    drop(checkpoint);
    assert_holds(&root, &after);

    let (mut checkpoint, _) = Checkpoint::open(unlocked(&root)).unwrap();
    living.put(Space::User, "k0", "later");
    living.commit(&mut checkpoint);
    drop(checkpoint);
    assert_holds(&root, &living.state);
}

#[test]
fn a_rewritten_checkpoint_holds_the_new_state_alone() {
    let (_temp, root) = root();
    let mut old = Living::default();
    old.put(Space::User, "old", "x");
    let (mut checkpoint, _) = Checkpoint::open(unlocked(&root)).unwrap();
    old.commit(&mut checkpoint);
    let new = filled(25_000);
    checkpoint.rewrite(&new.state).unwrap();
    drop(checkpoint);
    assert_holds(&root, &new.state);
}

#[test]
fn a_rewrite_that_was_interrupted_leaves_the_old_checkpoint() {
    let (_temp, root) = root();
    let mut living = filled(3);
    let (mut checkpoint, _) = Checkpoint::open(unlocked(&root)).unwrap();
    living.commit(&mut checkpoint);
    drop(checkpoint);
    let half = rows_path(&root, 2);
    fs::write(&half, b"half of a new file").unwrap();
    assert_holds(&root, &living.state);
    assert!(!half.exists());
}

#[test]
fn the_file_stays_in_proportion_to_the_live_data() {
    let (_temp, root) = root();
    let (mut checkpoint, _) = Checkpoint::open(unlocked(&root)).unwrap();
    let mut living = Living::default();
    let value = "v".repeat(1_000);
    for _ in 0..50 {
        for key in 0..100 {
            living.put(Space::User, &format!("k{key}"), &value);
        }
        if checkpoint.is_stale(living.state.live_bytes(), 0) {
            checkpoint.rewrite(&living.state).unwrap();
        }
        living.commit(&mut checkpoint);
        let files = entries(&root, ROWS).unwrap();
        assert_eq!(files.len(), 1);
        let bytes = fs::metadata(&files[0]).unwrap().len();
        // Allow the checkpoint's file to exceed its usual size limit by the rows of one commit.
        let bound = 3 * living.state.live_bytes() + SLACK;
        assert!(bytes <= bound, "{bytes} bytes, bound {bound}");
    }
    assert!(checkpoint.entry.file > 2, "it was never written anew");
    drop(checkpoint);
    assert_holds(&root, &living.state);
}

#[test]
fn any_flipped_bit_in_the_rows_is_noticed() {
    let (_temp, root) = root();
    let (mut checkpoint, _) = Checkpoint::open(unlocked(&root)).unwrap();
    for round in 0..3 {
        let mut living = filled(3);
        living.put(Space::User, "round", &round.to_string());
        living.commit(&mut checkpoint);
    }
    drop(checkpoint);
    let path = rows_path(&root, 1);
    let bytes = fs::read(&path).unwrap();
    let catalogue = Catalogue::open(&unlocked(&root).join(CATALOGUE)).unwrap();
    let entry = catalogue.read().unwrap().unwrap();
    let open = || RowsFile::open(&path, entry.extent, |_, _, _| ());
    assert!(open().is_ok());
    let file = fs::File::options().write(true).open(&path).unwrap();
    for (at, byte) in bytes.iter().enumerate() {
        file.write_all_at(&[byte ^ 0x10], at as u64).unwrap();
        assert!(open().is_err(), "byte {at}");
        file.write_all_at(&[*byte], at as u64).unwrap();
    }
    file.set_len(bytes.len() as u64 - 1).unwrap();
    assert!(open().is_err(), "a shorter file");
}

#[test]
fn rows_of_another_commit_are_noticed_though_they_are_whole() {
    let (_temp, root) = root();
    let (mut checkpoint, _) = Checkpoint::open(unlocked(&root)).unwrap();
    let mut living = filled(1);
    living.put(Space::User, "k", "1");
    living.commit(&mut checkpoint);
    let extent = checkpoint.entry.extent;
    // Write a frame with the same length, other content and a valid checksum.
    let mut other = filled(1);
    other.put(Space::User, "k", "2");
    let all = other.state.iter().map(|(s, k, r)| (s, k, Some(r)));
    let forged = checkpoint.rows.append(Extent::default(), all).unwrap();
    assert_eq!(forged.bytes, extent.bytes);
    drop(checkpoint);
    assert!(matches!(Checkpoint::open(unlocked(&root)), Err(CheckpointError::Rows { .. })));
}

#[test]
fn a_damaged_checkpoint_is_put_aside_and_a_new_one_begun() {
    let (_temp, root) = root();
    let mut living = filled(3);
    let (mut checkpoint, _) = Checkpoint::open(unlocked(&root)).unwrap();
    living.commit(&mut checkpoint);
    drop(checkpoint);
    fs::remove_file(rows_path(&root, 1)).unwrap();
    assert!(Checkpoint::open(unlocked(&root)).is_err());

    let aside = Checkpoint::set_aside(&root).unwrap();
    assert!(aside.join(CATALOGUE).exists());
    let (_, loaded) = Checkpoint::open(unlocked(&root)).unwrap();
    assert_eq!(loaded.rows(), 0);
    assert!(aside.exists());
}

#[test]
fn rows_are_not_overwritten_while_a_failed_write_may_have_entered_them() {
    for rewrites in [false, true] {
        let (temp, root) = root();
        let mut living = filled(10);
        let (mut checkpoint, _) = Checkpoint::open(&root).unwrap();
        living.commit(&mut checkpoint);
        // Make the write of the checkpoint's metadata fail by moving sled's directory away: sled keeps using its open
        // file, but the fsync of the directory fails.
        let [moved, first] = ["moved", "first"].map(|it| temp.path().join(it));
        fs::rename(root.join(CATALOGUE), &moved).unwrap();
        let mut fail = |value| {
            living.put(Space::User, "key", value);
            let written = if rewrites {
                checkpoint.rewrite(&living.state)
            } else {
                checkpoint.commit(&living.changes)
            };
            written.unwrap_err();
            living.state.clone()
        };
        let entered = fail("one");
        crate::files::copy_directory(&moved, &first).unwrap();
        fail("two");
        // Simulate a crash that loses the second attempt's write of the checkpoint's metadata.
        fs::rename(first, root.join(CATALOGUE)).unwrap();
        assert_holds(&root, &entered);
    }
}
