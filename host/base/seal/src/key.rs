//! The cluster key. It seals (encrypts and authenticates) secrets in the store, and signs messages that members
//! exchange outside of the group's own connections.
//!
//! Every member holds the cluster key in the file `cluster.key` (mode 0600). The key is generated when the group is
//! founded, and handed to members that join. A copy of a member's store without this file reveals no secret.
//!
//! During a rotation, members hold several keys. The first one seals and signs, and any of them can open and verify.
//! `portolan-keyring` decides which keys the members hold.

use std::fmt;
use std::sync::Arc;

use chacha20poly1305::XChaCha20Poly1305;
use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use hmac::{Hmac, Mac};
use parking_lot::RwLock;
use sha2::Sha256;
use zeroize::Zeroizing;

use crate::key_id::KeyId;

const KEY_BYTES: usize = 32;
const NONCE_BYTES: usize = 24;
/// The version of the sealed format, which is the first byte of a sealed value. The id of its key follows.
const VERSION: u8 = 2;
/// The version number of the older format of sealed (encrypted) values, which does not include the id of the encryption
/// key.
const NAMELESS: u8 = 1;
/// The HMAC label from which the signing key is derived. A separate key is derived so that the same key is not used for
/// both encryption and signing.
const SIGNING: &[u8] = b"portolan signatures, version 1";
/// The HMAC label from which a key's id is derived.
const NAMING: &[u8] = b"portolan key ids, version 1";

/// The group's key, or its keys during a rotation. Clones share the keys, so all see a rotation at once. The `Debug`
/// output does not show them.
#[derive(Clone)]
pub struct ClusterKey(Arc<RwLock<KeyRing>>);

/// The error for an encrypted value that cannot be decrypted: the key is wrong, the context (associated data) is wrong,
/// or the bytes were modified.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a sealed secret does not open with this member's cluster.key: it was sealed with another key, or \
     changed since; set the secret again"
)]
pub struct SealError;

impl ClusterKey {
    /// Generates a random key.
    pub fn random() -> Self {
        let first = SealingKey::new(Zeroizing::new(rand::random()));
        let others = Vec::new();
        Self::of(KeyRing { first, others })
    }

    fn of(ring: KeyRing) -> Self {
        Self(Arc::new(RwLock::new(ring)))
    }

