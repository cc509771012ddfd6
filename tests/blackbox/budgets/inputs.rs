//! The inputs that grow most when they are read.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use portolan_tests::Rng;
use portolan_zone_files::tables::fixtures::xlsx_with_part;

use super::MIB;

/// `item` again and again between `before` and `after`, for about so many MiB.
pub(super) fn repeated(before: &str, item: &str, after: &str, mebibytes: usize) -> Vec<u8> {
    [before, &item.repeat(mebibytes * MIB / item.len()), after].concat().into()
}

/// The JSON that takes most memory for its size, just below 4 MiB.
pub(super) fn nested_objects() -> Vec<u8> {
    let item = format!("{}0{},", r#"{"":"#.repeat(100), "}".repeat(100));
    format!(r#"{{"a":[{}0]}}"#, item.repeat(4 * MIB / item.len() - 1)).into()
}

/// gzip whose members each unpack to a MiB of `item`.
pub(super) fn gzip(item: &str, mebibytes: usize) -> Vec<u8> {
    let mut member = GzEncoder::new(Vec::new(), Compression::best());
    member.write_all(&repeated("", item, "", 1)).unwrap();
    member.finish().unwrap().repeat(mebibytes)
}

/// An xlsx with so many MiB of empty shared strings. `noise` bytes that do not shrink make it look ordinary.
pub(super) fn empty_strings(mebibytes: usize, noise: usize) -> Vec<u8> {
    let mut rng = Rng::new(1);
    let noise = String::from_iter((0..noise).map(|_| char::from(b'a' + rng.below(26) as u8)));
    let strings = repeated(&format!("<sst><!--{noise}-->"), "<si/>", "</sst>", mebibytes);
    xlsx_with_part("xl/sharedStrings.xml", &strings)
}
