//! The DNSSEC keys of a zone that is served from memory, and the signing of a response.

use std::sync::{Arc, OnceLock};

use hickory_proto::op::Message;
use hickory_proto::rr::{Name, RData, Record, RecordType};
use portolan_dns::{LineCode, ZoneName};
use portolan_dnssec::{SignatureCache, Signer, ZoneKeys};

use crate::node::Node;
use crate::server_keys::ServerKeys;

/// The DNSSEC keys of a zone.
#[derive(Debug)]
pub(crate) struct SignedZone {
    name: ZoneName,
    keys: ZoneKeys,
    /// The decrypted keys. They are decrypted at the first query, because a returning member may get the cluster key
    /// later than the zone.
    signer: OnceLock<Arc<Signer>>,
}

impl SignedZone {
    pub(crate) fn new(name: ZoneName, keys: ZoneKeys) -> Self {
        let signer = OnceLock::new();
        Self { name, keys, signer }
    }

    /// The zone's DNSKEY, CDS or CDNSKEY records, possibly an empty list. `None` for any other record type.
    ///
    /// Stored DNSKEY, CDS and CDNSKEY records at the `apex` belong to other signers (RFC 8901 §2.1.2), and are served
    /// together with Portolan's own.
    pub(crate) fn records(&self, rtype: RecordType, apex: Option<&Node>) -> Option<Vec<RData>> {
        let mut ours = self.keys.records(&self.name, rtype)?;
        let theirs = apex.and_then(|it| it.get(&LineCode::default_line(), rtype));
        let theirs = theirs.map_or_else(Vec::new, |it| it.all(&Name::root()));
        // Another DNS provider may also sign the zone. If so, omit Portolan's CDS and CDNSKEY records when that
        // provider has none, or when Portolan is turning DNSSEC off. Publishing them would make the parent zone remove
        // the other provider's DS record.
        if rtype != RecordType::DNSKEY
            && apex.is_some_and(|it| it.has(RecordType::DNSKEY))
            && (theirs.is_empty() || self.keys.is_ending())
        {
            ours.clear();
        }
        ours.retain(|data| theirs.iter().all(|it| it.data != *data));
        ours.extend(theirs.into_iter().map(|it| it.data));
        Some(ours)
    }

    /// Returns the DNSSEC signer to attach to a response that is not signed yet. `None` if this member cannot decrypt
    /// the zone's keys.
    pub(crate) fn unsigned(&self, keys: &ServerKeys) -> Option<Unsigned> {
        let signer = match self.signer.get() {
            Some(signer) => signer,
            None => {
                let opened = Signer::open(&self.keys, &self.name, keys.cluster.as_ref()?)?;
                self.signer.get_or_init(|| opened.into())
            }
        };
        Some(Unsigned {
            signer: Arc::clone(signer),
            cache: Arc::clone(&keys.signatures),
            now: keys.now,
        })
    }
}

/// The deferred signing of a response. Signatures cost more than all the rest, so they are made only for a response
/// that passes the rate limit.
#[derive(Debug)]
pub(crate) struct Unsigned {
    signer: Arc<Signer>,
    cache: Arc<SignatureCache>,
    now: u32,
}

impl Unsigned {
    /// Adds the signatures after each record set. The NS records of a delegation and their addresses belong to the
    /// child zone, and are not signed (RFC 4035 §2.2).
    pub(crate) fn sign(&self, message: &mut Message) -> Option<()> {
        message.answers = self.signed(&message.answers, |_| true)?;
        message.authorities = self.signed(&message.authorities, |it| it != RecordType::NS)?;
        // A query for RRSIG gets only one signature (RFC 8482 §7): that of the name's NSEC record, without the NSEC
        // record itself.
        if message.queries.first()?.query_type == RecordType::RRSIG {
            message.answers.retain(|it| it.record_type() != RecordType::NSEC);
        }
        Some(())
    }

    fn signed(&self, records: &[Record], is_ours: fn(RecordType) -> bool) -> Option<Vec<Record>> {
        let are_one_set =
            |a: &Record, b: &Record| a.record_type() == b.record_type() && a.name == b.name;
        let mut signed = Vec::new();
        for set in records.chunk_by(are_one_set) {
            signed.extend_from_slice(set);
            // Do not sign the CNAME that is synthesized from a DNAME: validators derive it themselves (RFC 6672
            // §5.3.1).
            let redirects = |it: &Record| {
                it.record_type() == RecordType::DNAME
                    && it.name != set[0].name
                    && it.name.zone_of(&set[0].name)
            };
            if is_ours(set[0].record_type()) && !records.iter().any(redirects) {
                signed.extend(self.signer.sign(set, self.now, &self.cache)?);
            }
        }
        Some(signed)
    }
}
