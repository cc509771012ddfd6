//! The cluster key of a data directory, also for commands that work without a member.

use std::io::ErrorKind;
use std::path::Path;

use portolan_seal::ClusterKey;
use portolan_types::{Message, ToMessage as _};
use zeroize::Zeroizing;

use crate::directory::{DataDir, key_path};
use crate::error::StartError;

/// Reads `cluster.key` of a data directory. This is safe while a daemon uses the directory, because the file is
/// replaced atomically.
///
/// # Errors
/// When the file is missing, damaged, or cannot be read.
pub fn read(data: &Path) -> Result<ClusterKey, StartError> {
    let path = key_path(data);
    let bad = |reason: Message| StartError::BadKeyFile { path: path.clone(), reason };
    let text = match portolan_types::text::read(&path, portolan_types::text::Kind::Key) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return Err(bad("there is no such file".into()));
        }
        Err(error) if matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::FileTooLarge) => {
            return Err(bad(error.to_message()));
        }
        result => Zeroizing::new(result.map_err(StartError::io("read", &path))?),
    };
    ClusterKey::from_text(&text)
        .ok_or_else(|| bad("each of its lines must have 64 hexadecimal digits".into()))
}

/// Writes `cluster.key` of a data directory that no daemon is using.
///
/// # Errors
/// When a daemon is using the directory, or the file cannot be written.
pub fn write(key: &ClusterKey, data: &Path) -> Result<(), StartError> {
    DataDir::open(data)?.write_key(key)
}
