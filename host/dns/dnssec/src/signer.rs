//! Signs record sets when they are answered (RFC 4034 §3).

use std::collections::HashMap;
use std::fmt;

use aws_lc_rs::digest::{Context, SHA256};
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{EcdsaKeyPair, KeyPair as _};
use hickory_proto::rr::{Record, RecordType};
use hickory_proto::serialize::binary::{BinEncodable as _, BinEncoder};
use parking_lot::Mutex;
use portolan_consensus::ClusterKey;
use portolan_dns::ZoneName;

use crate::key::{ALGORITHM, name_on_wire, zone_on_wire};
use crate::zone_keys::{ZoneKeys, opaque};

const HOUR: u32 = 3_600;
/// How long a record set keeps the same signature, in seconds.
const PERIOD: u32 = 6 * HOUR;
/// How long a signature is valid after its period begins. It also bounds for how long somebody can replay an answer
/// from before a failover. Seconds.
pub(crate) const VALIDITY: u32 = 72 * HOUR;
/// How long a signature is valid before its signing period begins, in seconds. This allows for validators and members
/// whose clocks are off.
const BACKDATED: u32 = 24 * HOUR;
const CLASS_IN: [u8; 2] = [0, 1];
/// How many signatures are cached (about 6 MiB). A full cache is cleared.
const KEPT: usize = 50_000;

/// The start of the signing period that contains `now`. A cache of signed responses must be cleared when this changes.
/// Both times are seconds since 1970, and wrap around like the times in signatures.
pub fn signing_period(now: u32) -> u32 {
    now - now % PERIOD
}

/// The signatures that a member has made, by a digest of the key and the signed data. After a change to a zone, only
/// the changed record sets are signed again.
#[derive(Debug, Default)]
pub struct SignatureCache(Mutex<HashMap<[u8; 32], [u8; 64]>>);

impl SignatureCache {
    /// The number of cached signatures.
    pub fn count(&self) -> usize {
        self.0.lock().len()
    }

    fn sign(&self, key: &EcdsaKeyPair, data: &[u8]) -> Option<[u8; 64]> {
        let mut digest = Context::new(&SHA256);
        digest.update(key.public_key().as_ref());
        digest.update(data);
        let digest: [u8; 32] = digest.finish().as_ref().try_into().ok()?;
        if let Some(signature) = self.0.lock().get(&digest) {
            return Some(*signature);
        }
        let signature = key.sign(&SystemRandom::new(), data).ok()?;
        let signature = signature.as_ref().try_into().ok()?;
        let mut kept = self.0.lock();
        if kept.len() >= KEPT {
            kept.clear();
        }
        kept.insert(digest, signature);
        Some(signature)
    }
}

/// Signs record sets with the decrypted keys of a zone.
pub struct Signer {
    /// The zone's name in wire format.
    zone: Vec<u8>,
    /// The key pairs with their key tags, the active key first.
    keys: Vec<(u16, EcdsaKeyPair)>,
}

impl fmt::Debug for Signer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Signer(…)")
    }
}

impl Signer {
    /// Decrypts the keys of a zone. `None` if the cluster key does not decrypt all of them.
    pub fn open(keys: &ZoneKeys, zone: &ZoneName, cluster: &ClusterKey) -> Option<Self> {
        let keys = keys.all().map(|key| Some((key.tag(), key.open(cluster, zone)?)));
        Some(Self { zone: zone_on_wire(zone), keys: keys.collect::<Option<_>>()? })
    }

    /// The RRSIG records of a record set, at the time `now` in seconds since 1970. A name that a wildcard has matched
    /// is signed as if it existed, so it needs no proof that no closer name does (RFC 9824 §3.3).
    pub fn sign(&self, set: &[Record], now: u32, cache: &SignatureCache) -> Option<Vec<Record>> {
        let first = set.first()?;
        let (rtype, ttl) = (first.record_type(), first.ttl.to_be_bytes());
        let code = u16::from(rtype).to_be_bytes();
        let records = canonical(set, &[&code[..], &CLASS_IN, &ttl].concat())?;
        // Every key signs the DNSKEY, CDS and CDNSKEY sets, because they must validate whichever key the parent's DS
        // names (RFC 7344 §4.1).
        let keys = match rtype {
            RecordType::DNSKEY | RecordType::CDS | RecordType::CDNSKEY => &self.keys[..],
            _ => self.keys.get(..1)?,
        };
        let period = signing_period(now);
        let signatures = keys.iter().map(|(tag, key)| {
            let fields: [&[u8]; 7] = [
                &code,
                &[ALGORITHM, first.name.num_labels()],
                &ttl,
                &period.wrapping_add(VALIDITY).to_be_bytes(),
                &period.wrapping_sub(BACKDATED).to_be_bytes(),
                &tag.to_be_bytes(),
                &self.zone,
            ];
            let mut data = fields.concat();
            data.extend(cache.sign(key, &[&data[..], &records].concat())?);
            let data = opaque(RecordType::RRSIG, data);
            Some(Record::from_rdata(first.name.clone(), first.ttl, data))
        });
        signatures.collect()
    }
}

/// A record set in canonical form and order (RFC 4034 §6). `fields` are its type, class and TTL.
fn canonical(set: &[Record], fields: &[u8]) -> Option<Vec<u8>> {
    let owner = name_on_wire(set.first()?.name.iter());
    let datas = set.iter().map(|record| {
        let mut data = Vec::new();
        let mut encoder = BinEncoder::new(&mut data);
        encoder.set_canonical_form(true);
        record.data.emit(&mut encoder).ok()?;
        Some(data)
    });
    let mut datas = datas.collect::<Option<Vec<_>>>()?;
    datas.sort_unstable();
    datas.dedup();
    let mut records = Vec::new();
    for data in datas {
        let length = u16::try_from(data.len()).ok()?.to_be_bytes();
        for part in [&owner[..], fields, &length, &data] {
            records.extend(part);
        }
    }
    Some(records)
}
