//! Tokens: opaque secrets of 256 bits, of which the group only keeps a hash.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use zeroize::Zeroizing;

/// The prefix of every token, so that people and secret scanners can recognize one.
pub const PREFIX: &str = "ptl_";

/// A new token. Its `Debug` output does not show it.
#[derive(Clone)]
pub struct Token(Zeroizing<String>);

impl Token {
    /// Generates a random token.
    pub fn random() -> Self {
        let secret: Zeroizing<[u8; 32]> = Zeroizing::new(rand::random());
        let encoded = Zeroizing::new(URL_SAFE_NO_PAD.encode(secret.as_slice()));
        Self(Zeroizing::new(format!("{PREFIX}{}", *encoded)))
    }

    /// The secret itself, to hand it to its holder.
    pub fn expose(&self) -> &str {
        &self.0
    }

    pub(crate) fn hash(&self) -> TokenHash {
        TokenHash::of(&self.0)
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(…)")
    }
}

/// The SHA-256 of a token. A token has 256 random bits and cannot be brute-forced, so the hash needs no salt and no
/// slow function.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct TokenHash([u8; 32]);

impl TokenHash {
    pub(crate) fn of(token: &str) -> Self {
        Self(Sha256::digest(token).into())
    }
}

impl From<TokenHash> for String {
    fn from(hash: TokenHash) -> Self {
        hex::encode(hash.0)
    }
}

impl TryFrom<String> for TokenHash {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let mut hash = [0; 32];
        hex::decode_to_slice(text, &mut hash)
            .map_err(|_| "a token's hash has 64 hexadecimal digits")?;
        Ok(Self(hash))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_has_its_prefix_and_length_and_is_hidden_from_debug() {
        let token = Token::random();
        assert_eq!(token.expose().len(), PREFIX.len() + 43);
        assert!(token.expose().starts_with(PREFIX));
        assert_ne!(token.expose(), Token::random().expose());
        assert!(!format!("{token:?}").contains(token.expose()));
    }

    #[test]
    fn a_token_hash_is_serialized_as_hexadecimal_sha256() {
        let hash = TokenHash::of("abc");
        // The example of FIPS 180-2, appendix B.1.
        let digest = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(serde_json::to_value(hash).unwrap(), digest);
        let read: TokenHash = serde_json::from_value(digest.into()).unwrap();
        assert_eq!(read, hash);
        assert!(serde_json::from_value::<TokenHash>("ba78".into()).is_err());
    }
}
