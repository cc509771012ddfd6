//! The workbooks of Excel and WPS.

use std::fmt::Display;
use std::io::{self, Cursor, Read, Seek, SeekFrom};

use calamine::{Data, DataRef, Reader as _, SheetType, SheetVisible, Xls, XlsOptions, Xlsx};
use portolan_types::{Message, message};
use zip::write::SimpleFileOptions;
use zip::{CompressionMethod, ZipArchive, ZipWriter};

use crate::tables::TableError;
use crate::tables::sheet::{Collector, MAX_COLUMNS, MAX_ROWS, Sheet};

pub(crate) const MAX_SHEETS: usize = 256;
/// The size limit of an unpacked workbook, in MiB. 100,000 rows of ten cells take about half of it.
pub(crate) const MAX_UNPACKED_MIB: u64 = 128;

/// A limit on an XML element of a workbook: its tag, the maximum count, and its name for messages.
type Limit = (&'static str, usize, fn() -> Message);

/// The limits on the XML elements that the workbook library loads into memory before it reads the first cell.
const COLLECTED: [Limit; 4] = [
    ("si", 2_000_000, || message!("import-shared-strings", "shared strings")),
    ("Relationship", 250_000, || message!("import-links", "links")),
    ("definedName", 250_000, || message!("import-named-ranges", "named ranges")),
    ("sheet", 250_000, || message!("import-sheets", "sheets")),
];

/// The format of a workbook.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WorkbookFormat {
    /// Office Open XML.
    Xlsx,
    /// Excel 97 to 2003. The library expands all cells before a limit can apply, so a crafted file can take any amount
    /// of memory. A server must not read this format.
    Xls,
}

impl WorkbookFormat {
    /// Detects the workbook format from the first bytes of a file; `None` if it is not a workbook.
    pub fn of(bytes: &[u8]) -> Option<Self> {
        match bytes {
            [b'P', b'K', 3, 4, ..] => Some(Self::Xlsx),
            [0xd0, 0xcf, 0x11, 0xe0, ..] => Some(Self::Xls),
            _ => None,
        }
    }

    /// All sheets that have cells. A formula counts as its stored result.
    ///
    /// # Errors
    /// If a limit is exceeded, or the file is damaged.
    pub fn read(self, bytes: &[u8]) -> Result<Vec<Sheet>, TableError> {
        match self {
            Self::Xlsx => read_xlsx(bytes),
            Self::Xls => read_xls(bytes),
        }
    }
}

fn read_xlsx(bytes: &[u8]) -> Result<Vec<Sheet>, TableError> {
    let room = portolan_types::text::max_unpacked(bytes.len()) as u64;
    let unpacked = match unpack(bytes, room.min(MAX_UNPACKED_MIB << 20)) {
        Err(TableError::TooLargeUnpacked) if room < MAX_UNPACKED_MIB << 20 => {
            Err(TableError::TooTightlyPacked)
        }
        unpacked => unpacked,
    }?;
    check_collections(&unpacked)?;
    let mut workbook = Xlsx::new(LimitedReader::new(&unpacked)).map_err(damaged)?;
    let mut sheets = empty_sheets(workbook.sheets_metadata())?;
    let mut collector = Collector::default();
    for sheet in &mut sheets {
        let cells = workbook.worksheet_cells_reader(&sheet.name);
        let mut cells = cells.map_err(damaged)?;
        while let Some(cell) = cells.next_cell().map_err(damaged)? {
            let (row, column) = cell.get_position();
            let place = (row as usize + 1, column as usize);
            match cell.get_value() {
                DataRef::SharedString(text) => collector.add(sheet, place, text, false)?,
                other => add(&mut collector, sheet, place, &other.clone().into())?,
            }
        }
    }
    Ok(sheets)
}

/// Counts how often each XML element in [`COLLECTED`] occurs and checks the count against its limit, before the
/// workbook library loads those elements into memory.
fn check_collections(xml: &[u8]) -> Result<(), TableError> {
    let mut counts = [0; COLLECTED.len()];
    for tag in xml.split(|byte| *byte == b'<').filter(|it| !it.starts_with(b"/")) {
        let name = tag.split(|byte| b"/> \t\r\n".contains(byte)).next().unwrap_or_default();
        let local = name.splitn(2, |byte| *byte == b':').last().unwrap_or_default();
        for (count, (element, limit, what)) in counts.iter_mut().zip(COLLECTED) {
            *count += usize::from(local == element.as_bytes());
            if *count > limit {
                return Err(TableError::TooMany(limit, what()));
            }
        }
    }
    Ok(())
}

