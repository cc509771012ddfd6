//! Record contents as people write them, checked and converted to the canonical form that all providers
//! share.

use std::borrow::Cow;
use std::net::Ipv6Addr;

use portolan_rdata::{as_written, encode, flaw, is_made_by_servers, plain_spaces, quote};
use portolan_types::{Message, message};

use crate::invalid::InvalidValue;
use crate::names::{RecordType, host_name};

/// The size limit of a record's content, in bytes: enough for the longest keys in TXT records, and small enough that
/// one record does not fill a document.
const MAX_CONTENT: usize = 8 * 1024;

/// Validates `text` as the content of a record of type `rtype`, and returns its canonical form: the presentation format
/// that the plugin interface uses. For a type that Portolan does not know, only the general form is checked; the rest
/// is left to the provider.
pub fn canonical(rtype: &RecordType, text: &str) -> Result<String, InvalidValue> {
    let name = rtype.as_str();
    if text.trim().is_empty() && !rtype.is("TXT") {
        return Err(InvalidValue(message!("check-is-empty", "is empty")));
    }
    if text.len() > MAX_CONTENT {
        return Err(message!(
            "record-bytes-more-than",
            "has {count} bytes, more than {MAX_CONTENT}",
            count = text.len()
        )
        .into());
    }
    if is_made_by_servers(name) {
        return Err(message!(
            "record-provider-manages-zone-itself",
            "the provider manages the zone's {name} itself; leave it out"
        )
        .into());
    }
    if !portolan_rdata::is_known(name) && text.chars().any(char::is_control) {
        return Err(InvalidValue(message!(
            "record-holds-control-characters",
            "holds control characters"
        )));
    }
    if let (true, Ok(address)) = (rtype.is("AAAA"), text.trim().parse::<Ipv6Addr>())
        && let Some(inner) = address.to_ipv4_mapped()
    {
        return Err(message!(
            "record-ipv4-address-use",
            "`{text}` is the IPv4 address {inner}; use an A record"
        )
        .into());
    }
    // A text without quotation marks is one value, not one string per word.
    let bare = matches!(name, "TXT" | "SPF") && !text.trim_start().starts_with('"');
    let written = match bare {
        true => Cow::Owned(quote(text.as_bytes())),
        false if portolan_rdata::is_known(name) => plain_spaces(text),
        false => Cow::Borrowed(text),
    };
    let mut content = canonical_in(name, &written)?;
    if written.contains('\\') {
        // Canonicalize a second time. The first pass decodes escapes such as `\097` in a name, and only the decoded
        // name can be validated as a host name.
        content = canonical_in(name, &content)?;
    }
    if content == "." && matches!(name, "CNAME" | "NS" | "PTR" | "DNAME" | "ALIAS") {
        return Err(InvalidValue(message!("record-is-not-host", "`.` is not a host")));
    }
    let data = encode(name, &content, &as_written).ok();
    match data.and_then(|data| flaw(name, &data)) {
        Some(flaw) => Err(InvalidValue(message!("`{text}` {flaw}"))),
        None => Ok(content),
    }
}

/// Validates a name in a record's content as a host name. Names with escapes are mailboxes
/// (`first\\.last.example.com`), to which the rules for hosts do not apply.
fn target(name: &str) -> Result<String, Message> {
    match name.contains('\\') {
        true => Ok(name.to_owned()),
        false => host_name(name),
    }
}

