//! The files that a zone file includes.

use std::cell::Cell;
use std::fs::File;
use std::io;
use std::path::Path;

use portolan_types::text::{Kind, decode, read_bytes};

/// How many files one import may include, and how many bytes they may have together.
const MOST: (usize, usize) = (1_000, 64 << 20);

/// Reads files whose paths are absolute, or relative to the folder of the zone file.
pub(super) struct IncludedFiles<'a> {
    folder: &'a Path,
    /// The number of files and bytes read so far, which count against [`MOST`].
    read: Cell<(usize, usize)>,
}

impl<'a> IncludedFiles<'a> {
    pub(super) fn beside(zone_file: &'a Path) -> Self {
        let folder = zone_file.parent().unwrap_or(zone_file);
        Self { folder, read: Cell::default() }
    }

    /// Reads an included file. Its text is leaked, and stays in memory until the command ends.
    pub(super) fn read(&self, file: &str) -> Result<&'static str, String> {
        let ((files, bytes), path) = (self.read.get(), self.folder.join(file));
        if files >= MOST.0 || bytes >= MOST.1 {
            return Err(format!(
                "reads more than {} files or {} bytes in one import",
                MOST.0, MOST.1
            ));
        }
        let text = text_of(&path);
        self.read.set((files + 1, bytes + text.as_ref().map_or(0, String::len)));
        let text = text.map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        Ok(portolan_rdata::plain_spaces(&text).into_owned().leak())
    }
}

fn text_of(path: &Path) -> io::Result<String> {
    // Refuse anything but a regular file, because reading an included path that is a pipe or a terminal could block for
    // ever.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    decode(read_bytes(File::open(path)?, Kind::Zone)?, Kind::Zone)
}
