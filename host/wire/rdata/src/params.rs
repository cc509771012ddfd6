//! The parameters of SVCB and HTTPS records (RFC 9460).

use std::net::{Ipv4Addr, Ipv6Addr};

use crate::field::{insert, number};
use crate::octets::{push_string, string, take};
use crate::radix;
use crate::text::{Words, push_escaped, quote, unescape};

const MANDATORY: u16 = 0;
const ALPN: u16 = 1;
const NO_DEFAULT_ALPN: u16 = 2;
const PORT: u16 = 3;
const IPV4_HINT: u16 = 4;
const ECH: u16 = 5;
const IPV6_HINT: u16 = 6;
const OHTTP: u16 = 8;

/// The names of the SVCB parameter keys, by their numbers (IANA). Any other key is written with its number, such as
/// `key9`.
const KEYS: [&str; 9] = [
    "mandatory",
    "alpn",
    "no-default-alpn",
    "port",
    "ipv4hint",
    "ech",
    "ipv6hint",
    "dohpath",
    "ohttp",
];
/// The key number 65535, which is reserved as invalid (RFC 9460 §14.3.2).
const INVALID: u16 = u16::MAX;

pub(crate) fn encode(words: &mut Words<'_>, data: &mut Vec<u8>) -> Result<(), String> {
    let mut params: Vec<(u16, Vec<u8>)> = Vec::new();
    while let Some(word) = words.word()? {
        let (name, written) = word.split_once('=').unwrap_or((word, ""));
        let key = key(name)?;
        let value = value(key, &unescape(written)?).map_err(|why| format!("`{word}` {why}"))?;
        match params.binary_search_by_key(&key, |(other, _)| *other) {
            Ok(_) => return Err(format!("`{name}` is given twice")),
            Err(place) => params.insert(place, (key, value)),
        }
    }
    let keys: Vec<u16> = params.iter().map(|(key, _)| *key).collect();
    if let Some((MANDATORY, mandatory)) = params.first()
        && let Some(missing) = missing(mandatory, &keys)
    {
        return Err(format!("`{}` is mandatory but missing", name(missing)));
    }
    for (key, value) in params {
        let length = u16::try_from(value.len()).map_err(|_| "is too long".to_owned())?;
        data.extend(key.to_be_bytes());
        data.extend(length.to_be_bytes());
        data.extend(value);
    }
    Ok(())
}

/// The first key that the `mandatory` parameter of an SVCB or HTTPS record lists but the record lacks (RFC 9460 §8).
fn missing(mandatory: &[u8], keys: &[u16]) -> Option<u16> {
    let mut wanted = mandatory.as_chunks::<2>().0.iter().map(|key| u16::from_be_bytes(*key));
    wanted.find(|key| *key == MANDATORY || !keys.contains(key))
}

pub(crate) fn decode(mut data: &[u8], text: &mut String) -> Option<()> {
    let mut keys: Vec<u16> = Vec::new();
    let mut mandatory: &[u8] = &[];
    while !data.is_empty() {
        let key = u16::from_be_bytes(take(&mut data)?);
        let length = u16::from_be_bytes(take(&mut data)?);
        let (value, after) = data.split_at_checked(length.into())?;
        data = after;
        if key == INVALID || keys.last().is_some_and(|last| *last >= key) {
            return None;
        }
        if key == MANDATORY {
            value.chunks(2).is_sorted_by(|one, other| one < other).then_some(())?;
            mandatory = value;
        }
        if !keys.is_empty() {
            text.push(' ');
        }
        keys.push(key);
        text.push_str(&name(key));
        let shown = show(key, value)?;
        if !shown.is_empty() {
            text.push('=');
            text.push_str(&written(key, &shown));
        }
    }
    missing(mandatory, &keys).is_none().then_some(())
}

fn key(name: &str) -> Result<u16, String> {
    let known = KEYS.iter().position(|known| known.eq_ignore_ascii_case(name));
    if let Some(known) = known {
        return Ok(known as u16);
    }
    let digits = name.strip_prefix("key").ok_or_else(|| {
        format!("`{name}` is not known: write alpn, port, ipv4hint, … or key and its number")
    })?;
    number(digits, u32::from(INVALID) - 1).map(|key| key as u16)
}

fn name(key: u16) -> String {
    match KEYS.get(usize::from(key)) {
        Some(name) => (*name).to_owned(),
        None => format!("key{key}"),
    }
}

