//! Zone files (RFC 1035 §5), as BIND, PowerDNS, octoDNS and DNSControl write them.
//!
//! An entry that cannot be read is reported with its line, and the rest is still read.

mod by_number;
mod generate;
mod lines;

use std::borrow::Cow;

use self::lines::{Line, lines};
use crate::content::{canonical, with_dots};
use crate::text::unescape;
use crate::{name, narrow, types};

/// How many records the `$GENERATE` directives of a file may make together, and how many bytes of text.
const MOST_GENERATED: (usize, usize) = (100_000, 8 << 20);
/// How deep `$INCLUDE` directives may nest.
const DEEPEST_INCLUDE: usize = 8;

/// A function that reads the file named by an `$INCLUDE`. It returns the text, or the reason why the file cannot be
/// read.
pub type Include<'a> = dyn Fn(&str) -> Result<&'a str, String> + 'a;

/// A record of a zone file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The line of the file where the record begins, counted from 1.
    pub line: usize,
    /// The record's absolute name, without the trailing dot.
    pub name: String,
    /// The record's type, in upper case.
    pub rtype: String,
    /// The TTL in seconds.
    pub ttl: u32,
    /// The record's content in canonical form. For a type that servers generate (SOA, RRSIG, …), it is as the file has
    /// it.
    pub content: String,
}

/// An entry of a zone file that cannot be parsed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// The line of the file where the entry begins, counted from 1.
    pub line: usize,
    /// What is wrong with the entry.
    pub reason: String,
}

/// An entry of a zone file: a record, a comment or a problem. Unlike [`parse`], it keeps the comments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry<'a> {
    /// A record, and the comment after it. Exports use that comment for data that the format cannot express.
    Record(Record, &'a str),
    /// A line that is only a comment.
    Comment {
        /// The line of the file, counted from 1.
        line: usize,
        /// The comment's text, without the semicolon.
        text: &'a str,
        /// The origin that names are relative to at this place in the file.
        origin: String,
    },
    /// An entry that cannot be read, with its name and type as far as they are known.
    Problem {
        /// What is wrong, and where.
        problem: Problem,
        /// The entry's absolute name, if it could be read.
        name: Option<String>,
        /// The entry's record type, if it could be read.
        rtype: Option<String>,
    },
}

/// Reads a file of the zone `origin`. The file need not contain the zone's name.
pub fn parse(text: &str, origin: &str) -> (Vec<Record>, Vec<Problem>) {
    let (mut records, mut problems) = (Vec::new(), Vec::new());
    for entry in entries(text, origin) {
        match entry {
            Entry::Record(record, _) => records.push(record),
            Entry::Problem { problem, .. } => problems.push(problem),
            Entry::Comment { .. } => {}
        }
    }
    (records, problems)
}

/// Parses a zone file into its records, comments and problems, in the order of the file. `$INCLUDE` is refused.
pub fn entries<'a>(text: &'a str, origin: &str) -> Vec<Entry<'a>> {
    let refuse = |_: &str| Err("is followed only by `portolan dns zone import`".to_owned());
    entries_including(text, origin, &refuse)
}

/// Parses a zone file into its entries, including those of included files. An included entry gets the line number of
/// its `$INCLUDE`.
pub fn entries_including<'a>(text: &'a str, origin: &str, include: &Include<'a>) -> Vec<Entry<'a>> {
    let mut reader = Reader {
        origin: origin.to_owned(),
        origin_is_lost: false,
        owner: None,
        rtype: None,
        default_ttl: None,
        last_ttl: None,
        generated: (0, 0),
    };
    reader.file(text, include, 0)
}

/// A record as a line of a zone file for this zone.
pub fn line(zone: &str, name: &str, ttl: u32, rtype: &str, content: &str) -> String {
    let relative = match name.strip_suffix(zone) {
        Some("") => Cow::Borrowed("@"),
        Some(below) if below.ends_with('.') => Cow::Borrowed(below.trim_end_matches('.')),
        _ => Cow::Owned(format!("{name}.")),
    };
    let content = with_dots(rtype, content);
    format!("{relative}\t{ttl}\tIN\t{rtype}\t{content}")
}

