//! The canonical spelling of record contents.
//!
//! Different texts can mean the same record: `2001:DB8::0:1`, a trailing dot, a TXT value with needless
//! escapes. [`canonical`] gives one spelling to what the operator wants and to what the provider reads
//! back, so that only real differences count. The daemon, its embedded DNS server and [`crate::rdata`]
//! use the same spelling.

use std::fmt::Display;

use portolan_rdata::{as_written, common, quote, strings};

use crate::names::to_a_labels;

/// Returns the canonical spelling of a DNS record's data, or what is wrong with it. It covers A, AAAA, CAA, CNAME, MX,
/// NS, PTR, SRV and TXT; data of other types is only trimmed. [`all`] covers those too, but makes a plugin 25 KB
/// larger.
pub fn canonical(rtype: &str, content: &str) -> Result<String, String> {
    if rtype == "TXT" {
        txt_strings(content)?;
    }
    common::canonical(rtype, content, &as_written)
}

/// Adds the trailing dot that many APIs require to the host names in a canonical content.
pub fn with_dots(rtype: &str, content: &str) -> String {
    common::with_dots(rtype, content)
}

/// Converts the host name in a content to A-label form, because a service may return it in Unicode.
pub fn with_a_labels(rtype: &str, content: &str) -> String {
    if !matches!(rtype, "CNAME" | "MX" | "NS" | "PTR" | "SRV") {
        return content.to_owned();
    }
    match content.rsplit_once(' ') {
        Some((numbers, host)) => format!("{numbers} {}", to_a_labels(host)),
        None => to_a_labels(content),
    }
}

/// Converts record contents to their canonical text form, for all common record types and for types that are known only
/// by their number.
pub mod all {
    use portolan_rdata::{Names, as_written};

    pub use portolan_rdata::with_dots;

    /// Like [`canonical`](super::canonical), but supports all DNS record types.
    pub fn canonical(rtype: &str, content: &str) -> Result<String, String> {
        canonical_in(rtype, content, &as_written)
    }

    /// Like [`canonical`], for a DNS service that writes host names in its own way: `names` converts each host name in
    /// the record data to an absolute one.
    pub fn canonical_in(rtype: &str, content: &str, names: &Names<'_>) -> Result<String, String> {
        if matches!(rtype, "TXT" | "SPF") {
            super::txt_strings(content)?;
        }
        portolan_rdata::canonical(rtype, content, names)
    }
}

/// The octets of a TXT content, its character-strings joined.
pub fn txt_octets(content: &str) -> Result<Vec<u8>, String> {
    Ok(txt_strings(content)?.concat())
}

/// The character-strings of a TXT content, or of another quoted text.
pub fn txt_strings(content: &str) -> Result<Vec<Vec<u8>>, String> {
    let wrong = |reason: &str| {
        format!(
            "the TXT value `{content}` {reason}: write it in quotation marks, as \"v=spf1 -all\""
        )
    };
    // Unquoted words would parse as separate strings, which is hardly ever what is meant.
    if !content.trim_ascii_start().starts_with('"') {
        return Err(wrong("does not begin with a quotation mark"));
    }
    strings(content).map_err(|reason| wrong(&format!("is malformed ({reason})")))
}

/// The longest character-string of a TXT record, in octets (RFC 1035, 3.3).
const MAX_STRING: usize = 255;

/// The canonical TXT content for these octets, in as many character-strings as they need.
pub fn txt_content(octets: &[u8]) -> String {
    let strings: Vec<String> = match octets {
        [] => vec![quote(octets)],
        octets => octets.chunks(MAX_STRING).map(quote).collect(),
    };
    strings.join(" ")
}

/// The canonical TXT content of a value from a service that takes plain text. If the value was entered
/// with quotation marks, they are taken as quoting and not as text.
pub fn txt_from_plain(value: &str) -> String {
    let quoted = value.starts_with('"').then(|| txt_octets(value).ok());
    txt_content(&quoted.flatten().unwrap_or_else(|| value.as_bytes().to_vec()))
}

/// Converts a canonical TXT content to plain text, or says why that is impossible. The boundaries between its strings
/// are lost.
pub fn txt_to_plain(content: &str) -> Result<String, String> {
    let text = String::from_utf8(txt_octets(content)?)
        .map_err(|_| format!("the TXT value `{content}` is not UTF-8 text"))?;
    if text.is_empty() {
        return Err("a TXT value cannot be empty here".to_owned());
    }
    if text.starts_with('"') {
        return Err(format!("the TXT value `{content}` begins with a quotation mark itself"));
    }
    Ok(text)
}

/// Converts a canonical content for a service that has a separate field for the MX preference and takes TXT values as
/// plain text. Returns the preference and the rest, or why the service cannot store the content.
pub fn to_plain(rtype: &str, content: &str) -> Result<(Option<u16>, String), String> {
    match rtype {
        "MX" => content
            .split_once(' ')
            .and_then(|(preference, host)| Some((Some(preference.parse().ok()?), host.to_owned())))
            .ok_or_else(|| format!("`{content}` is not of the form `preference host`")),
        "TXT" => Ok((None, txt_to_plain(content)?)),
        _ => Ok((None, content.to_owned())),
    }
}

