//! Turns a query packet into a response: parses the query, and builds the DNS message around the answer's records (RFC
//! 1035, RFC 6891, RFC 7871, RFC 7873).

use std::net::IpAddr;

use hickory_proto::op::{Edns, Message, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::opt::{EdnsCode, EdnsOption};
use hickory_proto::rr::{DNSClass, LowerName, RData, Record, RecordType};
use hickory_proto::serialize::binary::{BinEncodable, BinEncoder};
use portolan_dnssec::NXNAME;

use crate::answer::{Answer, Kind, Question, answer};
use crate::catalog::Catalog;
use crate::client::Client;
use crate::cookie::{COOKIE, CookieOption};
use crate::lines::Lines;
use crate::rotation::rotate;
use crate::serial::Serial;
use crate::server_keys::ServerKeys;
use crate::signing::{Unsigned, add_proofs};

/// The length of a header (RFC 1035 §4.1.1).
pub(crate) const HEADER: usize = 12;
/// The UDP message size that every client accepts.
pub(crate) const SMALLEST: u16 = 512;

/// The UDP message size that the server advertises. Queries are far shorter.
pub(crate) const OFFERED: u16 = 1232;

/// The EDNS flag CO: the client takes NXDOMAIN with a compact denial (RFC 9824 §5.1).
pub(crate) const COMPACT_OK: u16 = 0x4000;

/// How a query arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transport {
    /// The query came over UDP. `longest` is the server's limit on the response in bytes, even if the client accepts
    /// more.
    Udp {
        longest: u16,
    },
    Tcp,
}

/// The zones, lines and keys from which queries are answered.
pub(crate) struct AnswerSources<'a> {
    pub(crate) catalog: &'a Catalog,
    pub(crate) lines: &'a Lines,
    pub(crate) keys: &'a ServerKeys,
    /// A random number, new for each query.
    pub(crate) dice: u64,
}

/// What to do with a packet.
#[derive(Debug)]
pub(crate) enum Response {
    /// Send nothing, because the packet is not a query. Answering it could start a loop between two servers.
    Silence,
    /// Send this response.
    Reply(Reply),
    /// Send the zone, if the client may transfer it.
    Transfer(Transfer),
}

/// A response, with the data for rate limiting.
#[derive(Debug)]
pub(crate) struct Reply {
    message: Message,
    /// The size limit of the response, in bytes.
    longest: u16,
    /// The DNSSEC signer that still has to sign this response. `None` if no signing is pending.
    unsigned: Option<Unsigned>,
    /// Whether the query has a valid DNS server cookie, which proves that the client's address is not spoofed.
    pub(crate) is_proven: bool,
    pub(crate) kind: Kind,
    /// The name under which rate limiting counts this DNS answer. Usually this is the requested name. If a wildcard,
    /// delegation or zone gives the same answer for many names, its name is used instead.
    pub(crate) subject: LowerName,
    /// Whether clients on other ISP lines may get another answer.
    pub(crate) differs_by_line: bool,
    /// Whether the answer was picked at random, so that the next client may get another.
    pub(crate) is_random: bool,
}

/// A requested zone transfer.
#[derive(Debug)]
pub(crate) struct Transfer {
    /// The response to the zone transfer request, before any records are added.
    pub(crate) reply: Reply,
    pub(crate) zone: LowerName,
    /// The SOA serial of the zone version that the client already has, from an incremental transfer request (IXFR).
    pub(crate) have: Option<Serial>,
}

impl Reply {
    /// Creates a DNS response. Its kind is `Kind::Error` until an answer is filled in.
    fn new(message: Message, longest: u16) -> Self {
        let name = message.queries.first().map(|it| LowerName::new(&it.name));
        Self {
            message,
            longest,
            unsigned: None,
            is_proven: false,
            kind: Kind::Error,
            subject: name.unwrap_or_default(),
            differs_by_line: false,
            is_random: false,
        }
    }

    pub(crate) fn rcode(&self) -> ResponseCode {
        self.message.metadata.response_code
    }