/// The state of the zone file parser: the origin, owner name and TTL that earlier lines have set.
struct Reader {
    origin: String,
    /// Whether the last `$ORIGIN` could not be read. Relative names have no meaning then.
    origin_is_lost: bool,
    owner: Option<String>,
    /// The type of the current entry, once it is known.
    rtype: Option<String>,
    default_ttl: Option<u32>,
    last_ttl: Option<u32>,
    /// How many records and bytes `$GENERATE` has made so far, which [`MOST_GENERATED`] limits.
    generated: (usize, usize),
}

impl Reader {
    fn file<'a>(&mut self, text: &'a str, include: &Include<'a>, depth: usize) -> Vec<Entry<'a>> {
        let mut entries = Vec::new();
        for line in lines(text.strip_prefix('\u{feff}').unwrap_or(text)) {
            let is = |directive: &str| {
                line.flaw.is_none()
                    && line.words.first().is_some_and(|it| it.eq_ignore_ascii_case(directive))
            };
            let more = if is("$GENERATE") {
                self.generate(&line)
            } else if is("$INCLUDE") {
                self.include(&line, include, depth)
            } else {
                // Skip TSIG records, which `dig` prints for each message of a transfer.
                if !matches!(line.words[..], [_, "0", "ANY", "TSIG", ..]) {
                    entries.extend(self.entry(&line));
                }
                continue;
            };
            entries.extend(more.unwrap_or_else(|reason| {
                let (reason, line) = (format!("{} {reason}", line.words[0]), line.number);
                vec![Entry::Problem { problem: Problem { line, reason }, name: None, rtype: None }]
            }));
        }
        entries
    }

