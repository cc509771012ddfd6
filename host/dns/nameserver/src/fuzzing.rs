//! Entry points for fuzzing, without sockets or files: answering a packet, and parsing a lines file.

use std::net::Ipv4Addr;
use std::sync::Arc;

use portolan_consensus::documents::encode;
use portolan_consensus::{ClusterKey, Record};
use portolan_dns::ZoneName;
use portolan_dnssec::{ZoneKey, ZoneKeys};
use portolan_types::Revision;

use crate::catalog::Catalog;
use crate::documents::{ZoneDocument, zone_key};
use crate::lines::Lines;
use crate::prepared::Responses;
use crate::respond::{AnswerSources, Response, Transport, respond};
use crate::serial::Serial;
use crate::server_keys::ServerKeys;
use crate::settings::Settings;
use portolan_networks::LineList;

/// What a server with the empty, signed zone `example.com` answers over UDP, in at most `longest` bytes.
pub fn answer(packet: &[u8], longest: u16) -> Option<Vec<u8>> {
    let zone = ZoneName::parse("example.com").ok()?;
    let document =
        ZoneDocument { serial: Serial(1), authority: Settings::default().authority(&zone).ok()? };
    let record = |value| Record { value, created: Revision(1), modified: Revision(1) };
    let mut catalog = Catalog::default();
    catalog.take(&zone_key(&zone).into(), Some(&record(encode(&document)))).ok()?;
    let cluster = ClusterKey::from_bytes(&[7; 32])?;
    let signed = ZoneKeys::new(ZoneKey::generate(&cluster, &zone, 0).ok()?);
    catalog.take(&ZoneKeys::key(&zone).into(), Some(&record(encode(&signed)))).ok()?;
    let keys = ServerKeys::new(0, Some(cluster), Arc::default());
    let (catalog, lines, source) =
        (Arc::new(catalog), Lines::default(), Ipv4Addr::LOCALHOST.into());
    let (mut responses, mut out) = (Responses::default(), Vec::new());
    let prepared = responses.respond(
        (&catalog, &lines, &keys),
        packet,
        source,
        longest,
        |_, _| true,
        &mut out,
    );
    if prepared.is_some() {
        return Some(out);
    }
    let sources = AnswerSources { catalog: &catalog, lines: &lines, keys: &keys, dice: 0 };
    match respond(&sources, packet, source, Transport::Udp { longest }) {
        Response::Silence => None,
        Response::Reply(reply) => Some(reply.encode()),
        Response::Transfer(transfer) => Some(transfer.reply.encode()),
    }
}

/// Fuzz target: parses a file that maps client networks to ISP lines. Returns `None` if the file is invalid. Otherwise
/// picks one address of each line, and returns whether looking it up gives that line.
pub fn lines(text: &str) -> Option<bool> {
    let list = LineList::parse(text, None);
    let lines = Lines::new(&list.entries);
    let mut clients = lines.clients().into_iter();
    let agree = clients.all(|(line, client)| *lines.locate(client).line == line);
    list.fault.is_none().then_some(agree)
}
