//! Signed DNS messages (TSIG, RFC 8945), without I/O.
//!
//! A [`Dialogue`] builds the bytes of one request, and then processes the server's messages one by one. It verifies
//! their signatures, which are chained from the request through all of the answers, and says which message is the last.
//! The caller (the plugin host, or the SDK's host for tests) sends and receives the bytes. A server reads a
//! [`SignedRequest`], and signs its answers with an [`AnswerSigner`].
//!
//! TSIG is implemented here because no library fits: hickory-proto verifies only messages in which it can read every
//! record, and it depends on a library for asymmetric cryptography.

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