    fn generate<'a>(&mut self, line: &Line<'a>) -> Result<Vec<Entry<'a>>, String> {
        let wrong = || "is not of the form `$GENERATE 1-9 host$ A 192.0.2.${10,0,d}`".to_owned();
        let [_, range, before @ .., content] = &line.words[..] else {
            return Err(wrong());
        };
        // Strip the quotation marks around the record content of a `$GENERATE` line. They only keep its words together.
        let bare = content.strip_prefix('"').and_then(|it| it.strip_suffix('"'));
        let content = bare.map_or((*content).to_owned(), |it| it.replace("\\\"", "\""));
        let (template, owner) = (format!("{} {content}", before.join(" ")), self.owner.clone());
        let mut entries = Vec::new();
        let numbers = generate::numbers(range).ok_or_else(wrong)?;
        let (records, bytes) = MOST_GENERATED;
        let has_too_many = numbers.size_hint().0 > records - self.generated.0;
        for number in numbers {
            if has_too_many || self.generated.1 >= bytes {
                return Err(format!(
                    "makes more than {records} records or {bytes} bytes in one file"
                ));
            }
            let text = generate::expand(&template, number).ok_or_else(wrong)?;
            self.generated = (self.generated.0 + 1, self.generated.1 + text.len());
            let made = lines(&text).pop().filter(|it| it.flaw.is_none()).ok_or_else(wrong)?;
            let record = self.read(&Line { number: line.number, ..made });
            entries
                .push(Entry::Record(record.map_err(|why| format!("makes `{text}`: {why}"))?, ""));
        }
        self.owner = owner;
        Ok(entries)
    }

    fn include<'a>(
        &mut self,
        line: &Line<'a>,
        include: &Include<'a>,
        depth: usize,
    ) -> Result<Vec<Entry<'a>>, String> {
        let (file, origin) = match line.words[1..] {
            [file] => (file, None),
            [file, origin] => (file, Some(self.absolute(origin)?)),
            _ => return Err("takes a file, and perhaps an origin".to_owned()),
        };
        if depth == DEEPEST_INCLUDE {
            return Err(format!(
                "is nested more than {DEEPEST_INCLUDE} deep; does a file include itself?"
            ));
        }
        let file = file.trim_matches('"');
        let text = include(file)?;
        // Restore the origin and the owner name after the included file has ended (RFC 1035 §5.1).
        let before = (self.origin.clone(), self.origin_is_lost, self.owner.clone());
        if let Some(origin) = origin {
            (self.origin, self.origin_is_lost) = (origin, false);
        }
        let mut entries = self.file(text, include, depth + 1);
        (self.origin, self.origin_is_lost, self.owner) = before;
        for entry in &mut entries {
            match entry {
                Entry::Record(Record { line: at, .. }, _) | Entry::Comment { line: at, .. } => {
                    *at = line.number
                }
                Entry::Problem { problem, .. } => {
                    problem.reason = format!("{file}, line {}: {}", problem.line, problem.reason);
                    problem.line = line.number;
                }
            }
        }
        Ok(entries)
    }

    /// Converts a line to an entry. `None` for a directive that was applied without error.
    fn entry<'a>(&mut self, line: &Line<'a>) -> Option<Entry<'a>> {
        self.rtype = None;
        let (reason, name) = match (line.words.as_slice(), line.flaw) {
            ([], None) => {
                return Some(Entry::Comment {
                    line: line.number,
                    text: line.comment,
                    origin: self.origin.clone(),
                });
            }
            ([], Some(flaw)) => (flaw.to_owned(), None),
            ([directive, arguments @ ..], flaw) if directive.starts_with('$') => {
                let wrong = self.obey(directive, arguments).err();
                (flaw.map(str::to_owned).or(wrong)?, None)
            }
            (_, flaw) => match (self.read(line), flaw) {
                (Ok(record), None) => return Some(Entry::Record(record, line.comment)),
                (_, Some(flaw)) => (flaw.to_owned(), self.owner.clone()),
                (Err(reason), None) => (reason, self.owner.clone()),
            },
        };
        let line = line.number;
        Some(Entry::Problem { problem: Problem { line, reason }, name, rtype: self.rtype.take() })
    }

    fn read(&mut self, line: &Line<'_>) -> Result<Record, String> {
        let mut words = line.words.as_slice();
        if !line.continues {
            let (owner, rest) = words.split_first().ok_or("is empty")?;
            // Forget the previous owner name first. If this name cannot be read, the following lines that omit their
            // name must not be given to the previous one.
            self.owner = None;
            if owner.split('.').next() == Some("\\052") {
                return Err("`\\052` is Route 53's wildcard, but in a zone file it is the digit 4; write `*`".to_owned());
            }
            self.owner = Some(self.absolute(owner)?);
            words = rest;
        }
        let name = self.owner.clone();
        let name = name.ok_or("begins with a blank, and there is no name before it to repeat")?;
        let (ttl, rtype, content) = self.parts(words)?;
        let ttl = ttl.or(self.default_ttl).or(self.last_ttl);
        let ttl = ttl.ok_or("has no TTL, and there is no $TTL before it")?;
        Ok(Record { line: line.number, name, rtype, ttl, content })
    }

    fn obey(&mut self, directive: &str, arguments: &[&str]) -> Result<(), String> {
        match (directive.to_ascii_uppercase().as_str(), arguments) {
            ("$ORIGIN", [origin]) => {
                let origin = self.absolute(origin);
                self.origin_is_lost = origin.is_err();
                self.origin = origin?;
            }
            ("$TTL", [ttl]) => {
                let seconds = seconds(ttl);
                self.default_ttl = Some(seconds.ok_or_else(|| format!("`{ttl}` is not a TTL"))?);
            }
            (upper @ ("$ORIGIN" | "$TTL"), _) => {
                self.origin_is_lost |= upper == "$ORIGIN";
                return Err(format!("{directive} takes one word"));
            }
            _ => {
                return Err(format!(
                    "{directive} is not followed here; have `named-compilezone` write the zone out first"
                ));
            }
        }
        Ok(())
    }

    /// Parses an optional TTL and class, in either order, and then the type and its content.
    fn parts(&mut self, words: &[&str]) -> Result<(Option<u32>, String, String), String> {
        let (mut ttl, mut has_class) = (None, false);
        let mut words = words;
        loop {
            let (word, rest) = words.split_first().ok_or("has no type")?;
            let upper = narrow(word).to_ascii_uppercase();
            match upper.as_str() {
                "IN" | "CLASS1" if !has_class => has_class = true,
                "CH" | "CHAOS" | "HS" | "HESIOD" | "CS" => {
                    return Err(format!("is of the class {upper}, and zones are of the class IN"));
                }
                // cli53 gives the class `AWS` to the alias records of Route 53.
                "AWS" => {
                    return Err(
                        "is an alias of Route 53, which only Route 53 resolves; write a CNAME or an ALIAS instead"
                            .to_owned(),
                    );
                }
                _ if ttl.is_none() && seconds(word).is_some() => ttl = seconds(word),
                _ => {
                    self.last_ttl = ttl.or(self.last_ttl);
                    if let Some((rtype, content)) =
                        by_number::convert(&upper, rest, &|name| self.absolute(name))
                    {
                        self.rtype = Some(rtype.clone());
                        let content = content.ok_or_else(|| {
                            format!("`{}` is not what {upper} records hold", rest.join(" "))
                        })?;
                        let content = self.content(&rtype, &[&content])?;
                        return Ok((ttl, rtype, content));
                    }
                    let rtype = types::one_name(&upper).into_owned();
                    self.rtype = types::is_known(&rtype).then(|| rtype.clone());
                    let content = self.content(&rtype, rest)?;
                    return Ok((ttl, rtype, content));
                }
            }
            words = rest;
        }
    }

    fn content(&mut self, rtype: &str, words: &[&str]) -> Result<String, String> {
        let text = words.join(" ");
        refuse_undecoded(&text)?;
        if types::is_made_by_servers(rtype) {
            // If nothing else sets a TTL, BIND uses the last number of the SOA.
            if let ("SOA", [_, _, _, _, _, _, minimum]) = (rtype, words) {
                self.last_ttl = self.last_ttl.or(seconds(minimum));
            }
            return Ok(text);
        }
        if !types::is_known(rtype) {
            return Err(format!(
                "{rtype} is not a type that is known here; `TYPE` and its number is, with `\\#` and octets"
            ));
        }
        canonical(rtype, &text, &|name| self.absolute(name))
    }

    /// A name as the file writes it, absolute and without the trailing dot.
    fn absolute(&self, written: &str) -> Result<String, String> {
        refuse_undecoded(written)?;
        let whole = match written {
            _ if ends_in_dot(written) => written.to_owned(),
            _ if self.origin_is_lost => {
                return Err(format!("`{written}` is relative to an $ORIGIN that cannot be read"));
            }
            "@" => return Ok(self.origin.clone()),
            _ if self.origin == "." => written.to_owned(),
            // Accept a final `@` for the origin, because GoDaddy writes `_sip._tls.@`.
            _ => match written.strip_suffix('@').filter(|it| ends_in_dot(it)) {
                Some(labels) => format!("{labels}{}", self.origin),
                None => format!("{written}.{}", self.origin),
            },
        };
        if !whole.is_ascii() {
            // Return a non-ASCII name unchanged, for the caller to convert.
            return Ok(whole);
        }
        let wire = name::encode(&whole).and_then(|wire| name::text(&wire));
        wire.ok_or_else(|| format!("`{written}` is not a name"))
    }
}

