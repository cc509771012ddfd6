//! A cluster key outside of a data directory, encrypted with a passphrase.
//!
//! ```text
//! -----BEGIN PORTOLAN CLUSTER KEY-----
//! key 9f31c0de5d0c11ab
//! argon2id 65536 3 4 pVq0m3G4T0m2vYc5nJm8Jw==
//! base64 of nonce and ciphertext, in lines of 64 characters
//! -----END PORTOLAN CLUSTER KEY-----
//! ```
//!
//! An exported key has one line `key` for each key's id. Its line `argon2id` has the parameters with which the
//! passphrase is stretched (RFC 9106): the memory in KiB, the passes, the lanes and the salt. XChaCha20-Poly1305
//! encrypts the keys, and authenticates all preceding lines.

use argon2::{Algorithm, Argon2, Params, Version};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use chacha20poly1305::XChaCha20Poly1305;
use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use portolan_consensus::ClusterKey;
use portolan_types::ToMessage;
use zeroize::Zeroizing;

use self::ExportError::Malformed;

const BEGIN: &str = "-----BEGIN PORTOLAN CLUSTER KEY-----";
const END: &str = "-----END PORTOLAN CLUSTER KEY-----";
const NONCE_BYTES: usize = 24;
/// The characters on a line of base64, as in PEM files.
const WIDTH: usize = 64;

/// The Argon2id parameters, which determine how much work one guess of the passphrase takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Cost {
    memory_kib: u32,
    passes: u32,
    lanes: u32,
}

/// The Argon2id parameters for exports: the second recommendation of RFC 9106 §4, with 64 MiB.
const COST: Cost = Cost { memory_kib: 64 << 10, passes: 3, lanes: 4 };
/// The highest Argon2id parameters that an imported file may ask for. Higher ones mean damage, or an attempt to exhaust
/// this machine.
const MOST: Cost = Cost { memory_kib: 1 << 20, passes: 64, lanes: 64 };

