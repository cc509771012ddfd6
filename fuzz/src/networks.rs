//! Line data in all of its formats.

use portolan_networks::{PackedNetworks, RankedNetworks, ReadOptions, merge};

pub(crate) const FILES: [&[u8]; 4] = [
    b"CT 192.0.2.0/24\nCU 192.0.2.128/25\n",
    "192.0.2.0|192.0.2.9|中国|广东省|深圳市|电信|CN\n2001:db8::|2001:db8::9|Japan|0|0|0|JP\n"
        .as_bytes(),
    b"apnic|*|ipv4|*|1|summary\napnic|CN|ipv4|198.18.0.0|768|20110414|allocated\n",
    b"\x89lines\0\x01\0\0\x01\x02CT\x01\x08\x82\x80\x80\x06\0\0\x01\x7f\0\x01\0",
];

/// What is read can be stored, and each range of its table is found at its first address.
pub(crate) fn read(input: &[u8]) -> bool {
    let Ok(networks) = ReadOptions::default().read(input.to_vec()) else {
        return false;
    };
    assert_eq!(PackedNetworks::parse(networks.bytes().to_vec()).as_ref(), Ok(&networks));
    let (priority, networks) = (0, &networks);
    let (table, _) = merge(&[RankedNetworks { priority, networks }]);
    assert!(table.ranges().all(|(first, line)| table.locate(first).0 == line));
    true
}
