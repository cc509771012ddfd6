//! Whether a stored record set fits the filter of a list.
//!
//! It looks at the text of the set, because decoding a whole zone takes too long for a page. JSON escapes each quotation
//! mark within a string, so a text such as `"type":"A",` can only be that member.

use memchr::memmem::Finder;
use portolan_dns::ZoneName;
use serde::Serialize;
use serde_json::json;

use crate::records::page::SetFilter;

/// The conditions of a filter on type, line, pauses and text.
pub(crate) struct Matcher {
    /// Members that a set must have, or must lack.
    members: Vec<(Finder<'static>, bool)>,
    search: Option<Search>,
}

/// A part of a name or of a value.
struct Search {
    zone: ZoneName,
    /// The zone's name in its own script.
    unicode_zone: String,
    /// In lower case.
    text: String,
    /// The ways in which a stored content may spell it, apart from the case of ASCII letters.
    spellings: Vec<String>,
    content: Finder<'static>,
}

impl Matcher {
    pub(crate) fn new(zone: &ZoneName, filter: &SetFilter) -> Self {
        let conditions = [
            filter.rtype.as_ref().map(|it| (member("type", it), true)),
            filter.line.as_ref().map(|it| (member("line", it), true)),
            filter.paused.map(|it| (member("enabled", &false), it)),
        ];
        let text = filter.find.as_deref().unwrap_or_default().trim();
        Self {
            members: conditions.into_iter().flatten().collect(),
            search: (!text.is_empty()).then(|| Search::new(zone, text)),
        }
    }

    /// Whether a name makes all of its sets fit the search.
    pub(crate) fn finds_name(&self, name: &str) -> bool {
        self.search.as_ref().is_none_or(|it| it.is_in_name(name))
    }

    /// Whether the text of a set fits. `is_named` is what [`finds_name`](Self::finds_name) says.
    pub(crate) fn finds_set(&self, set: &[u8], is_named: bool) -> bool {
        let mut members = self.members.iter();
        members.all(|(member, is_wanted)| member.find(set).is_some() == *is_wanted)
            && (is_named || self.search.as_ref().is_some_and(|it| it.is_in_values(set)))
    }
}

/// Whether a search finds the stored set of a name.
#[cfg(feature = "fuzzing")]
pub fn finds(zone: &ZoneName, typed: &str, name: &str, set: &[u8]) -> bool {
    let filter = SetFilter { find: Some(typed.to_owned()), ..SetFilter::default() };
    let matcher = Matcher::new(zone, &filter);
    matcher.finds_set(set, matcher.finds_name(name))
}

fn member(name: &str, value: &impl Serialize) -> Finder<'static> {
    Finder::new(&format!("\"{name}\":{}", json!(value))).into_owned()
}

impl Search {
    fn new(zone: &ZoneName, typed: &str) -> Self {
        // Names are stored without the dot at their end. Chinese keyboards have a dot of their own.
        let typed = typed
            .strip_suffix('.')
            .filter(|it| it.contains('.') && !is_numeric(it))
            .unwrap_or(typed);
        let text = typed.to_lowercase().replace('。', ".");
        let mut spellings = Vec::new();
        for text in [typed, text.as_str()] {
            spellings.extend([in_json(text), in_json(&with_escapes(text))]);
        }
        spellings.iter_mut().for_each(|it| it.make_ascii_lowercase());
        spellings.sort();
        spellings.dedup();
        Self {
            unicode_zone: in_own_script(zone.as_str()),
            zone: zone.clone(),
            text,
            spellings,
            content: Finder::new(b"\"content\":\""),
        }
    }

    /// All names end in the zone's, so the text must begin before that. Only the zone's own name is found by it.
    fn is_in_name(&self, name: &str) -> bool {
        let Some(relative) = name.strip_suffix(self.zone.as_str()) else {
            return false;
        };
        if relative.is_empty() {
            return ["@", name, self.unicode_zone.as_str()].contains(&self.text.as_str());
        }
        let begins_within =
            |name: &str, end: usize| name.find(&self.text).is_some_and(|at| at < end);
        if self.text.is_ascii() {
            return begins_within(name, relative.len());
        }
        if !name.contains("xn--") {
            return false;
        }
        let relative = in_own_script(relative);
        begins_within(&format!("{relative}{}", self.unicode_zone), relative.len())
    }

    fn is_in_values(&self, set: &[u8]) -> bool {
        self.content.find_iter(set).any(|at| {
            let content = string_at(&set[at + self.content.needle().len()..]);
            let has = |part: &String| {
                let mut windows = content.windows(part.len());
                windows.any(|it| it.eq_ignore_ascii_case(part.as_bytes()))
            };
            self.spellings.iter().any(has) || (!self.text.is_ascii() && self.is_in_host(content))
        })
    }

    /// Whether a content ends in an internationalised name that has the text.
    fn is_in_host(&self, content: &[u8]) -> bool {
        let host = content.rsplit(|byte| *byte == b' ').next();
        let host = host.and_then(|it| str::from_utf8(it).ok());
        host.is_some_and(|it| it.contains("xn--") && in_own_script(it).contains(&self.text))
    }
}

/// Decodes the labels of a stored name. It was validated when it was stored, and doing so again takes much longer.
fn in_own_script(name: &str) -> String {
    let decode = |label: &str| {
        let decoded = label.strip_prefix("xn--").and_then(idna::punycode::decode_to_string);
        decoded.unwrap_or_else(|| label.to_owned())
    };
    Vec::from_iter(name.split('.').map(decode)).join(".")
}

/// Whether it is the beginning of an IPv4 address, in which a dot at the end counts.
fn is_numeric(text: &str) -> bool {
    text.bytes().all(|it| it.is_ascii_digit() || it == b'.')
}

/// The inside of the JSON string that `text` begins in, with its escapes.
fn string_at(text: &[u8]) -> &[u8] {
    let mut is_escaped = false;
    let end = text.iter().position(|byte| {
        let is_end = *byte == b'"' && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        is_end
    });
    &text[..end.unwrap_or(text.len())]
}

/// A text as it is within a JSON string.
fn in_json(text: &str) -> String {
    let quoted = json!(text).to_string();
    quoted[1..quoted.len() - 1].to_owned()
}

/// A text as it is within a TXT record: each byte beyond ASCII is a backslash and three digits.
fn with_escapes(text: &str) -> String {
    let spell = |byte: u8| match byte.is_ascii() {
        true => char::from(byte).to_string(),
        false => format!("\\{byte}"),
    };
    text.bytes().map(spell).collect()
}
