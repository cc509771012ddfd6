//! Record types, their numbers, and the fields of their contents.

use std::borrow::Cow;

use crate::field::{Field, IPV4, IPV6, NAME, REST, TAG, TEXTS, U8, U16};
use crate::rare::{ALGORITHM, BASE64, CERTIFICATE_TYPE, HEX, LOCATION, PARAMS, TEXT, TYPES, U32};

/// A record type whose contents this crate can parse.
#[derive(Debug)]
pub(crate) struct Rtype {
    pub(crate) name: &'static str,
    /// The type's number (IANA, DNS parameters); 0 if it never appears in DNS messages.
    pub(crate) code: u16,
    pub(crate) fields: &'static [Field],
    /// The syntax of the type's content for error messages, with one word per field.
    pub(crate) shape: &'static str,
}

const fn rtype(
    name: &'static str,
    code: u16,
    fields: &'static [Field],
    shape: &'static str,
) -> Rtype {
    Rtype { name, code, fields, shape }
}

/// The types that all providers have.
pub(crate) const COMMON: &[Rtype] = &[
    rtype("A", 1, &[IPV4], "address"),
    rtype("AAAA", 28, &[IPV6], "address"),
    rtype("CAA", 257, &[U8, TAG, REST], "flags tag value"),
    rtype("CNAME", 5, &[NAME], "host"),
    rtype("MX", 15, &[U16, NAME], "preference host"),
    rtype("NS", 2, &[NAME], "host"),
    rtype("PTR", 12, &[NAME], "host"),
    rtype("SRV", 33, &[U16, U16, U16, NAME], "priority weight port host"),
    rtype("TXT", 16, &[TEXTS], "text"),
];

const KEY: &[Field] = &[U16, U8, ALGORITHM, BASE64];
const KEY_SHAPE: &str = "flags protocol algorithm key";
const DIGEST: &[Field] = &[U16, ALGORITHM, U8, HEX];
const DIGEST_SHAPE: &str = "key-tag algorithm digest-type digest";
const CERTIFICATE: &[Field] = &[U8, U8, U8, HEX];
const CERTIFICATE_SHAPE: &str = "usage selector matching-type data";
const SERVICE: &[Field] = &[U16, NAME, PARAMS];
const SERVICE_SHAPE: &str = "priority target parameter=value";

/// The known record types that are not common to all providers.
const RARE: &[Rtype] = &[
    rtype("AFSDB", 18, &[U16, NAME], "subtype host"),
    // ALIAS has no type number: the provider answers with the addresses of the name in the record.
    rtype("ALIAS", 0, &[NAME], "host"),
    rtype("CDNSKEY", 60, KEY, KEY_SHAPE),
    rtype("CDS", 59, DIGEST, DIGEST_SHAPE),
    rtype(
        "CERT",
        37,
        &[CERTIFICATE_TYPE, U16, ALGORITHM, BASE64],
        "type key-tag algorithm certificate",
    ),
    rtype("CSYNC", 62, &[U32, U16, TYPES], "serial flags type"),
    rtype("DHCID", 49, &[BASE64], "identity"),
    rtype("DNAME", 39, &[NAME], "host"),
    rtype("DNSKEY", 48, KEY, KEY_SHAPE),
    rtype("DS", 43, DIGEST, DIGEST_SHAPE),
    rtype("HINFO", 13, &[TEXT, TEXT], "cpu system"),
    rtype("HTTPS", 65, SERVICE, SERVICE_SHAPE),
    rtype("KX", 36, &[U16, NAME], "preference host"),
    rtype("LOC", 29, &[LOCATION], "latitude longitude altitude size precisions"),
    rtype(
        "NAPTR",
        35,
        &[U16, U16, TEXT, TEXT, TEXT, NAME],
        "order preference flags services regexp replacement",
    ),
    rtype("OPENPGPKEY", 61, &[BASE64], "key"),
    rtype("RP", 17, &[NAME, NAME], "mailbox texts"),
    rtype("SMIMEA", 53, CERTIFICATE, CERTIFICATE_SHAPE),
    rtype("SPF", 99, &[TEXTS], "text"),
    rtype("SSHFP", 44, &[U8, U8, HEX], "algorithm type fingerprint"),
    rtype("SVCB", 64, SERVICE, SERVICE_SHAPE),
    rtype("TLSA", 52, CERTIFICATE, CERTIFICATE_SHAPE),
    rtype("URI", 256, &[U16, U16, REST], "priority weight uri"),
];

/// The record types that servers generate, and that users never write.
const MADE_BY_SERVERS: [(&str, u16); 5] =
    [("SOA", 6), ("RRSIG", 46), ("NSEC", 47), ("NSEC3", 50), ("NSEC3PARAM", 51)];

/// A provider lists this as a type if it also accepts types by number: `TYPE65400`, with contents as
/// `\# 1 00` (RFC 3597).
pub const GENERIC: &str = "TYPE";

pub(crate) fn known(name: &str) -> Option<&'static Rtype> {
    all().find(|rtype| rtype.name == name)
}

