//! An import: from the bytes of a file to the new desired records of its zone, and the report on them.

use std::collections::BTreeSet;
use std::fmt;

use portolan_dns::{
    AttributeSchemas, DomainName, InvalidValue, LineCode, RecordKey, RecordType, ZoneName, at_name,
};
use portolan_steering_store::records::RecordSpec;
use portolan_types::messages::Meaning;
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::file_records::FileRecords;
use crate::merge::{Merged, merge};
use crate::read::{ImportContext, ReadOptions, read_file};
use crate::{ImportError, ImportNote, ZoneDiff, ZoneSets, to_specs};

/// The most dry runs of one import. The server reports only one invalid record set or unknown ISP line per dry run, so
/// the import drops it and tries again. After this many dry runs, a further refusal fails the import.
const MAX_CHECKS: usize = 100;

/// How to import a file.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ImportOptions {
    /// Only check the file, and show what would be changed.
    pub dry_run: bool,
    /// Delete the desired record sets that the file does not have. A zone file deletes only on the ISP lines that occur
    /// in it.
    pub replace: bool,
    /// Take over record sets that already exist at the provider.
    pub adopt: bool,
    /// Skip file entries that cannot be imported, and import the rest. If a skipped entry might be part of an existing
    /// record set, no values are deleted from that set.
    pub skip: bool,
    /// Import the zone's own NS records, too, which most providers manage themselves.
    pub with_ns: bool,
    /// The ISP line for records that do not name one.
    pub line: Option<LineCode>,
}

/// An import whose file has been parsed, but not yet checked by the server.
#[derive(Debug)]
pub struct FileImport {
    zone: ZoneName,
    options: ImportOptions,
    line: LineCode,
    file: FileRecords,
}

/// The server's answer to a dry run with all desired records. `E` is the caller's error type.
pub enum CheckAnswer<E> {
    /// The server would store the records.
    Accepted {
        /// The record types that no DNS provider of the zone supports.
        unsupported: BTreeSet<RecordType>,
        /// The record sets that all DNS providers of the zone refuse, with the reasons.
        refused: Vec<(RecordKey, Message)>,
        /// The provider-specific record attributes, such as `proxied`, that the zone's DNS providers support.
        attributes: AttributeSchemas,
    },
    /// The server refused the request with this message, which may name a set as `records[3]`. The second field
    /// has the message's id and arguments.
    Refused(String, Option<Meaning>, E),
    /// The server did not answer.
    Failed(E),
}

/// An import that the server would accept.
#[derive(Debug)]
pub struct CheckedImport {
    /// All desired record sets of the zone afterwards.
    pub sets: ZoneSets,
    /// The report for the operator.
    pub report: ImportReport,
}

/// The report of a zone file import: which record sets it changes, and which entries of the file it leaves out.
#[derive(Debug, Serialize, JsonSchema)]
pub struct ImportReport {
    /// The changes to the zone's desired record sets.
    #[serde(flatten)]
    pub diff: ZoneDiff,
    /// A warning, present if the import deletes most record sets of the ISP lines that it affects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<Message>,
    /// The file's entries, or parts of entries, that are not imported because Portolan's records cannot represent them.
    pub left_out: Vec<ImportNote>,
    /// Notes on entries whose meaning changes in the import, or may not be the intended one.
    pub notes: Vec<ImportNote>,
    /// The entries that cannot be imported.
    pub problems: Vec<ImportNote>,
    /// The existing record sets that stay as they are, because an entry that cannot be imported may belong to them.
    pub kept: Vec<RecordKey>,
    /// Whether this is only a preview.
    pub dry_run: bool,
}

impl FileImport {
    /// Parses a file in any supported format. Fails if it has neither records to import nor invalid entries to report.
    pub fn read(
        zone: &ZoneName,
        bytes: &[u8],
        options: &ImportOptions,
    ) -> Result<Self, ImportError> {
        Self::read_in(ImportContext::default(), zone, bytes, options)
    }

