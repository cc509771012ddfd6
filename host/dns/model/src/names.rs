//! The basic DNS types: zones, domain names, record types, ISP lines and TTLs. Their values are validated when they are
//! parsed, so other code can rely on them.
//!
//! Every name is absolute, in lower case and A-label form, without the trailing dot, as in the plugin interface. DNS
//! allows any octet in a label. An octet that a host name cannot have, including a dot, is written as `\DDD`, so a name
//! can always be split at its dots.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt;

use arcstr::{ArcStr, literal};
use portolan_rdata::{name as wire, narrow, one_name};
use portolan_types::{Message, message};
use schemars::JsonSchema;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::whole_number::WholeNumber;
use crate::{Family, InvalidValue};

/// RFC 1035 §3.1: 255 octets on the wire are 253 characters without the trailing dot.
const MAX_NAME: usize = 253;
const MAX_LABEL: usize = 63;
/// The length limit of a line code, in bytes. It is far above the longest code in use, and keeps keys short.
const MAX_LINE: usize = 64;
const MAX_SET_ID: usize = 128;
const MAX_TYPE: usize = 32;
const MAX_BINDING: usize = 63;

/// A JSON string that is borrowed from the input, and copied only if it has escapes.
#[derive(Deserialize)]
#[serde(transparent)]
struct Written<'a>(#[serde(borrow)] Cow<'a, str>);

/// Defines a string type whose values have passed `$parse`. It is cheap to clone, and a string in JSON. The `$common`
/// values are static strings in canonical form, so parsing one does not allocate.
macro_rules! checked_text {
    ($(#[$doc:meta])* $name:ident, $parse:path $(, $common:literal)*) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, Hash, JsonSchema)]
        #[schemars(with = "String")]
        pub struct $name(ArcStr);

        impl $name {
            /// Checks the text and converts it to its canonical form; the error is a sentence for the user.
            pub fn parse(text: &str) -> Result<Self, InvalidValue> {
                $(
                    if text == $common {
                        return Ok(Self(literal!($common)));
                    }
                )*
                Ok(Self($parse(text)?.into()))
            }

            /// The text in canonical form.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl Ord for $name {
            fn cmp(&self, other: &Self) -> Ordering {
                // Compare pointers first, because most equal values are clones of one another.
                match ArcStr::ptr_eq(&self.0, &other.0) {
                    true => Ordering::Equal,
                    false => self.as_str().cmp(other.as_str()),
                }
            }
        }

        impl PartialOrd for $name {
            fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
                Some(self.cmp(other))
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.serialize_str(self.as_str())
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = Written::deserialize(deserializer)?;
                Self::parse(&text.0).map_err(D::Error::custom)
            }
        }

        impl From<$name> for String {
            fn from(value: $name) -> String {
                value.as_str().to_owned()
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.as_str())
            }
        }
    };
}

checked_text! {
    /// A zone's name: `example.com`.
    ZoneName, zone_name
}
checked_text! {
    /// An absolute name: `www.example.com`, `_acme-challenge.example.com`, `*.example.com`.
    DomainName, domain_name
}
checked_text! {
    /// A record type in upper case: `A`, `AAAA`, `CNAME`, or a provider's own.
    RecordType, record_type, "A", "AAAA", "CNAME", "TXT"
}
checked_text! {
    /// A line's code: `default`, `CT`, `CU`, `CMCC`, `CNEdu`, `OverSea`; a nested one such as `CT-gd`, `country-JP`
    /// or `continent-EU`; or a provider's own.
    LineCode, line_code, "default", "CT", "CU", "CMCC", "CNEdu", "OverSea", "country-CN", "continent-AF",
    "continent-AN", "continent-AS", "continent-EU", "continent-NA", "continent-OC", "continent-SA"
}
checked_text! {
    /// The set identifier, for providers that allow several record sets with one name, type and ISP line. Usually
    /// empty.
    SetId, set_id, ""
}
checked_text! {
    /// An operator's name for a provider account.
    BindingName, binding_name
}
checked_text! {
    /// A site's code: `sh`, `beijing-2`. Its case is kept, and no two codes may differ only in case.
    SiteCode, site_code
}
checked_text! {
    /// An operator's name for a service: `shop`.
    ServiceName, service_name
}

impl DomainName {
    /// Parses a name as zone files write it, where few characters need an escape.
    pub fn from_zone_file(text: &str) -> Result<Self, InvalidValue> {
        let any = |error| escaped_name(text).map(|it| Self(it.into())).ok_or(error);
        Self::parse(text).or_else(any)
    }

