//! The fields of DNS record data: parsed from text, encoded as octets, and decoded to text again. This module has the
//! fields of the common record types, and the building blocks that all fields are made of.
//!
//! A field is a pair of functions, so that a WebAssembly component that needs only the common record types contains
//! only their code.

use std::net::{Ipv4Addr, Ipv6Addr};

use crate::name;
use crate::octets::{push_string, string, take};
use crate::text::{Words, push_escaped, quote, strings, unescape};

/// The longest character-string (RFC 1035 §3.3).
const MAX_STRING: usize = 255;

/// A function that resolves a host name in a content. It returns the absolute name, or the reason why the text is not a
/// name.
pub type Names<'a> = dyn Fn(&str) -> Result<String, String> + 'a;

/// A function that parses a field from the next words, and appends its octets. Its error is worded to follow the
/// field's name.
type Encode = fn(&mut Words<'_>, &Names<'_>, &mut Vec<u8>) -> Result<(), String>;
/// A function that consumes a field's octets from the front of the record data, and appends the field's text to a
/// string; `None` if the octets are malformed. The last argument is a suffix for domain names, such as the final dot.
type Decode = fn(&mut &[u8], &mut String, &str) -> Option<()>;

/// How one field of a DNS record's data is encoded and decoded, and its size.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Field {
    pub(crate) encode: Encode,
    pub(crate) decode: Decode,
    pub(crate) size: Size,
}

/// The length of a field in a message.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Size {
    Octets(usize),
    /// A character-string, whose first octet is its length.
    String,
    /// The field is a domain name, which may end in a compression pointer to another part of the DNS message.
    Name,
    /// The field's length need not be known. Either it takes the rest of the record data, or no compressed domain name
    /// can follow it.
    Rest,
}

const fn field(encode: Encode, decode: Decode, size: Size) -> Field {
    Field { encode, decode, size }
}

pub(crate) const IPV4: Field = field(encode_ipv4, decode_ipv4, Size::Octets(4));
pub(crate) const IPV6: Field = field(encode_ipv6, decode_ipv6, Size::Octets(16));
pub(crate) const U8: Field = field(encode_u8, decode_u8, Size::Octets(1));
pub(crate) const U16: Field = field(encode_u16, decode_u16, Size::Octets(2));
pub(crate) const NAME: Field = field(encode_name, name::take, Size::Name);
/// A field of one or more character-strings, up to the end of the data.
pub(crate) const TEXTS: Field = field(encode_texts, decode_texts, Size::Rest);
/// A text field that has no length prefix and extends to the end of the data.
pub(crate) const REST: Field = field(encode_rest, decode_rest, Size::Rest);
/// A field with one word of letters and digits, prefixed with its length.
pub(crate) const TAG: Field = field(encode_tag, decode_tag, Size::String);

/// The next word, which must exist.
pub(crate) fn next<'a>(words: &mut Words<'a>) -> Result<&'a str, String> {
    words.word()?.ok_or_else(missing)
}

pub(crate) fn missing() -> String {
    "is missing".to_owned()
}

pub(crate) fn wrong(word: &str, what: &str) -> String {
    format!("`{word}` is not {what}")
}

/// Parses a decimal number from 0 to `most`.
pub(crate) fn number(word: &str, most: u32) -> Result<u32, String> {
    let digits = word.bytes().all(|byte| byte.is_ascii_digit());
    let number = word.parse().ok().filter(|number| digits && *number <= most);
    number.ok_or_else(|| wrong(word, &format!("a number from 0 to {most}")))
}

/// Inserts a number into a sorted set. This avoids `sort`, which would add some KB to a WebAssembly component.
pub(crate) fn insert(set: &mut Vec<u16>, number: u16) {
    if let Err(place) = set.binary_search(&number) {
        set.insert(place, number);
    }
}

fn encode_ipv4(words: &mut Words<'_>, _: &Names<'_>, data: &mut Vec<u8>) -> Result<(), String> {
    let word = next(words)?;
    let address: Ipv4Addr = word.parse().map_err(|_| wrong(word, "an IPv4 address"))?;
    data.extend_from_slice(&address.octets());
    Ok(())
}

