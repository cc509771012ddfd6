//! The state that failover without a quorum needs after a restart. It is kept in a small local file, because without a
//! quorum the store cannot be written.

use std::path::{Path, PathBuf};
use std::{fs, io};

use portolan_consensus::files::write_atomically;
use portolan_dns::ZoneName;
use portolan_survivor::Memory;

/// The folder in the data directory for the files in which failover without a quorum keeps its state.
const FOLDER: &str = "survivor";

/// The local file that keeps one zone's state of failover without a quorum across restarts.
#[derive(Debug, Clone)]
pub(super) struct MemoryFile(PathBuf);

impl MemoryFile {
    pub(super) fn of(data: &Path, zone: &ZoneName) -> Self {
        // Escape `/`, the only character in a zone's name (RFC 2317) that a file name cannot have.
        let name = zone.as_str().replace('/', "%2F");
        Self(data.join(FOLDER).join(format!("{name}.json")))
    }

    /// Reads the last saved state of DNS failover without a quorum. An unreadable file counts as lost, and the state is
    /// then recovered from the zone's records.
    pub(super) fn read(&self) -> Memory {
        let text = match fs::read(&self.0) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Memory::default(),
            Err(error) => {
                tracing::warn!(file = %self.0.display(), %error, "survivor memory cannot be read");
                return Memory::default();
            }
        };
        serde_json::from_slice(&text).unwrap_or_else(|error| {
            tracing::warn!(file = %self.0.display(), %error, "survivor memory is damaged");
            Memory::default()
        })
    }

    /// Writes the zone's state of failover without a quorum durably, so that it survives any restart.
    pub(super) async fn write(&self, memory: Memory) -> io::Result<()> {
        let path = self.0.clone();
        let written = tokio::task::spawn_blocking(move || replace(&path, &memory)).await;
        written.map_err(io::Error::other)?
    }
}

fn replace(path: &Path, memory: &Memory) -> io::Result<()> {
    let folder = path.parent().ok_or_else(|| io::Error::other("a file without a directory"))?;
    fs::create_dir_all(folder)?;
    write_atomically(path, &serde_json::to_vec(memory)?, 0o600)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn last_written_memory_is_read_back_and_damage_resets_it() {
        let data = tempfile::tempdir().unwrap();
        let zone = ZoneName::parse("0/25.2.0.192.in-addr.arpa").unwrap();
        let file = MemoryFile::of(data.path(), &zone);
        assert_eq!(file.read(), Memory::default());
        for seq in [7, 8] {
            let memory = Memory { seq, ..Memory::default() };
            file.write(memory.clone()).await.unwrap();
            assert_eq!(MemoryFile::of(data.path(), &zone).read(), memory);
        }
        fs::write(&file.0, b"{").unwrap();
        assert_eq!(file.read(), Memory::default());
    }
}
