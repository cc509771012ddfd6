//! Reads one row of a table.

use portolan_dns::{
    AttributeValue, Attributes, DomainName, LineCode, RecordKey, RecordType, RecordValue, SetId,
    Ttl, ZoneName,
};
use portolan_rdata::{is_known, is_made_by_servers};
use portolan_steering_store::records::{RecordSpec, ValueSpec};
use portolan_types::{Message, message};

use super::cells;
use super::header::{Column, Dialect, Header};
use super::lines::line_named;
use crate::ImportNote;
use crate::file_records::Doubt;
use crate::note::{Place, RepeatedNotes};
use crate::read::ReadOptions;
use crate::tables::{Row, column_letters};

/// The TTL that Alibaba and DNSPod give a record without one, in seconds.
const VENDORS_TTL: i64 = 600;

/// One value of a record set.
pub(super) struct RowRecord {
    pub(super) key: RecordKey,
    pub(super) ttl: u32,
    pub(super) value: RecordValue,
    pub(super) adopt: bool,
    pub(super) attributes: Attributes,
    pub(super) was_cname: bool,
    /// Whether the row is from an export of Portolan, and so is taken exactly as written.
    pub(super) is_exact: bool,
    pub(super) place: Place,
}

/// How a row of an imported table is interpreted: as DNS records, as URL forwarding, or as a record that the provider
/// manages.
pub(super) enum RowMeaning {
    /// DNS records: one for each line of text in the row's value cell.
    Records(Vec<RowRecord>),
    /// URL forwarding, which the vendor's web servers perform. It is not a DNS record.
    Forwarding(DomainName),
    /// The zone's SOA or NS record, which the provider manages.
    ProvidersOwn(RecordType),
}

/// Reads one row of a table, using the table's header.
pub(super) struct RowReader<'a> {
    pub(super) header: &'a Header<'a>,
    pub(super) row: &'a Row,
    pub(super) place: &'a Place,
    pub(super) options: ReadOptions<'a>,
}

