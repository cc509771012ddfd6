//! Encodes and decodes the record data fields that only the less common DNS record types have.

use crate::field::{Field, Size, decode_u8, decode_u16, missing, next, number, push_number, wrong};
use crate::octets::{push_string, string, take};
use crate::text::{Words, quote, unescape};
use crate::{bitmap, location, params, radix};

pub(crate) const U32: Field = Field {
    encode: |words, _, data| {
        data.extend(number(next(words)?, u32::MAX)?.to_be_bytes());
        Ok(())
    },
    decode: |data, text, _| {
        push_number(text, u32::from_be_bytes(take(data)?));
        Some(())
    },
    size: Size::Octets(4),
};
/// A record field that holds one DNS character-string.
pub(crate) const TEXT: Field = Field {
    encode: |words, _, data| push_string(data, &unescape(next(words)?)?),
    decode: |data, text, _| {
        text.push_str(&quote(string(data)?));
        Some(())
    },
    size: Size::String,
};
/// A field of hexadecimal digits, up to the end of the data.
pub(crate) const HEX: Field = Field {
    encode: |words, _, data| long(words, radix::from_hex, "pairs of hexadecimal digits", data),
    decode: |data, text, _| {
        let octets = std::mem::take(data);
        radix::push_hex(text, octets);
        (!octets.is_empty()).then_some(())
    },
    size: Size::Rest,
};
/// A field in base 64, up to the end of the data.
pub(crate) const BASE64: Field = Field {
    encode: |words, _, data| long(words, radix::from_base64, "in base 64", data),
    decode: |data, text, _| {
        let octets = std::mem::take(data);
        radix::push_base64(text, octets);
        (!octets.is_empty()).then_some(())
    },
    size: Size::Rest,
};
/// An algorithm number of DNSSEC, which people also write as a name.
pub(crate) const ALGORITHM: Field = Field {
    encode: |words, _, data| {
        data.push(named(next(words)?, &ALGORITHMS, u8::MAX.into())? as u8);
        Ok(())
    },
    decode: decode_u8,
    size: Size::Octets(1),
};
/// A certificate type, which people also write as a name.
pub(crate) const CERTIFICATE_TYPE: Field = Field {
    encode: |words, _, data| {
        let kind = named(next(words)?, &CERTIFICATE_TYPES, u16::MAX.into())? as u16;
        data.extend(kind.to_be_bytes());
        Ok(())
    },
    decode: decode_u16,
    size: Size::Octets(2),
};
/// A field with a bitmap of record types.
pub(crate) const TYPES: Field = Field {
    encode: |words, _, data| bitmap::encode(words, data),
    decode: |data, text, _| bitmap::decode(std::mem::take(data), text),
    size: Size::Rest,
};
/// A field with the parameters of an SVCB or HTTPS record.
pub(crate) const PARAMS: Field = Field {
    encode: |words, _, data| params::encode(words, data),
    decode: |data, text, _| params::decode(std::mem::take(data), text),
    size: Size::Rest,
};
/// The only field of a LOC record: latitude, longitude, altitude, size and two precisions.
pub(crate) const LOCATION: Field = Field {
    encode: |words, _, data| location::encode(words, data),
    decode: |data, text, _| location::decode(take(data)?, text),
    size: Size::Rest,
};

/// The names of DNSSEC algorithms with their numbers (IANA, DNS security algorithm numbers).
const ALGORITHMS: [(&str, u32); 14] = [
    ("RSAMD5", 1),
    ("DH", 2),
    ("DSA", 3),
    ("RSASHA1", 5),
    ("NSEC3DSA", 6),
    ("NSEC3RSASHA1", 7),
    ("RSASHA256", 8),
    ("RSASHA512", 10),
    ("ECDSAP256SHA256", 13),
    ("ECDSAP384SHA384", 14),
    ("ED25519", 15),
    ("ED448", 16),
    ("PRIVATEDNS", 253),
    ("PRIVATEOID", 254),
];
/// The names of the certificate types of CERT records with their numbers (RFC 4398 §2.1).
const CERTIFICATE_TYPES: [(&str, u32); 10] = [
    ("PKIX", 1),
    ("SPKI", 2),
    ("PGP", 3),
    ("IPKIX", 4),
    ("ISPKI", 5),
    ("IPGP", 6),
    ("ACPKIX", 7),
    ("IACPKIX", 8),
    ("URI", 253),
    ("OID", 254),
];

fn named(word: &str, names: &[(&str, u32)], most: u32) -> Result<u32, String> {
    let mut known = names.iter();
    match known.find(|(name, _)| name.eq_ignore_ascii_case(word)) {
        Some((_, number)) => Ok(*number),
        None => number(word, most),
    }
}

/// Decodes all remaining words of a DNS record's content with `read`. A lone `0` becomes one zero octet. People write
/// that in a CDS or CDNSKEY record, as RFC 8078 §4 originally said. It asks the parent zone to delete the zone's DNSSEC
/// keys.
fn long(
    words: &mut Words<'_>,
    read: fn(&str) -> Option<Vec<u8>>,
    form: &str,
    data: &mut Vec<u8>,
) -> Result<(), String> {
    match words.remainder() {
        "" => return Err(missing()),
        "0" => data.push(0),
        text => data.extend(read(text).ok_or_else(|| wrong(text, form))?),
    }
    Ok(())
}