    /// Parses a name, and refuses it unless it [is plain](Self::is_plain).
    pub fn parse_plain(text: &str) -> Result<Self, InvalidValue> {
        Ok(Self(plain_name(text)?.into()))
    }

    /// Whether all labels of the name are those of host names, services (`_sip`), classless reverse zones or wildcards.
    /// Plugins support no other labels.
    pub fn is_plain(&self) -> bool {
        let mut labels = self.0.split('.').enumerate();
        labels.all(|(position, label)| check_label(label, position == 0).is_ok())
    }

    /// The ancestors of this name below the zone's apex, the nearest first.
    pub fn ancestors_in(&self, zone: &ZoneName) -> impl Iterator<Item = Self> {
        let above = self.0.match_indices('.').map(|(at, _)| &self.0[at + 1..]);
        let above = above.take_while(|it| it.len() > zone.0.len());
        above.map(|it| Self(it.into()))
    }

    /// Reads a name as a person writes it in a zone: `@` is the apex; a name that ends in a dot or
    /// in the zone's name is absolute; any other is relative to the zone.
    pub fn in_zone(text: &str, zone: &ZoneName) -> Result<Self, InvalidValue> {
        if text == "@" {
            return Ok(Self::apex(zone));
        }
        let absolute = Self::parse(text)?;
        if absolute.is_within(zone) {
            return Ok(absolute);
        }
        if text.ends_with('.') {
            return Err(message!(
                "record-not-within-zone",
                "`{text}` is not within the zone {zone}"
            )
            .into());
        }
        Self::parse(&format!("{absolute}.{zone}"))
    }

    /// The zone's own name.
    pub fn apex(zone: &ZoneName) -> Self {
        Self(zone.0.clone())
    }

    /// Whether this is the zone's name or ends in it.
    pub fn is_within(&self, zone: &ZoneName) -> bool {
        self.is_apex(zone)
            || self.0.strip_suffix(zone.as_str()).is_some_and(|rest| rest.ends_with('.'))
    }

    /// Whether this is the zone's own name.
    pub fn is_apex(&self, zone: &ZoneName) -> bool {
        self.0 == zone.0
    }
}

impl RecordType {
    /// The type whose records hold addresses of this family.
    pub fn of_family(family: Family) -> Self {
        Self(match family {
            Family::Ipv4 => literal!("A"),
            Family::Ipv6 => literal!("AAAA"),
        })
    }

    /// An empty type that sorts before all others, for range lookups. No record has it.
    pub(crate) fn least() -> Self {
        Self(ArcStr::new())
    }

    /// The type TXT.
    pub fn txt() -> Self {
        Self(literal!("TXT"))
    }

    /// The type CNAME.
    pub fn cname() -> Self {
        Self(literal!("CNAME"))
    }

    /// Whether this is the type called `name`.
    pub fn is(&self, name: &str) -> bool {
        self.as_str() == name
    }
}

/// The lines that providers have in common, and what they are called in Chinese.
const KNOWN_LINES: [(&str, &[&str]); 6] = [
    ("default", &["默认"]),
    ("CT", &["电信", "中国电信"]),
    ("CU", &["联通", "中国联通"]),
    ("CMCC", &["移动", "中国移动"]),
    ("CNEdu", &["教育网", "中国教育网"]),
    ("OverSea", &["海外", "境外"]),
];

impl LineCode {
    /// Whether this is one of the lines that providers have in common, such as `default` or `CT`.
    pub fn is_known(&self) -> bool {
        KNOWN_LINES.iter().any(|(code, _)| *code == self.as_str())
    }

    /// Parses a line code as a person may write it. The common lines are accepted in any case, or by their Chinese
    /// names.
    pub fn meant_by(word: &str) -> Result<Self, InvalidValue> {
        let word = &*narrow(word);
        let mut known = KNOWN_LINES.iter();
        let known =
            known.find(|(code, names)| code.eq_ignore_ascii_case(word) || names.contains(&word));
        Self::parse(known.map_or(word, |(code, _)| code))
    }

