//! Builds the entries of a plugin index from the `.wasm` files in a directory.

use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};

use portolan_plugins::Digest;
use portolan_sandbox::inspect;

use crate::plugin_index::index::MAX_ENTRIES;
use crate::plugin_index::{IndexEntry, IndexError, Location};

/// An entry for each `*.wasm` in a directory and below it, in the order of their paths. Names that begin with a dot, and
/// links to directories, are passed over.
///
/// # Errors
/// If a `*.wasm` file is not a plugin. Skipping the file would give an index that only looks complete.
pub fn entries_in(directory: &Path) -> Result<Vec<IndexEntry>, IndexError> {
    let entry = |file: PathBuf| {
        let relative = file.strip_prefix(directory).ok().and_then(Path::to_str);
        let relative = relative.ok_or_else(|| wrong(&file, "its name is not UTF-8"))?;
        let url = Location::of(relative).map_err(|reason| wrong(&file, reason))?;
        let component =
            portolan_types::text::read_component(&file).map_err(|error| wrong(&file, error))?;
        let plugin = inspect(&component);
        let plugin = plugin.map_err(|error| wrong(&file, format!("it is no plugin: {error}")))?;
        Ok(IndexEntry::new(&plugin, Digest::of(&component), url))
    };
    components(directory)?.into_iter().map(entry).collect()
}

fn components(directory: &Path) -> Result<Vec<PathBuf>, IndexError> {
    let (mut files, mut folders) = (Vec::new(), vec![directory.to_owned()]);
    while let Some(folder) = folders.pop() {
        let unreadable = |error| wrong(&folder, error);
        for found in fs::read_dir(&folder).map_err(unreadable)? {
            let found = found.map_err(unreadable)?;
            let path = found.path();
            if found.file_name().as_encoded_bytes().starts_with(b".") {
                continue;
            }
            if found.file_type().map_err(unreadable)?.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|it| it == "wasm") {
                files.push(path);
            }
        }
        if files.len() > MAX_ENTRIES {
            let reason = format!("it has more than {MAX_ENTRIES} components; split it");
            return Err(wrong(directory, reason));
        }
    }
    files.sort();
    Ok(files)
}

fn wrong(path: &Path, reason: impl Display) -> IndexError {
    IndexError::File { path: path.to_owned(), reason: reason.to_string() }
}
