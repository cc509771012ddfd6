//! Reads and writes tables as spreadsheets save them. This module knows nothing about what the cells mean.
//!
//! * `sheet`: sheets, rows and cells, and their limits.
//! * `delimited`: CSV with any delimiter, read and written.
//! * `workbook`: xlsx and xls.
//! * `fixtures`, with the feature `testing`: small workbooks.

mod delimited;
mod error;
#[cfg(any(test, feature = "testing"))]
pub mod fixtures;
mod sheet;
#[cfg(test)]
mod tests;
mod workbook;

pub use delimited::{read_delimited, write_csv};
pub use error::TableError;
pub use sheet::{Cell, Row, Sheet, column_letters};
pub use workbook::WorkbookFormat;