    /// Reads concatenated keys of 32 bytes each. Returns `None` if the length is wrong.
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let keys = bytes.chunks(KEY_BYTES).map(|key| {
            let key: [u8; KEY_BYTES] = key.try_into().ok()?;
            Some(SealingKey::new(Zeroizing::new(key)))
        });
        KeyRing::new(keys.collect::<Option<Vec<SealingKey>>>()?).map(Self::of)
    }

    /// The bytes of all keys, concatenated.
    pub fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        let ring = self.0.read();
        let keys: Vec<&[u8]> = ring.iter().map(|key| key.bytes.as_slice()).collect();
        Zeroizing::new(keys.concat())
    }

    /// Parses the format of the file `cluster.key`: one key per line, as 64 hexadecimal digits.
    pub fn from_text(text: &str) -> Option<Self> {
        let keys = text.trim().lines().map(|line| {
            let mut key = Zeroizing::new([0; KEY_BYTES]);
            hex::decode_to_slice(line.trim(), key.as_mut()).ok()?;
            Some(SealingKey::new(key))
        });
        KeyRing::new(keys.collect::<Option<Vec<SealingKey>>>()?).map(Self::of)
    }

    /// Writes the keys in the format that [`ClusterKey::from_text`] reads.
    pub fn to_text(&self) -> Zeroizing<String> {
        let ring = self.0.read();
        let line = 2 * KEY_BYTES + 1;
        // Allocate the full size at once: a string that grows would leave copies of the keys in freed memory.
        let mut text = Zeroizing::new(String::with_capacity(line * ring.iter().count()));
        for key in ring.iter() {
            let digits = Zeroizing::new(hex::encode(key.bytes.as_slice()));
            text.push_str(&digits);
            text.push('\n');
        }
        text
    }

    /// The ids of the keys. The first one seals and signs.
    pub fn ids(&self) -> Vec<KeyId> {
        self.0.read().iter().map(|key| key.id).collect()
    }

    /// A key ring with these keys, followed by the keys of `more` that it lacks.
    #[must_use]
    pub fn and(&self, more: &ClusterKey) -> ClusterKey {
        let mut ring = self.0.read().clone();
        for key in more.0.read().iter() {
            if ring.find(key.id).is_none() {
                ring.others.push(key.clone());
            }
        }
        Self::of(ring)
    }

    /// The keys with these ids, in this order. None if there are no ids, or one of the keys is missing.
    pub fn only(&self, ids: &[KeyId]) -> Option<ClusterKey> {
        let ring = self.0.read();
        let keys = ids.iter().map(|id| ring.find(*id).cloned());
        KeyRing::new(keys.collect::<Option<Vec<SealingKey>>>()?).map(Self::of)
    }

    /// Replaces the keys in this `ClusterKey`, and in all its clones, with those of `other`.
    pub fn replace_with(&self, other: &ClusterKey) {
        let ring = other.0.read().clone();
        *self.0.write() = ring;
    }

    /// Encrypts and authenticates `plain` (XChaCha20-Poly1305). The result opens only with the same `context`, so a
    /// sealed value cannot be reused in another place.
    pub fn seal(&self, context: &str, plain: &[u8]) -> Vec<u8> {
        let key = self.0.read().first.clone();
        let nonce: [u8; NONCE_BYTES] = rand::random();
        let payload = Payload { msg: plain, aad: context.as_bytes() };
        let sealed = key.cipher().encrypt(&nonce.into(), payload);
        #[expect(clippy::expect_used, reason = "encrypting to memory fails only beyond 256 GiB")]
        let sealed = sealed.expect("a secret fits in memory");
        let id = key.id.as_bytes().as_slice();
        [&[VERSION], id, nonce.as_slice(), sealed.as_slice()].concat()
    }

    /// Decrypts a value that [`ClusterKey::seal`] has sealed with any of the keys.
    ///
    /// # Errors
    /// [`SealError`] when the key or the context differs, or the bytes were changed.
    pub fn open(&self, context: &str, sealed: &[u8]) -> Result<Zeroizing<Vec<u8>>, SealError> {
        let (&version, rest) = sealed.split_first().ok_or(SealError)?;
        let ring = self.0.read();
        let opened = match version {
            VERSION => rest
                .split_first_chunk::<{ KeyId::BYTES }>()
                .and_then(|(id, rest)| ring.find(KeyId::from_bytes(*id))?.open(context, rest)),
            NAMELESS => ring.iter().find_map(|key| key.open(context, rest)),
            _ => None,
        };
        opened.ok_or(SealError)
    }

    /// Whether a value was encrypted with the key that is currently used for new values, and so needs no re-encryption.
    pub fn has_sealed(&self, sealed: &[u8]) -> bool {
        match sealed.split_first() {
            Some((&VERSION, rest)) => rest.starts_with(self.0.read().first.id.as_bytes()),
            _ => false,
        }
    }

    /// Signs `bytes` (HMAC-SHA256). The signature is valid only with the same `context`, so what is signed
    /// cannot be moved to another place.
    pub fn sign(&self, context: &str, bytes: &[u8]) -> [u8; 32] {
        let signature = self.0.read().first.signature(context, bytes);
        signature.finalize().into_bytes().into()
    }

    /// Whether [`ClusterKey::sign`] made this signature, with any of the keys; compared in constant time.
    pub fn verify(&self, context: &str, bytes: &[u8], signature: &[u8]) -> bool {
        let ring = self.0.read();
        let mut expected = ring.iter().map(|key| key.signature(context, bytes));
        expected.any(|expected| expected.verify_slice(signature).is_ok())
    }
}

impl fmt::Debug for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterKey(…)")
    }
}

/// One or more keys, in the order of [`ClusterKey::ids`].
#[derive(Clone)]
struct KeyRing {
    first: SealingKey,
    others: Vec<SealingKey>,
}

