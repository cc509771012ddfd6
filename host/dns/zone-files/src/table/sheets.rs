//! Finds the records of one zone in the sheets of a file. Whatever else is there is listed as left out.

use std::collections::BTreeSet;
use std::sync::Arc;

use portolan_dns::{InvalidValue, ZoneName};
use portolan_types::{Message, message};

use super::header::{Column, Dialect, Header};
use super::no_header;
use super::row::{RowMeaning, RowReader, RowRecord};
use super::sets::join_records;
use crate::file_records::FileRecords;
use crate::note::{Place, RepeatedNotes};
use crate::read::ReadOptions;
use crate::tables::{Row, Sheet, column_letters};

/// Excel truncates the name of a sheet to this many characters.
const LONGEST_SHEET_NAME: usize = 31;

/// Reads the zone's records from all sheets. Fails if no sheet has a usable header, or if all records belong to other
/// zones.
pub(crate) fn read_sheets(
    sheets: &[Sheet],
    options: ReadOptions<'_>,
) -> Result<FileRecords, InvalidValue> {
    let mut reader = Reader {
        options,
        records: Vec::new(),
        has_header: false,
        other_zones: BTreeSet::new(),
        left_out: RepeatedNotes::default(),
        notes: RepeatedNotes::default(),
        file: FileRecords::default(),
    };
    for sheet in sheets {
        let name = (sheets.len() > 1).then(|| Arc::from(sheet.name.as_str()));
        reader.sheet(sheet, &|row| Place::Row(name.clone(), row.number))?;
    }
    let mut file = reader.file;
    if reader.records.is_empty() && file.problems.is_empty() && !reader.other_zones.is_empty() {
        let others = Vec::from_iter(reader.other_zones.iter().take(5).map(ZoneName::as_str));
        let (others, zone) = (others.join(", "), options.zone);
        return Err(message!(
            "import-its-records-are-those-of-not-of",
            "its records are those of {others}, not of {zone}"
        )
        .into());
    }
    if !reader.has_header {
        return Err(no_header().into());
    }
    file.left_out.extend(reader.left_out.into_notes());
    file.notes.extend(reader.notes.into_notes());
    join_records(reader.records, &mut file);
    Ok(file.finish())
}

struct Reader<'a> {
    options: ReadOptions<'a>,
    records: Vec<RowRecord>,
    has_header: bool,
    other_zones: BTreeSet<ZoneName>,
    left_out: RepeatedNotes,
    notes: RepeatedNotes,
    file: FileRecords,
}

