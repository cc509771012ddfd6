//! Reads the statistics that APNIC and the other registries publish (the RIR statistics exchange format):
//! `registry|country|type|start|count|date|status`. For IPv6, `count` is the length of the prefix.

use std::net::{Ipv4Addr, Ipv6Addr};

use ipnet::IpNet;
use portolan_types::{Message, message};

use crate::error::{NetworksError, quoted};
use crate::networks::Networks;
use crate::place;
use crate::range::{AddressRange, index};
use crate::read::rows;

pub(crate) fn read(text: &str, networks: &mut Networks) -> Result<(), NetworksError> {
    // For each address family: how many rows the file's summary lines announce, and how many the file has.
    let (mut announced, mut found) = ([0_usize; 2], [0_usize; 2]);
    for (number, row) in rows(text) {
        let wrong = |reason: Message| NetworksError::in_row(number, &reason);
        let fields: Vec<&str> = row.split('|').map(str::trim).collect();
        match fields[..] {
            [_, "*", kind @ ("ipv4" | "ipv6"), _, count, "summary", ..] => {
                let total = &mut announced[usize::from(kind == "ipv6")];
                *total = total.saturating_add(count.parse().unwrap_or(0));
            }
            [_, country, kind @ ("ipv4" | "ipv6"), start, count, _, status, ..] => {
                let range =
                    range(kind, start, count).map_err(|why| wrong(Message::verbatim(why)))?;
                found[index(range.family)] += 1;
                let is_in_use = !["available", "reserved"].contains(&status);
                if let Some(line) = place::of_country(country).filter(|_| is_in_use) {
                    networks.add(range, &line)?;
                }
            }
            [_, _, "asn", ..] => {}
            // Skip the version header that begins each file. It can appear again if several files were concatenated.
            [version, _, _, _, _, _, _, ..] if version.parse::<f32>().is_ok() => {}
            _ => {
                return Err(wrong(message!(
                    "networks-no-row-registry",
                    "{row} is no row of a registry; write `registry|country|type|start|count|date|status`",
                    row = quoted(row)
                )));
            }
        }
    }
    let mut counts = ["IPv4", "IPv6"].into_iter().zip(found).zip(announced);
    match counts.find(|((_, found), announced)| found < announced) {
        Some(((family, found), announced)) => Err(NetworksError::new(message!(
            "networks-cut-short",
            "it is cut short: its summary announces {announced} rows for {family}, and it has {found}"
        ))),
        None => Ok(()),
    }
}

fn range(kind: &str, start: &str, count: &str) -> Result<AddressRange, String> {
    let in_v4 = || {
        let first: Ipv4Addr = start.parse().ok()?;
        let more = count.parse::<u32>().ok()?.checked_sub(1)?;
        let last = Ipv4Addr::from_bits(first.to_bits().checked_add(more)?);
        AddressRange::between(first.into(), last.into())
    };
    let in_v6 = || {
        let first: Ipv6Addr = start.parse().ok()?;
        let network = IpNet::new(first.into(), count.parse().ok()?).ok()?;
        (network.trunc() == network).then(|| network.into())
    };
    let (range, expected) = match kind {
        "ipv4" => (in_v4(), "an IPv4 address and a number of addresses"),
        _ => (in_v6(), "an IPv6 network and the length of its prefix"),
    };
    range.ok_or_else(|| format!("{} and {} are not {expected}", quoted(start), quoted(count)))
}
