//! The interface for querying the servers of a zone's parent, which hold the zone's DS records.

use std::collections::BTreeSet;

use async_trait::async_trait;
use hickory_proto::op::{Message as DnsMessage, ResponseCode};
use hickory_proto::rr::{Record, RecordType};
use hickory_proto::serialize::binary::BinEncodable as _;
use portolan_dns::ZoneName;
use portolan_types::{Message, message};
use serde::{Deserialize, Serialize};

use crate::key::{ds_text, name_on_wire, zone_on_wire};

/// Limits on a parent server's DS records, because they are stored: the number of records, and the octets in each.
const MOST_RECORDS: usize = 32;
const LONGEST_RECORD: usize = 128;
/// The cap on a TTL, in seconds: resolvers cache nothing for longer than a week (RFC 8767 §4).
const LONGEST_TTL: u32 = 7 * 86_400;

/// Asks the servers of parent zones.
#[async_trait]
pub trait Parents: Send + Sync {
    /// Validates the name or address of a parent's server that an operator has entered.
    ///
    /// # Errors
    /// If the server's name or address is malformed.
    fn check(&self, server: &str) -> Result<(), Message>;

    /// Queries `servers` for the DS records of a zone. If `servers` is empty, queries the parent's servers in the
    /// public DNS.
    ///
    /// # Errors
    /// If the DS records cannot be queried. The message is for the operator.
    async fn ds(&self, zone: &ZoneName, servers: &[String]) -> Result<ParentDs, Message>;
}

/// The DS records that the parent's servers have for a zone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ParentDs {
    /// The DS records that each server of the parent zone has returned, as text. Servers that return the same records
    /// share one set.
    pub(crate) sets: BTreeSet<BTreeSet<String>>,
    /// The longest TTL of the DS records, in seconds.
    pub(crate) ttl: u32,
}

impl ParentDs {
    /// Adds one server's response to a query for the zone's DS.
    ///
    /// # Errors
    /// If the response is an error, is not from a server of the parent zone, or exceeds the limits.
    pub fn add(&mut self, zone: &ZoneName, response: &DnsMessage) -> Result<(), Message> {
        let code = response.metadata.response_code;
        if !matches!(code, ResponseCode::NoError | ResponseCode::NXDomain) {
            return Err(message!("dnssec-it-responds-with", "it responds with `{code}`"));
        }
        let is_of_zone = |record: &Record, rtype| {
            record.record_type() == rtype && name_on_wire(record.name.iter()) == zone_on_wire(zone)
        };
        // Reject a response from the zone's own servers. They authoritatively answer that there is no DS record, which
        // must not be mistaken for its removal from the parent.
        let mut authorities = response.authorities.iter();
        let is_child = authorities.any(|record| is_of_zone(record, RecordType::SOA));
        if is_child || !response.metadata.authoritative {
            return Err(message!(
                "dnssec-not-name-server-parent-zone",
                "it is not a name server of the parent zone"
            ));
        }
        let (mut set, mut ttl) = (BTreeSet::new(), self.ttl);
        let records = response.answers.iter();
        for record in records.filter(|record| is_of_zone(record, RecordType::DS)) {
            let data = record.data.to_bytes().map_err(Message::verbatim)?;
            if set.len() == MOST_RECORDS || data.len() > LONGEST_RECORD {
                return Err(message!(
                    "dnssec-more-than-ds-records-one",
                    "it has more than {MOST_RECORDS} DS records, or one of more than {LONGEST_RECORD} octets"
                ));
            }
            set.insert(ds_text(&data));
            ttl = ttl.max(record.ttl.min(LONGEST_TTL));
        }
        self.sets.insert(set);
        self.ttl = ttl;
        Ok(())
    }
}
