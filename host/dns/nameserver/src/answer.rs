//! Decides the answer to a DNS question. Pure: it depends only on the served zones and the client's ISP line.

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::rdata::CNAME;
use hickory_proto::rr::{LowerName, Name, RData, Record, RecordType};
use portolan_dns::LineCode;
use portolan_rdata::name::labels;

use crate::catalog::Catalog;
use crate::node::Node;
use crate::zone::{Apex, Found, Zone};

/// The most CNAMEs to follow within a zone. The resolver continues a longer chain.
const MAX_CHAIN: usize = 8;

/// A client's question.
pub(crate) struct Question<'a> {
    /// The queried name, in the client's spelling.
    pub(crate) name: &'a Name,
    pub(crate) rtype: RecordType,
    /// The ISP line of the client.
    pub(crate) line: &'a LineCode,
    /// A random number, new for each question. It selects among weighted values.
    pub(crate) dice: u64,
}

/// The kind of a DNS response. Rate limiting counts responses of the same kind together.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Kind {
    Positive,
    NoData,
    NoName,
    Referral,
    Error,
}

/// The response code and the records that answer a DNS query, before they are put into a DNS message.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Answer {
    pub(crate) rcode: ResponseCode,
    pub(crate) kind: Kind,
    pub(crate) authoritative: bool,
    pub(crate) answers: Vec<Record>,
    pub(crate) authorities: Vec<Record>,
    pub(crate) additionals: Vec<Record>,
    /// Whether clients on other ISP lines may get a different answer.
    pub(crate) differs_by_line: bool,
    /// Whether a weighted value was selected at random.
    pub(crate) is_random: bool,
    /// The domain name under which rate limiting counts this answer, if it is not the requested name. Some answers
    /// share one count, because a client can make up any number of names for them. These are answers from one wildcard,
    /// from one delegation, or for nonexistent names of one zone.
    pub(crate) source: Option<LowerName>,
}

impl Answer {
    /// An answer without records.
    pub(crate) fn error(rcode: ResponseCode) -> Self {
        Self {
            rcode,
            kind: Kind::Error,
            authoritative: false,
            answers: Vec::new(),
            authorities: Vec::new(),
            additionals: Vec::new(),
            differs_by_line: false,
            is_random: false,
            source: None,
        }
    }
}

/// Answers a DNS question from the zones in `catalog`, or refuses it if none of them covers the name.
pub(crate) fn answer(catalog: &Catalog, question: &Question<'_>) -> Answer {
    let name = LowerName::new(question.name);
    let Some((zone, apex)) = catalog.authority(&name, question.rtype) else {
        return Answer::error(ResponseCode::Refused);
    };
    let answer = Answer {
        kind: Kind::Positive,
        authoritative: true,
        ..Answer::error(ResponseCode::NoError)
    };
    let search = Search { catalog, zone, apex, question, answer };
    search.run(name)
}

/// The next step after a name has been looked up.
enum LookupStep {
    Done,
    /// The name has a CNAME: continue with its target.
    Follow(Name),
}

struct Search<'a> {
    catalog: &'a Catalog,
    zone: &'a Zone,
    apex: &'a Apex,
    question: &'a Question<'a>,
    answer: Answer,
}

