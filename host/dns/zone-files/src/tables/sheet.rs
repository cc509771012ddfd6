//! Sheets, rows and cells, and their limits.

use crate::tables::TableError;

/// The maximum number of rows in all sheets together.
pub(crate) const MAX_ROWS: usize = 250_000;
pub(crate) const MAX_COLUMNS: usize = 32;
pub(crate) const MAX_TEXT_MIB: usize = 64;

/// A sheet of a workbook, or all of a CSV.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sheet {
    /// The sheet's name; empty for a CSV.
    pub name: String,
    /// Whether the sheet is hidden in the workbook.
    pub is_hidden: bool,
    /// The rows that are not blank.
    pub rows: Vec<Row>,
}

/// A row of a sheet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// The row's number, from 1. In a CSV, it is the line of the file on which the row begins.
    pub number: usize,
    /// The cells from column A to the last one that is not empty.
    pub cells: Vec<Cell>,
}

/// A cell of a row.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cell {
    /// The cell's text, without surrounding white space.
    pub text: String,
    /// Whether a workbook stores the cell as a number or a date, so that its text may differ from what was typed.
    pub is_number: bool,
}

/// What a spreadsheet calls the column with this index: `A` for 0, `AA` for 26.
pub fn column_letters(index: usize) -> String {
    let before = (index / 26).checked_sub(1).map(column_letters);
    let last = char::from(b'A' + (index % 26) as u8);
    format!("{}{last}", before.unwrap_or_default())
}

/// Collects cells into sheets, within the limits.
#[derive(Default)]
pub(crate) struct Collector {
    rows: usize,
    text_bytes: usize,
}

impl Collector {
    /// Adds a cell to a sheet. Cells must be added row by row. `column` counts from 0.
    pub(crate) fn add(
        &mut self,
        sheet: &mut Sheet,
        (number, column): (usize, usize),
        text: &str,
        is_number: bool,
    ) -> Result<(), TableError> {
        self.text_bytes += text.len();
        if self.text_bytes > MAX_TEXT_MIB << 20 {
            return Err(TableError::TooMuchText);
        }
        // Also trim zero-width characters, which text copied from a web page can have around it.
        let text = text.trim_matches(|it: char| {
            it.is_whitespace() || matches!(it, '\u{200b}'..='\u{200f}' | '\u{feff}')
        });
        if text.is_empty() {
            return Ok(());
        }
        if column >= MAX_COLUMNS {
            return Err(TableError::TooManyColumns(number));
        }
        let mut row = match sheet.rows.pop_if(|row| row.number == number) {
            Some(row) => row,
            None if self.rows == MAX_ROWS => return Err(TableError::TooManyRows),
            None => {
                self.rows += 1;
                let cells = Vec::new();
                Row { number, cells }
            }
        };
        if row.cells.len() <= column {
            row.cells.resize(column + 1, Cell::default());
        }
        let text = text.to_owned();
        row.cells[column] = Cell { text, is_number };
        sheet.rows.push(row);
        Ok(())
    }
}