    /// Encodes the response, with DNSSEC signatures if it needs them. A response that is too long is truncated.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let signed = self.signed();
        self.try_encode(signed.as_ref().unwrap_or(&self.message))
            .unwrap_or_else(|| self.encode_truncated())
    }

    /// This response signed and without its OPT record, in the form in which it is cached for other clients.
    pub(crate) fn into_bare(mut self) -> Self {
        if let Some(signed) = self.signed() {
            (self.message, self.unsigned) = (signed, None);
        }
        self.message.edns = None;
        self
    }

    /// The DNS response with its DNSSEC signatures added; `None` if it does not need to be signed.
    fn signed(&self) -> Option<Message> {
        let (unsigned, mut message) = (self.unsigned.as_ref()?, self.message.clone());
        if unsigned.sign(&mut message).is_none() {
            // If signing fails, answer SERVFAIL without records, so that the resolver asks another server.
            message = message.truncate();
            (message.metadata.truncation, message.metadata.response_code) =
                (false, ResponseCode::ServFail);
        }
        Some(message)
    }

    /// A truncated response without records: the client retries over TCP.
    pub(crate) fn encode_truncated(&self) -> Vec<u8> {
        self.try_encode(&self.message.truncate()).unwrap_or_default()
    }

    /// Turns this response into a non-authoritative one with the code `rcode`.
    pub(crate) fn refuse(mut self, rcode: ResponseCode) -> Self {
        self.message.metadata.response_code = rcode;
        self.message.metadata.authoritative = false;
        self
    }

    /// Marks this response as authoritative, and adds one record to its answer.
    pub(crate) fn with_answer(mut self, record: Record) -> Self {
        self.message.metadata.authoritative = true;
        self.message.add_answer(record);
        self
    }

    /// The response message. If it is still to be signed, it has no signatures yet.
    pub(crate) fn message(&self) -> &Message {
        &self.message
    }

    fn try_encode(&self, message: &Message) -> Option<Vec<u8>> {
        let mut bytes = Vec::with_capacity(SMALLEST.into());
        let mut encoder = BinEncoder::new(&mut bytes);
        encoder.set_max_size(self.longest);
        message.emit(&mut encoder).ok()?;
        // The encoder leaves out records that do not fit, and sets the TC bit. Reject that result, so that no records
        // are sent at all: a client could mistake a partial answer for the complete one (RFC 2181 §9).
        let cut = bytes.get(2).is_some_and(|flags| flags & 0x02 != 0);
        (!cut || message.metadata.truncation).then_some(bytes)
    }
}

/// Responds to a packet from `source`.
pub(crate) fn respond(
    sources: &AnswerSources<'_>,
    packet: &[u8],
    source: IpAddr,
    transport: Transport,
) -> Response {
    let Some(head) = Head::read(packet) else {
        return Response::Silence;
    };
    if head.op_code != OpCode::Query {
        return bare(&head, ResponseCode::NotImp);
    }
    if !head.has_counts_of_a_query() {
        return bare(&head, ResponseCode::FormErr);
    }
    let request = Message::from_vec(packet).ok();
    let request = request.or_else(|| Message::from_vec(&without_family(packet)?).ok());
    let Some(request) = request else {
        return bare(&head, ResponseCode::FormErr);
    };
    let mut reply = begin(&request, transport);
    if request.version() > 0 {
        return Response::Reply(reply.refuse(ResponseCode::BADVERS));
    }
    let cookie = match request.edns.as_ref().and_then(|it| it.option(EdnsCode::Cookie)) {
        Some(EdnsOption::Unknown(_, data)) => match CookieOption::read(data) {
            None => return Response::Reply(reply.refuse(ResponseCode::FormErr)),
            cookie => cookie,
        },
        _ => None,
    };
    let answered = cookie.and_then(|it| sources.keys.cookies.answer(it, source, sources.keys.now));
    if let (Some(edns), Some(cookie)) = (&mut reply.message.edns, answered) {
        edns.options_mut().insert(EdnsOption::Unknown(COOKIE, cookie.data.into()));
        reply.is_proven = cookie.is_valid;
    }
    let Some(query) = request.queries.first() else {
        // A query without a question only asks for a cookie (RFC 7873 §5.4).
        let rcode = match answered {
            None => ResponseCode::FormErr,
            Some(_) if !reply.is_proven && cookie.is_some_and(CookieOption::has_servers) => {
                ResponseCode::BADCOOKIE
            }
            Some(_) => ResponseCode::NoError,
        };
        return Response::Reply(reply.refuse(rcode));
    };
    let Some(client) = Client::of(source, request.edns.as_ref()) else {
        return Response::Reply(reply.refuse(ResponseCode::FormErr));
    };
    if query.query_class != DNSClass::IN {
        return Response::Reply(reply.refuse(ResponseCode::Refused));
    }
    match query.query_type {
        // Refuse to transfer a signed zone: a secondary could only serve it without signatures, which validators
        // reject.
        RecordType::AXFR | RecordType::IXFR if sources.catalog.is_signed(&reply.subject) => {
            Response::Reply(reply.refuse(ResponseCode::Refused))
        }
        RecordType::AXFR | RecordType::IXFR => transfer(reply, &request, query),
        _ => Response::Reply(fill(reply, sources, query, &client)),
    }
}

/// A copy of the packet with the family of an empty client subnet changed to IPv4. `dig +subnet=0` sends family 0,
/// which the parser does not support. It means the same as a query without the option (RFC 7871 §7.1.2).
fn without_family(packet: &[u8]) -> Option<Vec<u8>> {
    /// The bytes of an empty client subnet option: its code, its length, family 0, and two prefix lengths of 0.
    const NOBODY: [u8; 8] = [0, 8, 0, 4, 0, 0, 0, 0];
    let mut places = HEADER..packet.len();
    let at = places.find(|at| packet[*at..].starts_with(&NOBODY))?;
    let mut known = packet.to_vec();
    *known.get_mut(at + 5)? = 1;
    Some(known)
}

