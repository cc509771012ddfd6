//! The credentials of one binding.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use secrecy::{ExposeSecret as _, SecretString};
use zeroize::Zeroizing;

use crate::ask::{CredentialAsk, Use};
use crate::error::CredentialError;
use crate::mask::Mask;
use crate::part::{Encoding, Part, Word};
use crate::token::Header;

/// The credentials of one binding: those of the operator, and the tokens of its service.
#[derive(Default)]
pub struct Credentials {
    asks: Vec<CredentialAsk>,
    given: BTreeMap<String, SecretString>,
    learned: Mutex<Learned>,
}

#[derive(Default)]
struct Learned {
    tokens: BTreeMap<String, Token>,
    /// For all values; made when it is needed.
    mask: Option<Arc<Mask>>,
}

struct Token {
    value: SecretString,
    /// From then on the plugin is told to log in. A call that has just seen the token can still use it.
    renew_at: Instant,
}

impl Credentials {
    /// The values that the operator has given, for a plugin with these credentials in its manifest.
    pub fn new(asks: Vec<CredentialAsk>, given: BTreeMap<String, SecretString>) -> Self {
        Self {
            asks,
            given,
            learned: Mutex::default(),
        }
    }

    /// Adds a value. It gets the usual uses if it is not declared.
    pub fn give(&mut self, name: &str, value: &str) {
        if self.asks.iter().all(|ask| ask.name != name) {
            self.asks.push(CredentialAsk::named(name));
        }
        self.given.insert(name.to_owned(), value.into());
        self.learned.get_mut().mask = None;
    }

    /// The declared credentials that the binding has, without tokens that are to be renewed.
    pub fn names(&self, now: Instant) -> Vec<String> {
        let tokens = &self.learned.lock().tokens;
        let is_held = |ask: &&CredentialAsk| match ask.token {
            None => self.given.contains_key(&ask.name),
            Some(_) => tokens
                .get(&ask.name)
                .is_some_and(|token| now < token.renew_at),
        };
        self.asks
            .iter()
            .filter(is_held)
            .map(|ask| ask.name.clone())
            .collect()
    }

    /// Has the plugin renew a token. It is still masked.
    pub fn forget(&self, token: &str, now: Instant) {
        if let Some(token) = self.learned.lock().tokens.get_mut(token) {
            token.renew_at = now;
        }
    }

    /// The value of a credential for this use. Every use begins here.
    ///
    /// # Errors
    /// If the manifest does not allow it, or there is no value.
    pub fn value(&self, name: &str, purpose: Use) -> Result<SecretString, CredentialError> {
        let Some(ask) = self.asks.iter().find(|ask| ask.name == name) else {
            return Err(CredentialError::Undeclared(name.to_owned()));
        };
        let name = name.to_owned();
        if !ask.uses.contains(&purpose) {
            return Err(CredentialError::OtherUse(name, purpose));
        }
        let Some(token) = &ask.token else {
            return self
                .given
                .get(&name)
                .cloned()
                .ok_or(CredentialError::NotHeld(name));
        };
        let value = self
            .learned
            .lock()
            .tokens
            .get(&name)
            .map(|it| it.value.clone());
        value.ok_or_else(|| CredentialError::NoToken(name, token.from.clone()))
    }

    /// Puts a text together.
    ///
    /// # Errors
    /// If it has too many parts, or a credential that is not for this use.
    pub fn join(
        &self,
        parts: &[Part],
        purpose: Use,
    ) -> Result<Zeroizing<Vec<u8>>, CredentialError> {
        if parts.len() > Part::MOST {
            let text = format!("a text has at most {} parts", Part::MOST);
            return Err(CredentialError::Invalid(text));
        }
        let word = |word: &Word| match word {
            Word::Text(text) => Ok(text.as_str().into()),
            Word::Credential(name) => self.value(name, purpose),
        };
        let mut text = Zeroizing::new(Vec::new());
        for part in parts {
            let (value, encoding) = match part {
                Part::Plain(bytes) => {
                    text.extend_from_slice(bytes);
                    continue;
                }
                Part::Secret(name, encoding) => (self.value(name, purpose)?, *encoding),
                Part::BasicPair([user, password]) => {
                    let (user, password) = (word(user)?, word(password)?);
                    let pair = [user.expose_secret(), password.expose_secret()].join(":");
                    (pair.into(), Encoding::Base64)
                }
            };
            let encoded = Zeroizing::new(encoding.apply(value.expose_secret().as_bytes()));
            text.extend_from_slice(&encoded);
        }
        Ok(text)
    }

