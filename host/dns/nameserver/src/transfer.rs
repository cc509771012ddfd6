//! Zone transfers (RFC 5936): one version of the zone, for clients that may transfer it.
//!
//! A transfer contains only the records of the ISP line `default`, because DNS has no notation for lines. So a
//! secondary gives every client the answers of that line. An IXFR request gets the whole zone (RFC 1995 §4 allows
//! this).

use std::net::IpAddr;
use std::sync::Arc;

use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::Record;
use hickory_proto::serialize::binary::BinEncodable;

use crate::catalog::Catalog;
use crate::respond::{Reply, Transfer};
use crate::shared::Shared;
use crate::zone::{Apex, Zone};

/// The size limit of the records in one transfer message, in bytes before compression. Compression pointers reach 16
/// KiB (RFC 1035 §4.1.4), so names up to the end of the message can be compressed.
const MESSAGE_BYTES: usize = 16 * 1024;

/// The client that requests a zone transfer.
#[derive(Clone, Copy)]
pub(crate) enum Requester {
    /// A client whose request has no TSIG signature, so that it is known only by its address.
    Unsigned(IpAddr),
    /// A client at this address that has signed its request with one of the zone's TSIG keys.
    Signed(IpAddr),
}

impl Requester {
    fn address(self) -> IpAddr {
        let (Self::Unsigned(address) | Self::Signed(address)) = self;
        address
    }
}

impl From<IpAddr> for Requester {
    fn from(address: IpAddr) -> Self {
        Self::Unsigned(address)
    }
}

impl Transfer {
    /// The response over UDP, where a zone does not fit. An IXFR gets only the SOA, which tells the
    /// client to use TCP (RFC 1995 §2). An AXFR is refused.
    pub(crate) fn over_udp(self, shared: &Shared, requester: impl Into<Requester>) -> Reply {
        let requester = requester.into();
        let catalog = Arc::clone(&shared.catalogs.borrow());
        self.warn_of_a_later_serial(&catalog, requester.address());
        let zone = catalog.zone(&self.zone);
        match zone.filter(|_| self.have.is_some() && self.objection(shared, requester).is_none()) {
            Some((_, apex)) => self.reply.with_answer(apex.soa_record()),
            None => self.reply.refuse(ResponseCode::Refused),
        }
    }

    /// The messages that answer a transfer request over TCP: the zone, or a refusal.
    pub(crate) fn over_tcp(self, shared: &Shared, requester: Requester) -> Vec<Vec<u8>> {
        let (zone, client) = (self.zone.to_string(), requester.address());
        let refuse = |reply: Reply, rcode: ResponseCode| {
            shared.meter.transferred("refused");
            shared.meter.answered("tcp", rcode);
            vec![reply.refuse(rcode).encode()]
        };
        if let Some(reason) = self.objection(shared, requester) {
            tracing::info!(%client, zone, "zone transfer refused; {reason}");
            return refuse(self.reply, ResponseCode::Refused);
        }
        let catalog = Arc::clone(&shared.catalogs.borrow());
        let Some(messages) = self.messages(&catalog) else {
            return refuse(self.reply, ResponseCode::NotAuth);
        };
        self.warn_of_a_later_serial(&catalog, client);
        tracing::info!(%client, zone, messages = messages.len(), "zone transferred");
        shared.meter.transferred("sent");
        shared.meter.answered("tcp", ResponseCode::NoError);
        messages
    }

    /// Why the requester may not transfer the zone. A zone with TSIG keys requires a signed request; any other zone
    /// requires an address in `dns.transfer`.
    fn objection(&self, shared: &Shared, requester: Requester) -> Option<&'static str> {
        let Requester::Unsigned(client) = requester else {
            return None;
        };
        if shared.transfer_keys.of(&self.zone).is_some() {
            return Some("it must be signed with a key of the provider's `settings.tsig`");
        }
        let mut allowed = shared.options.transfer.iter();
        let is_allowed = allowed.any(|network| network.contains(&client.to_canonical()));
        (!is_allowed).then_some("see [dns] transfer")
    }

    fn warn_of_a_later_serial(&self, catalog: &Catalog, client: IpAddr) {
        if let (Some((_, apex)), Some(theirs)) = (catalog.zone(&self.zone), self.have) {
            apex.serial.warn_if_behind(theirs, &self.zone, client);
        }
    }

    /// The encoded messages of the transfer; `None` if the zone is not served.
    fn messages(&self, catalog: &Catalog) -> Option<Vec<Vec<u8>>> {
        let (zone, apex) = catalog.zone(&self.zone)?;
        let current = self.have.is_some_and(|have| !apex.serial.is_after(have));
        let records = match current {
            true => vec![apex.soa_record()],
            false => all(zone, apex),
        };
        let batches = batches(records);
        let message = |(index, records): (usize, Vec<Record>)| {
            let mut message = self.reply.message().clone();
            if index > 0 {
                // Only the first message needs the question and the OPT (RFC 5936 §2.2).
                message = Message::response(message.metadata.id, message.metadata.op_code);
            }
            message.metadata.authoritative = true;
            message.answers = records;
            message.to_vec().ok()
        };
        batches.into_iter().enumerate().map(message).collect()
    }
}

/// All records of the zone. The SOA at both ends shows that the transfer is complete.
fn all(zone: &Zone, apex: &Apex) -> Vec<Record> {
    let mut records = vec![apex.soa_record()];
    records.extend(apex.ns_records());
    records.extend(zone.default_line());
    records.push(apex.soa_record());
    records
}

fn batches(records: Vec<Record>) -> Vec<Vec<Record>> {
    let mut batches: Vec<Vec<Record>> = Vec::new();
    let mut room = 0;
    for record in records {
        let bytes = record.to_bytes().map_or(0, |bytes| bytes.len());
        match batches.last_mut() {
            Some(batch) if bytes <= room => {
                batch.push(record);
                room -= bytes;
            }
            _ => {
                batches.push(vec![record]);
                room = MESSAGE_BYTES.saturating_sub(bytes);
            }
        }
    }
    batches
}