    /// The Chinese names of this ISP line, if it is one that providers have in common.
    pub fn names(&self) -> &'static [&'static str] {
        let known = KNOWN_LINES.iter().find(|(code, _)| *code == self.as_str());
        known.map_or(&[], |(_, names)| names)
    }

    /// Refuses a line code that is probably a mistake: a common line in the wrong case, or followed by a colon and a
    /// malformed priority.
    ///
    /// # Errors
    /// If the code looks misspelt. The message says what to write instead.
    pub fn check_spelling(&self) -> Result<(), InvalidValue> {
        let (code, rest) = match self.as_str().split_once(':') {
            Some((code, rest)) => (code, Some(rest)),
            None => (self.as_str(), None),
        };
        let mut known = KNOWN_LINES.iter().map(|(known, _)| known);
        let known = known.find(|it| it.eq_ignore_ascii_case(code));
        match (known, rest) {
            (Some(known), Some(_)) => Err(InvalidValue(message!(
                "record-not-line-priority",
                "`{line}` is not a line; a priority is a number, as in `{known}:10`",
                line = self
            ))),
            (Some(known), None) if *known != code => Err(message!(
                "record-not-line",
                "`{line}` is not a line; write `{known}`",
                line = self
            )
            .into()),
            _ => Ok(()),
        }
    }

    /// The line that answers all clients that no other line answers.
    pub fn default_line() -> Self {
        Self(literal!("default"))
    }

    /// Whether this is the line `default`.
    pub fn is_default(&self) -> bool {
        self.as_str() == "default"
    }
}

impl SetId {
    /// The id of a set that is the only one of its name, type and line.
    pub fn none() -> Self {
        Self(ArcStr::new())
    }

    /// Whether this is the empty id.
    pub fn is_none(&self) -> bool {
        self.0.is_empty()
    }
}

/// How long an answer may be cached, in seconds: from 0, which means "not at all", to 2³¹−1 (RFC 2181 §8).
/// A provider that does not support a TTL reports the one that it uses instead.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(try_from = "WholeNumber", into = "u32")]
pub struct Ttl(u32);

impl Ttl {
    /// The longest TTL.
    pub const MAX: Self = Self(0x7fff_ffff);

    /// Creates a TTL, if `seconds` is in the allowed range.
    pub fn new(seconds: i64) -> Result<Self, InvalidValue> {
        match u32::try_from(seconds) {
            Ok(value @ 0..=0x7fff_ffff) => Ok(Self(value)),
            _ => Err(message!(
                "record-ttl-seconds-not",
                "a TTL is 0 to 2147483647 seconds, not {seconds}"
            )
            .into()),
        }
    }

    /// The TTL in seconds.
    pub fn seconds(self) -> u32 {
        self.0
    }
}

impl TryFrom<i64> for Ttl {
    type Error = InvalidValue;
    fn try_from(seconds: i64) -> Result<Self, InvalidValue> {
        Self::new(seconds)
    }
}

impl TryFrom<WholeNumber> for Ttl {
    type Error = InvalidValue;
    fn try_from(WholeNumber(seconds): WholeNumber) -> Result<Self, InvalidValue> {
        Self::new(seconds)
    }
}

impl From<Ttl> for u32 {
    fn from(ttl: Ttl) -> u32 {
        ttl.0
    }
}

/// Parses a host name that is the target of a CNAME, an MX or a similar record. `.` ("no such host") stays as it is.
pub(crate) fn host_name(text: &str) -> Result<String, Message> {
    if text == "." {
        return Ok(text.to_owned());
    }
    let name = domain_name(text)?;
    if name.starts_with('*') {
        return Err(message!(
            "record-wildcard-cannot-target",
            "`{text}` is a wildcard, which cannot be the target of a record"
        ));
    }
    Ok(name)
}

fn zone_name(text: &str) -> Result<String, Message> {
    let name = plain_name(text)?;
    if name.starts_with('*') {
        return Err(message!("record-wildcard-not-zone", "`{text}` is a wildcard, not a zone"));
    }
    Ok(name)
}

/// Parses a domain name. A character that is likely a mistake, such as a space or a comma, is accepted only with an
/// escape.
fn domain_name(text: &str) -> Result<String, Message> {
    plain_name(text).or_else(|error| {
        let labels = text.strip_prefix("*.").unwrap_or(text).as_bytes();
        let is_meant = |at: usize| {
            let is_escaped = at > 0 && labels[at - 1] == b'\\';
            is_escaped
                || is_plain(labels[at])
                || labels[at].is_ascii_uppercase()
                || b".\\+=~".contains(&labels[at])
        };
        let is_meant = (0..labels.len()).all(is_meant);
        escaped_name(text).filter(|_| is_meant).ok_or(error)
    })
}

/// Whether an octet needs no escape in a label. `_` is allowed for service labels, and `/` for classless reverse zones
/// (RFC 2317).
fn is_plain(octet: u8) -> bool {
    octet.is_ascii_lowercase() || octet.is_ascii_digit() || b"-_/".contains(&octet)
}

