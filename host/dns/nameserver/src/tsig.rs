//! Requests with a TSIG signature (RFC 8945): transfers, and the queries with which secondaries check a serial.
//!
//! The signature is checked and removed, the request is answered like any other, and the answers are signed.

use std::net::IpAddr;
use std::sync::Arc;

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::LowerName;
use portolan_tsig::{AnswerSigner, Rejection, SignedRequest};

use crate::answer::Kind;
use crate::limiter::Verdict;
use crate::respond::{Reply, Response, SMALLEST, Transport};
use crate::shared::Shared;
use crate::transfer::Requester;
use crate::transfer_keys::BindingKeys;

/// The current time in seconds since 1970.
pub(crate) fn now() -> u64 {
    portolan_types::now_ms() / 1_000
}

/// A request with a TSIG signature, and the TSIG keys of the zone named in its question.
struct Keyed {
    request: SignedRequest,
    query: Message,
    keys: Arc<BindingKeys>,
}

impl Keyed {
    fn read(shared: &Shared, packet: &[u8]) -> Option<Self> {
        let request = SignedRequest::read(packet)?;
        let query = Message::from_vec(request.message()).ok()?;
        let [question] = &query.queries[..] else {
            return None;
        };
        let name = LowerName::new(&question.name);
        let catalog = Arc::clone(&shared.catalogs.borrow());
        let authority = catalog.authority(&name, question.query_type);
        let zone = authority.map_or(&name, |(_, apex)| &apex.origin);
        let keys = shared.transfer_keys.of(zone).unwrap_or_default();
        Some(Self { request, query, keys })
    }

    /// Verifies the request's TSIG signature, and answers the request only if it is valid.
    fn respond(
        &self,
        shared: &Shared,
        client: IpAddr,
        transport: Transport,
    ) -> (AnswerSigner<'_>, Result<Response, Rejection>) {
        let signer = self.request.verify(self.keys.at(client), now());
        let response = match signer.rejection() {
            Some(rejection) => Err(rejection),
            None => Ok(shared.respond(self.request.message(), client, transport)),
        };
        (signer, response)
    }

    fn not_authorized(&self) -> Vec<u8> {
        let head = &self.query.metadata;
        let mut message = Message::error_msg(head.id, head.op_code, ResponseCode::NotAuth);
        message.metadata.recursion_desired = head.recursion_desired;
        message.queries.clone_from(&self.query.queries);
        message.to_vec().unwrap_or_default()
    }
}

/// Encodes a reply, truncated if it would exceed `longest` bytes once its TSIG signature is added.
fn with_room(reply: &Reply, signer: &AnswerSigner<'_>, longest: u16) -> Vec<u8> {
    let whole = reply.encode();
    match whole.len() + signer.overhead() <= longest.into() {
        true => whole,
        false => reply.encode_truncated(),
    }
}

/// The messages that answer a TSIG-signed request over TCP; `None` if the request is not signed.
pub(crate) fn over_tcp(shared: &Shared, packet: &[u8], client: IpAddr) -> Option<Vec<Vec<u8>>> {
    let keyed = Keyed::read(shared, packet)?;
    let (mut signer, response) = keyed.respond(shared, client, Transport::Tcp);
    let mut messages = match response {
        Ok(Response::Silence) => Vec::new(),
        Ok(Response::Transfer(transfer)) => transfer.over_tcp(shared, Requester::Signed(client)),
        Ok(Response::Reply(reply)) => {
            shared.meter.answered("tcp", reply.rcode());
            vec![with_room(&reply, &signer, u16::MAX)]
        }
        Err(rejection) => {
            tracing::info!(%client, %rejection, "a signed dns request is refused");
            shared.meter.answered("tcp", ResponseCode::NotAuth);
            vec![keyed.not_authorized()]
        }
    };
    for message in &mut messages {
        signer.sign(message, now());
    }
    Some(messages)
}

/// Answers a UDP request that is signed with TSIG. Writes the response into `out`, which stays empty if there is none.
/// Returns false if the request is not signed.
pub(crate) fn over_udp(shared: &Shared, packet: &[u8], client: IpAddr, out: &mut Vec<u8>) -> bool {
    let Some(keyed) = Keyed::read(shared, packet) else {
        return false;
    };
    let longest = keyed.query.max_payload().min(shared.options.udp_bytes);
    let longest = longest.max(SMALLEST);
    let (mut signer, response) = keyed.respond(shared, client, Transport::Udp { longest });
    let reply = match response {
        Ok(Response::Reply(reply)) => Some(reply),
        Ok(Response::Transfer(it)) => Some(it.over_udp(shared, Requester::Signed(client))),
        Ok(Response::Silence) | Err(_) => None,
    };
    let rcode = reply.as_ref().map_or(ResponseCode::NotAuth, Reply::rcode);
    shared.meter.answered("udp", rcode);
    // Rate-limit signed requests too, because one can be captured and replayed from a forged address.
    let verdict = match &reply {
        Some(reply) => shared.admit(client, reply.kind, &reply.subject),
        None => shared.admit(client, Kind::Error, &LowerName::default()),
    };
    *out = match (verdict, &reply) {
        (Verdict::Send, Some(reply)) => with_room(reply, &signer, longest),
        (Verdict::Send, None) => keyed.not_authorized(),
        (Verdict::Truncate, Some(reply)) => {
            shared.meter.limited("truncate");
            reply.encode_truncated()
        }
        _ => {
            shared.meter.limited("drop");
            Vec::new()
        }
    };
    signer.sign(out, now());
    true
}
