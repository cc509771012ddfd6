//! Checks whether the DS records of a zone match the keys that a server publishes for it. The zone need not be signed
//! by Portolan.

use aws_lc_rs::digest::digest;
use hickory_proto::op::Message;
use hickory_proto::rr::RecordType;
use hickory_proto::serialize::binary::BinEncodable as _;
use portolan_dns::ZoneName;

use crate::key::{DIGESTS, name_on_wire, zone_on_wire};

/// The DS records of a zone that validators can use.
#[derive(Debug)]
pub struct Anchors<'a> {
    zone: &'a ZoneName,
    records: Vec<Vec<u8>>,
}

impl<'a> Anchors<'a> {
    /// The usable DS records in a response. `None` if there are none, so that the zone counts as unsigned.
    pub fn of(zone: &'a ZoneName, response: &Message) -> Option<Self> {
        let mut records = datas(zone, response, RecordType::DS);
        records.retain(|ds| DIGESTS.iter().any(|(kind, _)| ds.get(3) == Some(kind)));
        (!records.is_empty()).then_some(Self { zone, records })
    }

    /// The key tags of the DS records, separated by commas, for a message.
    pub fn tags(&self) -> String {
        let tags = self.records.iter().map(|ds| u16::from_be_bytes([ds[0], ds[1]]).to_string());
        Vec::from_iter(tags).join(", ")
    }

    /// Whether the zone's DS records lead to a key in this DNSKEY response. The response must also have a signature by
    /// that key. The signature's validity period must include `now` (seconds since 1970). The signature is not verified
    /// cryptographically.
    pub fn lead_to(&self, response: &Message, now: u32) -> bool {
        let [keys, signatures] =
            [RecordType::DNSKEY, RecordType::RRSIG].map(|it| datas(self.zone, response, it));
        self.records.iter().any(|ds| {
            let is_its = |key: &Vec<u8>| {
                let named = [&zone_on_wire(self.zone)[..], key].concat();
                DIGESTS
                    .iter()
                    .any(|(kind, hash)| ds[3] == *kind && digest(hash, &named).as_ref() == &ds[4..])
            };
            let is_its_signature =
                |it: &Vec<u8>| it.get(16..18) == Some(&ds[..2]) && is_current(it, now);
            keys.iter().any(is_its) && signatures.iter().any(is_its_signature)
        })
    }
}

/// Whether the validity period of an RRSIG includes `now`. Its expiration and inception begin at the ninth octet (RFC
/// 4034 §3.1).
fn is_current(signature: &[u8], now: u32) -> bool {
    let time = |at: usize| Some(u32::from_be_bytes(*signature.get(at..)?.first_chunk()?));
    let is_after = |later: u32, earlier: u32| later.wrapping_sub(earlier) < 1 << 31;
    time(8).zip(time(12)).is_some_and(|(end, start)| is_after(end, now) && is_after(now, start))
}

/// Whether a response has signatures for the zone's apex, but all are expired or not yet valid at `now` (seconds since
/// 1970).
pub fn is_misdated(zone: &ZoneName, response: &Message, now: u32) -> bool {
    let signatures = datas(zone, response, RecordType::RRSIG);
    !signatures.is_empty() && !signatures.iter().any(|it| is_current(it, now))
}

fn datas(zone: &ZoneName, response: &Message, rtype: RecordType) -> Vec<Vec<u8>> {
    let answers = response.answers.iter();
    let own = answers.filter(|it| {
        it.record_type() == rtype && name_on_wire(it.name.iter()) == zone_on_wire(zone)
    });
    own.filter_map(|it| it.data.to_bytes().ok()).collect()
}
