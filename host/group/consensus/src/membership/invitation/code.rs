//! Invitations and standby codes: the texts that an operator copies from one daemon to another.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use portolan_store::Incarnation;
use portolan_tls::Fingerprint;
use portolan_types::ToMessage;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::Secret;

/// The length in bytes of the checksum in an invitation or a standby's code, which detects a text that was copied
/// incompletely.
const CHECK_BYTES: usize = 4;

/// An invitation, as printed by `portolan member invite` and passed to `portolan serve --join`. It lets its holder join
/// the group once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invitation {
    /// The addresses of the group's voters.
    pub(super) addresses: Vec<String>,
    /// The fingerprint of the group's certificate authority.
    pub(super) authority: Fingerprint,
    pub(super) secret: Secret,
}

/// The code that a standby (a daemon that waits to be added to a group) shows, and that `/add-learner` takes to add it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StandbyCode {
    /// The fingerprint of the self-signed certificate of the standby, a daemon that waits to be added to a group.
    pub(super) certificate: Fingerprint,
    pub(super) secret: Secret,
    /// The identity of the standby's data directory.
    pub(super) incarnation: Incarnation,
}

/// The error for an incomplete or invalid code for joining a group: an invitation, or the code shown by a daemon that
/// waits to be added.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error, ToMessage)]
#[error("this is no {what}, or not all of it: expected {prefix}… as it was printed")]
pub struct BadCode {
    what: &'static str,
    prefix: &'static str,
}

/// Implements `Display` and `FromStr` for a code that operators copy, such as an invitation. The text is a prefix,
/// followed by the content and a checksum in URL-safe Base64.
macro_rules! text {
    ($type:ty, $what:literal, $prefix:literal) => {
        impl $type {
            /// The prefix of this code's text form.
            pub const PREFIX: &'static str = $prefix;
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str($prefix)?;
                f.write_str(&encode(self))
            }
        }

        impl FromStr for $type {
            type Err = BadCode;

            fn from_str(text: &str) -> Result<Self, BadCode> {
                let encoded = text.trim().strip_prefix($prefix);
                encoded.and_then(decode).ok_or(BadCode { what: $what, prefix: $prefix })
            }
        }
    };
}

text!(Invitation, "invitation", "portolan-invite-");
text!(StandbyCode, "code of a standby", "portolan-standby-");

fn encode<T: Serialize>(content: &T) -> Zeroizing<String> {
    // postcard cannot fail on texts and bytes.
    let mut bytes = Zeroizing::new(postcard::to_vec(content).unwrap_or_default());
    let check = crc32fast::hash(&bytes);
    bytes.extend_from_slice(&check.to_be_bytes());
    Zeroizing::new(URL_SAFE_NO_PAD.encode(&*bytes))
}

fn decode<T: DeserializeOwned>(text: &str) -> Option<T> {
    let bytes = Zeroizing::new(URL_SAFE_NO_PAD.decode(text).ok()?);
    let (content, check) = bytes.split_last_chunk::<CHECK_BYTES>()?;
    if crc32fast::hash(content).to_be_bytes() != *check {
        return None;
    }
    postcard::from_bytes(content).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invitation_reads_back_and_a_part_of_it_does_not() {
        let invitation = Invitation {
            addresses: vec!["10.0.0.1:8420".to_owned(), "[2001:db8::1]:8420".to_owned()],
            authority: Fingerprint::of(b"ca"),
            secret: Secret::random(),
        };
        let text = invitation.to_string();
        assert!(text.starts_with("portolan-invite-"));
        assert!(text.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_".contains(&it)));
        assert_eq!(format!("{text}\n").parse(), Ok(invitation));
        for wrong in [&text[..text.len() - 1], &text[..20], &text[8..], ""] {
            let error = wrong.parse::<Invitation>().unwrap_err().to_string();
            assert!(error.contains("portolan-invite-"), "{error}");
        }
        assert!(text.parse::<StandbyCode>().is_err());
    }

    #[test]
    fn debug_shows_no_secret() {
        let code = StandbyCode {
            certificate: Fingerprint::of(b"standby"),
            secret: Secret::random(),
            incarnation: Incarnation::random(),
        };
        assert!(format!("{code:?}").contains("Secret(…)"));
        assert_eq!(code.to_string().parse(), Ok(code));
    }
}
