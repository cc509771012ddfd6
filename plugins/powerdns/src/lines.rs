//! Implements DNS lines on PowerDNS, with one Lua record for all lines of a name and type.
//!
//! The server has no lines, but it can compute a record for each query (type LUA), for example from the
//! client's address. Our Lua records start with a comment that lists the values of each line. The plugin
//! reads only this comment; the code behind it follows from the comment and the settings:
//!
//! ```text
//! ;--[[portolan: CT 60 192.0.2.1; default 300 192.0.2.9 -192.0.2.8]] if netmask({'10.0.0.0/8'}) then return
//! {'192.0.2.1'} end return {'192.0.2.9'}
//! ```

use std::collections::BTreeMap;

use portolan_plugin::{
    dns::{DnsLine, Error, RecordKey, RecordSet, RecordValue},
    sets::{DEFAULT_LINE, show},
};

use crate::{
    imported,
    nesting::{Group, Network, by_depth, lineage},
};

/// The PowerDNS record type whose answers are computed by Lua code.
pub(crate) const LUA: &str = "LUA";
/// The record types that can differ by line. Their contents need no quoting in Lua, and no other type is steered.
pub(crate) const SPLIT_TYPES: [&str; 2] = ["A", "AAAA"];

const OPENING: &str = ";--[[portolan: ";
const CLOSING: &str = "]]";
/// The prefix that marks a disabled value in the Lua record's comment.
const DISABLED: char = '-';

/// The DNS lines that the binding's settings define, with their client networks.
#[derive(Debug, Default)]
pub(crate) struct Lines {
    /// Networks by line code.
    networks: BTreeMap<String, Vec<String>>,
    by_depth: Vec<Vec<Group>>,
    /// The lines whose networks come from the imported line data in the zone.
    imported: Vec<String>,
}

impl Lines {
    /// Parses and validates the plugin's setting `lines`, which maps ISP line codes to IP networks.
    pub(crate) fn new(lines: BTreeMap<String, Vec<String>>) -> Result<Self, Error> {
        let mut parsed = Vec::new();
        for (code, networks) in &lines {
            let invalid = |reason: &str| Err(Error::Invalid(format!("`lines.{code}`: {reason}")));
            if let Err(reason) = check_code(code) {
                return invalid(reason);
            }
            if networks.is_empty() {
                return invalid("it names no network");
            }
            for text in networks {
                let Some(network) = Network::parse(code, text) else {
                    return invalid(&format!(
                        "`{text}` is not a network: write it as `192.0.2.0/24`"
                    ));
                };
                parsed.push(network);
            }
        }
        Ok(Self { by_depth: by_depth(&parsed), networks: lines, imported: Vec::new() })
    }

    /// Adds the line codes from the setting `imported_lines`, whose client networks come from imported data.
    pub(crate) fn with_imported(self, imported: Vec<String>) -> Result<Self, Error> {
        for code in &imported {
            check_code(code)
                .map_err(|reason| Error::Invalid(format!("`imported_lines`: {reason}")))?;
        }
        Ok(Self { imported, ..self })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.networks.is_empty() && self.imported.is_empty()
    }

    /// All lines, `default` first.
    pub(crate) fn list(&self) -> Vec<DnsLine> {
        let default = DnsLine { code: DEFAULT_LINE.to_owned(), label: "Default".to_owned() };
        let line = |(code, networks): (&String, &Vec<String>)| DnsLine {
            code: code.clone(),
            label: format!("Queries from {}", networks.join(", ")),
        };
        let others = self.networks.iter().map(line);
        let imported = self.imported.iter().filter(|code| !self.networks.contains_key(*code));
        let imported = imported.map(|code| DnsLine {
            code: code.clone(),
            label: "Queries from its imported networks".to_owned(),
        });
        std::iter::once(default).chain(others).chain(imported).collect()
    }

    /// Rejects a desired set whose line is unknown, or whose type or comment is not supported on a line.
    pub(crate) fn check(&self, set: &RecordSet) -> Result<(), Error> {
        let (key, shown) = (&set.key, show(set));
        if key.line == DEFAULT_LINE {
            return Ok(());
        }
        if !self.networks.contains_key(&key.line) && !self.imported.contains(&key.line) {
            return Err(Error::Invalid(format!(
                "{shown}: the settings have no networks for this line: name them in `lines`, or the line in \
                 `imported_lines`"
            )));
        }
        if !SPLIT_TYPES.contains(&key.rtype.as_str()) {
            return Err(Error::Unsupported(format!(
                "{shown}: only {} can stand on lines",
                SPLIT_TYPES.join(" and ")
            )));
        }
        if set.comment.is_some() {
            return Err(Error::Unsupported(format!("{shown}: a set on a line has no comment")));
        }
        Ok(())
    }

