//! A cache of encoded responses, one for each name, type and ISP line. It is cleared when the zones change or
//! signatures are due for renewal.
//!
//! Each cached response is built by `respond`, so the fast path cannot disagree with the general one.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::LowerName;
use portolan_dnssec::signing_period;

use crate::answer::Kind;
use crate::catalog::Catalog;
use crate::lines::Lines;
use crate::respond::{AnswerSources, Reply, Response, Transport, respond};
use crate::rotation::{Rotation, addresses};
use crate::server_keys::ServerKeys;
use crate::usual::Usual;

/// The approximate size limit of one worker's response cache, in bytes. A full cache is cleared.
const ROOM: usize = 8 << 20;

/// A cached DNS response, without the parts that differ between clients, such as the query's ID and EDNS options.
struct Prepared {
    bytes: Box<[u8]>,
    rotation: Option<Rotation>,
    rcode: ResponseCode,
    kind: Kind,
    subject: LowerName,
}

/// The response cache of one UDP worker.
#[derive(Default)]
pub(crate) struct Responses {
    /// The snapshot of the zones that the cached responses were built from, and the time period for which their
    /// signatures were made.
    catalog: Weak<Catalog>,
    period: u32,
    /// The cached responses, keyed by the query without its ID and EDNS options. A response that depends on the
    /// client's ISP line has that line appended to its key. The key without a line then maps to `None`.
    kept: HashMap<Box<[u8]>, Option<Arc<Prepared>>>,
    bytes: usize,
    key: Vec<u8>,
}

impl Responses {
    /// Writes the response to an ordinary query into `out`, and returns its response code. `None` for any other packet,
    /// or if the response is longer than `longest` or than the client allows. If the rate limit check `admit` returns
    /// false, the response is neither signed nor written.
    pub(crate) fn respond(
        &mut self,
        (catalog, lines, keys): (&Arc<Catalog>, &Lines, &ServerKeys),
        packet: &[u8],
        source: IpAddr,
        longest: u16,
        admit: impl FnOnce(Kind, &LowerName) -> bool,
        out: &mut Vec<u8>,
    ) -> Option<ResponseCode> {
        let query = Usual::read(packet)?;
        let period = signing_period(keys.now);
        if self.catalog.as_ptr() != Arc::as_ptr(catalog)
            || self.period != period
            || self.bytes > ROOM
        {
            *self = Self { catalog: Arc::downgrade(catalog), period, ..Self::default() };
        }
        let cookie = query.cookie().and_then(|it| keys.cookies.answer(it, source, keys.now));
        let is_proven = cookie.is_some_and(|it| it.is_valid);
        let locate = || lines.locate_behind(query.client(source), source.to_canonical());
        self.key.clear();
        query.write_bare(&mut self.key);
        let bare = self.key.len();
        let (mut kept, mut scope) = (self.kept.get(&self.key[..]), 0);
        if let Some(None) = kept {
            let located = locate();
            self.key.extend(located.line.as_str().as_bytes());
            (kept, scope) = (self.kept.get(&self.key[..]), located.scope);
        }
        let made;
        let prepared = if let Some(Some(kept)) = kept {
            if !is_proven && !admit(kept.kind, &kept.subject) {
                return Some(kept.rcode);
            }
            kept
        } else {
            let (located, dice) = (locate(), rand::random());
            let sources = AnswerSources { catalog, lines, keys, dice };
            self.key.truncate(bare);
            let Response::Reply(reply) = respond(&sources, &self.key, located.by, Transport::Tcp)
            else {
                return None;
            };
            if !is_proven && !admit(reply.kind, &reply.subject) {
                return Some(reply.rcode());
            }
            scope = if reply.differs_by_line { located.scope } else { 0 };
            made = self.prepare(reply.into_bare(), located.line.as_str());
            &made
        };
        out.clear();
        out.extend(&prepared.bytes);
        if let Some(rotation) = &prepared.rotation {
            rotation.apply(out);
        }
        query.adapt(out, scope, cookie)?;
        (out.len() <= query.longest(longest)).then_some(prepared.rcode)
    }

    /// Encodes the response to the normalized query in `self.key` for a client on this ISP line, and caches it if
    /// possible.
    fn prepare(&mut self, reply: Reply, line: &str) -> Arc<Prepared> {
        let bytes = reply.encode();
        let rotation = Rotation::of(reply.message(), &bytes);
        let is_random =
            reply.is_random || (rotation.is_none() && addresses(&reply.message().answers) > 1);
        // Do not cache NXDOMAIN, errors or randomly picked answers. For NXDOMAIN, the reason is that queries for
        // endless made-up names must not evict the responses for real ones.
        let is_kept = !is_random && !matches!(reply.kind, Kind::NoName | Kind::Error);
        let prepared = Arc::new(Prepared {
            bytes: bytes.into(),
            rotation,
            rcode: reply.rcode(),
            kind: reply.kind,
            subject: reply.subject,
        });
        if is_kept {
            if reply.differs_by_line {
                self.kept.insert(self.key[..].into(), None);
                self.key.extend(line.as_bytes());
            }
            self.bytes += size_of::<Prepared>() + prepared.bytes.len() + self.key.len();
            self.kept.insert(self.key[..].into(), Some(Arc::clone(&prepared)));
        }
        prepared
    }
}
