//! Keys and signatures in the format of [minisign](https://jedisct1.github.io/minisign/).
//!
//! Keys and signatures are text files: an untrusted comment, then data in base64. A signature file continues with a
//! trusted comment and a second signature, which covers the first signature and that comment.

use std::{fmt, ops::Range, str::FromStr};

use aws_lc_rs::signature::{ED25519, Ed25519KeyPair, KeyPair, UnparsedPublicKey};
use base64::{Engine, engine::general_purpose::STANDARD};
use blake2::{Blake2b512, Digest};
use portolan_types::{InvalidValue, ToMessage, message};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

/// The algorithm tag in minisign keys. It also marks signatures over the file itself rather than its hash, which old
/// versions of minisign make.
const PURE: &[u8] = b"Ed";
/// The algorithm tag of signatures over the file's BLAKE2b hash.
const HASHED: &[u8] = b"ED";
const TRUSTED: &str = "trusted comment: ";

/// The size of a minisign secret key, in bytes. The constants below are the byte ranges of its fields. The encryption
/// parameters and the checksum are only used with a password.
const SECRET_BYTES: usize = 158;
const ENCRYPTION: Range<usize> = 2..4;
const CHECKSUM_TYPE: Range<usize> = 4..6;
const ID: Range<usize> = 54..62;
const SEED: Range<usize> = 62..94;
const PUBLIC: Range<usize> = 94..126;

/// The id of a key pair. It is displayed as minisign shows it: `1E9BECC6CA18631E`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyId([u8; 8]);

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016X}", u64::from_le_bytes(self.0))
    }
}

/// A public key. As text, it is what `minisign -P` takes: `RWQ…`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct PublicKey {
    id: KeyId,
    key: [u8; 32],
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let data = [PURE, &self.id.0[..], &self.key[..]].concat();
        f.write_str(&STANDARD.encode(data))
    }
}

impl FromStr for PublicKey {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        let data = STANDARD.decode(text).unwrap_or_default();
        if let Some(data) = data.strip_prefix(PURE)
            && let Some((id, key)) = data.split_first_chunk::<8>()
            && let Ok(key) = <[u8; 32]>::try_from(key)
        {
            return Ok(Self { id: KeyId(*id), key });
        }
        Err(InvalidValue(message!(
            "plugin-no-public-key-minisign",
            "{text:?} is no public key of minisign; one has 56 characters and begins with RW"
        )))
    }
}

impl TryFrom<String> for PublicKey {
    type Error = InvalidValue;

    fn try_from(text: String) -> Result<Self, InvalidValue> {
        text.parse()
    }
}

impl From<PublicKey> for String {
    fn from(key: PublicKey) -> Self {
        key.to_string()
    }
}

/// Why a file does not count as signed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum SignatureError {
    /// There is no signature file.
    #[error("it has no signature")]
    #[message("plugin-signature-missing")]
    Missing,
    /// The signature file cannot be read.
    #[error("its signature file is damaged")]
    #[message("plugin-signature-damaged")]
    Damaged,
    /// The file is signed with a key that is not among the trusted keys.
    #[error("it is signed with the key {0}, which is not trusted")]
    #[message("plugin-signature-untrusted", key)]
    Stranger(KeyId),
    /// The signature does not match the file: it belongs to another file, or is forged.
    #[error("it is not what the key {0} has signed")]
    #[message("plugin-signature-wrong", key)]
    Wrong(KeyId),
}

/// The content of a signature file.
struct Signature {
    is_hashed: bool,
    id: KeyId,
    signature: Vec<u8>,
    comment: String,
    /// Minisign's global signature, which covers the file's signature followed by the trusted comment.
    both: Vec<u8>,
}

impl Signature {
    fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines().skip(1);
        let data = STANDARD.decode(lines.next()?).ok()?;
        let (is_hashed, data) = match data.strip_prefix(HASHED) {
            Some(data) => (true, data),
            None => (false, data.strip_prefix(PURE)?),
        };
        let (id, signature) = data.split_first_chunk::<8>()?;
        Some(Self {
            is_hashed,
            id: KeyId(*id),
            signature: signature.to_vec(),
            comment: lines.next()?.strip_prefix(TRUSTED)?.to_owned(),
            both: STANDARD.decode(lines.next()?).ok()?,
        })
    }

    fn is_by(&self, key: &PublicKey, file: &[u8]) -> bool {
        let hash = Blake2b512::digest(file);
        let message = if self.is_hashed { &hash[..] } else { file };
        let both = [&self.signature[..], self.comment.as_bytes()].concat();
        let key = UnparsedPublicKey::new(&ED25519, key.key);
        key.verify(message, &self.signature).is_ok() && key.verify(&both, &self.both).is_ok()
    }
}

