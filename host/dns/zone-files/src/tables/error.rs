//! Why a table cannot be read.

use portolan_types::{Message, ToMessage};

use crate::tables::delimited::MAX_ROW_MIB;
use crate::tables::sheet::{MAX_COLUMNS, MAX_ROWS, MAX_TEXT_MIB};
use crate::tables::workbook::{MAX_SHEETS, MAX_UNPACKED_MIB};

/// Why a table cannot be read. The caller adds the name of the file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum TableError {
    /// The table has too many rows. Empty rows do not count.
    #[error("it has more than {MAX_ROWS} rows, the limit for a table")]
    #[message("import-more-than-rows-limit-table")]
    TooManyRows,
    /// The row with this number has a cell too far to the right.
    #[error("row {0} has more than {MAX_COLUMNS} columns, the limit for a table")]
    #[message("import-row-more-than-columns-limit", count)]
    TooManyColumns(usize),
    /// The cells have too much text in total. Even a small file can exceed the limit: a workbook stores a repeated
    /// string once, but the string counts for every cell that uses it.
    #[error("its cells have more than {MAX_TEXT_MIB} MiB of text, the limit for a table")]
    #[message("import-cells-more-than-mib-text")]
    TooMuchText,
    /// The workbook has too many sheets, counting hidden and empty ones.
    #[error("it has more than {MAX_SHEETS} sheets, the limit for a workbook")]
    #[message("import-more-than-sheets-limit-workbook")]
    TooManySheets,
    /// The xlsx file, which is a ZIP archive, is too large once it is unpacked.
    #[error("it unpacks to more than {MAX_UNPACKED_MIB} MiB, the limit for a workbook")]
    #[message("import-unpacks-more-than-mib-limit")]
    TooLargeUnpacked,
    /// The workbook is compressed far more than any spreadsheet program does, like a ZIP bomb.
    #[error("it unpacks to more than 100 times its size, which no workbook does")]
    #[message("import-unpacks-more-than-times-size")]
    TooTightlyPacked,
    /// The workbook has too many elements of one kind, such as shared strings. The library keeps them in memory whether
    /// or not a cell uses them.
    #[error("it has more than {0} {1}, the limit for a workbook")]
    #[message("import-more-than-limit-workbook", count, name)]
    TooMany(usize, Message),
    /// The row with this number is too long to be split.
    #[error("row {0} is longer than {MAX_ROW_MIB} MiB, the limit for a table")]
    #[message("import-row-longer-than-mib-limit", count)]
    RowTooLong(usize),
    /// The row with this number has an unclosed quotation mark, which would make the following rows a part of its cell.
    #[error("row {0} has a quotation mark that is not closed")]
    #[message("import-row-quotation-mark-not-closed", count)]
    OpenQuote(usize),
    /// The file cannot be read as a workbook. The message is the library's reason.
    #[error(
        "it is damaged, has a password, or is no workbook of Excel or WPS; save it as xlsx or CSV ({0})"
    )]
    #[message("import-damaged-password-no-workbook-excel", reason)]
    NotAWorkbook(Message),
}