fn all() -> impl Iterator<Item = &'static Rtype> {
    COMMON.iter().chain(RARE)
}

/// The names of all known types that appear in messages.
pub fn types() -> impl Iterator<Item = &'static str> {
    all().filter(|rtype| rtype.code != 0).map(|rtype| rtype.name)
}

/// The number of a record type, if it is one that users can write.
pub fn code(name: &str) -> Option<u16> {
    match known(name) {
        Some(rtype) => Some(rtype.code).filter(|code| *code != 0),
        None => number(name).filter(|code| is_data(*code)),
    }
}

/// The name of a record type by its number, such as `TYPE65400` if it has no name here. `None` if users cannot write
/// records of this type.
pub fn name_of(code: u16) -> Option<Cow<'static, str>> {
    if !is_data(code) {
        return None;
    }
    let known = all().find(|rtype| rtype.code == code);
    Some(match known {
        Some(rtype) => Cow::Borrowed(rtype.name),
        None => Cow::Owned(format!("{GENERIC}{code}")),
    })
}

/// The canonical name of a type, in upper case: `TYPE52` is `TLSA`, and `ANAME` is another name for
/// `ALIAS`.
pub fn one_name(name: &str) -> Cow<'_, str> {
    let Some(code) = number(name) else {
        return Cow::Borrowed(if name == "ANAME" { "ALIAS" } else { name });
    };
    name_in_sets(code).unwrap_or_else(|| Cow::Owned(format!("{GENERIC}{code}")))
}

/// The type number to use in a type bitmap (as in NSEC records) for the record type `name`. It also knows the types
/// that only servers generate, because a bitmap may list them.
pub(crate) fn number_in_sets(name: &str) -> Option<u16> {
    let made = MADE_BY_SERVERS.iter().find(|(made, _)| *made == name);
    made.map(|(_, code)| *code).or_else(|| code(name))
}

/// The name of a record type in a type bitmap, by its number. This includes types that servers generate.
pub(crate) fn name_in_sets(code: u16) -> Option<Cow<'static, str>> {
    let made = MADE_BY_SERVERS.iter().find(|(_, made)| *made == code);
    made.map(|(name, _)| Cow::Borrowed(*name)).or_else(|| name_of(code))
}

/// Whether servers generate the records of this type, so that users never write them.
pub fn is_made_by_servers(name: &str) -> bool {
    MADE_BY_SERVERS.iter().any(|(made, _)| *made == name)
}

/// Whether this crate can handle contents of this type: it knows the syntax, or the type is given by number and written
/// as octets.
pub fn is_known(name: &str) -> bool {
    known(name).is_some() || code(name).is_some()
}

/// Whether a record type's name has the generic form with a number, such as `TYPE65400`.
pub fn is_generic(name: &str) -> bool {
    number(name).is_some()
}

fn number(name: &str) -> Option<u16> {
    let digits = name.strip_prefix(GENERIC)?;
    let all = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    all.then(|| digits.parse().ok())?
}

/// Whether a type number is for ordinary data: neither a meta-type or query type (RFC 6895 §3.1), nor a type that
/// servers generate.
fn is_data(code: u16) -> bool {
    const OPT: u16 = 41;
    let of_messages = code == 0 || code == OPT || (128..=255).contains(&code);
    !of_messages && MADE_BY_SERVERS.iter().all(|(_, made)| *made != code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_type_is_listed_once_with_a_word_for_each_field() {
        let mut names: Vec<&str> = all().map(|rtype| rtype.name).collect();
        names.sort_unstable();
        assert!(names.is_sorted_by(|one, other| one < other), "{names:?}");
        for rtype in all().filter(|rtype| rtype.name != "LOC") {
            let words = rtype.shape.split(' ').count();
            assert_eq!(words, rtype.fields.len(), "{}", rtype.name);
        }
    }

    #[test]
    fn types_have_one_name_and_one_number() {
        for (name, one, number) in [
            ("TYPE52", "TLSA", Some(52)),
            ("TYPE065", "HTTPS", Some(65)),
            ("TYPE65400", "TYPE65400", Some(65400)),
            ("ANAME", "ALIAS", None),
            ("MX", "MX", Some(15)),
            ("TYPE6", "SOA", None),
            ("TYPE255", "TYPE255", None),
            ("TYPE41", "TYPE41", None),
            ("TYPE70000", "TYPE70000", None),
            ("TYPE", "TYPE", None),
            ("LUA", "LUA", None),
        ] {
            assert_eq!(one_name(name), one);
            assert_eq!(code(one), number, "{name}");
        }
        assert_eq!(name_of(44).as_deref(), Some("SSHFP"));
        assert_eq!(name_of(65534).as_deref(), Some("TYPE65534"));
        assert_eq!((name_of(6), name_of(0), name_of(250)), (None, None, None));
        assert!(is_generic("TYPE1") && !is_generic("TYPE") && !is_generic("TLSA"));
    }
}
