//! A zone in memory, in the form that queries need.
//!
//! Cloning a zone is cheap, because clones share the map of names. A zone that queries are being answered from is never
//! modified: a change makes a new copy.

use std::sync::Arc;

use hickory_proto::rr::rdata::{NS, SOA};
use hickory_proto::rr::{LowerName, Name, RData, Record, RecordType};
use portolan_dns::{LineCode, RecordKey, ZoneName};
use portolan_memtable::{Revisions, Table};

use crate::documents::{SetDocument, ZoneDocument};
use crate::name_key::NameKey;
use crate::node::Node;
use crate::serial::Serial;
use crate::signing::SignedZone;
use crate::wire;

/// A zone: its SOA and NS, and its names.
#[derive(Clone, Default)]
pub(crate) struct Zone {
    /// The zone's SOA and NS. `None` while only its record sets have been read; the zone is not served then.
    pub(crate) apex: Option<Arc<Apex>>,
    /// The SOA and NS according to the provider's settings alone, without the zone's own NS records.
    configured: Option<Arc<Apex>>,
    /// The zone's DNSSEC keys, if it is signed.
    pub(crate) signed: Option<Arc<SignedZone>>,
    /// Each [`Node`] by its [`NameKey`], whose order puts the descendants of a name directly after it.
    nodes: Table,
}

/// A zone's SOA and NS.
#[derive(Debug, Clone)]
pub(crate) struct Apex {
    /// The zone's name.
    pub(crate) origin: LowerName,
    pub(crate) serial: Serial,
    pub(crate) soa: RData,
    pub(crate) ns: Vec<RData>,
    /// The TTL of the NS records. Seconds.
    pub(crate) ns_ttl: u32,
    /// The TTL of the SOA and of the zone's keys. Seconds.
    pub(crate) ttl: u32,
    /// Whether the zone's own name has a DNAME.
    is_redirected: bool,
    /// How long negative answers are cached (RFC 2308 §5). Seconds.
    pub(crate) negative_ttl: u32,
}

/// The result of a search in a zone.
pub(crate) enum Found {
    /// The name has record sets.
    Node(Node),
    /// The name matches this wildcard.
    Wildcard(LowerName, Node),
    /// The name exists but has no record sets: it is the apex, or an empty non-terminal.
    Empty,
    /// The zone has no such name.
    Missing,
    /// The name is at or below this delegation.
    Cut(LowerName, Node),
    /// The name is below this DNAME.
    Redirected(LowerName, Node),
}

impl Apex {
    /// Builds the SOA and NS data from the zone's stored document.
    pub(crate) fn new(zone: &ZoneName, document: &ZoneDocument) -> Result<Self, String> {
        let authority = &document.authority;
        let hosts: Result<Vec<Name>, String> =
            authority.ns.iter().map(|host| wire::name(host.as_str())).collect();
        let hosts = hosts?;
        let primary = hosts.first().cloned().ok_or("it has no name server")?;
        // Fall back to the zone's own name if it is too long for the label `hostmaster` to fit in front.
        let contact = wire::name(&authority.contact).or_else(|_| wire::name(zone.as_str()))?;
        // The conversion cannot overflow: the SOA timers are checked to be below 2³¹ when they are set.
        let seconds = |value: u32| i32::try_from(value).unwrap_or(i32::MAX);
        let soa = SOA::new(
            primary,
            contact,
            document.serial.0,
            seconds(authority.refresh),
            seconds(authority.retry),
            seconds(authority.expire),
            authority.minimum,
        );
        Ok(Self {
            origin: LowerName::from(wire::name(zone.as_str())?),
            serial: document.serial,
            soa: RData::SOA(soa),
            ns: hosts.into_iter().map(|host| RData::NS(NS(host))).collect(),
            ns_ttl: authority.ttl,
            ttl: authority.ttl,
            is_redirected: false,
            negative_ttl: authority.minimum.min(authority.ttl),
        })
    }

    /// Updates the zone's apex data from the record sets at the zone's own name. NS records there replace the name
    /// servers from the provider's settings.
    fn with(mut self, node: &Node) -> Self {
        self.is_redirected = node.has(RecordType::DNAME);
        let own = node.get(&LineCode::default_line(), RecordType::NS);
        let own = own.map_or_else(Vec::new, |view| view.all(&self.origin));
        if let (Some(first), RData::SOA(soa)) = (own.first(), &mut self.soa) {
            self.ns_ttl = first.ttl;
            let is_primary =
                |it: &Record| matches!(&it.data, RData::NS(host) if host.0 == soa.mname);
            if let (RData::NS(host), false) = (&first.data, own.iter().any(is_primary)) {
                soa.mname = host.0.clone();
            }
            self.ns = own.into_iter().map(|it| it.data).collect();
        }
        self
    }

    /// The zone's SOA as a record.
    pub(crate) fn soa_record(&self) -> Record {
        Record::from_rdata(Name::from(&self.origin), self.ttl, self.soa.clone())
    }

