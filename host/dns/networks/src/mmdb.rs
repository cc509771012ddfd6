//! Reads a MaxMind DB. The format leaves the fields of a record to its publisher, so several spellings are tried:
//! those of MaxMind, DB-IP, IPinfo, ip-location-db and GeoCN.

use std::collections::HashMap;

use maxminddb::PathElement::{self, Index, Key};
use maxminddb::{LookupResult, MaxMindDbError, Reader, WithinOptions};
use portolan_dns::LineCode;
use portolan_types::message;

use crate::error::NetworksError;
use crate::networks::Networks;
use crate::place;
use crate::range::AddressRange;

/// The marker that begins a MaxMind DB's metadata, which is within the file's last 128 KiB.
const MARKER: &[u8] = b"\xab\xcd\xefMaxMind.com";
const METADATA_BYTES: usize = 128 << 10;

type Field = &'static [PathElement<'static>];

const COUNTRIES: [Field; 4] = [
    &[Key("country"), Key("iso_code")],
    &[Key("country_code")],
    &[Key("country")],
    &[Key("registered_country"), Key("iso_code")],
];
const PROVINCES: [Field; 5] = [
    &[Key("subdivisions"), Index(0), Key("iso_code")],
    &[Key("subdivisions"), Index(0), Key("names"), Key("zh-CN")],
    &[Key("subdivisions"), Index(0), Key("names"), Key("en")],
    &[Key("province")],
    &[Key("state1")],
];
const OWNERS: [Field; 4] = [
    &[Key("isp")],
    &[Key("traits"), Key("isp")],
    &[Key("autonomous_system_organization")],
    &[Key("as_name")],
];

pub(crate) fn is_mmdb(bytes: &[u8]) -> bool {
    let end = &bytes[bytes.len().saturating_sub(METADATA_BYTES)..];
    end.windows(MARKER.len()).rev().any(|it| it == MARKER)
}

/// Reads the networks of a MaxMind DB. Adjacent networks on the same line are joined into one range, because a city
/// database has many for each province.
pub(crate) fn read(bytes: &[u8], networks: &mut Networks) -> Result<(), NetworksError> {
    let damaged = |error: MaxMindDbError| {
        NetworksError::new(message!("networks-mmdb-is-damaged", "the MMDB is damaged: {error}"))
    };
    let reader = Reader::from_source(bytes).map_err(damaged)?;
    let all = WithinOptions::default().include_networks_without_data();
    // Cache each record's line by the record's offset, because many networks share a record.
    let mut known = HashMap::new();
    for (count, found) in reader.networks(all).map_err(damaged)?.enumerate() {
        // Limit the number of networks, because a damaged file with shared tree nodes could yield them endlessly. A
        // real tree has one more leaf than nodes, and a node takes at least six bytes.
        if count > bytes.len() {
            return Err(NetworksError::new(message!(
                "networks-mmdb-damaged",
                "the MMDB is damaged: its index is no tree"
            )));
        }
        let found = found.map_err(damaged)?;
        let Some(offset) = found.offset() else {
            continue;
        };
        if let Some(line) = known.entry(offset).or_insert_with(|| line_of(&found)) {
            let network = found.network().map_err(damaged)?;
            if let Some(range) = AddressRange::between(network.network(), network.broadcast()) {
                networks.join(range, line)?;
            }
        }
    }
    if !known.is_empty() && known.values().all(Option::is_none) {
        let reason = message!(
            "networks-no-record-mmdb-names-country",
            "no record of the MMDB names a country or one of China's ISPs"
        );
        return Err(NetworksError::new(reason));
    }
    Ok(())
}

fn line_of(record: &LookupResult<'_, &[u8]>) -> Option<LineCode> {
    // Ignore a field that is not a string, because then the database's publisher uses that field name for something
    // else.
    let texts = |fields: &[Field]| -> Vec<&str> {
        let fields = fields.iter();
        fields.filter_map(|field| record.decode_path(field).ok()?).collect()
    };
    match texts(&COUNTRIES).into_iter().find(|code| code.len() == 2) {
        Some("CN") => place::in_china(&texts(&PROVINCES), &texts(&OWNERS)),
        Some(code) => place::of_country(code),
        None => place::of_isp(&texts(&PROVINCES), &texts(&OWNERS)),
    }
}