    /// The content of the Lua record that answers with these sets, all of one name and type.
    pub(crate) fn render(&self, sets: &[RecordSet]) -> String {
        let Some(first) = sets.first() else {
            return String::new();
        };
        let remark: Vec<String> = sets.iter().map(remark).collect();
        let mut code = format!("{OPENING}{}{CLOSING}", remark.join("; "));
        // Ignore sets without an enabled value, so that their clients fall back as if the set did not exist.
        let serves = |set: &&RecordSet| set.values.iter().any(|value| value.enabled);
        let sets: Vec<&RecordSet> = sets.iter().filter(serves).collect();
        let answer = |line: &str| sets.iter().copied().find(|set| set.key.line == line).map(served);
        let default = answer(DEFAULT_LINE).unwrap_or_else(|| list(&[]));
        let nearest = |line: &str| lineage(line).into_iter().find_map(answer);
        let mut branch = |group: &Group, answer: &str| {
            let networks: Vec<&str> = group.networks.iter().map(String::as_str).collect();
            let networks = list(&networks);
            code.push_str(&format!(" if netmask({networks}) then return {answer} end"));
        };
        if let Some((outermost, nested)) = self.by_depth.split_first() {
            // Make the Lua code test nested networks before the networks that enclose them. Do so even for a line that
            // has no record set, so that its clients do not get the enclosing network's answer.
            for group in nested.iter().rev().flatten() {
                branch(group, nearest(&group.line).as_ref().unwrap_or(&default));
            }
            // A record set may have an ISP line that is missing from the settings. It stays in the Lua record's
            // comment, but gets no branch in the Lua code.
            for set in &sets {
                if let Some(group) = outermost.iter().find(|group| group.line == set.key.line) {
                    branch(group, &served(set));
                }
            }
            // Networks from the plugin's settings take precedence over imported networks, even if the ISP line that the
            // settings give them has no record set.
            for group in outermost.iter().filter(|group| answer(&group.line).is_none()) {
                match nearest(&group.line) {
                    Some(answer) => branch(group, &answer),
                    None if !self.imported.is_empty() => branch(group, &default),
                    None => {}
                }
            }
        }
        let looked_up = sets.iter().filter(|set| self.imported.contains(&set.key.line));
        let answers: Vec<String> =
            looked_up.map(|set| format!("['{}']={}", set.key.line, served(set))).collect();
        if !answers.is_empty() {
            code.push_str(&imported::lookup(&format!("{{{}}}", answers.join(","))));
        }
        format!("{} \"{code} return {default}\"", first.key.rtype)
    }

    /// Parses a PowerDNS Lua record into the record sets that it serves. Returns `None` if this plugin did not write
    /// the record. The sets are read from the comment at the start of the record. The Lua code may not match that
    /// comment and the current IP networks of the ISP lines. All values are then reported as disabled, so that they are
    /// written again.
    pub(crate) fn read(&self, name: &str, content: &str) -> Option<Vec<RecordSet>> {
        let (rtype, code) = content.split_once(' ')?;
        let code = code.strip_prefix('"')?.strip_suffix('"')?;
        let (remark, _) = code.strip_prefix(OPENING)?.split_once(CLOSING)?;
        let set = |text: &str| read_remark(name, rtype, text);
        let mut sets: Vec<RecordSet> = remark.split("; ").map(set).collect::<Option<_>>()?;
        if self.render(&sets) != content {
            let values = sets.iter_mut().flat_map(|set| &mut set.values);
            values.for_each(|value| value.enabled = false);
        }
        Some(sets)
    }
}

fn check_code(code: &str) -> Result<(), &'static str> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if code.is_empty() || !code.chars().all(is_plain) {
        return Err("a line's code has letters, digits, `-`, `_` and `.`");
    }
    match code == DEFAULT_LINE {
        true => Err("the line `default` is whatever is on no other line"),
        false => Ok(()),
    }
}

/// The type of queries that a Lua record answers.
pub(crate) fn answered_type(content: &str) -> &str {
    content.split(' ').next().unwrap_or_default()
}

/// The TTL for a Lua record that serves these sets: the shortest of their TTLs.
pub(crate) fn shared_ttl(sets: &[RecordSet]) -> u32 {
    sets.iter().map(|set| set.ttl).min().unwrap_or_default()
}

/// Formats a set for the Lua record's comment as line, TTL and values: `CT 60 192.0.2.1 -192.0.2.2`.
fn remark(set: &RecordSet) -> String {
    let mut text = format!("{} {}", set.key.line, set.ttl);
    for value in &set.values {
        text.push(' ');
        if !value.enabled {
            text.push(DISABLED);
        }
        text.push_str(&value.content);
    }
    text
}