/// Canonicalizes content with the crate `rdata`, and wraps its error in a message. That crate is shared with plugins,
/// so its errors are plain strings.
fn canonical_in(rtype: &str, content: &str) -> Result<String, InvalidValue> {
    let names = |name: &str| target(name).map_err(|why| why.as_str().to_owned());
    portolan_rdata::canonical(rtype, content, &names).map_err(|why| {
        InvalidValue(message!(
            "record-content-invalid",
            "{why}",
            why = Message::verbatim(why),
            content = content,
            rtype = rtype
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn check(rtype: &str, text: &str) -> Result<String, String> {
        Ok(canonical(&RecordType::parse(rtype).unwrap(), text)?)
    }

    #[test]
    fn each_type_has_one_spelling() {
        let cases = [
            ("A", " 192.0.2.1 ", "192.0.2.1"),
            ("AAAA", "2001:DB8:0:0::1", "2001:db8::1"),
            ("CNAME", "WWW.Example.net.", "www.example.net"),
            ("MX", "10   Mail.example.com.", "10 mail.example.com"),
            ("MX", "0 .", "0 ."),
            ("SRV", "0 5 5060 sip.example.com.", "0 5 5060 sip.example.com"),
            ("TXT", "v=spf1 -all", "\"v=spf1 -all\""),
            ("TXT", "\"v=spf1 -all\"", "\"v=spf1 -all\""),
            ("TXT", "\"a\"   \"b\"", "\"a\" \"b\""),
            ("TXT", "say \"hi\"", "\"say \\\"hi\\\"\""),
            ("TXT", "\"\\065\\\"\"", "\"A\\\"\""),
            ("TXT", "é", "\"\\195\\169\""),
            ("TXT", "", "\"\""),
            ("CAA", "0 ISSUE ca.example.net", "0 issue \"ca.example.net\""),
            ("TLSA", " 3 1 0 AB ", "3 1 0 ab"),
            ("HTTPS", "1 Svc.Example.net. alpn=\"h2,h3\"", "1 svc.example.net alpn=h2,h3"),
            ("HTTPS", "1 .", "1 ."),
            ("RP", r"a\.b.example.com. .", r"a\.b.example.com ."),
            ("ALIAS", "A.example.", "a.example"),
            ("TYPE65400", r"\# 2 0A 00", r"\# 2 0a00"),
            ("URL", " https://a.example/ ", "https://a.example/"),
        ];
        for (rtype, written, spelling) in cases {
            assert_eq!(check(rtype, written).unwrap(), spelling, "{rtype} {written}");
        }
    }

    #[test]
    fn wrong_contents_are_refused_with_the_reason() {
        let cases = [
            ("A", "1.2.3", "not an IPv4"),
            ("A", "010.0.0.1", "not an IPv4"),
            ("AAAA", "1.2.3.4", "not an IPv6"),
            ("AAAA", "::ffff:1.2.3.4", "use an A record"),
            ("CNAME", "", "empty"),
            ("CNAME", "a b", "`b` is too much"),
            ("CNAME", "*.example.com", "wildcard"),
            ("CNAME", ".", "not a host"),
            ("MX", "mail.example.com", "preference host"),
            ("MX", "70000 mail.example.com", "0 to 65535"),
            ("SRV", "1 2 3", "priority weight port host"),
            ("TXT", "\"open", "closing quote"),
            ("TXT", "\"\\999\"", "above \\255"),
            ("TLSA", "3 1 1 ab", "is it whole"),
            ("SVCB", "1 a_b*c", "leftmost"),
            ("RRSIG", "anything", "provider manages"),
            ("CAA", "300 issue x", "CAA"),
            ("SOA", "anything", "provider manages"),
            ("LUA", "a\nb", "control"),
        ];
        for (rtype, written, reason) in cases {
            let error = check(rtype, written).unwrap_err();
            assert!(error.contains(reason), "{rtype} {written:?}: {error}");
        }
        assert!(check("TXT", &"a".repeat(9000)).is_err());
    }

    #[test]
    fn a_long_text_is_cut_into_strings_however_it_is_written() {
        let long = "a".repeat(300);
        let cut = format!("\"{}\" \"{}\"", &long[..255], &long[..45]);
        assert_eq!(check("TXT", &long).unwrap(), cut);
        assert_eq!(check("TXT", &format!("\"{long}\"")).unwrap(), cut);
        // A multi-byte character may be split between two strings, because a TXT value is a sequence of octets.
        let wide = check("TXT", &"é".repeat(200)).unwrap();
        assert_eq!(check("TXT", &wide).unwrap(), wide);
    }

    #[test]
    fn needless_escape_does_not_hide_an_invalid_host_name() {
        assert!(check("CNAME", r"\<").is_err());
        assert!(check("MX", r"10 a\060b.example").is_err());
        assert_eq!(check("CNAME", r"\w\ww.example").unwrap(), "www.example");
    }

    proptest! {
        /// The canonical form of a canonical form is itself, whatever was written.
        #[test]
        fn canonical_is_stable(
            rtype in prop::sample::select(vec!["A", "AAAA", "CNAME", "MX", "SRV", "TXT", "CAA", "TLSA", "HTTPS", "NAPTR", "URL"]),
            text in "\\PC{0,40}|[0-9a-f.: ]{1,20}|\"[ -~]{0,20}\"",
        ) {
            if let Ok(once) = check(rtype, &text) {
                prop_assert_eq!(check(rtype, &once), Ok(once.clone()));
            }
        }
    }
}