    /// The zone's name servers as records.
    pub(crate) fn ns_records(&self) -> Vec<Record> {
        let record =
            |data: &RData| Record::from_rdata(Name::from(&self.origin), self.ns_ttl, data.clone());
        self.ns.iter().map(record).collect()
    }
}

impl Zone {
    /// Sets the SOA and NS from the zone's stored document. With `None`, the zone is not served.
    pub(crate) fn configure(&mut self, apex: Option<Apex>) {
        self.configured = apex.map(Arc::new);
        self.complete_apex();
    }

    fn complete_apex(&mut self) {
        self.apex = self.configured.as_ref().map(|apex| match self.node(&apex.origin) {
            Some(node) => Arc::new(Apex::clone(apex).with(&node)),
            None => Arc::clone(apex),
        });
    }

    /// Sets a record set. Without a document, or if all of its values are disabled, it is removed.
    pub(crate) fn set(
        &mut self,
        key: &RecordKey,
        document: Option<&SetDocument>,
    ) -> Result<(), String> {
        let name = NameKey::of(&wire::name(key.name.as_str())?);
        let Node(after) = self.node_at(&name).unwrap_or_default().with(key, document)?;
        if after.is_empty() {
            self.nodes.remove(&name);
        } else {
            self.nodes.put(&name, after, &mut |_| Revisions::default());
        }
        if key.rtype.is("NS") || key.rtype.is("DNAME") {
            self.complete_apex();
        }
        Ok(())
    }

    /// Whether the zone has no SOA, no keys and no names.
    pub(crate) fn is_empty(&self) -> bool {
        self.apex.is_none() && self.signed.is_none() && self.nodes.is_empty()
    }

    /// The record sets of all names.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = Node> {
        self.nodes.rows_from("").map(|row| Node(row.value()))
    }

    /// The record sets at a name.
    pub(crate) fn node(&self, name: &LowerName) -> Option<Node> {
        self.node_at(&NameKey::of(name))
    }

    fn node_at(&self, key: &NameKey) -> Option<Node> {
        self.nodes.get(key).map(|row| Node(row.value()))
    }

    /// Whether a name exists: it does if it or a name below it has record sets (RFC 4592 §2.2.2).
    fn has(&self, key: &NameKey) -> bool {
        let next = self.nodes.rows_from(key).next();
        next.is_some_and(|row| key.contains(&NameKey::of_row(&row)))
    }

    /// Searches for a name from the apex down (RFC 1034 §4.3.2). A query for DS is answered by the
    /// parent's side of a delegation.
    pub(crate) fn find(&self, apex: &Apex, name: &LowerName, rtype: RecordType) -> Found {
        let key = NameKey::of(name);
        let above = |depth| LowerName::from(name.trim_to(depth));
        if apex.is_redirected
            && *name != apex.origin
            && let Some(node) = self.node(&apex.origin)
        {
            return Found::Redirected(apex.origin.clone(), node);
        }
        for (depth, at) in (1..).zip(key.lineage()).skip(apex.origin.iter().count()) {
            let parents_side = rtype == RecordType::DS && at == key;
            match self.node_at(&at) {
                Some(node) if node.has(RecordType::NS) && !parents_side => {
                    return Found::Cut(above(depth), node);
                }
                Some(node) if at == key => return Found::Node(node),
                Some(node) if node.has(RecordType::DNAME) => {
                    return Found::Redirected(above(depth), node);
                }
                None if !self.has(&at) => return self.wildcard_below(&above(depth - 1)),
                _ => {}
            }
        }
        self.node_at(&key).map_or(Found::Empty, Found::Node)
    }

    /// Finds the wildcard for a missing name below its closest encloser (RFC 4592 §3.3.1).
    fn wildcard_below(&self, encloser: &LowerName) -> Found {
        let wildcard = encloser.prepend_label("*").map(LowerName::from);
        let found = wildcard.ok().and_then(|name| {
            let node = self.node(&name)?;
            Some(Found::Wildcard(name, node))
        });
        found.unwrap_or(Found::Missing)
    }

    /// All records on the line `default`, in canonical order of their names, without the zone's own SOA and NS.
    /// Weighted values are included if their weight is above 0.
    pub(crate) fn default_line(&self) -> impl Iterator<Item = Record> {
        let line = LineCode::default_line();
        self.nodes.rows_from("").flat_map(move |row| {
            let (name, node) = (NameKey::of_row(&row).name(), Node(row.value()));
            let mut types = node.types(&line);
            if self.apex.as_ref().is_some_and(|apex| *apex.origin == name) {
                types.retain(|it| *it != RecordType::NS);
            }
            let sets = types.into_iter().filter_map(|rtype| node.get(&line, rtype));
            sets.flat_map(|set| set.all(&name)).collect::<Vec<_>>()
        })
    }
}
