//! CSV with any delimiter (RFC 4180), read and written.

use std::cell::Cell;
use std::io::{self, Read};

use csv::{ReaderBuilder, StringRecord, Terminator, WriterBuilder};

use crate::tables::TableError;
use crate::tables::sheet::{Collector, Sheet};

/// The length limit of a CSV row, in MiB. The CSV library takes eight bytes for each cell of a row, even an empty one.
pub(crate) const MAX_ROW_MIB: usize = 1;

/// A reader that fails once more than `left` bytes are read from it.
struct Rationed<'a> {
    text: &'a [u8],
    left: &'a Cell<usize>,
}

impl Read for Rationed<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.text.read(buffer)?;
        let left = self.left.get().checked_sub(count);
        self.left.set(left.ok_or(io::ErrorKind::FileTooLarge)?);
        Ok(count)
    }
}

/// Reads a text whose lines end in line feeds. With the delimiter space, several spaces count as one.
///
/// # Errors
/// If a limit is exceeded, or a quotation mark is not closed.
pub fn read_delimited(text: &str, delimiter: u8) -> Result<Sheet, TableError> {
    let left = Cell::new(MAX_ROW_MIB << 20);
    let mut reader = ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .delimiter(delimiter)
        .from_reader(Rationed { text: text.as_bytes(), left: &left });
    let (mut sheet, mut collector) = (Sheet::default(), Collector::default());
    let (mut record, mut start, mut line) = (StringRecord::new(), 0, 1);
    let overlong = |start: usize, line: usize| {
        let first = text.get(start..).and_then(|it| it.lines().next()).unwrap_or_default();
        match first.matches('"').count() % 2 {
            1 => TableError::OpenQuote(line),
            _ => TableError::RowTooLong(line),
        }
    };
    // The only possible error is an overlong row, because the text is valid UTF-8 and in memory.
    while reader.read_record(&mut record).map_err(|_| overlong(start, line))? {
        left.set(MAX_ROW_MIB << 20);
        let end = reader.position().byte() as usize;
        let with_empty_lines = text.get(start..end).unwrap_or_default();
        let written = with_empty_lines.trim_start_matches('\n');
        let number = line + with_empty_lines.len() - written.len();
        (start, line) = (end, number + written.matches('\n').count());
        let written = written.trim_end_matches('\n');
        let cells: Box<dyn Iterator<Item = &str>> = if is_well_quoted(written, delimiter) {
            Box::new(record.iter())
        } else if written.contains('\n') || written.matches('"').count() % 2 == 1 {
            return Err(TableError::OpenQuote(number));
        } else {
            // The row is not valid quoted CSV, so split it at the delimiters and keep its quotation marks. They are
            // part of a value such as the TXT content `"a" "b"`, written by a program that does not quote cells.
            Box::new(written.split(char::from(delimiter)))
        };
        let cells = cells.filter(|cell| delimiter != b' ' || !cell.is_empty());
        for (column, cell) in cells.enumerate() {
            collector.add(&mut sheet, (number, column), cell, false)?;
        }
    }
    Ok(sheet)
}

/// Whether each cell that begins with a quotation mark also ends with one. The CSV library accepts any text, and
/// otherwise silently drops quotation marks or joins rows.
fn is_well_quoted(row: &str, delimiter: u8) -> bool {
    #[derive(Clone, Copy, PartialEq)]
    enum Within {
        Nothing,
        Plain,
        Quotes,
        /// Just after a quotation mark that closes the cell, unless a second one follows as an escape.
        Closed,
    }
    let mut within = Within::Nothing;
    for byte in row.bytes() {
        within = match (within, byte) {
            (Within::Quotes, b'"') => Within::Closed,
            (Within::Quotes, _) | (Within::Nothing | Within::Closed, b'"') => Within::Quotes,
            _ if byte == delimiter => Within::Nothing,
            (Within::Closed, _) => return false,
            _ => Within::Plain,
        };
    }
    within != Within::Quotes
}

/// Writes CSV as Excel opens it: with CRLF, and with the byte order mark that tells it that this is UTF-8.
pub fn write_csv<const N: usize>(rows: impl IntoIterator<Item = [String; N]>) -> String {
    let mut writer =
        WriterBuilder::new().terminator(Terminator::CRLF).from_writer(Vec::from("\u{feff}"));
    for row in rows {
        // This cannot fail: the writer writes to memory, and all rows have the same length.
        let _ = writer.write_record(row);
    }
    String::from_utf8(writer.into_inner().unwrap_or_default()).unwrap_or_default()
}