impl KeyRing {
    fn new(keys: impl IntoIterator<Item = SealingKey>) -> Option<Self> {
        let mut keys = keys.into_iter();
        Some(Self { first: keys.next()?, others: keys.collect() })
    }

    fn iter(&self) -> impl Iterator<Item = &SealingKey> {
        std::iter::once(&self.first).chain(&self.others)
    }

    fn find(&self, id: KeyId) -> Option<&SealingKey> {
        self.iter().find(|key| key.id == id)
    }
}

#[derive(Clone)]
struct SealingKey {
    bytes: Zeroizing<[u8; KEY_BYTES]>,
    id: KeyId,
}

impl SealingKey {
    fn new(bytes: Zeroizing<[u8; KEY_BYTES]>) -> Self {
        let digest: [u8; 32] = keyed(&bytes).chain_update(NAMING).finalize().into_bytes().into();
        let mut id = [0; KeyId::BYTES];
        id.copy_from_slice(&digest[..KeyId::BYTES]);
        Self { bytes, id: KeyId::from_bytes(id) }
    }

    /// Decrypts the nonce and ciphertext that follow the version and the key id in a sealed value.
    fn open(&self, context: &str, sealed: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        let (nonce, msg) = sealed.split_first_chunk::<NONCE_BYTES>()?;
        let payload = Payload { msg, aad: context.as_bytes() };
        let plain = self.cipher().decrypt(nonce.into(), payload);
        plain.ok().map(Zeroizing::new)
    }

    fn signature(&self, context: &str, bytes: &[u8]) -> Hmac<Sha256> {
        let derived = keyed(&self.bytes).chain_update(SIGNING).finalize();
        // Prefix the context with its length, so that its boundary with the signed bytes is unambiguous.
        keyed(&derived.into_bytes().into())
            .chain_update((context.len() as u64).to_be_bytes())
            .chain_update(context)
            .chain_update(bytes)
    }

    fn cipher(&self) -> XChaCha20Poly1305 {
        let bytes: &[u8; KEY_BYTES] = &self.bytes;
        XChaCha20Poly1305::new(bytes.into())
    }
}