/// Verifies a file's signature, and returns which of `keys` made it. `signature` is the text of the signature file.
pub(crate) fn signer(
    keys: &[PublicKey],
    file: &[u8],
    signature: &str,
) -> Result<KeyId, SignatureError> {
    let signature = Signature::parse(signature).ok_or(SignatureError::Damaged)?;
    let id = signature.id;
    let key = keys.iter().find(|key| key.id == id);
    let key = key.ok_or(SignatureError::Stranger(id))?;
    match signature.is_by(key, file) {
        true => Ok(id),
        false => Err(SignatureError::Wrong(id)),
    }
}

/// Why a secret key cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum KeyError {
    /// The text is not a complete minisign secret key.
    #[error("this is no secret key of minisign, or not all of one")]
    Damaged,
    /// The key is encrypted with a password.
    #[error(
        "the key is encrypted with a password: sign with `minisign -S`, or remove the password with `minisign -C -W`"
    )]
    Encrypted,
}

/// A secret key that is not encrypted.
pub struct SecretKey {
    public: PublicKey,
    pair: Ed25519KeyPair,
}

impl SecretKey {
    /// Generates a secret key, and returns the text of its key file. This does not fail in practice.
    pub fn generate() -> Result<Zeroizing<String>, KeyError> {
        let mut data = Zeroizing::new([0_u8; SECRET_BYTES]);
        data[..PURE.len()].copy_from_slice(PURE);
        data[CHECKSUM_TYPE].copy_from_slice(b"B2");
        rand::fill(&mut data[ID]);
        rand::fill(&mut data[SEED]);
        let pair = Ed25519KeyPair::from_seed_unchecked(&data[SEED]);
        let pair = pair.map_err(|_| KeyError::Damaged)?;
        data[PUBLIC].copy_from_slice(pair.public_key().as_ref());
        let data = Zeroizing::new(STANDARD.encode(&data[..]));
        let text = format!("untrusted comment: secret key for plugins\n{}\n", *data);
        Ok(Zeroizing::new(text))
    }

    /// Reads the text of a key file.
    pub fn parse(text: &str) -> Result<Self, KeyError> {
        let line = text.lines().nth(1).unwrap_or_default();
        let data = Zeroizing::new(STANDARD.decode(line).unwrap_or_default());
        let field = |place: Range<usize>| data.get(place).unwrap_or_default();
        if field(ENCRYPTION) == b"Sc" {
            return Err(KeyError::Encrypted);
        }
        // Building the key pair fails for a damaged key, because the stored public key must match the one derived from
        // the seed.
        if let Ok(pair) = Ed25519KeyPair::from_seed_and_public_key(field(SEED), field(PUBLIC))
            && let Ok(id) = <[u8; 8]>::try_from(field(ID))
            && let Ok(key) = <[u8; 32]>::try_from(field(PUBLIC))
        {
            let public = PublicKey { id: KeyId(id), key };
            return Ok(Self { public, pair });
        }
        Err(KeyError::Damaged)
    }

    /// The public key that verifies this key's signatures.
    pub fn public(&self) -> PublicKey {
        self.public
    }

