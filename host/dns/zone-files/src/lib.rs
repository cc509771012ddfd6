//! The files in which zones come and go: zone files, the tables of vendors, and JSON. The command line and the server
//! both use it. It does no I/O.
//!
//! ```text
//! bytes ──> read ──> FileRecords ──> merge ──> the server's check ──> diff ──> ImportReport
//! ```
//!
//! * `import`: the whole way above; `export`: the way back.
//! * `read`: tells the format of a file. `zone_file`, `table`, `json` and `route53` read one each, into `file_records`,
//!   with the remarks of `note`.
//! * [`tables`]: CSV, xlsx and xls as rows of cells.
//! * `sets`: the desired record sets of a zone; `merge` adds those of a file, and `diff` compares two states.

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
