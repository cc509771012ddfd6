//! Imports and exports zones as zone files, vendors' tables, and JSON. The command line and the server both use this
//! crate. It does no I/O.
//!
//! ```text
//! bytes ──> read ──> FileRecords ──> merge ──> the server's check ──> diff ──> ImportReport
//! ```
//!
//! * `import`: the whole import, from bytes to report. `export`: the export formats.
//! * `read`: detects the format of a file. `zone_file`, `table`, `json` and `route53` each read one format into
//!   `file_records`, with remarks from `note`.
//! * [`tables`]: CSV, xlsx and xls as rows of cells.
//! * `sets`: the desired record sets of a zone. `merge` adds those of a file, and `diff` compares two states.

#![forbid(unsafe_code)]

mod attributes;
mod diff;
mod export;
mod file_records;
mod import;
mod json;
mod merge;
mod note;
mod read;
mod route53;
mod sets;
mod table;
pub mod tables;
#[cfg(test)]
mod tests;
mod zone_file;

pub use diff::{DiffCounts, SetDiff, ZoneDiff};
pub use export::{ExportFormat, lacks_name_servers, name_servers};
pub use import::{CheckAnswer, CheckedImport, FileImport, ImportOptions, ImportReport};
pub use note::ImportNote;
pub use read::{ImportContext, ImportError, ReadIncluded};
pub use sets::{DesiredSet, ZoneSets, from_specs, to_specs};
pub use table::write_table;
pub use zone_file::write_zone_file;

pub use self::tables::WorkbookFormat;