/// Parses any name that is legal in DNS, apart from the root, and writes unusual octets as `\DDD`.
fn escaped_name(text: &str) -> Option<String> {
    let (encoded, mut labels) = (wire::encode(text)?, Vec::new());
    for label in wire::labels(&encoded) {
        let written = label.iter().map(|octet| match is_plain(*octet) {
            true => char::from(*octet).to_string(),
            false => format!("\\{octet:03}"),
        });
        labels.push(match label {
            b"*" if labels.is_empty() => "*".to_owned(),
            _ => written.collect(),
        });
    }
    (!labels.is_empty()).then(|| labels.join("."))
}

fn plain_name(text: &str) -> Result<String, Message> {
    let bare = text.strip_suffix('.').unwrap_or(text);
    if bare.is_empty() {
        return Err(message!(
            "record-name-empty",
            "a name is empty; write `@` for the zone's own name"
        ));
    }
    let name = if bare.is_ascii() {
        bare.to_ascii_lowercase()
    } else {
        idna::domain_to_ascii(bare).map_err(|_| {
            message!(
                "record-not-valid-internationalised-name-uts",
                "`{text}` is not a valid internationalised name (UTS 46)"
            )
        })?
    };
    if name.len() > MAX_NAME {
        return Err(message!(
            "record-characters-more-than",
            "`{text}` has {count} characters, more than {MAX_NAME}",
            count = name.len()
        ));
    }
    for (position, label) in name.split('.').enumerate() {
        check_label(label, position == 0).map_err(|reason| message!("`{text}`: {reason}"))?;
    }
    Ok(name)
}

fn check_label(label: &str, leftmost: bool) -> Result<(), Message> {
    if label.is_empty() {
        return Err(message!(
            "record-label-empty-two-dots-row",
            "a label is empty (two dots in a row, or a dot at the start)"
        ));
    }
    if label.len() > MAX_LABEL {
        return Err(message!(
            "record-label-longer-than-characters",
            "the label `{label}` is longer than {MAX_LABEL} characters"
        ));
    }
    if label == "*" && leftmost {
        return Ok(());
    }
    if let Some(wrong) = label.chars().find(|c| !u8::try_from(*c).is_ok_and(is_plain)) {
        return Err(match wrong {
            '*' => message!(
                "record-can-only-whole-leftmost-label",
                "`*` can only be the whole leftmost label"
            ),
            _ => message!(
                "record-label-holds-character",
                "the label `{label}` holds the character {wrong:?}"
            ),
        });
    }
    if label.starts_with('-') || label.ends_with('-') {
        return Err(message!(
            "record-label-begins-ends-hyphen",
            "the label `{label}` begins or ends with a hyphen"
        ));
    }
    Ok(())
}

fn record_type(text: &str) -> Result<String, Message> {
    let upper = narrow(text).to_ascii_uppercase();
    let allowed = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_' || c == '-';
    if upper.is_empty() || upper.len() > MAX_TYPE || !upper.chars().all(allowed) {
        return Err(message!(
            "record-not-type",
            "`{text}` is not a record type; write A, AAAA, CNAME, TXT, …"
        ));
    }
    // Replace a numbered type with its usual name: `TYPE52` becomes `TLSA`.
    Ok(one_name(&upper).into_owned())
}

fn line_code(text: &str) -> Result<String, Message> {
    let odd = |c: char| c.is_control() || c.is_whitespace();
    if text.is_empty() || text.len() > MAX_LINE || text.chars().any(odd) {
        return Err(message!(
            "record-not-line-code",
            "`{text}` is not a line code; write `default`, `CT`, `CU`, `CMCC`, `CNEdu`, `OverSea`, or a \
             code of the provider, without spaces and at most {MAX_LINE} bytes",
            text = text.escape_debug()
        ));
    }
    Ok(text.to_owned())
}

fn set_id(text: &str) -> Result<String, Message> {
    if text.len() > MAX_SET_ID || text.chars().any(char::is_control) {
        return Err(message!(
            "record-set-id-no-control-characters",
            "a set id has no control characters and at most {MAX_SET_ID} bytes"
        ));
    }
    Ok(text.to_owned())
}

/// Validates a site code. Any script is allowed, such as `上海`. Only DNS failover without a quorum (survivor mode) needs
/// a code that is also a DNS label: ASCII letters, digits and `-`.
fn site_code(text: &str) -> Result<String, Message> {
    let allowed = |c: char| c.is_alphanumeric() || c == '-' || c == '_';
    let edge = |c: char| c.is_alphanumeric();
    let well = text.starts_with(edge) && text.ends_with(edge);
    if !well || text.len() > MAX_LABEL || !text.chars().all(allowed) {
        return Err(message!(
            "record-cannot-site-code",
            "`{text}` cannot be a site's code: use letters, digits, `-` and `_`, begin and end with a letter or \
             digit, at most {MAX_LABEL} bytes",
            text = text.escape_debug()
        ));
    }
    Ok(text.to_owned())
}

