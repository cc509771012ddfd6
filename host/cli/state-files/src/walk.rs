//! Expands the paths on the command line, files or directories, into a list of state files.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use crate::{Mistake, StateFormat};

const MAX_FILES: usize = 10_000;

/// Finds files. Each counts once, however many paths and links lead to it.
#[derive(Default)]
pub(crate) struct Walk {
    pub(crate) files: Vec<PathBuf>,
    seen: HashSet<PathBuf>,
}

impl Walk {
    /// Adds a file, or the files in a directory and below it, in the order of their names.
    pub(crate) fn add(&mut self, path: &Path) -> Result<(), Mistake> {
        let unreadable = |error: io::Error| Mistake::unreadable(path, &error);
        // Stdin and pipes have no canonical path.
        let identity = path.canonicalize().unwrap_or_else(|_| path.to_owned());
        if !self.seen.insert(identity) {
            return Ok(());
        }
        if !path.is_dir() {
            self.files.push(path.to_owned());
            let message = format!("is beyond the limit of {MAX_FILES} files");
            let is_within = self.files.len() <= MAX_FILES;
            return is_within.then_some(()).ok_or(Mistake::of_file(path, message));
        }
        let entries = fs::read_dir(path).map_err(unreadable)?;
        let entries = entries.map(|entry| entry.map(|it| it.path()));
        let mut entries = entries.collect::<io::Result<Vec<_>>>().map_err(unreadable)?;
        entries.sort();
        entries.retain(|entry| is_meant(entry));
        entries.iter().try_for_each(|entry| self.add(entry))
    }
}

/// Whether a directory entry is a subdirectory or a state file. Skips hidden files, leftovers of editors and merges,
/// schemas, and files of other formats.
fn is_meant(entry: &Path) -> bool {
    let name = entry.file_name().unwrap_or_default().to_string_lossy();
    if name.starts_with(['.', '#', '~']) || name.ends_with("schema.json") {
        return false;
    }
    entry.is_dir() || StateFormat::of_name(entry).is_some()
}
