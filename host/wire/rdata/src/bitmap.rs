//! Type bitmaps: the encoding of a set of record types (RFC 4034 §4.1.2).

use crate::field::{insert, wrong};
use crate::text::Words;
use crate::types;

/// The length in octets of a full bitmap window, which covers 256 types.
const WINDOW: usize = 32;

pub(crate) fn encode(words: &mut Words<'_>, data: &mut Vec<u8>) -> Result<(), String> {
    let mut codes = Vec::new();
    while let Some(word) = words.word()? {
        let upper = word.to_ascii_uppercase();
        let name = types::one_name(&upper);
        let code = types::number_in_sets(&name);
        insert(&mut codes, code.ok_or_else(|| wrong(word, "known"))?);
    }
    for window in codes.chunk_by(|one, other| one >> 8 == other >> 8) {
        let mut bits: Vec<u8> = Vec::with_capacity(WINDOW);
        for code in window {
            let octet = usize::from(code % 256 / 8);
            bits.resize(octet + 1, 0);
            bits[octet] |= 0x80 >> (code % 8);
        }
        data.extend([(window[0] >> 8) as u8, bits.len() as u8]);
        data.extend(bits);
    }
    Ok(())
}

pub(crate) fn decode(mut data: &[u8], text: &mut String) -> Option<()> {
    let mut last = None;
    let mut first = true;
    while let [window, length, after @ ..] = data {
        let (bits, after) = after.split_at_checked(usize::from(*length))?;
        let fits = (1..=WINDOW).contains(&bits.len()) && bits.last() != Some(&0);
        if !fits || last.is_some_and(|last| last >= window) {
            return None;
        }
        last = Some(window);
        for (octet, byte) in bits.iter().enumerate() {
            for bit in (0..8).filter(|bit| byte & (0x80 >> bit) != 0) {
                let code = u16::from(*window) << 8 | (octet * 8 + bit) as u16;
                if !std::mem::take(&mut first) {
                    text.push(' ');
                }
                text.push_str(&types::name_in_sets(code)?);
            }
        }
        data = after;
    }
    data.is_empty().then_some(())
}