/// The fields of a DNS message's header that decide whether the rest of the message is parsed.
struct Head {
    id: u16,
    op_code: OpCode,
    recursion_desired: bool,
    /// The numbers of questions, answers, authority records and additional records.
    counts: [u16; 4],
}

impl Head {
    /// Parses the header of a DNS query. `None` if the packet must get no response, because it is too short or is
    /// itself a response.
    fn read(packet: &[u8]) -> Option<Self> {
        let header: &[u8; HEADER] = packet.first_chunk()?;
        let word = |at: usize| u16::from_be_bytes([header[at], header[at + 1]]);
        let is_response = header[2] & 0x80 != 0;
        (!is_response).then(|| Self {
            id: word(0),
            op_code: OpCode::from_u8(header[2] >> 3 & 0x0f),
            recursion_desired: header[2] & 0x01 != 0,
            counts: [word(4), word(6), word(8), word(10)],
        })
    }

    /// Whether the header's counts fit a query: at most one question, no answer, at most one authority record (the SOA
    /// of an IXFR), and an OPT and a signature. Check this before parsing, because the parser allocates room for as
    /// many records as the header announces.
    fn has_counts_of_a_query(&self) -> bool {
        let [questions, answers, authorities, additionals] = self.counts;
        questions <= 1 && answers == 0 && authorities <= 1 && additionals <= 3
    }
}

/// A response to a packet that cannot be parsed: only a header.
fn bare(head: &Head, rcode: ResponseCode) -> Response {
    let mut message = Message::error_msg(head.id, head.op_code, rcode);
    message.metadata.recursion_desired = head.recursion_desired;
    Response::Reply(Reply::new(message, SMALLEST))
}

/// Starts the response to a request: its header, question and EDNS record, without answers.
fn begin(request: &Message, transport: Transport) -> Reply {
    let mut message = Message::response(request.metadata.id, OpCode::Query);
    message.metadata.recursion_desired = request.metadata.recursion_desired;
    message.metadata.checking_disabled = request.metadata.checking_disabled;
    message.queries.clone_from(&request.queries);
    let longest = match transport {
        Transport::Tcp => u16::MAX,
        Transport::Udp { longest } => request.max_payload().min(longest).max(SMALLEST),
    };
    if let Some(asked) = &request.edns {
        let mut edns = Edns::new();
        if asked.flags().dnssec_ok {
            edns.set_dnssec_ok(true).flags_mut().z = asked.flags().z & COMPACT_OK;
        }
        edns.set_max_payload(OFFERED);
        message.set_edns(edns);
    }
    Reply::new(message, longest)
}

fn fill(mut reply: Reply, sources: &AnswerSources<'_>, query: &Query, client: &Client) -> Reply {
    let located = sources.lines.locate_behind(client.address, client.resolver);
    let question = Question {
        name: &query.name,
        rtype: query.query_type,
        line: located.line,
        dice: sources.dice,
    };
    let mut answer = answer(sources.catalog, &question);
    let flags = reply.message.edns.as_ref().map(|edns| *edns.flags());
    if let Some(flags) = flags.filter(|flags| flags.dnssec_ok)
        && let Some((zone, apex)) = sources.catalog.authority(&reply.subject, question.rtype)
        && let Some(signed) = &zone.signed
    {
        match signed.unsigned(sources.keys) {
            // The type NXNAME cannot be queried: it only marks names in NSEC records (RFC 9824 §3.5).
            _ if question.rtype == NXNAME => answer = Answer::error(ResponseCode::FormErr),
            None => answer = Answer::error(ResponseCode::ServFail),
            unsigned => {
                add_proofs(
                    &mut answer,
                    sources.catalog,
                    (zone, apex),
                    &question,
                    flags.z & COMPACT_OK != 0,
                );
                reply.unsigned = unsigned;
            }
        }
    }
    let Answer {
        rcode,
        kind,
        authoritative,
        answers,
        authorities,
        additionals,
        differs_by_line,
        is_random,
        source,
    } = answer;
    let message = &mut reply.message;
    message.metadata.response_code = rcode;
    message.metadata.authoritative = authoritative;
    message.answers = answers;
    rotate(&mut message.answers, sources.dice);
    message.authorities = authorities;
    message.additionals = additionals;
    let scope = if differs_by_line { located.scope } else { 0 };
    if let (Some(edns), Some(subnet)) = (&mut message.edns, client.echo(scope)) {
        edns.options_mut().insert(subnet);
    }
    (reply.kind, reply.differs_by_line, reply.is_random) = (kind, differs_by_line, is_random);
    if let Some(source) = source {
        reply.subject = source;
    }
    reply
}

fn transfer(reply: Reply, request: &Message, query: &Query) -> Response {
    let have = request.authorities.iter().find_map(|record| match &record.data {
        RData::SOA(soa) => Some(Serial(soa.serial)),
        _ => None,
    });
    Response::Transfer(Transfer {
        reply,
        zone: LowerName::new(&query.name),
        have: have.filter(|_| query.query_type == RecordType::IXFR),
    })
}
