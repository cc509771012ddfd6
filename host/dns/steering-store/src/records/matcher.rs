//! Matches stored record sets against the filter of a listing.
//!
//! The matcher searches the JSON text of each set, because decoding a whole zone for one page is too slow. JSON escapes
//! quotation marks inside strings, so a text such as `"type":"A",` can only match that field.

use memchr::memmem::Finder;
use portolan_dns::ZoneName;
use serde::Serialize;
use serde_json::json;

use crate::records::page::SetFilter;

/// A compiled filter on a record set's type, line, paused values and text.
pub(crate) struct Matcher {
    /// The JSON fields to search for in a stored record set, each with whether a matching set must have it (`true`) or
    /// lack it.
    members: Vec<(Finder<'static>, bool)>,
    search: Option<Search>,
}

/// A search for a text in the names and values of record sets.
struct Search {
    zone: ZoneName,
    /// The zone's name in Unicode.
    unicode_zone: String,
    /// The search text in lower case.
    text: String,
    /// The forms that the search text can take in a stored value (with JSON and TXT escapes), in ASCII lower case.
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

    /// Whether the search matches a record name, in which case it matches all sets at that name.
    pub(crate) fn finds_name(&self, name: &str) -> bool {
        self.search.as_ref().is_none_or(|it| it.is_in_name(name))
    }

    /// Whether the JSON text of a set matches the filter. `is_named` is the result of [`finds_name`](Self::finds_name)
    /// for the set's name.
    pub(crate) fn finds_set(&self, set: &[u8], is_named: bool) -> bool {
        let mut members = self.members.iter();
        members.all(|(member, is_wanted)| member.find(set).is_some() == *is_wanted)
            && (is_named || self.search.as_ref().is_some_and(|it| it.is_in_values(set)))
    }
}

/// Whether a search for `typed` matches a stored record set at `name`. For fuzzing.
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
        // Names are stored without a trailing dot. Chinese keyboards type `。` for a dot.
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

    /// Whether the search text occurs in a name. A match must start before the zone suffix, which all names share. A
    /// search for the zone's name matches only the apex.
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

    /// Whether a record value ends in an internationalised host name whose Unicode form contains the search text.
    fn is_in_host(&self, content: &[u8]) -> bool {
        let host = content.rsplit(|byte| *byte == b' ').next();
        let host = host.and_then(|it| str::from_utf8(it).ok());
        host.is_some_and(|it| it.contains("xn--") && in_own_script(it).contains(&self.text))
    }
}

/// Converts the Punycode labels of a stored name to Unicode. It skips IDNA validation, which is slow and was done when
/// the name was stored.
fn in_own_script(name: &str) -> String {
    let decode = |label: &str| {
        let decoded = label.strip_prefix("xn--").and_then(idna::punycode::decode_to_string);
        decoded.unwrap_or_else(|| label.to_owned())
    };
    Vec::from_iter(name.split('.').map(decode)).join(".")
}

/// Whether the search text has only digits and dots, like the start of an IPv4 address. A trailing dot in such a text
/// is part of what is searched for, unlike in a domain name.
fn is_numeric(text: &str) -> bool {
    text.bytes().all(|it| it.is_ascii_digit() || it == b'.')
}

/// Returns the bytes up to the closing quote of the JSON string that `text` starts inside, still escaped.
fn string_at(text: &[u8]) -> &[u8] {
    let mut is_escaped = false;
    let end = text.iter().position(|byte| {
        let is_end = *byte == b'"' && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        is_end
    });
    &text[..end.unwrap_or(text.len())]
}

/// Escapes a text as in a JSON string, without the quotes.
fn in_json(text: &str) -> String {
    let quoted = json!(text).to_string();
    quoted[1..quoted.len() - 1].to_owned()
}

/// Escapes a text as in a TXT record: each non-ASCII byte becomes a backslash and three digits.
fn with_escapes(text: &str) -> String {
    let spell = |byte: u8| match byte.is_ascii() {
        true => char::from(byte).to_string(),
        false => format!("\\{byte}"),
    };
    text.bytes().map(spell).collect()
}