    /// Parses a file like `read`, using the caller's knowledge about the zone and about included files.
    pub fn read_in(
        context: ImportContext<'_>,
        zone: &ZoneName,
        bytes: &[u8],
        options: &ImportOptions,
    ) -> Result<Self, ImportError> {
        let line = LineCode::meant_by(options.line.as_ref().map_or("default", LineCode::as_str))?;
        line.check_spelling()?;
        let mut import = Self {
            zone: zone.clone(),
            options: options.clone(),
            line,
            file: FileRecords::default(),
        };
        let mut file = read_file(bytes, import.read_options(), context)?;
        // A valid zone file without records is accepted, except with `replace`: an import never empties a zone.
        let is_a_zone = file.is_complete || !file.providers_own.is_empty();
        if file.sets.is_empty() && file.problems.is_empty() && (options.replace || !is_a_zone) {
            return Err(ImportError::NoRecord);
        }
        for it in file.sets.values_mut() {
            it.set.adopt |= options.adopt;
        }
        import.file = file;
        Ok(import)
    }

    /// Keeps only the records at `names`, unless that is empty. Fails for a name that the file does not have.
    pub fn keep_names(&mut self, names: &[String]) -> Result<(), InvalidValue> {
        let mut wanted = BTreeSet::new();
        for name in names {
            let name = DomainName::in_zone(name, &self.zone)?;
            if at_name(&self.file.sets, &name).next().is_none() {
                return Err(message!(
                    "import-no-record-can-imported",
                    "it has no record of {name} that can be imported"
                )
                .into());
            }
            wanted.insert(name);
        }
        let is_wanted = |key: &RecordKey| wanted.is_empty() || wanted.contains(&key.name);
        self.file.sets.retain(|key, _| is_wanted(key));
        Ok(())
    }

    /// Merges the file into the zone's records, and has the server check the result with `dry_run`. A set that the
    /// server refuses is reported as a problem of the file.
    pub async fn check<E, F: Future<Output = CheckAnswer<E>>>(
        mut self,
        existing: &ZoneSets,
        dry_run: impl Fn(Vec<RecordSpec>) -> F,
    ) -> Result<CheckedImport, E> {
        let mut checks = 0;
        loop {
            let merged = self.merge(existing);
            checks += 1;
            // Send the dry run without record attributes such as `proxied`, because the server refuses those that the
            // zone's providers lack. They are added once its answer says which they support.
            let (mut specs, mut schemas) = (to_specs(&merged.sets), AttributeSchemas::new());
            specs.iter_mut().for_each(|it| it.attributes.0.clear());
            let refusals = match dry_run(specs).await {
                CheckAnswer::Accepted { unsupported, refused, attributes } => {
                    schemas = attributes;
                    let mut refusals = self.refused_aliases(&unsupported);
                    let refused = refused.into_iter().filter(|(key, _)| self.is_new(key, &merged));
                    refusals
                        .extend(refused.map(|(key, why)| (key.clone(), message!("{key}: {why}"))));
                    if refusals.is_empty() {
                        self.note_types(&unsupported);
                    }
                    refusals
                }
                CheckAnswer::Refused(message, meaning, error) => {
                    let refusals = self.named_in(&message, meaning.as_ref(), &merged);
                    if refusals.is_empty() || checks >= MAX_CHECKS {
                        return Err(error);
                    }
                    refusals
                }
                CheckAnswer::Failed(error) => return Err(error),
            };
            if refusals.is_empty() {
                drop(merged);
                return Ok(self.finish(existing, &schemas));
            }
            for (key, reason) in refusals {
                self.file.refuse(&key, reason);
            }
        }
    }

    /// Finishes the import without a check by the server.
    pub fn unchecked(self, existing: &ZoneSets) -> CheckedImport {
        self.finish(existing, &AttributeSchemas::new())
    }

