//! Zone files (RFC 1035), which every DNS server and tool reads.

mod marks;
mod read;
mod vendors;
mod write;

pub(crate) use self::read::{read_entries, read_zone_file};
pub use self::write::write_zone_file;
