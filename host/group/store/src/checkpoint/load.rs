//! Loads the store's state from a checkpoint's file of key-value rows. One thread reads and checks the rows, while the
//! calling thread sorts them and packs them into the in-memory table.

use std::panic::resume_unwind;
use std::path::Path;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::{mem, thread};

use super::error::CheckpointError;
use super::rows::{Extent, RowsFile};
use crate::state::{ROW_OVERHEAD, State};
use crate::types::{Key, Record, Space};

/// How many bytes of rows are sorted at once while a checkpoint is loaded. Three such batches are in memory in addition
/// to the loaded data.
const BATCH_BYTES: usize = if cfg!(test) { 256 << 10 } else { 16 << 20 };

/// A batch of rows read from the checkpoint file: one list for each keyspace, in the order of the file.
type Batch = [Vec<(Key, Option<Record>)>; Space::ALL.len()];

pub(super) fn load(path: &Path, extent: Extent) -> Result<(RowsFile, State), CheckpointError> {
    thread::scope(|scope| {
        let (batches, inbox) = sync_channel(1);
        let reader = thread::Builder::new().name("checkpoint".into());
        let reader = reader.spawn_scoped(scope, move || read(path, extent, &batches))?;
        let mut state = State::default();
        for (space, rows) in inbox.into_iter().flat_map(|batch| Space::ALL.into_iter().zip(batch)) {
            state.set_all(space, rows);
        }
        Ok((reader.join().unwrap_or_else(|panic| resume_unwind(panic))?, state))
    })
}

fn read(
    path: &Path,
    extent: Extent,
    batches: &SyncSender<Batch>,
) -> Result<RowsFile, CheckpointError> {
    // Ignore a failed send: the receiver ends early only if it panics.
    let send = |batch| drop(batches.send(batch));
    let (mut batch, mut bytes) = (Batch::default(), 0);
    let file = RowsFile::open(path, extent, |space, key, record| {
        bytes += ROW_OVERHEAD as usize + key.len() + record.as_ref().map_or(0, |it| it.value.len());
        batch[space as usize].push((key.into(), record));
        if bytes >= BATCH_BYTES {
            send(mem::take(&mut batch));
            bytes = 0;
        }
    })?;
    send(batch);
    Ok(file)
}
