//! Atomic writes of small files, and copies of directories.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use crate::reserve;

/// The suffix of a file that is still being written.
pub const UNFINISHED: &str = ".new";

/// Replaces a file's content, with these permissions: after a crash it has either the old content or the
/// new. On a full disk, a small file of a member gets room from the [`reserve`].
pub fn write_atomically(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    const SMALL: u64 = 64 << 10;
    let (bytes, dir) = (content.len() as u64, path.parent().unwrap_or(path));
    loop {
        match replace(path, content, mode) {
            Err(error)
                if reserve::is_full(&error) && bytes <= SMALL && reserve::draw(dir, bytes) => {}
            written => return written,
        }
    }
}

fn replace(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let (mut file, temporary) = create_unfinished(path, mode)?;
    file.write_all(content).inspect_err(|_| drop(std::fs::remove_file(&temporary)))?;
    file.sync_all()?;
    std::fs::rename(&temporary, path)?;
    sync_parent(path)
}

/// Creates the temporary file that is renamed to `path` once it is complete, and returns it with its own path. A
/// temporary file left by a crash is replaced.
pub fn create_unfinished(path: &Path, mode: u32) -> io::Result<(File, PathBuf)> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(UNFINISHED);
    match std::fs::remove_file(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&temporary)?;
    Ok((file, temporary.into()))
}

/// Fsyncs the directory that contains `path`, so that the file's name is durable.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    // The parent of a bare file name is empty, which cannot be opened.
    let parent = path.parent().filter(|it| !it.as_os_str().is_empty());
    File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
}

/// Copies a directory with all that is in it.
pub fn copy_directory(from: &Path, to: &Path) -> io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        match entry.file_type()?.is_dir() {
            true => copy_directory(&entry.path(), &target)?,
            false => drop(std::fs::copy(entry.path(), target)?),
        }
    }
    Ok(())
}
