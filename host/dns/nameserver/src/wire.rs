//! Converts names and contents from the store to wire format.

use hickory_proto::rr::rdata::NULL;
use hickory_proto::rr::{Name, RData, RecordType as WireType};
use hickory_proto::serialize::binary::{BinDecoder, Restrict};
use portolan_dns::RecordType;
use portolan_rdata::{GENERIC, as_written, code, encode, name, types};

/// The types that the server serves: all known types, and any type that has only a number.
pub(crate) fn record_types() -> impl Iterator<Item = &'static str> {
    types().chain([GENERIC])
}

/// The numeric record type for the wire format, if the server serves this type.
pub(crate) fn wire_type(rtype: &RecordType) -> Option<WireType> {
    code(rtype.as_str()).map(WireType::from)
}

/// Parses a name as it is stored; `.` is the root.
pub(crate) fn name(text: &str) -> Result<Name, String> {
    let encoded = name::encode(text).ok_or_else(|| format!("`{text}` is not a name"))?;
    Name::from_labels(name::labels(&encoded)).map_err(|error| error.to_string())
}

/// Converts a record's content in canonical form ([`portolan_dns::canonical`]) to record data.
///
/// Record data is parsed into a typed value only if the server itself evaluates the type, if its names may be
/// compressed (RFC 3597 §4), or if people read it in a log. The data of all other types is sent as plain octets.
pub(crate) fn rdata(rtype: &RecordType, content: &str) -> Result<RData, String> {
    let data = bytes(rtype, content)?;
    let code = wire_type(rtype).ok_or_else(|| format!("{rtype} records are not served"))?;
    read(code, &data).map_err(|error| format!("`{content}`: {error}"))
}

/// Encodes a record's content in wire format.
pub(crate) fn bytes(rtype: &RecordType, content: &str) -> Result<Vec<u8>, String> {
    encode(rtype.as_str(), content, &as_written)
}

/// Parses record data from the wire format that [`bytes`] produces.
pub(crate) fn read(code: WireType, data: &[u8]) -> Result<RData, String> {
    match code {
        WireType::A
        | WireType::AAAA
        | WireType::CNAME
        | WireType::MX
        | WireType::NS
        | WireType::PTR
        | WireType::TXT => {
            let length = u16::try_from(data.len()).map_err(|error| error.to_string())?;
            let read = RData::read(&mut BinDecoder::new(data), code, Restrict::new(length));
            read.map_err(|error| error.to_string())
        }
        code => {
            let mut rdata = NULL::new();
            rdata.anything = data.to_vec();
            Ok(RData::Unknown { code, rdata })
        }
    }
}

#[cfg(test)]
mod tests {
    use hickory_proto::serialize::binary::BinEncodable;
    use portolan_dns::canonical;

    use super::*;

    fn wire(rtype: &str, written: &str) -> Result<Vec<u8>, String> {
        let known = RecordType::parse(rtype)?;
        let content = canonical(&known, written)?;
        let rdata = rdata(&known, &content)?;
        Ok(rdata.to_bytes().unwrap())
    }

    #[test]
    fn contents_are_encoded_in_wire_format() {
        let cases: [(&str, &str, &[u8]); 13] = [
            ("A", "192.0.2.1", &[192, 0, 2, 1]),
            ("AAAA", "::1", &[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1]),
            ("CNAME", "a.b.", b"\x01a\x01b\0"),
            ("NS", "_x.0/25.b", b"\x02_x\x040/25\x01b\0"),
            ("MX", "10 a.b", b"\0\x0a\x01a\x01b\0"),
            ("MX", "0 .", b"\0\0\0"),
            ("SRV", "1 2 258 a", b"\0\x01\0\x02\x01\x02\x01a\0"),
            ("TXT", "a \"b\" \\", b"\x07a \"b\" \\"),
            ("TXT", "\"a b\" \"\\200\"", b"\x03a b\x01\xc8"),
            ("TXT", "", b"\0"),
            ("CAA", "128 issue \"ca.example; x=1\"", b"\x80\x05issueca.example; x=1"),
            ("HTTPS", "1 . port=53", b"\0\x01\0\0\x03\0\x02\0\x35"),
            ("TYPE65400", "\\# 0", b""),
        ];
        for (rtype, written, expected) in cases {
            assert_eq!(wire(rtype, written).unwrap(), expected, "{rtype} {written}");
        }
    }

    #[test]
    fn unsupported_type_or_content_is_refused() {
        for (rtype, content) in [("ALIAS", "a.b"), ("URL", "a"), ("A", "a")] {
            let rtype = RecordType::parse(rtype).unwrap();
            assert!(rdata(&rtype, content).is_err(), "{rtype} {content}");
        }
        assert!(record_types().any(|name| name == "TLSA"));
        assert!(record_types().all(|name| name != "ALIAS"));
    }
}