    /// Signs a file, and a comment of one line. Returns the text of the signature file.
    pub fn sign(&self, file: &[u8], comment: &str) -> String {
        let signature = self.pair.sign(&Blake2b512::digest(file));
        let signature: &[u8] = signature.as_ref();
        let both = self.pair.sign(&[signature, comment.as_bytes()].concat());
        let data = [HASHED, &self.public.id.0[..], signature].concat();
        format!(
            "untrusted comment: signature of a plugin\n{}\n{TRUSTED}{comment}\n{}\n",
            STANDARD.encode(data),
            STANDARD.encode(both)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &[u8] = b"a component";

    // These test keys and signatures were made by minisign 0.11 with `-G -W`, `-S -t` and `-S -l`.
    const PUBLIC_KEY: &str = "RWQeYxjKxuybHoKh2sxkuqOKGdp76gCKZGkiR0PvOKO76cZRtoVSXRG/";
    const SECRET_KEY: &str = "\
untrusted comment: minisign encrypted secret key
RWQAAEIyAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAHmMYysbsmx7s4PpZjSUWu763COFbRlVF7joJsk9X9nNFlO28uwctu4Kh2sxkuqOKGdp76gCKZGkiR0PvOKO76cZRtoVSXRG/AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=
";
    const SIGNATURE: &str = "\
untrusted comment: signature from minisign secret key
RUQeYxjKxuybHtH9koBsJOKY/rJ4XteyhC6ztOomZIAvgGUNmsCPtOsC/PUZenJ86p+tn0Opl7ORkUHYtERgCUqjm4poLJYOHwQ=
trusted comment: timestamp:1700000000\tfile:c.wasm\thashed
JsQS077odKXMZX2WXkSOuZBle38MIFnM/KyG0H9Cypnu0JsNhtKfxlnAlviHu+EHuKTbd/DVLIytKuQRfPloAA==
";
    const OLD_SIGNATURE: &str = "\
untrusted comment: signature from minisign secret key
RWQeYxjKxuybHtjDBsVjcJ2wnqc1HKlpE1wRh3jYPDCA2VgSOWX7fF1LlrePI89mjeH+uEsrFUp+ZCEN6WE6SC/HO831I6itHQI=
trusted comment: timestamp:1797748705\tfile:l.wasm
GAh+F+CaPjFTZuf6M4yJaZjczhw0WIFc3AAW3/6g2BGhnFa/09zxHXMvEmb424hFgmaNqy3ddoWHfUXggoZnCw==
";

    fn key() -> PublicKey {
        PUBLIC_KEY.parse().unwrap()
    }

    #[test]
    fn signatures_by_minisign_are_accepted_and_ours_are_the_same() {
        for signature in [SIGNATURE, OLD_SIGNATURE] {
            let signer = signer(&[key()], FILE, signature).unwrap();
            assert_eq!(signer.to_string(), "1E9BECC6CA18631E");
        }
        let secret = SecretKey::parse(SECRET_KEY).unwrap();
        let ours = secret.sign(FILE, "timestamp:1700000000\tfile:c.wasm\thashed");
        let theirs = SIGNATURE.lines().skip(1);
        assert!(ours.lines().skip(1).eq(theirs), "{ours}");
    }

    #[test]
    fn signature_of_a_new_key_verifies_only_with_that_key() {
        let [secret, other] = [(); 2].map(|()| {
            let text = SecretKey::generate().unwrap();
            SecretKey::parse(&text).unwrap()
        });
        let public = secret.public();
        assert_eq!(public.to_string().parse(), Ok(public));
        let signature = secret.sign(FILE, "alidns 0.1.0");
        let keys = [other.public(), public];
        assert_eq!(signer(&keys, FILE, &signature), Ok(public.id));
        let stranger = Err(SignatureError::Stranger(public.id));
        assert_eq!(signer(&keys[..1], FILE, &signature), stranger);
        // A different key that copies the id does not verify the signature.
        let forger = PublicKey { id: public.id, ..other.public() };
        let wrong = Err(SignatureError::Wrong(public.id));
        assert_eq!(signer(&[forger], FILE, &signature), wrong);
    }

    #[test]
    fn changed_file_or_signature_fails_verification() {
        let wrong = Err(SignatureError::Wrong(key().id));
        assert_eq!(signer(&[key()], b"A component", SIGNATURE), wrong);
        let (comment, _) = SIGNATURE.split_once('\n').unwrap();
        for at in comment.len()..SIGNATURE.len() {
            let mut changed = SIGNATURE.to_owned();
            let is_a = &SIGNATURE[at..=at] == "A";
            changed.replace_range(at..=at, if is_a { "B" } else { "A" });
            assert!(signer(&[key()], FILE, &changed).is_err(), "{changed}");
            let cut = signer(&[key()], FILE, &SIGNATURE[..at]);
            assert!(cut.is_err() || at == SIGNATURE.len() - 1, "{at}");
        }
    }

    #[test]
    fn damaged_key_is_distinguished_from_an_encrypted_key() {
        let parse = |text: &str| SecretKey::parse(text).err();
        // Set the key's encryption field to `Sc`, which marks it as encrypted.
        let encrypted = SECRET_KEY.replace("RWQAAEIy", "RWRTY0Iy");
        assert_eq!(parse(&encrypted), Some(KeyError::Encrypted));
        let damaged = SECRET_KEY.replace("HmMYysbs", "HmMYysbsAAAA");
        for text in ["", "a\nb\n", PUBLIC_KEY, &damaged] {
            assert_eq!(parse(text), Some(KeyError::Damaged), "{text}");
        }
        for text in ["", "RWQ", SECRET_KEY, &PUBLIC_KEY[4..]] {
            assert!(text.parse::<PublicKey>().is_err(), "{text}");
        }
    }
}