fn decode_ipv4(data: &mut &[u8], text: &mut String, _: &str) -> Option<()> {
    text.push_str(&Ipv4Addr::from(take(data)?).to_string());
    Some(())
}

fn encode_ipv6(words: &mut Words<'_>, _: &Names<'_>, data: &mut Vec<u8>) -> Result<(), String> {
    let word = next(words)?;
    let address: Ipv6Addr = word.parse().map_err(|_| wrong(word, "an IPv6 address"))?;
    data.extend_from_slice(&address.octets());
    Ok(())
}

fn decode_ipv6(data: &mut &[u8], text: &mut String, _: &str) -> Option<()> {
    text.push_str(&Ipv6Addr::from(take(data)?).to_string());
    Some(())
}

fn encode_u8(words: &mut Words<'_>, _: &Names<'_>, data: &mut Vec<u8>) -> Result<(), String> {
    data.push(number(next(words)?, u8::MAX.into())? as u8);
    Ok(())
}

pub(crate) fn decode_u8(data: &mut &[u8], text: &mut String, _: &str) -> Option<()> {
    let [number] = take(data)?;
    push_number(text, number.into());
    Some(())
}

fn encode_u16(words: &mut Words<'_>, _: &Names<'_>, data: &mut Vec<u8>) -> Result<(), String> {
    let number = number(next(words)?, u16::MAX.into())? as u16;
    data.extend_from_slice(&number.to_be_bytes());
    Ok(())
}

pub(crate) fn decode_u16(data: &mut &[u8], text: &mut String, _: &str) -> Option<()> {
    push_number(text, u16::from_be_bytes(take(data)?).into());
    Some(())
}

pub(crate) fn push_number(text: &mut String, number: u32) {
    text.push_str(&number.to_string());
}

fn encode_name(words: &mut Words<'_>, names: &Names<'_>, data: &mut Vec<u8>) -> Result<(), String> {
    let word = next(words)?;
    let wire = name::encode(&names(word)?);
    data.extend(wire.ok_or_else(|| wrong(word, "a host name in A-label form"))?);
    Ok(())
}

fn encode_texts(words: &mut Words<'_>, _: &Names<'_>, data: &mut Vec<u8>) -> Result<(), String> {
    let mut next = Some(next(words)?);
    while let Some(word) = next {
        let string = unescape(word)?;
        // A text that is too long for one string becomes several; an empty text is one empty string.
        match string.as_slice() {
            [] => data.push(0),
            string => {
                for chunk in string.chunks(MAX_STRING) {
                    push_string(data, chunk)?;
                }
            }
        }
        next = words.word()?;
    }
    Ok(())
}

fn decode_texts(data: &mut &[u8], text: &mut String, _: &str) -> Option<()> {
    loop {
        text.push_str(&quote(string(data)?));
        if data.is_empty() {
            return Some(());
        }
        text.push(' ');
    }
}

fn encode_rest(words: &mut Words<'_>, _: &Names<'_>, data: &mut Vec<u8>) -> Result<(), String> {
    let text = words.remainder();
    match text.as_bytes() {
        [] => return Err(missing()),
        [b'"', ..] => data.extend(strings(text)?.concat()),
        plain => data.extend_from_slice(plain),
    }
    Ok(())
}

fn decode_rest(data: &mut &[u8], text: &mut String, _: &str) -> Option<()> {
    text.push_str(&quote(std::mem::take(data)));
    Some(())
}

fn encode_tag(words: &mut Words<'_>, _: &Names<'_>, data: &mut Vec<u8>) -> Result<(), String> {
    let word = next(words)?;
    match is_tag(word.as_bytes()) {
        true => push_string(data, word.to_ascii_lowercase().as_bytes()),
        false => Err(wrong(word, "of letters and digits alone")),
    }
}

fn decode_tag(data: &mut &[u8], text: &mut String, _: &str) -> Option<()> {
    let tag = string(data).filter(|tag| is_tag(tag))?;
    for octet in tag {
        push_escaped(text, octet.to_ascii_lowercase(), &[]);
    }
    Some(())
}

fn is_tag(tag: &[u8]) -> bool {
    !tag.is_empty() && tag.iter().all(u8::is_ascii_alphanumeric)
}
