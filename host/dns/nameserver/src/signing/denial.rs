//! Proves that a name, a type, or the DS of a delegation does not exist in a signed zone (RFC 9824). Pure.

use hickory_proto::op::ResponseCode;
use hickory_proto::rr::RecordType::{
    self, A, AAAA, CDNSKEY, CDS, CNAME, DNSKEY, DS, NS, NSEC, RRSIG, SOA,
};
use hickory_proto::rr::{LowerName, Name, RData, Record};
use portolan_dnssec::{Denied, NXNAME, nsec};

use crate::answer::{Answer, Kind, Question};
use crate::catalog::Catalog;
use crate::node::Node;
use crate::zone::{Apex, Found, Zone};

/// Adds NSEC or DS records to an answer for a client that validates DNSSEC. A nonexistent name gets NOERROR instead of
/// NXDOMAIN, because older validators read its NSEC record as proof that the name exists. A client that understands the
/// NXNAME type still gets NXDOMAIN (`knows_nxname`, RFC 9824 §5.1).
pub(crate) fn add_proofs(
    answer: &mut Answer,
    catalog: &Catalog,
    (zone, apex): (&Zone, &Apex),
    question: &Question<'_>,
    knows_nxname: bool,
) {
    let proof = |name: &Name, denied, types: &[RecordType]| {
        let data = nsec(name, &apex.origin, denied, types);
        Record::from_rdata(name.clone(), apex.negative_ttl, data)
    };
    if let Some(cut) = answer.authorities.iter().find(|it| it.record_type() == NS) {
        let (cut, node) = (cut.name.clone(), zone.node(&LowerName::new(&cut.name)));
        answer.differs_by_line |= node.as_ref().is_some_and(Node::differs_by_line);
        match node.as_ref().and_then(|node| node.get(question.line, DS)) {
            Some(ds) => answer.authorities.extend(ds.all(&cut)),
            None => answer.authorities.push(proof(&cut, Denied::Delegation, &[NS])),
        }
    } else if matches!(answer.kind, Kind::NoData | Kind::NoName) {
        let name = match answer.answers.last().map(|it| &it.data) {
            Some(RData::CNAME(target)) => &target.0,
            _ => question.name,
        };
        // If this server also serves a child zone at the name, let the NSEC record show a delegation, even if the
        // parent zone has no NS records for it. This keeps validators from rejecting the child's answers as forged
        // answers of the parent.
        let lower = LowerName::new(name);
        let is_child = lower != apex.origin && catalog.zone(&lower).is_some();
        let (denied, mut types) = match is_child {
            true => (Denied::Delegation, vec![NS]),
            false => types_at(zone, apex, &lower, question),
        };
        types.retain(|rtype| *rtype != question.rtype);
        let record = proof(name, denied, &types);
        // A query for NSEC or RRSIG gets a positive answer, because the generated NSEC record says that every name has
        // these two types.
        let is_asked_for = matches!(question.rtype, NSEC | RRSIG);
        if is_asked_for {
            answer.authorities.clear();
            answer.answers.push(record);
        } else {
            answer.authorities.push(record);
        }
        if is_asked_for || is_child || !knows_nxname {
            answer.rcode = ResponseCode::NoError;
        }
    }
}

/// The types for a name's NSEC record: those that the name has on any line. A resolver may deny from its cache any type
/// that an NSEC record lacks (RFC 8198), and may have clients on several lines.
fn types_at(
    zone: &Zone,
    apex: &Apex,
    name: &LowerName,
    question: &Question<'_>,
) -> (Denied, Vec<RecordType>) {
    let mut types = match zone.find(apex, name, question.rtype) {
        Found::Missing => vec![NXNAME],
        Found::Empty | Found::Redirected(..) => Vec::new(),
        Found::Node(node) | Found::Wildcard(_, node) | Found::Cut(_, node) => {
            let mut types = Vec::from_iter(node.types_on_all_lines());
            if types.contains(&NS) && *name != apex.origin {
                types.retain(|rtype| matches!(rtype, NS | DS));
                return (Denied::Delegation, types);
            }
            // If this name has a CNAME only for clients on other ISP lines, put A and AAAA instead of CNAME in the NSEC
            // type bitmap. Validators reject a negative answer whose bitmap has CNAME.
            if types.contains(&CNAME) && node.get(question.line, CNAME).is_none() {
                types.retain(|rtype| *rtype != CNAME);
                types.extend([A, AAAA]);
            }
            types
        }
    };
    if *name == apex.origin {
        types.extend([SOA, NS, DNSKEY, CDS, CDNSKEY]);
    }
    (Denied::Name, types)
}