fn keyed(key: &[u8; KEY_BYTES]) -> Hmac<Sha256> {
    // Pad the key with zeros to HMAC's block size, as RFC 2104 §2 specifies. `new` takes only a key of exactly that
    // size.
    let mut block = Zeroizing::new([0; 64]);
    block[..KEY_BYTES].copy_from_slice(key);
    Hmac::new((&*block).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sealed_secret_opens_only_with_its_key_and_context() {
        let key = ClusterKey::random();
        let sealed = key.seal("provider/home/api-key", b"secret");
        assert_eq!(&*key.open("provider/home/api-key", &sealed).unwrap(), b"secret");
        assert_eq!(key.open("provider/other/api-key", &sealed), Err(SealError));
        assert_eq!(ClusterKey::random().open("provider/home/api-key", &sealed), Err(SealError));
    }

    #[test]
    fn changed_bytes_do_not_open() {
        let key = ClusterKey::random();
        let sealed = key.seal("here", b"secret");
        for byte in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[byte] ^= 1;
            assert_eq!(key.open("here", &changed), Err(SealError), "byte {byte}");
        }
        assert_eq!(key.open("here", &[]), Err(SealError));
    }

    #[test]
    fn a_value_in_the_old_format_without_a_key_id_still_opens() {
        // Build a value in the old format: the version, a nonce of 24 bytes, the ciphertext and its tag.
        let key = ClusterKey::from_bytes(&[7; 32]).unwrap();
        let sealed = key.seal("here", b"secret");
        let nameless = [&[NAMELESS], &sealed[1 + KeyId::BYTES..]].concat();
        assert_eq!(&*key.open("here", &nameless).unwrap(), b"secret");
        assert!(!key.has_sealed(&nameless));
        let ring = ClusterKey::random().and(&key);
        assert_eq!(&*ring.open("here", &nameless).unwrap(), b"secret");
        assert_eq!(ClusterKey::random().open("here", &nameless), Err(SealError));
    }

    #[test]
    fn a_signature_holds_for_its_key_its_context_and_its_bytes_alone() {
        let key = ClusterKey::random();
        let mut signature = key.sign("zone/a", b"value");
        assert!(key.verify("zone/a", b"value", &signature));
        assert!(!key.verify("zone/b", b"value", &signature));
        assert!(!key.verify("zone/", b"avalue", &signature));
        assert!(!key.verify("zone/a", b"valuE", &signature));
        assert!(!ClusterKey::random().verify("zone/a", b"value", &signature));
        assert!(!key.verify("zone/a", b"value", &signature[..16]));
        signature[31] ^= 1;
        assert!(!key.verify("zone/a", b"value", &signature));
    }

    #[test]
    fn signatures_are_those_of_rfc_2104_under_a_derived_key() {
        // The expected value was computed with Python's `hmac`. The key is the HMAC-SHA256 of `SIGNING` under 32 zero
        // bytes. The message is the length of "c" as a big-endian `u64`, then "c", then "b".
        let signature = ClusterKey::from_bytes(&[0; 32]).unwrap().sign("c", b"b");
        assert_eq!(
            hex::encode(signature),
            "458b308283ce84b32379eecdb2ddb6eefa5dbc2ed470dd1d75580ac46dbdcbc7"
        );
    }

    #[test]
    fn the_same_secret_never_seals_to_the_same_bytes() {
        let key = ClusterKey::random();
        assert_ne!(key.seal("here", b"secret"), key.seal("here", b"secret"));
    }

    #[test]
    fn the_first_key_seals_and_signs_and_all_of_them_open_and_verify() {
        let (old, new) = (ClusterKey::random(), ClusterKey::random());
        let (sealed, signature) = (old.seal("here", b"secret"), old.sign("here", b"value"));
        // In the first stage of a key rotation, members have the new key but still encrypt with the old one.
        let both = old.and(&new);
        assert_eq!(both.ids(), [old.ids(), new.ids()].concat());
        assert!(both.has_sealed(&sealed));
        let turned = both.only(&[new.ids()[0], old.ids()[0]]).unwrap();
        assert!(!turned.has_sealed(&sealed));
        assert_eq!(&*turned.open("here", &sealed).unwrap(), b"secret");
        assert!(turned.verify("here", b"value", &signature));
        let renewed = turned.seal("here", b"secret");
        assert_eq!(&*both.open("here", &renewed).unwrap(), b"secret");
        assert!(both.verify("here", b"value", &turned.sign("here", b"value")));

        let last = turned.only(&new.ids()).unwrap();
        assert_eq!(last.open("here", &sealed), Err(SealError));
        assert_eq!(&*last.open("here", &renewed).unwrap(), b"secret");
        assert!(last.only(&old.ids()).is_none() && last.only(&[]).is_none());
    }

    #[test]
    fn clones_take_part_in_a_rotation() {
        let (key, new) = (ClusterKey::random(), ClusterKey::random());
        let held = key.clone();
        key.replace_with(&new);
        assert_eq!(held.ids(), new.ids());
    }

    #[test]
    fn keys_read_back_from_text_and_bytes_and_one_line_is_the_old_form() {
        let keys = ClusterKey::random().and(&ClusterKey::random());
        let text = keys.to_text();
        assert_eq!(text.lines().count(), 2);
        assert_eq!(ClusterKey::from_text(&text).unwrap().ids(), keys.ids());
        let bytes = keys.to_bytes();
        assert_eq!(ClusterKey::from_bytes(&bytes).unwrap().ids(), keys.ids());
        let line = "ab".repeat(32);
        assert_eq!(ClusterKey::from_text(&line).unwrap().ids().len(), 1);
        for wrong in ["", "\n", "ab", &format!("{line}\n\n{line}"), &format!("{line}0")] {
            assert!(ClusterKey::from_text(wrong).is_none(), "{wrong:?}");
        }
        assert!(
            ClusterKey::from_bytes(&[0; 33]).is_none() && ClusterKey::from_bytes(&[]).is_none()
        );
    }
}
