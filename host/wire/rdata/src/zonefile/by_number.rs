//! Converts record types that zone files give by name, but that providers know only by number, to the generic form of
//! RFC 3597.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::field::Names;
use crate::{name, radix};

type Encode = fn(&[&str], &Names<'_>) -> Option<Vec<u8>>;

const TYPES: [(&str, u16, Encode); 5] = [
    ("APL", 42, |words, _| prefixes(words)),
    ("IPSECKEY", 45, ipsec_key),
    ("ZONEMD", 63, |words, _| zone_digest(words)),
    ("EUI48", 108, |words, _| identifier(words, 6)),
    ("EUI64", 109, |words, _| identifier(words, 8)),
];

/// Converts a DNS record to the generic form of RFC 3597. Returns `None` if its type needs no conversion. Otherwise
/// returns the type as `TYPE` plus its number, and the content as octets. The content is `None` if it is invalid.
pub(super) fn convert(
    rtype: &str,
    words: &[&str],
    names: &Names<'_>,
) -> Option<(String, Option<String>)> {
    let (_, code, encode) = TYPES.iter().find(|it| it.0 == rtype)?;
    let content = match words {
        ["\\#", ..] => Some(words.join(" ")),
        _ => encode(words, names).map(|data| {
            let mut text = format!("\\# {} ", data.len());
            radix::push_hex(&mut text, &data);
            text
        }),
    };
    Some((format!("TYPE{code}"), content))
}

/// Encodes the address prefixes of an APL record (RFC 3123 §4).
fn prefixes(words: &[&str]) -> Option<Vec<u8>> {
    let mut data = Vec::new();
    for word in words {
        let (negation, word) = word.strip_prefix('!').map_or((0, *word), |it| (0x80, it));
        let (family, network) = word.split_once(':')?;
        let (address, length) = network.split_once('/')?;
        let (family, mut octets) = match (family, address.parse().ok()?) {
            ("1", IpAddr::V4(address)) => (1, address.octets().to_vec()),
            ("2", IpAddr::V6(address)) => (2, address.octets().to_vec()),
            _ => return None,
        };
        let length = length.parse::<u8>().ok().filter(|it| usize::from(*it) <= 8 * octets.len())?;
        while octets.pop_if(|it| *it == 0).is_some() {}
        data.extend([0, family, length, negation | octets.len() as u8]);
        data.extend(octets);
    }
    Some(data)
}

/// Encodes an IPSECKEY record (RFC 4025 §2).
fn ipsec_key(words: &[&str], names: &Names<'_>) -> Option<Vec<u8>> {
    let [precedence, kind, algorithm, gateway, key @ ..] = words else {
        return None;
    };
    let mut data = vec![precedence.parse().ok()?, kind.parse().ok()?, algorithm.parse().ok()?];
    match data[1] {
        0 if *gateway == "." => {}
        1 => data.extend(gateway.parse::<Ipv4Addr>().ok()?.octets()),
        2 => data.extend(gateway.parse::<Ipv6Addr>().ok()?.octets()),
        3 => data.extend(name::encode(&names(gateway).ok()?)?),
        _ => return None,
    }
    if !key.is_empty() {
        data.extend(radix::from_base64(&key.concat())?);
    }
    Some(data)
}

/// Encodes a ZONEMD record (RFC 8976 §2.2).
fn zone_digest(words: &[&str]) -> Option<Vec<u8>> {
    let [serial, scheme, algorithm, digest @ ..] = words else {
        return None;
    };
    let mut data = serial.parse::<u32>().ok()?.to_be_bytes().to_vec();
    data.extend([scheme.parse::<u8>().ok()?, algorithm.parse().ok()?]);
    data.extend(radix::from_hex(&digest.concat()).filter(|it| it.len() >= 12)?);
    Some(data)
}

/// Encodes an EUI48 or EUI64 record (RFC 7043 §3.2 and §4.2).
fn identifier(words: &[&str], octets: usize) -> Option<Vec<u8>> {
    let [word] = words else { return None };
    let has_pairs = word.split('-').all(|pair| pair.len() == 2);
    radix::from_hex(&word.replace('-', "")).filter(|it| has_pairs && it.len() == octets)
}