/// Encodes the value of an SVCB parameter. An error is worded to follow the parameter's name.
fn value(of: u16, written: &[u8]) -> Result<Vec<u8>, String> {
    let text = || std::str::from_utf8(written).map_err(|_| "is not text".to_owned());
    let mut octets = Vec::new();
    match of {
        MANDATORY => {
            let mut keys = Vec::new();
            for name in text()?.split(',') {
                insert(&mut keys, key(name)?);
            }
            octets.extend(keys.into_iter().flat_map(u16::to_be_bytes));
        }
        ALPN => {
            for protocol in list(written) {
                if protocol.is_empty() {
                    return Err("names a protocol without a name".to_owned());
                }
                push_string(&mut octets, &protocol)?;
            }
        }
        PORT => octets.extend((number(text()?, u16::MAX.into())? as u16).to_be_bytes()),
        IPV4_HINT => {
            for address in text()?.split(',') {
                let address: Ipv4Addr = address.parse().map_err(|_| "has no IPv4 address")?;
                octets.extend(address.octets());
            }
        }
        IPV6_HINT => {
            for address in text()?.split(',') {
                let address: Ipv6Addr = address.parse().map_err(|_| "has no IPv6 address")?;
                octets.extend(address.octets());
            }
        }
        ECH => {
            octets = radix::from_base64(text()?).ok_or("is not in base 64")?;
            if octets.is_empty() {
                return Err("has no value".to_owned());
            }
        }
        NO_DEFAULT_ALPN | OHTTP if !written.is_empty() => return Err("takes no value".to_owned()),
        _ => octets.extend_from_slice(written),
    }
    Ok(octets)
}

/// Splits a comma-separated list. A comma or a backslash within an item is escaped with a backslash (RFC 9460, appendix
/// A.1).
fn list(written: &[u8]) -> Vec<Vec<u8>> {
    let mut items = vec![Vec::new()];
    let mut rest = written;
    loop {
        let (octet, after) = match rest {
            [] => return items,
            [b',', after @ ..] => {
                items.push(Vec::new());
                rest = after;
                continue;
            }
            [b'\\', octet, after @ ..] | [octet, after @ ..] => (*octet, after),
        };
        if let Some(item) = items.last_mut() {
            item.push(octet);
        }
        rest = after;
    }
}

/// Decodes the value of an SVCB parameter to text, before it is escaped as a string; `None` if it is malformed.
fn show(key: u16, mut value: &[u8]) -> Option<Vec<u8>> {
    let mut items: Vec<Vec<u8>> = Vec::new();
    while !value.is_empty() {
        items.push(match key {
            MANDATORY => name(u16::from_be_bytes(take(&mut value)?)).into_bytes(),
            ALPN => {
                let protocol = string(&mut value).filter(|protocol| !protocol.is_empty())?;
                let mut item = Vec::new();
                for octet in protocol {
                    if b",\\".contains(octet) {
                        item.push(b'\\');
                    }
                    item.push(*octet);
                }
                item
            }
            PORT => u16::from_be_bytes(take(&mut value)?).to_string().into_bytes(),
            IPV4_HINT => Ipv4Addr::from(take(&mut value)?).to_string().into_bytes(),
            IPV6_HINT => Ipv6Addr::from(take(&mut value)?).to_string().into_bytes(),
            ECH => {
                let mut text = String::new();
                radix::push_base64(&mut text, std::mem::take(&mut value));
                text.into_bytes()
            }
            NO_DEFAULT_ALPN | OHTTP => return None,
            _ => std::mem::take(&mut value).to_vec(),
        });
    }
    let has_one = matches!(key, MANDATORY | ALPN | PORT | IPV4_HINT | IPV6_HINT | ECH);
    let fits = match items.len() {
        0 => !has_one,
        1 => true,
        _ => key != PORT,
    };
    fits.then(|| items.join(&b','))
}

/// Formats the value of an SVCB parameter. Base 64 and free text are always quoted, as PowerDNS requires; a list or a
/// number only if necessary.
fn written(key: u16, value: &[u8]) -> String {
    let plain = |octet: &u8| octet.is_ascii_graphic() && !b"\"();".contains(octet);
    let listed = matches!(key, MANDATORY | ALPN | PORT | IPV4_HINT | IPV6_HINT);
    if !listed || !value.iter().all(plain) {
        return quote(value);
    }
    let mut text = String::new();
    for octet in value {
        push_escaped(&mut text, *octet, b"\\");
    }
    text
}