/// Validates a service name. Any script is allowed, such as `测试`, but no characters that are awkward in a URL or a log.
fn service_name(text: &str) -> Result<String, Message> {
    let odd = |c: char| c.is_control() || c.is_whitespace() || c == '/';
    if text.is_empty() || text.chars().count() > MAX_BINDING || text.chars().any(odd) {
        return Err(message!(
            "record-cannot-name-service",
            "`{text}` cannot name a service: use no spaces, `/` or control characters, and at most \
             {MAX_BINDING} characters",
            text = text.escape_debug()
        ));
    }
    Ok(text.to_owned())
}

fn binding_name(text: &str) -> Result<String, Message> {
    let allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_.".contains(c);
    let begins_well = text.starts_with(|c: char| c.is_ascii_lowercase() || c.is_ascii_digit());
    if !begins_well || text.len() > MAX_BINDING || !text.chars().all(allowed) {
        return Err(message!(
            "record-cannot-name-provider",
            "`{text}` cannot name a provider: use a-z, 0-9, `-`, `_` and `.`, begin with a letter or \
             digit, at most {MAX_BINDING} characters",
            text = text.escape_debug()
        ));
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn zone() -> ZoneName {
        ZoneName::parse("Example.COM.").unwrap()
    }

    #[test]
    fn names_are_read_as_people_write_them() {
        let cases = [
            ("@", "example.com"),
            ("www", "www.example.com"),
            ("a.b", "a.b.example.com"),
            ("WWW.example.com", "www.example.com"),
            ("www.example.com.", "www.example.com"),
            ("*", "*.example.com"),
            ("_acme-challenge.www", "_acme-challenge.www.example.com"),
            ("bücher", "xn--bcher-kva.example.com"),
            // A leading hyphen is legal in DNS, although not in a host name.
            ("-a", "-a.example.com"),
            ("notexample.com", "notexample.com.example.com"),
        ];
        for (written, absolute) in cases {
            assert_eq!(
                DomainName::in_zone(written, &zone()).unwrap().as_str(),
                absolute,
                "{written}"
            );
        }
    }

    #[test]
    fn bad_names_are_refused_with_the_reason() {
        let long = "a".repeat(64);
        let cases = [
            ("", "empty"),
            ("a..b", "empty"),
            (".a", "empty"),
            ("a b", "character ' '"),
            ("a.*.b", "leftmost"),
            ("www.example.org.", "not within the zone"),
            (long.as_str(), "longer than 63"),
        ];
        for (written, reason) in cases {
            let error = DomainName::in_zone(written, &zone()).unwrap_err();
            assert!(error.0.contains(reason), "{written:?}: {error}");
        }
        let too_long = vec!["a".repeat(60); 5].join(".");
        assert!(DomainName::parse(&too_long).unwrap_err().0.contains("more than 253"));
    }

    #[test]
    fn zone_contains_its_apex_and_the_names_below() {
        assert!(DomainName::parse("example.com").unwrap().is_within(&zone()));
        assert!(DomainName::parse("a.example.com").unwrap().is_within(&zone()));
        assert!(!DomainName::parse("aexample.com").unwrap().is_within(&zone()));
        assert!(ZoneName::parse("*.example.com").is_err());
    }

    #[test]
    fn ttl_types_lines_and_bindings_have_limits() {
        assert_eq!(Ttl::new(0).unwrap().seconds(), 0);
        assert_eq!(Ttl::new(0x7fff_ffff).unwrap().seconds(), 0x7fff_ffff);
        for wrong in [-1, 0x8000_0000, i64::MAX] {
            assert!(Ttl::new(wrong).is_err(), "{wrong}");
        }
        assert_eq!(RecordType::parse("aaaa").unwrap().as_str(), "AAAA");
        assert_eq!(RecordType::parse("type65").unwrap().as_str(), "HTTPS");
        assert_eq!(RecordType::parse("ANAME").unwrap().as_str(), "ALIAS");
        assert!(RecordType::parse("A A").is_err());
        assert_eq!(LineCode::parse("10=0").unwrap().as_str(), "10=0");
        assert!(LineCode::parse("").is_err());
        assert!(LineCode::parse("a b").is_err());
        assert!(BindingName::parse("ali.main-2").is_ok());
        assert!(BindingName::parse("Ali").is_err());
        assert!(BindingName::parse("a/b").is_err());
    }
}