impl Reader<'_> {
    fn sheet(&mut self, sheet: &Sheet, place_of: &dyn Fn(&Row) -> Place) -> Result<(), Message> {
        let Some(first) = sheet.rows.first() else {
            return Ok(());
        };
        let mut headers = Vec::from_iter(sheet.rows.iter().map(Header::of));
        if sheet.is_hidden || headers.iter().all(Option::is_none) {
            let reason = match sheet.is_hidden {
                true => message!("import-whole-sheet-hidden", "the whole sheet, which is hidden"),
                false => message!(
                    "import-whole-sheet-no-row-names",
                    "the whole sheet, in which no row names the columns"
                ),
            };
            self.file.left_out.push(place_of(first).note(reason));
            return Ok(());
        }
        let mut owner = zone_of_sheet(&sheet.name, self.options.zone);
        let mut header = None;
        for (index, row) in sheet.rows.iter().enumerate() {
            let place = place_of(row);
            if let Some(next) = headers[index].take() {
                if let Some(flaw) = next.flaw() {
                    return Err(Message::verbatim(place.note(flaw)));
                }
                header = Some(next);
                self.has_header = true;
                continue;
            }
            let is_above_header = matches!(headers.get(index + 1), Some(Some(_)));
            let mut filled = row.cells.iter().filter(|it| !it.text.is_empty());
            let only = filled.next().filter(|_| filled.next().is_none());
            let only = only.map(|cell| cell.text.as_str());
            // Do not take a row with a single plain word as a title that names a zone, because it may be a record that
            // has lost its other cells.
            let is_prose = |text: &str| !text.is_ascii() || text.contains([' ', '#', ':']);
            let is_text = only.is_some_and(|text| is_above_header || is_prose(text));
            match &header {
                Some(header) if !is_text => self.row(header, row, place, owner.as_ref()),
                _ => {
                    let named = only.and_then(zone_of_title);
                    owner = named.filter(|_| header.is_none() || is_above_header).or(owner);
                    self.left_out.add(
                        &place,
                        &message!(
                            "import-title-comment-not-record",
                            "a title or a comment, not a record"
                        ),
                    );
                }
            }
        }
        Ok(())
    }

    /// Reads one row below a header. `owner` is the zone that the sheet's name or a title row names.
    fn row(&mut self, header: &Header<'_>, row: &Row, place: Place, owner: Option<&ZoneName>) {
        let reader = RowReader { header, row, place: &place, options: self.options };
        let owner = match reader.zone() {
            Ok(named) => named.or_else(|| owner.cloned()),
            Err(problem) => return self.file.problem(problem, (None, None)),
        };
        if let Some(other) = owner.filter(|owner| owner != self.options.zone) {
            self.left_out.add(
                &place,
                &message!("import-record-another-zone", "a record of another zone, {other}"),
            );
            self.other_zones.insert(other);
            return;
        }
        self.file.is_complete |= header.dialect == Dialect::Portolan;
        self.file.has_all_lines |= header.has(Column::Line) && self.options.line.is_default();
        match reader.read(&mut self.notes) {
            Ok(RowMeaning::Records(records)) => {
                self.records.extend(records);
                self.unused_cells(header, row, &place);
            }
            Ok(RowMeaning::Forwarding(name)) => {
                let reason = message!(
                    "import-url-forwarding-web-service-vendor",
                    "{name} is URL forwarding, a web service of the vendor and no DNS record"
                );
                self.file.left_out.push(place.note(reason));
            }
            Ok(RowMeaning::ProvidersOwn(rtype)) => {
                self.left_out.add(
                    &place,
                    &message!(
                        "import-zone-provider-manages-itself",
                        "{rtype}, which the zone's provider manages itself"
                    ),
                );
                self.file.providers_own.insert(rtype.into());
            }
            Err(problem) => self.file.problem(problem, reader.doubt()),
        }
    }

    /// Reports the cells in columns that the import does not use, such as modification times.
    fn unused_cells(&mut self, header: &Header<'_>, row: &Row, place: &Place) {
        for (index, (cell, column)) in row.cells.iter().zip(&header.columns).enumerate() {
            if column.is_none() && !matches!(cell.text.as_str(), "" | "-") {
                let (letters, name) = (column_letters(index), &header.row.cells[index].text);
                let reason = message!(
                    "import-column-desired-records-no-place",
                    "the column {letters} ({name}), for which desired records have no place"
                );
                self.left_out.add(place, &reason);
            }
        }
    }
}

/// The DNS zone that a worksheet's name refers to, if any. In real exports from Alibaba Cloud, sheets are named after
/// their zone.
fn zone_of_sheet(name: &str, zone: &ZoneName) -> Option<ZoneName> {
    if name.len() == LONGEST_SHEET_NAME && zone.as_str().starts_with(name) {
        return Some(zone.clone());
    }
    // Allow a suffix, because a program that converts a file names the sheet after the file: `example.com_1700000000`,
    // `example.com.csv`.
    let word = name.split(['_', ' ', '(', '（']).next()?;
    match word.strip_prefix(zone.as_str()) {
        Some(rest) if rest.starts_with('-') || !rest.is_ascii() => Some(zone.clone()),
        _ => zone_in(word),
    }
}

/// The zone in a title such as `example.com` or `域名：example.com`.
fn zone_of_title(title: &str) -> Option<ZoneName> {
    match title.split_once([':', '：']) {
        Some((label, rest)) => {
            let labels = ["域名", "domain", "domain name", "zone"];
            let is_zone = labels.contains(&label.trim().to_lowercase().as_str());
            zone_in(rest.trim()).filter(|_| is_zone)
        }
        None => zone_in(title).filter(|_| title.is_ascii()),
    }
}

/// Parses a word as a zone name, ignoring a file extension after it. `None` unless it has a top-level domain of
/// letters.
fn zone_in(word: &str) -> Option<ZoneName> {
    let extensions = [".csv", ".xlsx", ".xls", ".txt"];
    let bare = extensions.iter().find_map(|it| word.strip_suffix(it));
    let zone = ZoneName::parse(bare.unwrap_or(word)).ok()?;
    let (_, last) = zone.as_str().rsplit_once('.')?;
    let is_top_level = last.starts_with("xn--") || last.chars().all(char::is_alphabetic);
    is_top_level.then_some(zone)
}