fn read_remark(name: &str, rtype: &str, text: &str) -> Option<RecordSet> {
    let mut words = text.split(' ');
    let (line, ttl) = (words.next()?, words.next()?.parse().ok()?);
    let value = |word: &str| {
        let kept = word.strip_prefix(DISABLED);
        RecordValue { enabled: kept.is_none(), ..RecordValue::new(kept.unwrap_or(word).to_owned()) }
    };
    let key = RecordKey::new(name.to_owned(), rtype.to_owned(), line);
    Some(RecordSet::new(key, ttl, words.map(value).collect()))
}

/// Formats the enabled values of a record set as a Lua list.
fn served(set: &RecordSet) -> String {
    let served = set.values.iter().filter(|value| value.enabled);
    let contents: Vec<&str> = served.map(|value| value.content.as_str()).collect();
    list(&contents)
}

/// A Lua list of strings that need no escapes.
fn list(texts: &[&str]) -> String {
    let quoted: Vec<String> = texts.iter().map(|text| format!("'{text}'")).collect();
    format!("{{{}}}", quoted.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;
    use portolan_plugin::testing;

    fn lines(networks: &[&str]) -> Lines {
        let networks = networks.iter().map(|network| (*network).to_owned());
        Lines::new(BTreeMap::from([("CT".to_owned(), networks.collect())])).unwrap()
    }

    fn set(line: &str, ttl: u32, contents: &[&str]) -> RecordSet {
        let set = testing::set("www.example.com", "A", contents);
        let key = RecordKey { line: line.to_owned(), ..set.key };
        RecordSet { key, ttl, ..set }
    }

    #[test]
    fn lua_record_round_trips() {
        let lines = lines(&["10.0.0.0/8", "2001:db8::/32"]);
        let mut default = set(DEFAULT_LINE, 300, &["192.0.2.8", "192.0.2.9"]);
        default.values[0].enabled = false;
        let sets = [set("CT", 60, &["192.0.2.1"]), default];
        let content = lines.render(&sets);
        assert_eq!(
            content,
            "A \";--[[portolan: CT 60 192.0.2.1; default 300 -192.0.2.8 192.0.2.9]] \
             if netmask({'10.0.0.0/8','2001:db8::/32'}) then return {'192.0.2.1'} end \
             return {'192.0.2.9'}\""
        );
        assert_eq!(lines.read("www.example.com", &content).unwrap(), sets);
        assert_eq!(shared_ttl(&sets), 60);
        assert_eq!(answered_type(&content), "A");
    }

    #[test]
    fn record_with_outdated_networks_reads_as_disabled() {
        let sets = [set("CT", 60, &["192.0.2.1"])];
        let old = lines(&["10.0.0.0/8"]).render(&sets);
        let read = lines(&["10.0.0.0/9"]).read("www.example.com", &old);
        assert!(!read.unwrap()[0].values[0].enabled);
        assert!(old.ends_with("end return {}\""), "{old}");
    }

    #[test]
    fn a_province_without_a_set_gets_that_of_its_isp() {
        let networks = BTreeMap::from([("CT-gd".to_owned(), vec!["10.0.0.0/8".to_owned()])]);
        let content = Lines::new(networks).unwrap().render(&[set("CT", 60, &["192.0.2.1"])]);
        assert!(content.contains("netmask({'10.0.0.0/8'}) then return {'192.0.2.1'}"), "{content}");
    }

    #[test]
    fn foreign_lua_records_are_not_read_as_sets() {
        let lines = lines(&["10.0.0.0/8"]);
        for content in [
            "A \"ifportup(443, {'192.0.2.1'})\"",
            "A \";--[[mine]] return {'192.0.2.1'}\"",
            "A \";--[[portolan: CT]] return {}\"",
            "A",
            "",
        ] {
            assert_eq!(lines.read("www.example.com", content), None, "{content}");
        }
    }

    #[test]
    fn invalid_lines_are_refused_with_a_reason() {
        for (code, network, reason) in [
            ("default", "10.0.0.0/8", "on no other line"),
            ("C T", "10.0.0.0/8", "letters, digits"),
            ("CT", "10.0.0.0", "`10.0.0.0` is not a network"),
            ("CT", "10.0.0.0/33", "is not a network"),
            ("CT", "'/8", "is not a network"),
        ] {
            let lines = BTreeMap::from([(code.to_owned(), vec![network.to_owned()])]);
            let Err(Error::Invalid(text)) = Lines::new(lines) else { panic!("{code} {network}") };
            assert!(text.contains(reason), "{text}");
        }
        let none = BTreeMap::from([("CT".to_owned(), vec![])]);
        assert!(matches!(Lines::new(none), Err(Error::Invalid(_))));
    }
}
