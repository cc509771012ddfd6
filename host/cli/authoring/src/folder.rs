//! The template files embedded in the program, and how they are written to a new folder.

use std::fs;
use std::path::Path;

use crate::error::AuthorError;

/// A file's path relative to the folder, and its content.
pub(crate) type File<'a> = (&'a str, &'a str);

pub(crate) type Files = &'static [File<'static>];

/// Embeds the named files from a folder of the repository at compile time, as [`Files`].
macro_rules! files {
    ($from:literal: $($file:literal),+) => {
        &[$(($file, include_str!(concat!("../../../../", $from, "/", $file)))),+]
    };
}
pub(crate) use files;

/// Writes `files` into `folder`. Refuses a folder that is not empty, so that nothing is overwritten.
pub(crate) fn create(folder: &Path, files: &[File<'_>]) -> Result<(), AuthorError> {
    fs::create_dir_all(folder).map_err(AuthorError::file("create", folder))?;
    let mut entries = fs::read_dir(folder).map_err(AuthorError::file("read", folder))?;
    if entries.next().is_some() {
        return Err(AuthorError::Argument(format!(
            "{} exists and is not empty; move it away, or name another folder",
            folder.display()
        )));
    }
    for (file, text) in files {
        let path = folder.join(file);
        let made = path.parent().map_or(Ok(()), fs::create_dir_all);
        made.and_then(|()| fs::write(&path, text)).map_err(AuthorError::file("write", &path))?;
    }
    Ok(())
}
