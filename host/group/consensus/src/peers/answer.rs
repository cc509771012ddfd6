//! Encodes the body of a reply frame: an answer, or an error.

use bytes::Bytes;
use portolan_types::Message;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::error::Error;

/// An error as it is sent to another member. Its text is included, because that member may run an older release that
/// does not know the error.
#[derive(Serialize, Deserialize)]
struct WireError {
    sentence: String,
    /// The error, encoded with postcard.
    error: Vec<u8>,
}

/// Encodes an answer or an error as the body of a reply.
pub(crate) fn encode<T: Serialize>(answer: Result<T, Error>) -> Bytes {
    let answer = answer.map_err(|error| WireError {
        sentence: error.to_string(),
        error: postcard::to_vec(&error).unwrap_or_default(),
    });
    // If an answer cannot be encoded, the caller gets an empty one, which it cannot read.
    postcard::to_vec(&answer).unwrap_or_default().into()
}

/// Reads the body of a reply; none if it is damaged, or an answer that this release does not know.
pub(crate) fn decode<T: DeserializeOwned>(body: &[u8]) -> Option<Result<T, Error>> {
    let answer: Result<T, WireError> = postcard::from_bytes(body).ok()?;
    Some(answer.map_err(|WireError { sentence, error }| {
        postcard::from_bytes(&error)
            .unwrap_or(Error::Newer { sentence: Message::verbatim(sentence) })
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_that_only_a_newer_release_knows_keeps_its_sentence() {
        let known = encode::<()>(Err(Error::EmptyKey));
        assert_eq!(decode::<()>(&known), Some(Err(Error::EmptyKey)));
        let newer: Result<(), _> =
            Err(WireError { sentence: "the moon is full".into(), error: vec![127] });
        let newer = postcard::to_vec(&newer).unwrap();
        let sentence = "the moon is full".to_owned();
        assert_eq!(
            decode::<()>(&newer),
            Some(Err(Error::Newer { sentence: Message::verbatim(sentence) }))
        );
        assert_eq!(decode::<u64>(&[]), None);
    }
}