/// The inverse of `to_plain`: the canonical content of a value from a service with a separate MX preference and plain
/// TXT values. A malformed value stays as it is.
pub fn from_plain(rtype: &str, preference: Option<impl Display>, value: &str) -> String {
    let written = match (rtype, preference) {
        ("MX", Some(preference)) => format!("{preference} {value}"),
        ("TXT", _) => return txt_from_plain(value),
        _ => value.to_owned(),
    };
    canonical(rtype, &with_a_labels(rtype, &written)).unwrap_or(written)
}

/// The content that results from writing with `to_plain` and reading back: TXT values lose the boundaries between their
/// strings.
pub fn through_plain(rtype: &str, content: &str) -> Result<String, String> {
    let (_, value) = to_plain(rtype, content)?;
    Ok(match rtype {
        "TXT" => txt_from_plain(&value),
        _ => content.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_contents_get_one_spelling() {
        for (rtype, given, expected) in [
            ("A", " 192.0.2.1 ", "192.0.2.1"),
            ("AAAA", "2001:DB8:0:0::0:1", "2001:db8::1"),
            ("CNAME", "Target.Example.COM.", "target.example.com"),
            ("MX", "010  Mail.example.com.", "10 mail.example.com"),
            ("MX", "0 .", "0 ."),
            ("SRV", "1 2 443 host.example.", "1 2 443 host.example"),
            ("CAA", "0 ISSUE letsencrypt.org", "0 issue \"letsencrypt.org\""),
            ("TXT", r#""a\098c"   "\d\"\\""#, r#""abc" "d\"\\""#),
            ("TXT", r#""""#, r#""""#),
            ("TXT", "\"é\"", r#""\195\169""#),
            ("URL", " https://a.example ", "https://a.example"),
        ] {
            for canonical in [canonical, all::canonical] {
                assert_eq!(canonical(rtype, given).as_deref(), Ok(expected), "{rtype} {given}");
                assert_eq!(canonical(rtype, expected).as_deref(), Ok(expected), "{rtype} twice");
            }
        }
        assert_eq!(canonical("TLSA", "3 1 1 0A ").as_deref(), Ok("3 1 1 0A"));
        assert_eq!(all::canonical("TLSA", "3 1 1 0A").as_deref(), Ok("3 1 1 0a"));
    }

    #[test]
    fn wrong_contents_are_refused_with_their_text() {
        for (rtype, content) in [
            ("A", "2001:db8::1"),
            ("A", "192.0.2.256"),
            ("AAAA", "192.0.2.1"),
            ("CNAME", "two words"),
            ("CNAME", "a..b"),
            ("MX", "mail.example.com"),
            ("MX", "70000 mail.example.com"),
            ("SRV", "1 2 host.example"),
            ("CAA", "issue \"ca.example\""),
            ("TXT", "v=spf1 -all"),
            ("TXT", "\"open"),
            ("TXT", r#""\30""#),
            ("TXT", r#""\300""#),
            ("TXT", ""),
        ] {
            let reason = canonical(rtype, content).unwrap_err();
            assert!(reason.contains(content), "{rtype} {content}: {reason}");
        }
    }

    #[test]
    fn a_long_txt_value_is_cut_into_strings_and_joined_again() {
        let long = "x".repeat(600);
        let content = canonical("TXT", &format!("\"{long}\"")).unwrap();
        let lengths: Vec<usize> = txt_strings(&content).unwrap().iter().map(Vec::len).collect();
        assert_eq!(lengths, [255, 255, 90]);
        assert_eq!(txt_octets(&content).unwrap(), long.as_bytes());
        assert_eq!(txt_content(long.as_bytes()), content);
    }

    #[test]
    fn with_dots_changes_only_host_names() {
        assert_eq!(with_dots("MX", "10 mail.example.com"), "10 mail.example.com.");
        assert_eq!(with_dots("MX", "0 ."), "0 .");
        assert_eq!(with_dots("A", "192.0.2.1"), "192.0.2.1");
        assert_eq!(with_dots("TXT", "\"a\""), "\"a\"");
    }

    #[test]
    fn plain_txt_values_join_their_strings() {
        assert_eq!(txt_to_plain("\"a b\" \"c\"").as_deref(), Ok("a bc"));
        assert_eq!(txt_from_plain("a bc"), "\"a bc\"");
        assert_eq!(txt_from_plain("\"in quotes\""), "\"in quotes\"");
        assert_eq!(txt_from_plain("a\"b"), r#""a\"b""#);
        for refused in [r#""\255""#, r#""\"x\"""#, r#""""#] {
            assert!(txt_to_plain(refused).is_err(), "{refused}");
        }
    }

    #[test]
    fn plain_form_splits_off_the_mx_preference() {
        let host = "mail.example.com";
        let content = format!("10 {host}");
        assert_eq!(to_plain("MX", &content), Ok((Some(10), host.to_owned())));
        assert_eq!(from_plain("MX", Some(10), host), content);
        assert_eq!(through_plain("MX", &content), Ok(content));
        assert!(to_plain("MX", host).is_err());
        assert_eq!(through_plain("TXT", "\"a b\" \"c\"").as_deref(), Ok("\"a bc\""));
    }
}