    fn read_options(&self) -> ReadOptions<'_> {
        ReadOptions { zone: &self.zone, line: &self.line, with_ns: self.options.with_ns }
    }

    fn merge(&self, existing: &ZoneSets) -> Merged {
        let replace = self.options.replace && !self.file.sets.is_empty();
        merge(existing, &self.file, self.read_options(), replace)
    }

    fn is_new(&self, key: &RecordKey, merged: &Merged) -> bool {
        self.file.sets.contains_key(key) && !merged.kept.contains(key)
    }

    /// The record sets of the imported file that the server's error message is about: the set that it names, or all
    /// sets on the ISP line that it names.
    fn named_in(
        &self,
        message: &str,
        meaning: Option<&Meaning>,
        merged: &Merged,
    ) -> Vec<(RecordKey, Message)> {
        let (keys, message) = with_keys(message, &merged.sets);
        if let Some(key) = keys.into_iter().rfind(|key| self.is_new(key, merged)) {
            return vec![(key.clone(), Message::verbatim(message))];
        }
        let unlisted = meaning.filter(|it| it.id == "dns-no-provider-here-lists-line");
        let unlisted = unlisted.and_then(|it| it.datum("unknown"));
        // The server has reported an unknown ISP line. Blame the file's records on that line. But if the line came from
        // the import's `line` option, the option is wrong and the records are not.
        let is_on_it =
            |key: &&RecordKey| Some(key.line.as_str()) == unlisted && key.line != self.line;
        let keys = self.file.sets.keys().filter(is_on_it);
        keys.map(|key| (key.clone(), Message::verbatim(&message))).collect()
    }

    /// An import converts a CNAME at the zone's apex to an ALIAS record. This returns the converted records that must
    /// be refused, because the DNS provider does not support ALIAS.
    fn refused_aliases(&self, unsupported: &BTreeSet<RecordType>) -> Vec<(RecordKey, Message)> {
        let sets = self.file.sets.iter();
        let aliases = sets.filter(|(key, it)| it.was_cname && unsupported.contains(&key.rtype));
        let refusals = aliases.map(|(key, _)| {
            let reason = message!("import-cannot-cname-allows-no-other", "{name} cannot be a CNAME, which allows no other records beside it, and the provider does not offer ALIAS instead", name = key.name);
            (key.clone(), reason)
        });
        refusals.collect()
    }

    /// Adds a note for each set whose type is converted, or is not supported by the provider.
    fn note_types(&mut self, unsupported: &BTreeSet<RecordType>) {
        for (key, it) in &self.file.sets {
            let reason = match it.was_cname {
                true => message!(
                    "import-cannot-cname-alias-now",
                    "{name} cannot be a CNAME, so it is an ALIAS now",
                    name = key.name
                ),
                false if unsupported.contains(&key.rtype) => {
                    message!(
                        "import-not-served",
                        "{key} will not be served: the provider does not have this type"
                    )
                }
                false => continue,
            };
            self.file.notes.push(it.place.note(reason));
        }
    }

    fn finish(mut self, existing: &ZoneSets, schemas: &AttributeSchemas) -> CheckedImport {
        self.file.fit_attributes(schemas);
        let Merged { sets, kept } = self.merge(existing);
        self.file.sort_notes();
        let diff = ZoneDiff::between(existing, &sets);
        let report = ImportReport {
            warning: diff.warning(&self.zone),
            diff,
            left_out: self.file.left_out,
            notes: self.file.notes,
            problems: self.file.problems,
            kept,
            dry_run: self.options.dry_run,
        };
        CheckedImport { sets, report }
    }
}

impl fmt::Display for ImportReport {
    /// Writes one line for each change, each entry that is left out, each note and each problem.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.diff.fmt(f)?;
        for (kind, notes) in [
            ("left out", &self.left_out),
            ("note", &self.notes),
            ("cannot be imported", &self.problems),
        ] {
            for note in notes {
                write!(f, "\n{kind}: {note}")?;
            }
        }
        for key in &self.kept {
            write!(
                f,
                "\nstays as it is: {key}, because an entry that cannot be imported may belong to it"
            )?;
        }
        Ok(())
    }
}

/// Replaces each `records[3]` in a server's refusal with the key of that set. Returns the keys and the new text.
fn with_keys<'a>(message: &str, sets: &'a ZoneSets) -> (Vec<&'a RecordKey>, String) {
    let mut parts = message.split("records[");
    let (mut keys, mut text) = (Vec::new(), parts.next().unwrap_or_default().to_owned());
    for part in parts {
        let named = part.split_once(']');
        match named.and_then(|(index, rest)| Some((sets.keys().nth(index.parse().ok()?)?, rest))) {
            Some((key, rest)) => {
                keys.push(key);
                text += &format!(
                    "{key}{}",
                    rest.strip_prefix('.').map_or(rest.into(), |field| format!(", {field}"))
                );
            }
            None => text += &format!("records[{part}"),
        }
    }
    (keys, text)
}
