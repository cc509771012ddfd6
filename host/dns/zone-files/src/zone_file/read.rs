//! Reads a zone file into record sets. Pure.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::{
    DomainName, LineCode, RecordKey, RecordType, RecordValue, SetId, Ttl, canonical,
};
use portolan_rdata::zonefile::{Entry, Record, entries_including};
use portolan_rdata::{is_made_by_servers, plain_spaces};
use portolan_types::text::UNDECODED;
use portolan_types::{Message, message};

use super::marks::{HEADER, Marks, NOT_DESIRED, commented_record, resembles_marks};
use super::vendors::{self, AUTOMATIC, AUTOMATIC_SECONDS};
use crate::DesiredSet;
use crate::file_records::{FileRecords, FileSet};
use crate::note::{Place, RepeatedNotes};
use crate::read::{ImportContext, ReadOptions};

/// The type ZONEMD, which is not imported: the digest of a zone is wrong once anything in it has changed.
const ZONE_DIGEST: &str = "TYPE63";
/// The private record type in which BIND notes how far it has signed a zone.
const SIGNING_STATE: &str = "TYPE65534";

/// Reads a zone file into record sets.
pub(crate) fn read_zone_file(
    text: &str,
    options: ReadOptions<'_>,
    context: ImportContext<'_>,
) -> FileRecords {
    // Normalize unusual spaces, except in comment lines, where an export stores record contents verbatim.
    let lines = text.split_inclusive('\n').map(|line| match line.starts_with(';') {
        true => line.into(),
        false => plain_spaces(line),
    });
    let text = String::from_iter(lines);
    let include = |file: &str| match context.include {
        Some(include) => include(file).map_err(|it| it.to_string()),
        None => Err("is followed only by `portolan dns zone import`".to_owned()),
    };
    let entries = entries_including(&text, options.zone.as_str(), &include);
    read_entries(entries, Place::Line, options, context)
}

/// Reads the parsed entries of a file into record sets. `place` turns an entry's number into a line number or a JSON
/// index.
pub(crate) fn read_entries(
    entries: Vec<Entry<'_>>,
    place: fn(usize) -> Place,
    mut options: ReadOptions<'_>,
    context: ImportContext<'_>,
) -> FileRecords {
    let is_header = |entry: &Entry<'_>| matches!(entry, Entry::Comment { text: HEADER, .. });
    let is_complete = entries.iter().any(is_header);
    let mut own_servers = entries
        .iter()
        .filter_map(|entry| match entry {
            Entry::Record(record, _)
                if record.rtype == "NS" && record.name == options.zone.as_str() =>
            {
                Some(record)
            }
            _ => None,
        })
        .peekable();
    let first = own_servers.peek().map(|it| it.line);
    let takes_servers = context.lacks_name_servers
        && !is_complete
        && !options.with_ns
        && !own_servers.any(|it| vendors::is_vendors_server(&it.content));
    let note = message!(
        "import-these-become-zone-name-servers",
        "these become the zone's name servers; replace them if they are those of its former provider"
    );
    let notes = Vec::from_iter(first.filter(|_| takes_servers).map(|at| place(at).note(note)));
    options.with_ns |= takes_servers;
    let mut reader = Reader {
        options,
        place,
        is_of_cloudflare: !is_complete && entries.iter().any(vendors::is_of_cloudflare),
        identifiers: BTreeSet::new(),
        repeated: RepeatedNotes::default(),
        providers_own: BTreeMap::new(),
        file: FileRecords { is_complete, notes, ..FileRecords::default() },
    };
    for entry in entries {
        match entry {
            Entry::Record(record, comment) => match Marks::after_record(comment) {
                Some(marks) => reader.record(&record, marks, ""),
                None => {
                    reader.remark(record.line, comment);
                    reader.record(&record, Marks::default(), comment);
                }
            },
            Entry::Comment { line, text, origin } => reader.comment(line, text, &origin),
            Entry::Problem { problem, name, rtype } => {
                reader.problem(
                    problem.line,
                    Message::verbatim(problem.reason),
                    name.as_deref(),
                    rtype.as_deref(),
                );
            }
        }
    }
    reader.finish()
}

