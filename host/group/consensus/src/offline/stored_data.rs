//! Reads the documents in a member's data directory, whether its daemon runs or not.

use std::path::Path;

use portolan_seal::ClusterKey;
use portolan_store::{Checkpoint, State};

use crate::directory::{DataDir, STATE, key_file};
use crate::error::StartError;
use crate::offline::recover::replay;

/// How often a directory is read. A running daemon may delete a file between two steps of the reader.
const ATTEMPTS: usize = 3;

/// What a data directory holds, up to the end of its log. Empty if it holds no member.
#[derive(Default)]
pub struct StoredData {
    /// The store, in which the users' keys may lack their values.
    pub state: State,
    /// The key that opens the secrets in the store.
    pub key: Option<ClusterKey>,
}

impl StoredData {
    /// Reads the directory without locking or changing it.
    ///
    /// # Errors
    /// If the directory is damaged, or cannot be read.
    pub async fn read(data: &Path) -> Result<Self, StartError> {
        for _ in 1..ATTEMPTS {
            if let Ok(stored) = Self::read_once(data).await {
                return Ok(stored);
            }
        }
        Self::read_once(data).await
    }

    async fn read_once(data: &Path) -> Result<Self, StartError> {
        // Opening a log repairs it, so open a copy. Copy it first: it then begins no later than the checkpoint ends.
        let temp = tempfile::tempdir().map_err(StartError::io("copy the log of", data))?;
        let copy = DataDir::open(temp.path())?;
        copy.copy_log_from(data).map_err(StartError::io("copy the log of", data))?;
        let Some(file) = copy.read_member()?.filter(|it| it.cluster.is_some()) else {
            return Ok(Self::default());
        };
        let mut log = copy.open_log_offline(&file)?;
        let mut state = Checkpoint::read_documents(&data.join(STATE))
            .map_err(|error| StartError::Raft(format!("the checkpoint cannot be read: {error}")))?;
        replay(&mut log, &mut state).await.map_err(StartError::io("read the raft log of", data))?;
        Ok(Self { state, key: Some(key_file::read(data)?) })
    }
}
