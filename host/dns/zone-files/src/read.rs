//! Detects the format of a file from its content, and passes it to the reader for that format.

use std::io;

use portolan_dns::{InvalidValue, LineCode, ZoneName};
use portolan_types::text::{Kind, decode};
use portolan_types::{Message, ToMessage, message};

use crate::file_records::FileRecords;
use crate::json::read_json;
use crate::table::{delimited_sheet, no_header, read_sheets, resembles_table};
use crate::tables::{TableError, WorkbookFormat};
use crate::zone_file::read_zone_file;

/// The most records of a JSON document, and the most lines of a zone file. A large zone file may have more lines, in
/// proportion to its size.
pub(crate) const MAX_ENTRIES: usize = 500_000;
/// A zone file may have one line for every this many bytes of its size, and always at least `MAX_ENTRIES` lines. The
/// limit grows with the size because signed zones have many lines for each record.
const LINE_BYTES: usize = 32;

pub(crate) fn too_many() -> InvalidValue {
    message!(
        "import-more-than-entries-limit-one",
        "it has more than {MAX_ENTRIES} entries, the limit for one import; import it in parts"
    )
    .into()
}

/// Why nothing of a file can be imported. The caller adds the name of the file.
#[derive(Debug, thiserror::Error, ToMessage)]
pub enum ImportError {
    /// The file is not text.
    #[error(transparent)]
    Text(#[from] io::Error),
    /// The file is a table that cannot be split into cells.
    #[error(transparent)]
    Table(#[from] TableError),
    /// The file is in an unsupported format or describes another zone, or an option is invalid.
    #[error(transparent)]
    Invalid(#[from] InvalidValue),
    /// The file is empty, or all of its entries are left out.
    #[error("no record found")]
    #[message("import-no-record-found")]
    NoRecord,
}

/// The operator's options for reading a file.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReadOptions<'a> {
    pub(crate) zone: &'a ZoneName,
    /// The ISP line for records that do not name one.
    pub(crate) line: &'a LineCode,
    /// Whether to take the zone's own NS records as well.
    pub(crate) with_ns: bool,
}

/// What an import needs from its caller: whether the zone's provider has name servers of its own, and a way to read
/// included files.
#[derive(Clone, Copy, Default)]
pub struct ImportContext<'a> {
    /// Whether the zone's DNS provider lacks name servers of its own for the zone. If so, the import may take them from
    /// the file's NS records at the apex.
    pub lacks_name_servers: bool,
    /// Reads the file of an `$INCLUDE` directive. If `None`, the directive is reported as a problem.
    pub include: Option<&'a ReadIncluded<'a>>,
}

/// Reads a file named by `$INCLUDE`, and returns its text or the reason why it cannot be read.
pub type ReadIncluded<'a> = dyn Fn(&str) -> Result<&'static str, Message> + 'a;

pub(crate) fn read_file(
    bytes: &[u8],
    options: ReadOptions<'_>,
    context: ImportContext<'_>,
) -> Result<FileRecords, ImportError> {
    if let Some(format) = WorkbookFormat::of(bytes) {
        return Ok(read_sheets(&format.read(bytes)?, options)?);
    }
    // Decode leniently here, accepting GBK as tables may use it, to detect the file's format. JSON and zone files must
    // not be in GBK, so they are decoded a second time below with stricter rules.
    let text = decode(bytes.to_vec(), Kind::Table)?;
    let beginning = text.trim_start();
    if beginning.starts_with(['{', '[']) {
        return Ok(read_json(&decode(bytes.to_vec(), Kind::Json)?, options)?);
    }
    if beginning.starts_with('<') {
        let reason = message!(
            "import-html-xml-open-spreadsheet-save",
            "this is HTML or XML; open it in a spreadsheet, and save it as xlsx or CSV"
        );
        return Err(InvalidValue::from(reason).into());
    }
    if let Some(sheet) = delimited_sheet(&text) {
        return Ok(read_sheets(&[sheet?], options)?);
    }
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    if lines.count() > MAX_ENTRIES.max(bytes.len() / LINE_BYTES) {
        return Err(too_many().into());
    }
    let file =
        decode(bytes.to_vec(), Kind::Zone).map(|text| read_zone_file(&text, options, context));
    if !file.as_ref().is_ok_and(|file| !file.sets.is_empty()) && resembles_table(&text) {
        return Err(InvalidValue::from(no_header()).into());
    }
    Ok(file?)
}