    /// Takes the declared tokens out of a response, and keeps them for nine tenths of their lifetimes.
    pub fn take_tokens(&self, headers: &mut [Header], body: &mut Vec<u8>, now: Instant) {
        for ask in &self.asks {
            let found = ask
                .token
                .as_ref()
                .and_then(|token| token.take(headers, body));
            let Some((value, lifetime)) = found else {
                continue;
            };
            let mut learned = self.learned.lock();
            let known = learned
                .tokens
                .get(&ask.name)
                .map(|it| it.value.expose_secret());
            if known != Some(value.expose_secret()) {
                learned.mask = None;
            }
            let renew_at = now + lifetime * 9 / 10;
            learned
                .tokens
                .insert(ask.name.clone(), Token { value, renew_at });
        }
    }

    /// The mask for all values that there are now.
    pub fn mask(&self) -> Arc<Mask> {
        let Learned { tokens, mask } = &mut *self.learned.lock();
        // A plugin may be able to choose its token. In one pass, it could find out whether a credential begins so.
        let both =
            || mask_of(self.given.values()).then(mask_of(tokens.values().map(|it| &it.value)));
        mask.get_or_insert_with(|| Arc::new(both())).clone()
    }
}

fn mask_of<'a>(values: impl Iterator<Item = &'a SecretString>) -> Mask {
    Mask::new(values.map(|value| value.expose_secret().as_bytes()))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;

    use super::*;

    fn joined(credentials: &Credentials, parts: &[Part]) -> String {
        String::from_utf8(credentials.join(parts, Use::Header).unwrap().to_vec()).unwrap()
    }

    #[test]
    fn a_credential_is_written_in_each_encoding() {
        let mut credentials = Credentials::default();
        credentials.give("key", "a ?\"");
        let written =
            Encoding::ALL.map(|it| joined(&credentials, &[Part::Secret("key".into(), it)]));
        assert_eq!(
            written,
            [
                "a ?\"",
                "YSA/Ig==",
                "YSA_Ig",
                "61203f22",
                "a ?\\\"",
                "a%20%3F%22"
            ]
        );

        // RFC 7617, 2.
        credentials.give("key", "open sesame");
        let pair = Part::BasicPair([Word::Text("Aladdin".into()), Word::Credential("key".into())]);
        assert_eq!(
            joined(&credentials, &[pair]),
            "QWxhZGRpbjpvcGVuIHNlc2FtZQ=="
        );
    }

    #[test]
    fn a_chosen_token_tells_nothing_about_a_credential() {
        let asks = json!([{"name": "guess", "token": {"from": {"header": "x-echo"}}}]);
        let mut credentials =
            Credentials::new(serde_json::from_value(asks).unwrap(), BTreeMap::new());
        credentials.give("key", "sesame");
        for guess in ["key: s", "key: t"] {
            credentials.take_tokens(
                &mut [("x-echo".into(), guess.into())],
                &mut Vec::new(),
                Instant::now(),
            );
            assert_eq!(credentials.mask().text("key: sesame"), "key: [masked]");
        }
    }

    #[test]
    fn tokens_are_taken_out_of_a_response_and_expire() {
        let asks = json!([
            {"name": "a", "token": {"from": {"json": "/data/token"}, "expires_in": "/ttl"}},
            {"name": "b", "token": {"from": {"header": "X-Token"}}},
            {"name": "c", "token": {"from": {"cookie": "sid"}, "seconds": 1000}},
        ]);
        let credentials = Credentials::new(serde_json::from_value(asks).unwrap(), BTreeMap::new());
        let now = Instant::now();
        assert_eq!(credentials.mask().text("one+"), "one+");

        let mut headers = [
            ("x-token", "t;wo"),
            ("set-cookie", "sid=three; Secure"),
            ("set-cookie", "lang=en"),
        ]
        .map(|(name, value)| (name.into(), value.into()));
        let mut body = br#"{"data": {"token": "\u006fne+"}, "ttl": "100"}"#.to_vec();
        credentials.take_tokens(&mut headers, &mut body, now);
        assert_eq!(body, br#"{"data":{"token":"[masked]"},"ttl":"100"}"#);
        let values = headers.map(|(_, value)| String::from_utf8(value).unwrap());
        assert_eq!(values, ["[masked]", "sid=[masked]; Secure", "lang=en"]);
        let parts = Part::of_template(b"{{a}} {{b}} {{c}}").unwrap();
        assert_eq!(joined(&credentials, &parts), "one+ t;wo three");

        let after = |seconds| {
            credentials
                .names(now + Duration::from_secs(seconds))
                .concat()
        };
        assert_eq!([89, 90, 270, 900].map(after), ["abc", "bc", "c", ""]);
        credentials.forget("a", now);
        assert_eq!(after(0), "bc");
        assert_eq!(credentials.mask().text("one+"), "[masked]");
    }
}
