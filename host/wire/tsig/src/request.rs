//! The server's side: a signed request, and the signatures of its answers.

use crate::{
    Key,
    dialogue::{chained, is_response, without_tsig},
    record::{self, FUDGE, Tsig},
    walk::{self, Section, number},
};

/// The minimum length in bytes of a well-formed TSIG MAC (RFC 8945, section 5.2.2.1).
const SHORTEST_MAC: usize = 10;

/// Why a server rejects a request's TSIG signature. The server's answer has the response code NOTAUTH.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// The MAC is wrong.
    #[error("BADSIG: it is signed with another secret")]
    Signature = 16,
    /// The server has no key of this name and algorithm.
    #[error("BADKEY: it is signed with an unknown key or algorithm")]
    Key = 17,
    /// The request was signed too long ago, or in the future.
    #[error("BADTIME: the clocks differ too much")]
    Time = 18,
    /// The MAC is correct, but truncated.
    #[error("BADTRUNC: its signature is truncated")]
    Truncated = 22,
}

/// A request with a signature that has not been checked yet.
#[derive(Debug)]
pub struct SignedRequest {
    id: u16,
    message: Vec<u8>,
    tsig: Tsig,
}

/// Adds a TSIG record to each answer to a [`SignedRequest`].
#[derive(Debug)]
pub struct AnswerSigner<'a> {
    id: u16,
    /// The key that signs the answers. `None` if the request's key or MAC was wrong; the answer's TSIG record then has
    /// no MAC (RFC 8945, section 5.3.2).
    key: Option<&'a Key>,
    /// The TSIG record of the previous message, initially that of the request.
    last: Tsig,
    is_first: bool,
    rejection: Option<Rejection>,
}

impl SignedRequest {
    /// Parses a signed request. `None` unless the message is a request with one well-formed TSIG record, as its last
    /// record.
    pub fn read(message: &[u8]) -> Option<Self> {
        let records = walk::records(message).filter(|_| !is_response(message))?;
        let at = records.iter().find(|it| it.rtype == record::TYPE)?;
        if at.section != Section::Additional || at.rdata.end != message.len() {
            return None;
        }
        let tsig = Tsig::read(message, at)?;
        Some(Self { id: number(message, 0)?, message: without_tsig(message, &tsig), tsig })
    }

    /// The request as it was before it was signed.
    pub fn message(&self) -> &[u8] {
        &self.message
    }

    /// Verifies the request's TSIG signature (RFC 8945, section 5.2). `now` is in seconds since 1970.
    pub fn verify<'a>(
        &self,
        keys: impl IntoIterator<Item = &'a Key>,
        now: u64,
    ) -> AnswerSigner<'a> {
        let tsig = &self.tsig;
        let is_named =
            |key: &&Key| key.name == tsig.key_name && key.algorithm_name == tsig.algorithm_name;
        let key = keys.into_iter().find(is_named);
        let rejection = key.map_or(Some(Rejection::Key), |key| self.flaw(key, now));
        AnswerSigner {
            id: self.id,
            key: key.filter(|_| rejection != Some(Rejection::Signature)),
            last: tsig.clone(),
            is_first: true,
            rejection,
        }
    }

    fn flaw(&self, key: &Key, now: u64) -> Option<Rejection> {
        let tsig = &self.tsig;
        let mut running = key.begin();
        running.add(&self.message);
        running.add(&tsig.variables());
        let whole = running.length();
        if tsig.mac.len() < SHORTEST_MAC.max(whole / 2) || !running.begins_with(&tsig.mac) {
            Some(Rejection::Signature)
        } else if now.abs_diff(tsig.time) > u64::from(tsig.fudge) {
            Some(Rejection::Time)
        } else {
            (tsig.mac.len() < whole).then_some(Rejection::Truncated)
        }
    }
}

impl AnswerSigner<'_> {
    /// Why the request must not be carried out, if so.
    pub fn rejection(&self) -> Option<Rejection> {
        self.rejection
    }

    /// By how many octets [`AnswerSigner::sign`] lengthens the answer to a request that was not rejected.
    pub fn overhead(&self) -> usize {
        self.last.write().len()
    }

    /// Signs the next answer, chained to the previous message (RFC 8945, section 5.3). An answer shorter than a DNS
    /// header is left unchanged.
    pub fn sign(&mut self, answer: &mut Vec<u8>, now: u64) {
        if answer.len() < walk::HEADER {
            return;
        }
        let last = &mut self.last;
        (last.error, last.other) = (self.rejection.map_or(0, |it| it as u16), Vec::new());
        if self.rejection == Some(Rejection::Time) {
            // For BADTIME, keep the client's own time in the record, so that the client can verify this answer (RFC
            // 8945, section 5.2.3).
            last.other.extend(&now.to_be_bytes()[2..]);
        } else {
            (last.time, last.fudge) = (now, FUDGE);
        }
        answer[..2].copy_from_slice(&last.original_id.to_be_bytes());
        last.mac = self.key.map_or_else(Vec::new, |key| {
            let mut running = chained(key, &last.mac);
            running.add(answer);
            running.add(&match self.is_first {
                true => last.variables(),
                false => last.timers(),
            });
            running.finish()
        });
        self.is_first = false;
        answer[..2].copy_from_slice(&self.id.to_be_bytes());
        let additionals = number(answer, 10).unwrap_or_default().saturating_add(1);
        answer[10..walk::HEADER].copy_from_slice(&additionals.to_be_bytes());
        answer.extend(last.write());
    }
}