fn read_xls(bytes: &[u8]) -> Result<Vec<Sheet>, TableError> {
    let mut options = XlsOptions::default();
    options.max_cells = MAX_ROWS * MAX_COLUMNS;
    let mut workbook = Xls::new_with_options(Cursor::new(bytes), options).map_err(damaged)?;
    let mut sheets = empty_sheets(workbook.sheets_metadata())?;
    let mut collector = Collector::default();
    for sheet in &mut sheets {
        let range = workbook.worksheet_range(&sheet.name).map_err(damaged)?;
        let (top, left) = range.start().unwrap_or_default();
        for (row, column, value) in range.used_cells() {
            let place = (top as usize + row + 1, left as usize + column);
            add(&mut collector, sheet, place, value)?;
        }
    }
    Ok(sheets)
}

fn empty_sheets(listed: &[calamine::Sheet]) -> Result<Vec<Sheet>, TableError> {
    if listed.len() > MAX_SHEETS {
        return Err(TableError::TooManySheets);
    }
    let of_cells = listed.iter().filter(|it| it.typ == SheetType::WorkSheet);
    let sheets = of_cells.map(|it| Sheet {
        name: it.name.clone(),
        is_hidden: it.visible != SheetVisible::Visible,
        rows: Vec::new(),
    });
    Ok(sheets.collect())
}

fn add(
    collector: &mut Collector,
    sheet: &mut Sheet,
    place: (usize, usize),
    value: &Data,
) -> Result<(), TableError> {
    let is_number = !matches!(value, Data::String(_) | Data::Bool(_) | Data::Error(_));
    collector.add(sheet, place, &value.to_string(), is_number)
}

/// Rewrites an xlsx archive with its XML parts uncompressed, and fails if they exceed `room` bytes. It counts the
/// actual bytes, because an archive can declare wrong sizes. Styles are left out to save memory, because the workbook
/// library copies a font for each style that uses it.
pub(crate) fn unpack(bytes: &[u8], mut room: u64) -> Result<Vec<u8>, TableError> {
    let mut archive = ZipArchive::new(Cursor::new(bytes)).map_err(damaged)?;
    let mut unpacked = ZipWriter::new(Cursor::new(Vec::new()));
    let stored = SimpleFileOptions::default().compression_method(CompressionMethod::Stored);
    for index in 0..archive.len() {
        let part = archive.by_index(index).map_err(damaged)?;
        let name = String::from_utf8_lossy(part.name_raw()).into_owned();
        let is = |ending| name.to_ascii_lowercase().ends_with(ending);
        if is("styles.xml") || !(is(".xml") || is(".rels")) {
            continue;
        }
        unpacked.start_file(name, stored).map_err(damaged)?;
        let size = io::copy(&mut part.take(room + 1), &mut unpacked).map_err(damaged)?;
        room = room.checked_sub(size).ok_or(TableError::TooLargeUnpacked)?;
    }
    Ok(unpacked.finish().map_err(damaged)?.into_inner())
}

/// A reader that fails after the archive has been read about twice. This stops a crafted workbook whose sheets all
/// refer to the same large part.
pub(crate) struct LimitedReader<'a> {
    bytes: Cursor<&'a [u8]>,
    left: usize,
}

impl<'a> LimitedReader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Self {
        Self { bytes: Cursor::new(bytes), left: 2 * bytes.len() + (1 << 20) }
    }
}

impl Read for LimitedReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.bytes.read(buffer)?;
        let left = self.left.checked_sub(count);
        self.left = left.ok_or_else(|| {
            io::Error::other(message!("import-sheets-share-cells", "its sheets share their cells"))
        })?;
        Ok(count)
    }
}

impl Seek for LimitedReader<'_> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.bytes.seek(to)
    }
}

fn damaged(error: impl Display) -> TableError {
    TableError::NotAWorkbook(Message::verbatim(error))
}