impl RowReader<'_> {
    /// The zone, if the table has a column for it.
    pub(super) fn zone(&self) -> Result<Option<ZoneName>, ImportNote> {
        self.header
            .has(Column::Domain)
            .then(|| self.required(Column::Domain, |text| Ok(ZoneName::parse(text)?)))
            .transpose()
    }

    /// The name and type of a row that cannot be imported, as far as they can be read.
    pub(super) fn doubt(&self) -> Doubt {
        let rtype = self.required(Column::Type, cells::record_type);
        (self.name().ok(), rtype.ok())
    }

    pub(super) fn read(&self, notes: &mut RepeatedNotes) -> Result<RowMeaning, ImportNote> {
        let (zone, is_exact) = (self.options.zone, self.header.dialect == Dialect::Portolan);
        if self.row.cells.len() > self.header.columns.len() {
            let reason = message!(
                "import-no-header",
                "has no header; does a cell before it have a delimiter, and no quotation marks?"
            );
            return Err(self.place.note_in(&column_letters(self.row.cells.len() - 1), reason));
        }
        for column in [Column::Name, Column::Value, Column::Line, Column::SetId, Column::Remark] {
            self.within(column, cells::check_decoded(self.text(column)))?;
        }
        let name = self.name()?;
        // Add a note to the report if the name ends in the zone's name. The import takes `www.example.com` as an
        // absolute name, while the vendor would read it as `www.example.com.example.com`.
        if self.text(Column::Name).ends_with(&format!(".{zone}")) {
            notes.add(
                self.place,
                &message!(
                    "import-name-ends-zone-taken-whole",
                    "the name ends in that of the zone, and is taken as the whole name"
                ),
            );
        }
        if !is_exact && cells::is_forwarding(self.text(Column::Type)) {
            return Ok(RowMeaning::Forwarding(name));
        }
        let rtype = self.required(Column::Type, |text| match cells::record_type(text)? {
            rtype if is_exact || is_known(rtype.as_str()) || is_made_by_servers(rtype.as_str()) => {
                Ok(rtype)
            }
            _ => Err(message!(
                "record-not-type",
                "`{text}` is not a record type; write A, AAAA, CNAME, TXT, …"
            )),
        })?;
        let is_own_ns = rtype.is("NS") && name.is_apex(zone) && !self.options.with_ns && !is_exact;
        if is_own_ns || is_made_by_servers(rtype.as_str()) {
            return Ok(RowMeaning::ProvidersOwn(rtype));
        }
        let was_cname = rtype.is("CNAME") && name.is_apex(zone);
        let line = self.optional(Column::Line, |text| self.line(&portolan_rdata::narrow(text)))?;
        let set_id = self.optional(Column::SetId, |text| Ok(SetId::parse(text)?))?;
        let mut spec = RecordSpec {
            name: name.to_string(),
            rtype: match was_cname {
                true => self.within(Column::Type, RecordType::parse("ALIAS"))?,
                false => rtype,
            },
            line: line.unwrap_or_else(|| self.options.line.clone()),
            set_id: set_id.unwrap_or_else(SetId::none),
            ttl: self.ttl(notes)?,
            values: Vec::new(),
            attributes: Attributes::default(),
            adopt: self.optional(Column::Adopt, cells::is_on)?.unwrap_or(false),
        };
        let enabled = self.optional(Column::Status, cells::is_on)?.unwrap_or(true);
        let weight = self.optional(Column::Weight, cells::whole_number)?;
        // Ignore the weight 0 for types that have no weights, because DNSPod writes it for them.
        let has_weights =
            is_exact || was_cname || matches!(spec.rtype.as_str(), "A" | "AAAA" | "CNAME");
        let weight = weight.filter(|weight| has_weights || *weight > 0);
        let is_unusual = |it: char| it.is_control() || it.is_whitespace() || it == '\u{200b}';
        if !is_exact
            && self.text(Column::Value).contains(|it| is_unusual(it) && !" \n".contains(it))
        {
            notes.add(
                self.place,
                &message!(
                    "import-value-character-invisible-only-looks",
                    "the value has a character that is invisible, or only looks like a space"
                ),
            );
        }
        let remark = Some(self.text(Column::Remark)).filter(|it| !matches!(*it, "" | "-"));
        let mut records = Vec::new();
        for content in self.contents(&spec.rtype)? {
            spec.values = vec![ValueSpec(RecordValue::plain(content))];
            let checked = spec.clone().check(zone).map_err(|wrong| wrong.message);
            let desired = self.within(Column::Value, checked)?;
            records.extend(desired.values.into_iter().map(|value| {
                RowRecord {
                    key: desired.key.clone(),
                    ttl: desired.ttl.seconds(),
                    value: RecordValue { weight, enabled, ..value },
                    adopt: desired.adopt,
                    attributes: remark
                        .iter()
                        .map(|it| ("remark".to_owned(), AttributeValue::Text((*it).to_owned())))
                        .collect(),
                    was_cname,
                    is_exact,
                    place: self.place.clone(),
                }
            }));
        }
        Ok(RowMeaning::Records(records))
    }

    fn name(&self) -> Result<DomainName, ImportNote> {
        self.refuse_converted(Column::Name)?;
        // An empty name cell is an error, not the zone's apex: it may be merged with the cell above it.
        let name = self.text(Column::Name).replace('＠', "@").replace('＊', "*");
        self.within(Column::Name, DomainName::in_zone(&name, self.options.zone))
    }

    fn line(&self, text: &str) -> Result<LineCode, Message> {
        let line = line_named(text, self.header.dialect)?;
        line.check_spelling()?;
        Ok(line)
    }

    fn ttl(&self, notes: &mut RepeatedNotes) -> Result<Ttl, ImportNote> {
        let seconds = self.optional(Column::Ttl, cells::seconds)?;
        if seconds.is_none() {
            notes.add(
                self.place,
                &message!("import-no-ttl-gets-seconds", "has no TTL, and gets 600 seconds"),
            );
        }
        self.within(Column::Ttl, Ttl::new(seconds.unwrap_or(VENDORS_TTL)))
    }

    /// The row's values in zone file form, with the number from the priority column in front where the type needs one.
    fn contents(&self, rtype: &RecordType) -> Result<Vec<String>, ImportNote> {
        self.refuse_converted(Column::Value)?;
        let text = self.text(Column::Value);
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        let mut lines = Vec::from_iter(lines.map(str::to_owned));
        if lines.is_empty() {
            return self.within(Column::Value, Err(message!("check-is-empty", "is empty")));
        }
        if lines.len() > 1 && rtype.is("TXT") && !lines.iter().all(|it| it.starts_with('"')) {
            let reason =
                message!("import-line-break", "has a line break; give each value a row of its own");
            return self.within(Column::Value, Err(reason));
        }
        let words = match rtype.as_str() {
            "MX" | "HTTPS" | "SVCB" => 2,
            "SRV" => 4,
            _ => return Ok(lines),
        };
        let priority = self.optional(Column::Priority, cells::whole_number)?;
        for line in &mut lines {
            let first = line.split_whitespace().next();
            let written = first.and_then(|word| word.parse::<u32>().ok());
            match (written.filter(|_| line.split_whitespace().count() >= words), priority) {
                (None, Some(priority)) => *line = format!("{priority} {line}"),
                (None, None) if rtype.is("MX") => {
                    let reason = message!(
                        "import-mx-record-needs-priority-column",
                        "an MX record needs a priority, in its column or before the host"
                    );
                    return self.within(Column::Priority, Err(reason));
                }
                // Report a priority column that differs from the priority in the value. Ignore a 0, which DNSPod writes
                // where the column does not apply.
                (Some(written), Some(priority)) if priority != 0 && priority != written => {
                    let reason = message!(
                        "import-is-and-value-has-priority",
                        "is {priority}, and the value has the priority {written}"
                    );
                    return self.within(Column::Priority, Err(reason));
                }
                _ => {}
            }
        }
        Ok(lines)
    }

    fn refuse_converted(&self, column: Column) -> Result<(), ImportNote> {
        let cell = self.header.index(column).and_then(|it| self.row.cells.get(it));
        self.within(column, cell.map_or(Ok(()), cells::check_unconverted))
    }

    /// The text of this row's cell in a column; empty if the table has no such column.
    fn text(&self, column: Column) -> &str {
        let cell = self.header.index(column).and_then(|it| self.row.cells.get(it));
        cell.map_or("", |cell| cells::unguarded(&cell.text))
    }

    fn optional<T>(
        &self,
        column: Column,
        read: impl Fn(&str) -> Result<T, Message>,
    ) -> Result<Option<T>, ImportNote> {
        match self.text(column) {
            "" => Ok(None),
            "-" | "--" | "—" | "N/A" if self.header.dialect != Dialect::Portolan => Ok(None),
            text => self.within(column, read(text)).map(Some),
        }
    }

    fn required<T>(
        &self,
        column: Column,
        read: impl Fn(&str) -> Result<T, Message>,
    ) -> Result<T, ImportNote> {
        let found = self.optional(column, read)?;
        self.within(column, found.ok_or(message!("check-is-empty", "is empty")))
    }

    /// Attaches the row and the column to an error.
    fn within<T>(
        &self,
        column: Column,
        result: Result<T, impl Into<Message>>,
    ) -> Result<T, ImportNote> {
        result.map_err(|reason| match self.header.index(column) {
            Some(index) => {
                let name = &self.header.row.cells[index].text;
                let column = format!("{} ({name})", column_letters(index));
                self.place.note_in(&column, reason)
            }
            None => self.place.note(reason),
        })
    }
}
