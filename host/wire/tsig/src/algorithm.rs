//! The hash functions for signatures.

use hmac::{Hmac, KeyInit, Mac};

/// The hash function of a TSIG HMAC, as listed in RFC 8945, section 6. HMAC-MD5 is left out, because it must not be
/// used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Algorithm {
    /// HMAC-SHA1, for old servers.
    HmacSha1,
    /// HMAC-SHA224, for old servers.
    HmacSha224,
    /// HMAC-SHA256, which every server supports.
    HmacSha256,
    /// HMAC-SHA384.
    HmacSha384,
    /// HMAC-SHA512.
    HmacSha512,
}

impl Algorithm {
    /// All supported algorithms.
    pub const ALL: [Self; 5] =
        [Self::HmacSha1, Self::HmacSha224, Self::HmacSha256, Self::HmacSha384, Self::HmacSha512];

    /// The algorithm's name in DNS messages and in servers' configurations.
    pub fn name(self) -> &'static str {
        match self {
            Self::HmacSha1 => "hmac-sha1",
            Self::HmacSha224 => "hmac-sha224",
            Self::HmacSha256 => "hmac-sha256",
            Self::HmacSha384 => "hmac-sha384",
            Self::HmacSha512 => "hmac-sha512",
        }
    }

    /// Begins an HMAC.
    pub(crate) fn begin(self, key: &[u8]) -> Running {
        match self {
            Self::HmacSha1 => begin::<Hmac<sha1::Sha1>>(key),
            Self::HmacSha224 => begin::<Hmac<sha2::Sha224>>(key),
            Self::HmacSha256 => begin::<Hmac<sha2::Sha256>>(key),
            Self::HmacSha384 => begin::<Hmac<sha2::Sha384>>(key),
            Self::HmacSha512 => begin::<Hmac<sha2::Sha512>>(key),
        }
    }
}

/// An HMAC that is being computed.
pub(crate) type Running = Box<dyn Digesting + Send + Sync>;

pub(crate) trait Digesting {
    fn add(&mut self, bytes: &[u8]);
    fn finish(self: Box<Self>) -> Vec<u8>;
    /// Whether `mac` equals the complete computed MAC, compared in constant time.
    fn matches(self: Box<Self>, mac: &[u8]) -> bool;
    /// Whether `mac` is a prefix of the computed MAC, compared in constant time. This accepts a truncated MAC.
    fn begins_with(self: Box<Self>, mac: &[u8]) -> bool;
    /// The length of the complete MAC.
    fn length(&self) -> usize;
}

impl<M: Mac> Digesting for M {
    fn add(&mut self, bytes: &[u8]) {
        self.update(bytes);
    }

    fn finish(self: Box<Self>) -> Vec<u8> {
        self.finalize().into_bytes().to_vec()
    }

    fn matches(self: Box<Self>, mac: &[u8]) -> bool {
        self.verify_slice(mac).is_ok()
    }

    fn begins_with(self: Box<Self>, mac: &[u8]) -> bool {
        self.verify_truncated_left(mac).is_ok()
    }

    fn length(&self) -> usize {
        M::output_size()
    }
}

fn begin<M: Mac + KeyInit + Send + Sync + 'static>(key: &[u8]) -> Running {
    #[expect(clippy::expect_used, reason = "HMAC takes keys of any length (RFC 2104)")]
    let mac = M::new_from_slice(key).expect("any key length");
    Box::new(mac)
}
