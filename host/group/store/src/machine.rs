//! Distinguishes errors of the operating system from damaged data. For example, a full disk does not mean that the data
//! on it is damaged.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

/// The free space that a member needs to start. sled grows its files by half of this at a time, and copes badly with a
/// full disk.
pub const MIN_FREE_BYTES: usize = 1 << 20;

/// The system refused access to a file or directory. This says nothing about the data in it.
#[derive(Debug, thiserror::Error)]
#[error("cannot {action} {}{}", path.display(), remedy(source))]
pub struct IoError {
    action: &'static str,
    path: PathBuf,
    pub source: io::Error,
}

impl IoError {
    /// For `map_err`: adds to an I/O error the action that was tried, as a verb, and its file or directory.
    pub fn context(
        action: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self { action, path, source }
    }
}

/// Whether an error means that the data read is damaged. Any other error comes from the system: no space, no file
/// descriptor, no permission, a disk that does not answer.
pub fn is_damage(error: &io::Error) -> bool {
    let about_data = matches!(
        error.kind(),
        ErrorKind::InvalidData
            | ErrorKind::InvalidInput
            | ErrorKind::UnexpectedEof
            | ErrorKind::Other
    );
    about_data && os_code(error).is_none()
}

/// What the operator can do about a system error, worded as the end of a sentence that names the file.
pub fn remedy(error: &io::Error) -> &'static str {
    const EIO: i32 = 5;
    const ENFILE: i32 = 23;
    const EMFILE: i32 = 24;
    match (error.kind(), os_code(error)) {
        (ErrorKind::StorageFull | ErrorKind::QuotaExceeded, _) => {
            "; make room on its file system, the data is unchanged"
        }
        (ErrorKind::ReadOnlyFilesystem, _) => {
            "; mount its file system for writing, the data is unchanged"
        }
        (ErrorKind::PermissionDenied, _) => {
            "; let the daemon's user read and write it, the data is unchanged"
        }
        (ErrorKind::OutOfMemory, _) => "; give the daemon more memory, the data is unchanged",
        (_, Some(EMFILE | ENFILE)) => "; raise the limit of open files, the data is unchanged",
        (_, Some(EIO)) => "; the disk fails, see the kernel's log",
        _ => "",
    }
}

/// The `errno` of an error. It is also parsed from the text, because libraries that add context keep the number only
/// there.
fn os_code(error: &io::Error) -> Option<i32> {
    error.raw_os_error().or_else(|| {
        let text = error.to_string();
        let (_, rest) = text.split_once("(os error ").or_else(|| text.split_once("Os { code: "))?;
        let digits = rest.split(|c: char| !c.is_ascii_digit()).next()?;
        digits.parse().ok()
    })
}

/// The size of the file system that has `dir`, and how much of it a user may still fill, in bytes.
pub fn size_and_free(dir: &Path) -> io::Result<(u64, u64)> {
    let system = rustix::fs::statvfs(dir)?;
    let bytes = |blocks: u64| blocks.saturating_mul(system.f_frsize);
    // Some network and FUSE file systems report no size. Treat them as unlimited.
    Ok(match system.f_blocks {
        0 => (1 << 60, 1 << 60),
        blocks => (bytes(blocks), bytes(system.f_bavail)),
    })
}

/// Checks that a file of `bytes` can be written in `dir`, and removes that file again.
pub fn probe(dir: &Path, bytes: usize) -> io::Result<()> {
    let path = dir.join("probe");
    let written = File::create(&path).and_then(|mut file| file.write_all(&vec![0; bytes]));
    let removed = std::fs::remove_file(&path);
    written.and(removed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_error_of_the_system_is_damage_whatever_words_were_added() {
        // EIO, ENOMEM, EACCES, EINVAL, ENFILE, EMFILE, ENOSPC, EROFS, EDQUOT
        for code in [5, 12, 13, 22, 23, 24, 28, 30, 122] {
            let error = io::Error::from_raw_os_error(code);
            let worded = io::Error::new(error.kind(), format!("{error}; when:(open a file)"));
            let debugged = io::Error::new(error.kind(), format!("{error:?}"));
            for error in [error, worded, debugged] {
                assert!(!is_damage(&error), "{error}");
                assert_eq!(os_code(&error), Some(code), "{error}");
            }
        }
    }

    #[test]
    fn decoding_errors_count_as_damage() {
        for kind in [ErrorKind::InvalidData, ErrorKind::UnexpectedEof, ErrorKind::Other] {
            assert!(is_damage(&io::Error::new(kind, "a wrong checksum")));
        }
    }

    #[test]
    fn the_remedy_fits_the_error() {
        let remedy = |code| remedy(&io::Error::from_raw_os_error(code));
        assert!(remedy(28).contains("make room"));
        assert!(remedy(24).contains("open files"));
        assert!(remedy(13).contains("user"));
        assert!(remedy(30).contains("mount"));
        assert!(remedy(5).contains("kernel's log"));
    }

    #[test]
    fn a_probe_leaves_nothing_and_fails_where_there_is_no_directory() {
        let dir = tempfile::tempdir().unwrap();
        probe(dir.path(), 1 << 20).unwrap();
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0);
        assert!(probe(&dir.path().join("gone"), 1).is_err());
    }
}
