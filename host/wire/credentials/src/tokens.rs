//! The current and the replaced access tokens of one plugin binding (a plugin configured for one account).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Instant;

use secrecy::{ExposeSecret as _, SecretString};

/// The limits on the number and total bytes of old access tokens that are still masked as secrets. Beyond them, the
/// oldest token is forgotten. Masking continues because a replaced token may still be valid, and the remote service may
/// still echo it.
const MOST_REPLACED: usize = 64;
const REPLACED_BYTES: usize = 32 << 10;

/// The access tokens that one configured plugin has obtained, by their names in its manifest.
#[derive(Default)]
pub(crate) struct Tokens {
    current: BTreeMap<String, Token>,
    /// The names and values of replaced tokens, the oldest first.
    replaced: VecDeque<(String, SecretString)>,
    /// The names of the tokens whose value was refused because it contained another secret.
    pub(crate) refused: BTreeSet<String>,
}

struct Token {
    value: SecretString,
    /// From this time on, the plugin is told to log in again. The token can still be used afterwards, because a running
    /// call may have checked it just before.
    renew_at: Instant,
}

impl Tokens {
    pub(crate) fn value(&self, name: &str) -> Option<&SecretString> {
        self.current.get(name).map(|token| &token.value)
    }

    pub(crate) fn is_fresh(&self, name: &str, now: Instant) -> bool {
        self.current.get(name).is_some_and(|it| now < it.renew_at)
    }

    pub(crate) fn expire(&mut self, name: &str, now: Instant) {
        if let Some(token) = self.current.get_mut(name) {
            token.renew_at = now;
        }
    }

    /// Whether the token `name` has this value, or had it earlier.
    pub(crate) fn has_had(&self, name: &str, value: &str) -> bool {
        self.all().any(|(own, known)| own == name && known.expose_secret() == value)
    }

    pub(crate) fn keep(&mut self, name: &str, value: &str, renew_at: Instant) {
        let token = Token { value: value.into(), renew_at };
        let before = self.current.insert(name.to_owned(), token);
        self.replaced.extend(before.map(|token| (name.to_owned(), token.value)));
        self.replaced.retain(|(_, it)| it.expose_secret() != value);
        while self.replaced.len() > MOST_REPLACED || self.replaced_bytes() > REPLACED_BYTES {
            self.replaced.pop_front();
        }
    }

    /// The current and the replaced token values, each with its name. All of them are secrets that must be masked.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&String, &SecretString)> {
        let current = self.current.iter().map(|(name, it)| (name, &it.value));
        current.chain(self.replaced.iter().map(|(name, value)| (name, value)))
    }

    fn replaced_bytes(&self) -> usize {
        let values = self.replaced.iter();
        values.map(|(_, it)| it.expose_secret().len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaced_tokens_are_remembered_within_bounds() {
        for (length, remembered) in [(8, 64), (1 << 10, 32)] {
            let mut tokens = Tokens::default();
            let value = |number: usize| format!("{number:0length$}");
            for number in 0..=100 {
                // Keep each token twice: receiving the same token again must not count as a replacement.
                tokens.keep("a", &value(number), Instant::now());
                tokens.keep("a", &value(number), Instant::now());
            }
            assert_eq!(tokens.all().count(), 1 + remembered);
            assert!(tokens.has_had("a", &value(100 - remembered)));
            assert!(!tokens.has_had("b", &value(100)));
        }
    }
}
