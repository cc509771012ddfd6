//! The limit on the decompressed size of a file.

/// The maximum decompressed size of a file: a hundred times its size, and at least 16 MiB. Real tables and lists
/// compress to a twentieth, and crafted ones to a thousandth.
pub fn max_unpacked(packed_bytes: usize) -> usize {
    packed_bytes.saturating_mul(100).max(16 << 20)
}
