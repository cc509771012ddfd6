//! Signed DNS messages (TSIG, RFC 8945), without I/O.
//!
//! A [`Dialogue`] makes the bytes of one request, and then processes the server's messages one by one. It
//! checks their signatures, which are chained from the request through all of the answers, and says which
//! message is the last. The caller moves the bytes: the plugin host, and the SDK's host for tests.
//! A server reads a [`SignedRequest`], and signs its answers with an [`AnswerSigner`].
//!
//! This is written here because no library fits: hickory-proto verifies only messages in which it can read
//! every record, and it depends on a library for asymmetric cryptography.

#![warn(missing_docs)]

mod algorithm;
mod dialogue;
mod key;
mod record;
mod request;
#[cfg(test)]
mod tests;
mod walk;

pub use algorithm::Algorithm;
pub use dialogue::{Dialogue, Expect, Fault, Heard, MAX_MESSAGE, NoRequest};
pub use key::{Key, KeyError};
pub use request::{AnswerSigner, Rejection, SignedRequest};
