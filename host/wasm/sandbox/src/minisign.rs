//! Keys and signatures in the format of [minisign](https://jedisct1.github.io/minisign/).
//!
//! Only Ed25519 keys are accepted, because every member of a group must be able to check a signature.

use std::{fmt, io::Cursor, str::FromStr};

use base64::{Engine, engine::general_purpose::STANDARD};
use minisign::{KeyAlgorithm, KeyPair, SignatureBox};
use portolan_types::{InvalidValue, ToMessage, message};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

/// The id of a key pair. It is displayed as minisign shows it: `1E9BECC6CA18631E`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyId([u8; 8]);

impl KeyId {
    fn of(bytes: &[u8]) -> Self {
        Self(bytes.try_into().unwrap_or_default())
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016X}", u64::from_le_bytes(self.0))
    }
}

/// A public key. As text, it is what `minisign -P` takes: `RWQ…`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct PublicKey(minisign::PublicKey);

impl PublicKey {
    fn id(&self) -> KeyId {
        KeyId::of(self.0.keynum())
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.to_base64())
    }
}

impl FromStr for PublicKey {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        if let Ok(key) = minisign::PublicKey::from_base64(text)
            && key.algorithm() == KeyAlgorithm::Ed25519
        {
            return Ok(Self(key));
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

/// Verifies a file's signature, and returns which of `keys` made it. `signature` is the text of the signature file.
pub(crate) fn signer(
    keys: &[PublicKey],
    file: &[u8],
    signature: &str,
) -> Result<KeyId, SignatureError> {
    let signature = SignatureBox::from_string(signature).map_err(|_| SignatureError::Damaged)?;
    let id = KeyId::of(signature.keynum());
    let key = keys.iter().find(|key| key.id() == id).ok_or(SignatureError::Stranger(id))?;
    // Old versions of minisign sign the file itself rather than its hash.
    let (quiet, output, allow_legacy) = (true, false, true);
    minisign::verify(&key.0, &signature, Cursor::new(file), quiet, output, allow_legacy)
        .map_err(|_| SignatureError::Wrong(id))?;
    Ok(id)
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
    secret: minisign::SecretKey,
}

impl SecretKey {
    /// Generates a secret key, and returns the text of its key file. This does not fail in practice.
    pub fn generate() -> Result<Zeroizing<String>, KeyError> {
        let pair = KeyPair::generate_unencrypted_keypair(KeyAlgorithm::Ed25519);
        let text = pair.and_then(|pair| pair.sk.to_box(Some("secret key for plugins")));
        text.map(|text| Zeroizing::new(text.into_string())).map_err(|_| KeyError::Damaged)
    }

    /// Reads the text of a key file.
    pub fn parse(text: &str) -> Result<Self, KeyError> {
        // The library's reader of key files has the same kind of error for an encrypted key as for a damaged one.
        let line = text.lines().nth(1).unwrap_or_default();
        let data = Zeroizing::new(STANDARD.decode(line).unwrap_or_default());
        let secret = minisign::SecretKey::from_bytes(&data).map_err(|_| KeyError::Damaged)?;
        (!secret.is_encrypted()).ok_or(KeyError::Encrypted)?;
        (secret.algorithm() == KeyAlgorithm::Ed25519).ok_or(KeyError::Damaged)?;
        let public =
            minisign::PublicKey::from_secret_key(&secret).map_err(|_| KeyError::Damaged)?;
        Ok(Self { public: PublicKey(public), secret })
    }

    /// The public key that verifies this key's signatures.
    pub fn public(&self) -> PublicKey {
        self.public.clone()
    }

    /// Signs a file and a comment. Returns the text of the signature file.
    ///
    /// # Panics
    /// If the comment is not one short line of printable text.
    #[allow(clippy::expect_used, reason = "the key is not encrypted, and the file is in memory")]
    pub fn sign(&self, file: &[u8], comment: &str) -> String {
        minisign::sign(None, &self.secret, file, Some(comment), Some("signature of a plugin"))
            .expect("the comment is one printable line")
            .into_string()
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
    fn keys_and_signatures_by_minisign_are_accepted() {
        let ours = SecretKey::parse(SECRET_KEY).unwrap().sign(FILE, "a 1");
        for signature in [SIGNATURE, OLD_SIGNATURE, &ours] {
            let signer = signer(&[key()], FILE, signature).unwrap();
            assert_eq!(signer.to_string(), "1E9BECC6CA18631E");
        }
    }

    #[test]
    fn a_key_and_a_signature_by_release_0_5_0_are_accepted() {
        let component = b"\x00asm\x0d\x00\x01\x00\x05\x03\x01\x01\x00\x0b!\x01\x00\x1bportolan:site/control@0.1.0\x05\x00\x00\x00e\x11portolan:manifest\
            {\"manifest\":1,\"name\":\"a\",\"version\":\"1\",\"world\":\"portolan:site/site-resource@0.1.0\"}";
        let secret = "\
untrusted comment: secret key for plugins
RWQAAEIyAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAwbWbWyYM67V8I8DrOnv0uo7wxnpVX8hEXv+O7wdGyQ/nVpNIMPQGG/ZZbCwXzRbCYQUzbytbSEPYzpXZ8RBzzyKUu9J5HJkiAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=
";
        let signature = "\
untrusted comment: signature of a plugin
RUTBtZtbJgzrtVSLIO3FXjgkinG8r5uZxhScdpLilXLGmH9Ls+SAaJ6jEBuFe8jLepMzo0UyUmfM5/fQf4aKuIUsVF7XfNGVBAM=
trusted comment: a 1
+kUr0LrSINLa8bcOCCjHRj9Pzaq29qcPj5TBawBYOM36uUJ2dAThK7LbqXB/12hWNaLMA4hSabe0iLz//dwyAw==
";
        let public: PublicKey =
            "RWTBtZtbJgzrtfZZbCwXzRbCYQUzbytbSEPYzpXZ8RBzzyKUu9J5HJki".parse().unwrap();
        let secret = SecretKey::parse(secret).unwrap();
        assert_eq!(secret.public(), public);
        for signature in [signature, &secret.sign(component, "a 1")] {
            assert_eq!(signer(&[secret.public()], component, signature), Ok(public.id()));
        }
    }

    #[test]
    fn keys_of_another_algorithm_are_refused() {
        let pair = KeyPair::generate_unencrypted_keypair(KeyAlgorithm::SlhDsa).unwrap();
        assert!(pair.pk.to_base64().parse::<PublicKey>().is_err());
        let text = pair.sk.to_box(None).unwrap().into_string();
        assert_eq!(SecretKey::parse(&text).err(), Some(KeyError::Damaged));
    }

    #[test]
    fn signature_of_a_new_key_verifies_only_with_that_key() {
        let [secret, other] = [(); 2].map(|()| {
            let text = SecretKey::generate().unwrap();
            SecretKey::parse(&text).unwrap()
        });
        let public = secret.public();
        assert_eq!(public.to_string().parse(), Ok(public.clone()));
        let signature = secret.sign(FILE, "alidns 0.1.0");
        let keys = [other.public(), public.clone()];
        assert_eq!(signer(&keys, FILE, &signature), Ok(public.id()));
        let stranger = Err(SignatureError::Stranger(public.id()));
        assert_eq!(signer(&keys[..1], FILE, &signature), stranger);
        // A different key that copies the id does not verify the signature.
        let mut forged = other.public().0.to_bytes();
        forged[2..10].copy_from_slice(public.0.keynum());
        let forger = PublicKey(minisign::PublicKey::from_bytes(&forged).unwrap());
        let wrong = Err(SignatureError::Wrong(public.id()));
        assert_eq!(signer(&[forger], FILE, &signature), wrong);
    }

    #[test]
    fn changed_file_or_signature_fails_verification() {
        let wrong = Err(SignatureError::Wrong(key().id()));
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