/// Refuses the character that a decoder puts in place of bytes that it cannot decode. Only comments may have it.
fn refuse_undecoded(text: &str) -> Result<(), String> {
    match text.contains(char::REPLACEMENT_CHARACTER) {
        true => Err("is neither UTF-8 nor UTF-16; save the file as UTF-8".to_owned()),
        false => Ok(()),
    }
}

/// Whether the name ends in a dot that is not escaped.
fn ends_in_dot(name: &str) -> bool {
    let before = name.strip_suffix('.').map(|rest| rest.len() - rest.trim_end_matches('\\').len());
    before.is_some_and(|backslashes| backslashes % 2 == 0)
}

/// Parses a TTL such as `3600` or `1h30m` into seconds.
fn seconds(word: &str) -> Option<u32> {
    if !word.starts_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    let (mut sum, mut number) = (0_u32, None);
    for byte in unescape(word).ok()? {
        let unit = match byte.to_ascii_lowercase() {
            digit @ b'0'..=b'9' => {
                let before = number.unwrap_or(0_u32).checked_mul(10)?;
                number = Some(before.checked_add(u32::from(digit - b'0'))?);
                continue;
            }
            b's' => 1,
            b'm' => 60,
            b'h' => 3_600,
            b'd' => 86_400,
            b'w' => 604_800,
            _ => return None,
        };
        sum = sum.checked_add(number.take()?.checked_mul(unit)?)?;
    }
    sum.checked_add(number.unwrap_or(0))
}

#[cfg(test)]
mod tests;