/// Why an exported key cannot be written or read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error, ToMessage)]
pub enum ExportError {
    /// The text is not an exported key, or a part of it is missing.
    #[error("it is not a key from `portolan key export`, or was changed: {0} cannot be read")]
    Malformed(&'static str),
    /// The ciphertext cannot be decrypted with this passphrase.
    #[error("the passphrase is wrong, or the file was changed")]
    Passphrase,
    /// Argon2id could not derive a key from the passphrase.
    #[error("the passphrase cannot be used: {0}")]
    Stretching(String),
}

/// Encrypts keys with a passphrase.
///
/// # Errors
/// [`ExportError::Stretching`] if there is not enough memory to derive a key from the passphrase.
pub fn export(key: &ClusterKey, passphrase: &str) -> Result<String, ExportError> {
    export_at(COST, key, passphrase)
}

fn export_at(cost: Cost, key: &ClusterKey, passphrase: &str) -> Result<String, ExportError> {
    let salt: [u8; 16] = rand::random();
    let nonce: [u8; NONCE_BYTES] = rand::random();
    let Cost { memory_kib, passes, lanes } = cost;
    let ids = key.ids().into_iter().map(|id| format!("key {id}\n"));
    let salt_text = BASE64.encode(salt);
    let head =
        ids.collect::<String>() + &format!("argon2id {memory_kib} {passes} {lanes} {salt_text}\n");
    let keys = key.to_bytes();
    let payload = Payload { msg: &keys, aad: head.as_bytes() };
    let cipher = cipher(cost, passphrase, &salt)?;
    let sealed = cipher.encrypt(&nonce.into(), payload);
    let sealed = sealed.map_err(|_| ExportError::Stretching("it is too long".into()))?;
    let body = BASE64.encode([nonce.as_slice(), &sealed].concat());

    let mut text = format!("{BEGIN}\n{head}");
    let mut rest = body.as_str();
    while !rest.is_empty() {
        // Splitting at any byte is safe, because base64 is ASCII.
        let (line, behind) = rest.split_at(WIDTH.min(rest.len()));
        text.push_str(line);
        text.push('\n');
        rest = behind;
    }
    text.push_str(END);
    text.push('\n');
    Ok(text)
}

/// Whether a text begins like an exported key.
pub fn is_export(text: &str) -> bool {
    text.trim_start().starts_with(BEGIN)
}

/// Decrypts what [`export`] returned. Text around the block, and whitespace at the ends of its lines, are ignored.
pub fn import(text: &str, passphrase: &str) -> Result<ClusterKey, ExportError> {
    let (_, rest) = text.split_once(BEGIN).ok_or(Malformed("its beginning"))?;
    let (inside, _) = rest.split_once(END).ok_or(Malformed("its end"))?;
    let (mut head, mut body, mut stretching) = (String::new(), String::new(), None);
    for line in inside.lines().map(str::trim).filter(|it| !it.is_empty()) {
        if stretching.is_some() {
            body.push_str(line);
            continue;
        }
        head.push_str(line);
        head.push('\n');
        if let Some(parameters) = line.strip_prefix("argon2id ") {
            stretching = Some(parse_stretching(parameters)?);
        }
    }
    let (cost, salt) = stretching.ok_or(Malformed("the line argon2id"))?;
    let body = BASE64.decode(body).map_err(|_| Malformed("the base64"))?;
    let (nonce, msg) =
        body.split_first_chunk::<NONCE_BYTES>().ok_or(Malformed("the ciphertext"))?;
    let payload = Payload { msg, aad: head.as_bytes() };
    let opened = cipher(cost, passphrase, &salt)?.decrypt(nonce.into(), payload);
    let keys = Zeroizing::new(opened.map_err(|_| ExportError::Passphrase)?);
    ClusterKey::from_bytes(&keys).ok_or(Malformed("the keys"))
}

/// Parses the line `argon2id` into its cost parameters and its salt.
fn parse_stretching(parameters: &str) -> Result<(Cost, Vec<u8>), ExportError> {
    let wrong = Malformed("the line argon2id");
    let words: Vec<&str> = parameters.split_whitespace().collect();
    let [memory, passes, lanes, salt] = words[..] else {
        return Err(wrong);
    };
    let number = |word: &str, most: u32| word.parse::<u32>().ok().filter(|it| *it <= most);
    let cost = || {
        Some(Cost {
            memory_kib: number(memory, MOST.memory_kib)?,
            passes: number(passes, MOST.passes)?,
            lanes: number(lanes, MOST.lanes)?,
        })
    };
    match (cost(), BASE64.decode(salt)) {
        (Some(cost), Ok(salt)) => Ok((cost, salt)),
        _ => Err(wrong),
    }
}

fn cipher(cost: Cost, passphrase: &str, salt: &[u8]) -> Result<XChaCha20Poly1305, ExportError> {
    let failed = |error: argon2::Error| ExportError::Stretching(error.to_string());
    let mut key = Zeroizing::new([0; 32]);
    let params = Params::new(cost.memory_kib, cost.passes, cost.lanes, Some(key.len()));
    let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, params.map_err(failed)?);
    argon2.hash_password_into(passphrase.as_bytes(), salt, key.as_mut_slice()).map_err(failed)?;
    Ok(XChaCha20Poly1305::new((&*key).into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Argon2id parameters that are cheap enough for tests with many attempts.
    const CHEAP: Cost = Cost { memory_kib: 8, passes: 1, lanes: 1 };

    #[test]
    fn an_exported_key_opens_with_its_passphrase_alone() {
        let key = ClusterKey::random().and(&ClusterKey::random());
        let text = export_at(CHEAP, &key, "correct horse").unwrap();
        assert!(is_export(&text) && text.lines().all(|line| line.len() <= 70));
        for id in key.ids() {
            assert!(text.contains(&format!("key {id}\n")));
        }
        assert_eq!(import(&text, "correct horse").unwrap().ids(), key.ids());
        let mailed = format!("> Dear all,\r\n{}", text.replace('\n', " \r\n"));
        assert_eq!(import(&mailed, "correct horse").unwrap().ids(), key.ids());
        let wrong = import(&text, "correct horses").unwrap_err();
        assert_eq!(wrong, ExportError::Passphrase);
    }

    #[test]
    fn a_changed_or_incomplete_export_does_not_open() {
        let text = export_at(CHEAP, &ClusterKey::random(), "p").unwrap();
        for changed in [
            text.replace("key ", "key 0"),
            text.replace("argon2id 8 1", "argon2id 8 2"),
            text.replace("argon2id 8", "argon2id 4294967295"),
            text.replace("argon2id", "argon2"),
            text.replace(END, ""),
            text.lines().filter(|it| it.len() != WIDTH).collect::<Vec<_>>().join("\n"),
            "ab".repeat(32),
        ] {
            import(&changed, "p").unwrap_err();
        }
    }

    #[test]
    fn export_uses_the_recommended_argon2id_cost() {
        let key = ClusterKey::random();
        let text = export(&key, "p").unwrap();
        assert!(text.contains("\nargon2id 65536 3 4 "), "{text}");
        assert_eq!(import(&text, "p").unwrap().ids(), key.ids());
    }
}