impl Search<'_> {
    fn run(mut self, name: LowerName) -> Answer {
        let (mut owner, mut name) = (self.question.name.clone(), name);
        let mut passed = Vec::new();
        while passed.len() < MAX_CHAIN {
            let LookupStep::Follow(target) = self.look_at(&owner, &name) else {
                break;
            };
            passed.push(name);
            name = LowerName::new(&target);
            // Stop at a CNAME loop, or when the target is outside of this zone.
            if passed.contains(&name) || !self.is_in_this_zone(&name) {
                break;
            }
            owner = target;
        }
        self.answer
    }

    /// Whether this zone is the closest served zone for a name.
    fn is_in_this_zone(&self, name: &LowerName) -> bool {
        let authority = self.catalog.authority(name, self.question.rtype);
        authority.is_some_and(|(_, apex)| apex.origin == self.apex.origin)
    }

    /// Sets the domain name that this DNS answer is counted under for rate limiting. Does nothing if the lookup has
    /// already followed a CNAME.
    fn comes_from(&mut self, source: &LowerName) {
        if self.answer.answers.is_empty() {
            self.answer.source = Some(source.clone());
        }
    }

    fn look_at(&mut self, owner: &Name, name: &LowerName) -> LookupStep {
        if *name == self.apex.origin && self.apex_itself(owner) {
            return LookupStep::Done;
        }
        match self.zone.find(self.apex, name, self.question.rtype) {
            Found::Node(node) => self.node(owner, &node),
            Found::Wildcard(at, node) => {
                self.comes_from(&at);
                self.node(owner, &node)
            }
            Found::Empty => self.negative(ResponseCode::NoError, Kind::NoData),
            Found::Missing => {
                self.comes_from(&self.apex.origin);
                self.negative(ResponseCode::NXDomain, Kind::NoName)
            }
            Found::Cut(at, node) => {
                self.comes_from(&at);
                self.referral(&at, &node)
            }
            Found::Redirected(at, node) => {
                self.comes_from(&at);
                self.redirect(owner, &at, &node)
            }
        }
    }

    /// Answers with the zone's own SOA, NS or keys. ANY returns the SOA: one record set is enough (RFC
    /// 8482 §4.1).
    fn apex_itself(&mut self, owner: &Name) -> bool {
        let (apex, rtype) = (self.apex, self.question.rtype);
        let (ttl, datas) = match rtype {
            RecordType::SOA | RecordType::ANY => (apex.ttl, vec![apex.soa.clone()]),
            RecordType::NS => {
                (apex.ns_ttl, apex.ns.iter().filter(|it| self.can_be_found(it)).cloned().collect())
            }
            _ => match self
                .zone
                .signed
                .as_ref()
                .and_then(|it| it.records(rtype, self.zone.node(&apex.origin).as_ref()))
            {
                Some(keys) => (apex.ttl, keys),
                None => return false,
            },
        };
        if datas.is_empty() {
            self.negative(ResponseCode::NoError, Kind::NoData);
        }
        let record = |data| Record::from_rdata(owner.clone(), ttl, data);
        self.answer.answers.extend(datas.into_iter().map(record));
        true
    }

    /// Whether resolvers can find an address for the name server in an NS record. They can if its name is outside this
    /// zone, or has an address in this zone. Other NS records are left out of answers, because some resolvers give up
    /// on a server without an address. If no NS record is left, resolvers keep using those from the parent zone.
    fn can_be_found(&self, server: &RData) -> bool {
        let RData::NS(host) = server else { return true };
        let host = LowerName::new(&host.0);
        !self.is_in_this_zone(&host)
            || match self.zone.find(self.apex, &host, RecordType::A) {
                Found::Node(node) | Found::Wildcard(_, node) => {
                    [RecordType::A, RecordType::AAAA, RecordType::CNAME]
                        .into_iter()
                        .any(|it| node.has(it))
                }
                Found::Empty | Found::Missing => false,
                Found::Cut(..) | Found::Redirected(..) => true,
            }
    }

    /// Adds the DNAME at `at`, and the CNAME that follows from it for `owner` (RFC 6672 §3.2).
    fn redirect(&mut self, owner: &Name, at: &LowerName, node: &Node) -> LookupStep {
        let view = node.get(self.question.line, RecordType::DNAME);
        let Some(dname) = view.and_then(|it| it.all(at).pop()) else {
            return LookupStep::Done;
        };
        let RData::Unknown { rdata, .. } = &dname.data else {
            return LookupStep::Done;
        };
        let below = owner.iter().take(owner.iter().count() - at.iter().count());
        let (target, ttl) = (Name::from_labels(below.chain(labels(&rdata.anything))), dname.ttl);
        if !self.answer.answers.contains(&dname) {
            self.answer.answers.push(dname);
        }
        let Ok(target) = target else {
            self.answer.rcode = ResponseCode::YXDomain;
            return LookupStep::Done;
        };
        let alias = RData::CNAME(CNAME(target.clone()));
        self.answer.answers.push(Record::from_rdata(owner.clone(), ttl, alias));
        match self.question.rtype {
            RecordType::CNAME => LookupStep::Done,
            _ => LookupStep::Follow(target),
        }
    }

    fn node(&mut self, owner: &Name, node: &Node) -> LookupStep {
        self.answer.differs_by_line |= node.differs_by_line();
        let (line, dice) = (self.question.line, self.question.dice);
        let rtype = match self.question.rtype {
            RecordType::ANY => node.types(line).first().copied(),
            rtype => Some(rtype),
        };
        if let Some(view) = rtype.and_then(|rtype| node.get(line, rtype)) {
            self.answer.is_random |= view.is_weighted();
            self.answer.answers.extend(view.answer(owner, dice));
            return LookupStep::Done;
        }
        // A name can have an NSEC and signatures beside its CNAME (RFC 4035 §2.5), so a question for
        // those does not follow the CNAME.
        let alias = match self.question.rtype {
            RecordType::NSEC => None,
            RecordType::RRSIG if self.zone.signed.is_some() => None,
            _ => node.get(line, RecordType::CNAME),
        };
        let Some(alias) = alias else {
            return self.negative(ResponseCode::NoError, Kind::NoData);
        };
        self.answer.is_random |= alias.is_weighted();
        let records = alias.answer(owner, dice);
        let target = records.iter().find_map(|record| match &record.data {
            RData::CNAME(target) => Some(target.0.clone()),
            _ => None,
        });
        self.answer.answers.extend(records);
        target.map_or(LookupStep::Done, LookupStep::Follow)
    }

    /// Adds the SOA, which sets how long resolvers cache a negative answer (RFC 2308 §3).
    fn negative(&mut self, rcode: ResponseCode, kind: Kind) -> LookupStep {
        let mut soa = self.apex.soa_record();
        soa.ttl = self.apex.negative_ttl;
        self.answer.rcode = rcode;
        self.answer.kind = kind;
        self.answer.authorities.push(soa);
        LookupStep::Done
    }

    /// Adds the name servers of the zone that begins at `at`, with their addresses if this zone has
    /// them.
    fn referral(&mut self, at: &LowerName, node: &Node) -> LookupStep {
        if self.answer.answers.is_empty() {
            self.answer.authoritative = false;
            self.answer.kind = Kind::Referral;
        }
        let line = self.question.line;
        let servers = node.get(line, RecordType::NS);
        let records = servers.map_or_else(Vec::new, |view| view.all(&Name::from(at)));
        for record in &records {
            if let RData::NS(host) = &record.data {
                self.glue(&host.0);
            }
        }
        self.answer.authorities.extend(records);
        LookupStep::Done
    }

    fn glue(&mut self, host: &Name) {
        let Some(node) = self.zone.node(&LowerName::new(host)) else {
            return;
        };
        self.answer.differs_by_line |= node.differs_by_line();
        for rtype in [RecordType::A, RecordType::AAAA] {
            let view = node.get(self.question.line, rtype);
            let records = view.map_or_else(Vec::new, |view| view.all(host));
            self.answer.additionals.extend(records);
        }
    }
}
