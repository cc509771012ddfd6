//! Compact denial of existence (RFC 9824): one NSEC record at the requested name, which covers no other name. The
//! server need not know the neighbouring names in the zone, and does not reveal them.

use std::collections::BTreeMap;

use hickory_proto::rr::{Name, RData, RecordType};

use crate::key::name_on_wire;
use crate::zone_keys::opaque;

/// The type that marks a name that does not exist (RFC 9824 §2).
pub const NXNAME: RecordType = RecordType::Unknown(128);

const LONGEST_NAME: usize = 255;
const LONGEST_LABEL: usize = 63;

/// The range of names that an NSEC record covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Denied {
    /// The NSEC record is for an ordinary name, not a delegation. Its "next name" field is the name's immediate
    /// successor in DNS order. So it denies the existence of no other name.
    Name,
    /// The name is a delegation. The names below it belong to another zone, so the NSEC record's next name skips all of
    /// them (RFC 9824 §3.4).
    Delegation,
}

/// The data of the NSEC record that says that `name`, in the zone `origin`, has only these types.
pub fn nsec(name: &Name, origin: &Name, denied: Denied, types: &[RecordType]) -> RData {
    let next = successor(name, origin.iter().count(), denied);
    let mut data = name_on_wire(next.iter().map(Vec::as_slice));
    let mut windows = BTreeMap::<u8, Vec<u8>>::new();
    for rtype in types.iter().chain(&[RecordType::RRSIG, RecordType::NSEC]) {
        let [window, bit] = u16::from(*rtype).to_be_bytes();
        let (bitmap, at) = (windows.entry(window).or_default(), usize::from(bit / 8));
        bitmap.resize(bitmap.len().max(at + 1), 0);
        bitmap[at] |= 0x80 >> (bit % 8);
    }
    for (window, bitmap) in windows {
        // A window block of the NSEC type bitmap has at most 32 octets (RFC 4034 §4.1.2).
        data.extend([window, bitmap.len() as u8]);
        data.extend(bitmap);
    }
    opaque(RecordType::NSEC, data)
}

/// Returns the labels of the name that directly follows `name` in canonical DNS order (RFC 4471 §3.1.2). The last
/// possible name wraps around to the zone's apex. `of_origin` is the number of labels in the apex name.
fn successor(name: &Name, of_origin: usize, denied: Denied) -> Vec<Vec<u8>> {
    let mut labels: Vec<Vec<u8>> = name.iter().map(<[u8]>::to_ascii_lowercase).collect();
    let length = |labels: &[Vec<u8>]| labels.iter().map(|it| it.len() + 1).sum::<usize>() + 1;
    if denied == Denied::Name && length(&labels) + 2 <= LONGEST_NAME {
        labels.insert(0, vec![0]);
        return labels;
    }
    while labels.len() > of_origin {
        let has_room = length(&labels) < LONGEST_NAME;
        let label = &mut labels[0];
        if has_room && label.len() < LONGEST_LABEL {
            label.push(0);
            break;
        }
        while label.pop_if(|last| *last == u8::MAX).is_some() {}
        if let Some(last) = label.last_mut() {
            // Increment the label's last byte. Jump from `@` to `[`, over `A` to `Z`, because canonical order sorts
            // upper-case letters as lower-case.
            *last = if *last == b'@' { b'[' } else { *last + 1 };
            break;
        }
        labels.remove(0);
    }
    labels
}

#[cfg(test)]
mod tests {
    use hickory_proto::serialize::binary::BinEncodable as _;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    #[test]
    fn nsec_encodes_the_next_name_and_the_type_bitmap() {
        let [name, origin] = ["A.b.", "b."].map(|it| Name::from_ascii(it).unwrap());
        let data = |denied, types: &[_]| nsec(&name, &origin, denied, types).to_bytes().unwrap();
        assert_eq!(
            data(Denied::Name, &[RecordType::CAA, RecordType::A]),
            b"\x01\0\x01a\x01b\0\0\x06\x40\0\0\0\0\x03\x01\x01\x40"
        );
        assert_eq!(
            data(Denied::Delegation, &[RecordType::NS]),
            b"\x02a\0\x01b\0\0\x06\x20\0\0\0\0\x03"
        );
    }

    proptest! {
        /// The generated domain names are 251 to 255 octets long, and their first labels are at or just below the limit
        /// of 63 octets.
        #[test]
        fn even_the_longest_names_have_a_valid_successor(
            octet in select(vec![0, b'@', b'Z', b'z', 0xfe, 0xff]),
            first in 62..=63_usize,
            second in 56..=59_usize,
            denied in select(vec![Denied::Name, Denied::Delegation]),
        ) {
            let labels = [vec![octet; first], vec![octet; second], vec![b'a'; 63], vec![b'a'; 63], vec![b'b']];
            let name = Name::from_labels(labels).unwrap();
            let next = Name::from_labels(successor(&name, 1, denied)).unwrap();
            prop_assert!(name < next);
            prop_assert!(denied == Denied::Name || !name.zone_of(&next));
        }
    }
}
