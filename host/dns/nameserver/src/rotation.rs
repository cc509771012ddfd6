//! Rotates the addresses of an answer. Many clients use the first address, so each address takes its turn at the front.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use hickory_proto::op::Message;
use hickory_proto::rr::{RData, Record, RecordType};

/// The bytes of a record before its data, if its owner name is a compression pointer: owner, type, class, TTL and
/// length (RFC 1035 §4.1.3).
const BEFORE_DATA: usize = 12;
/// The bits that mark a name compression pointer (RFC 1035 §4.1.4).
const POINTER: u8 = 0xc0;

/// The answer records without their trailing RRSIG, and the encoded length of that RRSIG.
fn before_signature(answers: &[Record]) -> (&[Record], usize) {
    match answers.split_last().map(|(last, rest)| (&last.data, rest)) {
        Some((RData::Unknown { code: RecordType::RRSIG, rdata }, rest)) => {
            (rest, BEFORE_DATA + rdata.anything.len())
        }
        _ => (answers, 0),
    }
}

/// The number of address records at the end of these answers, not counting a trailing RRSIG. Only these are rotated,
/// not the CNAMEs before them.
pub(crate) fn addresses(answers: &[Record]) -> usize {
    let (answers, _) = before_signature(answers);
    let is_address = |it: &&Record| matches!(it.record_type(), RecordType::A | RecordType::AAAA);
    answers.iter().rev().take_while(is_address).count()
}

/// Rotates the order of the address records in an answer by a random number of positions. This is done before the
/// answer is signed.
pub(crate) fn rotate(answers: &mut [Record], dice: u64) {
    let (count, all) = (addresses(answers), answers.len());
    if count > 1 {
        answers[all - count..].rotate_left(dice as usize % count);
    }
}

/// Rotates the addresses at the end of an encoded response, without encoding it again.
pub(crate) struct Rotation {
    count: usize,
    /// The encoded length of each address record.
    length: usize,
    /// The number of bytes that follow the address records in the response, which is their RRSIG. Reordering the
    /// addresses does not invalidate it.
    after: usize,
    turn: AtomicUsize,
}

impl Rotation {
    /// Prepares to rotate the order of the address records in an encoded DNS response. `None` unless the response ends
    /// in several address records that can be swapped.
    pub(crate) fn of(message: &Message, encoded: &[u8]) -> Option<Self> {
        let count = Some(addresses(&message.answers)).filter(|count| *count > 1)?;
        let (answers, after) = before_signature(&message.answers);
        let is_v4 = answers.last()?.record_type() == RecordType::A;
        let length = BEFORE_DATA + if is_v4 { 4 } else { 16 };
        let records =
            &encoded[encoded.len().checked_sub(count * length + after)?..][..count * length];
        let mut starts = records.chunks(length).map(|record| &record[..BEFORE_DATA]);
        let are_alike = records[0] >= POINTER && starts.all(|it| it == &records[..BEFORE_DATA]);
        let are_last = message.authorities.is_empty() && message.additionals.is_empty();
        (are_alike && are_last).then(|| Self { count, length, after, turn: AtomicUsize::new(0) })
    }

    /// Rotates the address records in a copy of the encoded DNS response, so that each response begins with the next
    /// address (round robin).
    pub(crate) fn apply(&self, encoded: &mut [u8]) {
        let turn = self.turn.fetch_add(1, Relaxed) % self.count;
        let end = encoded.len() - self.after;
        encoded[end - self.count * self.length..end].rotate_left(turn * self.length);
    }
}
