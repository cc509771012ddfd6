//! How far a packed file may unpack.

/// A hundred times its size, and at least 16 MiB. Real tables and lists shrink to a twentieth, and made-up ones to a
/// thousandth.
pub fn max_unpacked(packed_bytes: usize) -> usize {
    packed_bytes.saturating_mul(100).max(16 << 20)
}
