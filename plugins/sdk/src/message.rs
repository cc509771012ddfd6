//! Sends DNS messages and converts their failures to provider errors, as [`crate::http`] does for HTTP requests.

pub use crate::bindings::portolan::plugin::dns_message::{
    Algorithm, Error as MessageError, Refusal, Request, Tsig,
};
use crate::{Host, dns::Error, http::Effect};

/// The response code for a request that the server's policy forbids.
const REFUSED: u8 = 5;
/// The response code of a server that is not authoritative for the zone.
const NOTAUTH: u8 = 9;

/// Sends one message and waits for its answer, whatever the response code.
pub fn exchange(host: &dyn Host, request: &Request, effect: Effect) -> Result<Vec<u8>, Error> {
    host.exchange(request).map_err(|error| failed(error, effect))
}

/// Requests a zone transfer and waits for all of its messages, or for the one that refuses it.
pub fn transfer(host: &dyn Host, request: &Request) -> Result<Vec<Vec<u8>>, Error> {
    let messages = host.transfer(request);
    messages.map_err(|error| failed(error, Effect::Read))
}

fn failed(error: MessageError, effect: Effect) -> Error {
    match error {
        MessageError::Denied(text) => Error::Denied(text),
        MessageError::Invalid(text) => Error::Invalid(text),
        MessageError::KeyRefused(text) => Error::Auth(text),
        MessageError::NotSent(text) => Error::Transient(text),
        // Believe a DNS server's unsigned refusal only for a read, where a forged one can at worst make the zone look
        // unavailable. For a write, report the outcome as unknown.
        MessageError::UnsignedRefusal(refusal) => match (effect, refusal.code) {
            (Effect::Read, NOTAUTH) => Error::NotFound(refusal.message),
            (Effect::Read, REFUSED) => Error::Auth(refusal.message),
            _ => effect.lost(refusal.message),
        },
        // The plugin has hit a limit, possibly after the DNS message was sent. So treat this like a lost answer.
        MessageError::Limit(text)
        | MessageError::Interrupted(text)
        | MessageError::BadSignature(text) => effect.lost(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_becomes_the_error_that_the_daemon_acts_on() {
        let text = || "why".to_owned();
        let interrupted = MessageError::Interrupted(text());
        assert_eq!(failed(interrupted.clone(), Effect::Read), Error::Transient(text()));
        assert_eq!(failed(interrupted, Effect::Write), Error::UnknownOutcome(text()));
        let unsigned = MessageError::BadSignature(text());
        assert_eq!(failed(unsigned, Effect::Write), Error::UnknownOutcome(text()));
        let refused = MessageError::KeyRefused(text());
        assert_eq!(failed(refused, Effect::Write), Error::Auth(text()));
        let unsigned = |code| {
            let message = text();
            MessageError::UnsignedRefusal(Refusal { code, message })
        };
        assert_eq!(failed(unsigned(NOTAUTH), Effect::Read), Error::NotFound(text()));
        assert_eq!(failed(unsigned(REFUSED), Effect::Read), Error::Auth(text()));
        assert_eq!(failed(unsigned(NOTAUTH), Effect::Write), Error::UnknownOutcome(text()));
        let not_sent = MessageError::NotSent(text());
        assert_eq!(failed(not_sent, Effect::Write), Error::Transient(text()));
    }
}
