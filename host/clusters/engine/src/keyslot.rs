//! Computes the hash slot of a key, and makes up keys that hash to a given slot.

use std::ops::RangeInclusive;

use crate::names::NodeId;
use crate::slots::SLOTS;

/// The slot of a key: the CRC16 (XMODEM) of the part between its first `{` and the next `}`, or of the whole
/// key if there is no such part.
pub fn hash_slot(key: &str) -> u16 {
    slot_of(key.as_bytes())
}

/// [`hash_slot`] for a key that need not be text.
pub fn slot_of(key: &[u8]) -> u16 {
    let rest = memchr::memchr(b'{', key).map(|open| &key[open + 1..]);
    let tag = rest.and_then(|rest| Some(&rest[..memchr::memchr(b'}', rest)?]));
    crc16(tag.filter(|tag| !tag.is_empty()).unwrap_or(key)) % SLOTS
}

/// A key of this slot that no application uses.
pub(crate) fn key_in(slot: u16) -> String {
    key_among(slot % SLOTS..=slot % SLOTS)
}

/// A random key that no application uses and that hashes to one of `slots`. The key's hash tag is found by trial, which
/// is faster for a wide range.
pub(crate) fn key_among(slots: RangeInclusive<u16>) -> String {
    format!("{{{}}}portolan-{}", tag_of(slots), NodeId::random())
}

/// Finds the smallest number that maps to one of `slots` when it is used as a key's hash tag (`{…}`).
pub(crate) fn tag_of(slots: RangeInclusive<u16>) -> String {
    let mut tags = (0_u32..).map(|number| number.to_string());
    // The search always succeeds, because the hashes of "0", "1", "2" and so on spread evenly over all slots.
    tags.find(|tag| slots.contains(&hash_slot(tag))).unwrap_or_default()
}

fn crc16(bytes: &[u8]) -> u16 {
    const POLYNOMIAL: u16 = 0x1021;
    let shift = |crc: u16| (crc << 1) ^ if crc & 0x8000 == 0 { 0 } else { POLYNOMIAL };
    bytes
        .iter()
        .fold(0, |crc, byte| (0..8).fold(crc ^ (u16::from(*byte) << 8), |crc, _| shift(crc)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_have_the_slots_that_servers_give_them() {
        // The check value of CRC16/XMODEM, and examples from the Redis cluster specification.
        assert_eq!(crc16(b"123456789"), 0x31c3);
        assert_eq!(hash_slot("foo"), 12_182);
        assert_eq!(hash_slot("{user1000}.following"), hash_slot("user1000"));
        assert_eq!(hash_slot("foo{}{bar}"), crc16(b"foo{}{bar}") % SLOTS);
        assert_eq!(hash_slot("foo{{bar}}zap"), hash_slot("{bar"));
    }

    #[test]
    fn every_slot_has_a_key() {
        for slot in [0, 1, 5_061, SLOTS - 1] {
            assert_eq!(hash_slot(&key_in(slot)), slot);
        }
        assert_ne!(key_in(7), key_in(7));
    }
}