struct Reader<'a> {
    options: ReadOptions<'a>,
    place: fn(usize) -> Place,
    is_of_cloudflare: bool,
    /// The key and set identifier of each weighted Route 53 set read so far.
    identifiers: BTreeSet<(RecordKey, String)>,
    repeated: RepeatedNotes,
    /// The record types, such as SOA, that are not imported because the DNS provider manages them. Each has the line
    /// number of its first record and the number of records.
    providers_own: BTreeMap<String, (usize, usize)>,
    file: FileRecords,
}

impl Reader<'_> {
    fn name(&self, name: &str) -> Result<DomainName, Message> {
        let name = DomainName::from_zone_file(name)?;
        Ok(DomainName::in_zone(&format!("{name}."), self.options.zone)?)
    }

    fn problem(&mut self, line: usize, reason: Message, name: Option<&str>, rtype: Option<&str>) {
        let name = name.and_then(|name| self.name(name).ok());
        let rtype = rtype.and_then(|rtype| RecordType::parse(rtype).ok());
        self.file.problem((self.place)(line).note(reason), (name, rtype));
    }

    fn note(&mut self, line: usize, reason: Message) {
        self.file.notes.push((self.place)(line).note(reason));
    }

    fn note_once(&mut self, line: usize, reason: &Message) {
        self.repeated.add(&(self.place)(line), reason);
    }

    /// Skips a comment. Adds a note to the import report if it resembles the record properties (such as ISP line and
    /// weight) that an export writes in comments.
    fn remark(&mut self, line: usize, comment: &str) {
        if resembles_marks(comment) {
            let reason = message!(
                "import-comment-resembles-those-export-not",
                "a comment that resembles those of an export, and is not understood"
            );
            self.file.left_out.push((self.place)(line).note(reason));
        }
    }

    /// Portolan's exports write records that a zone file cannot express as comments. If this comment contains such a
    /// record, imports it.
    fn comment(&mut self, line: usize, text: &str, origin: &str) {
        let Some((marks, written)) = Marks::before_record(text) else {
            return self.remark(line, text);
        };
        match commented_record(written, origin) {
            Ok((record, comment)) => {
                if marks.line.is_some() && !self.file.is_complete {
                    let lost = message!(
                        "import-exports-earlier-releases-no-weights",
                        "exports of earlier releases have no weights on other lines, and do not say which values are switched off there"
                    );
                    self.note_once(line, &lost);
                }
                let after = Marks::after_record(comment).unwrap_or_default();
                let weight = marks.weight.or(after.weight);
                self.record(&Record { line, ..record }, Marks { weight, ..marks }, "");
            }
            Err(reason) if self.file.is_complete => self.problem(line, reason, None, None),
            // In a file that Portolan did not export, this may be an ordinary comment that only resembles a record. So
            // report it as left out, and do not fail the import.
            Err(reason) => {
                let reason = message!(
                    "import-comment-begins-like-record-export",
                    "a comment that begins like a record of an export, but {reason}"
                );
                self.file.left_out.push((self.place)(line).note(reason));
                self.file.doubts.extend(marks.line.map(|_| (None, None)));
            }
        }
    }

    fn record(&mut self, record: &Record, marks: Marks, comment: &str) {
        if self.is_providers_own(record, comment) {
            let first = self.providers_own.entry(record.rtype.clone());
            first.or_insert((record.line, 0)).1 += 1;
        } else if let Err(reason) = self.add(record, marks, comment) {
            self.problem(record.line, reason, Some(&record.name), Some(&record.rtype));
        }
    }

    /// Whether a record describes the server that the file comes from: SOA, signatures, keys or name servers.
    fn is_providers_own(&self, record: &Record, comment: &str) -> bool {
        let of_the_zone = match record.rtype.as_str() {
            "NS" if self.options.with_ns => false,
            _ if self.file.is_complete => comment == NOT_DESIRED,
            "NS" | "DNSKEY" | "CDS" | "CDNSKEY" | ZONE_DIGEST | SIGNING_STATE => true,
            _ => false,
        };
        let is_apex = || self.name(&record.name).is_ok_and(|it| it.is_apex(self.options.zone));
        is_made_by_servers(&record.rtype) || (of_the_zone && is_apex())
    }

    fn add(&mut self, record: &Record, marks: Marks, comment: &str) -> Result<(), Message> {
        let (zone, line) = (self.options.zone, record.line);
        let name = self.name(&record.name)?;
        let given = self.options.line;
        if !given.is_default() && marks.line.as_deref() == Some(given.as_str()) {
            return Err(message!(
                "import-line-already-where-line-puts",
                "is on the line {given} already, where --line puts the file's other records; leave --line out"
            ));
        }
        let was_cname = record.rtype == "CNAME" && name.is_apex(zone);
        let key = RecordKey {
            name,
            rtype: RecordType::parse(if was_cname { "ALIAS" } else { &record.rtype })?,
            line: (marks.line.as_deref()).map_or(Ok(self.options.line.clone()), LineCode::parse)?,
            set_id: SetId::parse(&marks.set_id.unwrap_or_default())?,
        };
        let value = RecordValue {
            content: canonical(&key.rtype, &record.content)?,
            weight: marks.weight.or(self.weight_of_route53(&key, line, comment)?),
            enabled: !marks.is_off,
        };
        let set = DesiredSet {
            ttl: self.ttl(record)?,
            values: vec![value],
            adopt: marks.adopt,
            attributes: vendors::attributes_of_cloudflare(comment, self.is_of_cloudflare)?,
        };
        // These can come from a comment, whose bytes the parser has not checked.
        let attributes = set.attributes.to_string();
        let of_comment = [key.line.as_str(), key.set_id.as_str(), &record.content, &attributes];
        if of_comment.iter().any(|it| it.contains(UNDECODED)) {
            return Err(message!("text-neither-utf-nor-utf", "is neither UTF-8 nor UTF-16"));
        }
        if !self.file.is_complete && !key.name.is_plain() {
            self.note_once(
                line,
                &message!(
                    "import-name-characters-no-host-name",
                    "the name has characters that no host name has"
                ),
            );
        }
        let twice = format!("{zone}.{zone}");
        if !self.file.is_complete
            && (record.name.ends_with(&twice) || record.content.ends_with(&twice))
        {
            self.note(
                line,
                message!(
                    "import-name-ends-final-dot-missing",
                    "a name ends in {twice}; is its final dot missing?"
                ),
            );
        }
        self.file.join(key, FileSet { set, place: (self.place)(line), was_cname });
        Ok(())
    }

    fn ttl(&mut self, record: &Record) -> Result<u32, Message> {
        if record.ttl == AUTOMATIC && self.is_of_cloudflare {
            self.note_once(
                record.line,
                &message!(
                    "import-ttl-cloudflare-automatic-now",
                    "the TTL 1 is Cloudflare's \"automatic\", and is 300 now"
                ),
            );
            return Ok(AUTOMATIC_SECONDS);
        }
        if record.ttl == AUTOMATIC && !self.file.is_complete {
            let doubt = message!(
                "import-ttl-stays-one-second",
                "the TTL 1 stays one second; if the file is from Cloudflare, it means \"automatic\", which is 300"
            );
            self.note_once(record.line, &doubt);
        }
        Ok(Ttl::new(record.ttl.into())?.seconds())
    }

    fn weight_of_route53(
        &mut self,
        key: &RecordKey,
        line: usize,
        comment: &str,
    ) -> Result<Option<u32>, Message> {
        let Some(routing) = vendors::routing(comment)? else {
            return Ok(None);
        };
        let identifier = routing.identifier;
        if routing.weight.is_some()
            && !self.identifiers.insert((key.clone(), identifier.to_owned()))
        {
            return Err(message!(
                "import-another-value-route-weighted-set",
                "is another value of Route 53's weighted set \"{identifier}\"; here each value has a weight of its own"
            ));
        }
        self.note_once(
            line,
            &message!(
                "import-route-sets-one-name-type",
                "Route 53's sets of one name and type become one set, without their identifiers"
            ),
        );
        if routing.has_health_check {
            self.note(
                line,
                message!(
                    "import-loses-health-check",
                    "{key} loses its health check; a service has one"
                ),
            );
        }
        Ok(routing.weight)
    }

    fn finish(self) -> FileRecords {
        let mut file = self.file;
        for (rtype, (line, count)) in self.providers_own {
            let reason = match count - 1 {
                0 => message!(
                    "import-zone-provider-manages-itself",
                    "{rtype}, which the zone's provider manages itself"
                ),
                more => {
                    message!(
                        "import-more-zone-provider-manages-itself",
                        "{rtype} and {more} more, which the zone's provider manages itself"
                    )
                }
            };
            file.left_out.push((self.place)(line).note(reason));
            file.providers_own.insert(rtype);
        }
        file.notes.extend(self.repeated.into_notes());
        file.finish()
    }
}
