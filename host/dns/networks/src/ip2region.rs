//! Reads the text files of ip2region, an IP geolocation database. A row has the first and the last address of a range,
//! and then these fields, which depend on the edition (`0` means unknown):
//!
//! ```text
//! country|province|city|ISP|code
//! country|province|city|ISP
//! country|region|province|city|ISP
//! ```

use std::collections::HashMap;
use std::net::IpAddr;

use portolan_dns::LineCode;
use portolan_types::{Message, message};

use crate::error::{NetworksError, quoted};
use crate::networks::Networks;
use crate::place;
use crate::range::AddressRange;
use crate::read::rows;

const SHAPE: &str = "write `first|last|country|province|city|ISP|code`";
/// The values of the country field for addresses without a location, such as reserved or private ones.
const NOWHERE: [&str; 6] = ["", "0", "Reserved", "保留", "保留地址", "内网IP"];

/// How many place strings are cached with their lines while a file is read.
const MAX_PLACES: usize = 100_000;

pub(crate) fn read(text: &str, networks: &mut Networks) -> Result<(), NetworksError> {
    let mut known = HashMap::new();
    let mut width = None;
    for (number, row) in rows(text) {
        let wrong = |reason: Message| NetworksError::in_row(number, &reason);
        let (range, place) = split(row).map_err(|why| wrong(Message::verbatim(why)))?;
        let fields = place.matches('|').count() + 3;
        // Require the same number of fields in every row, because a truncated row would put its network on the wrong
        // line.
        let expected = *width.get_or_insert(fields.max(6));
        if fields < expected {
            return Err(wrong(message!(
                "networks-it-has-fields-not",
                "it has {fields} fields, not {expected}; {SHAPE}"
            )));
        }
        if known.len() > MAX_PLACES {
            known.clear();
        }
        if let Some(line) = known.entry(place).or_insert_with(|| line_of(place)) {
            networks.add(range, line)?;
        }
    }
    Ok(())
}

fn split(row: &str) -> Result<(AddressRange, &str), String> {
    let mut fields = row.splitn(3, '|').map(str::trim);
    let (Some(first), Some(last), Some(place)) = (fields.next(), fields.next(), fields.next())
    else {
        return Err(format!("{} is no row of ip2region; {SHAPE}", quoted(row)));
    };
    let address = |word: &str| {
        let address = word.parse::<IpAddr>();
        address.map_err(|_| format!("{} is not an address", quoted(word)))
    };
    let range = AddressRange::between(address(first)?, address(last)?);
    let range = range.ok_or_else(|| format!("{first} to {last} is not a range"))?;
    Ok((range, place))
}

fn line_of(place: &str) -> Option<LineCode> {
    let fields: Vec<&str> = place.trim_end_matches(['|', ' ']).split('|').map(str::trim).collect();
    let (country, last) = (*fields.first()?, *fields.last()?);
    // The last field of an ip2region row is a country code, except in the oldest edition of the data, where it is the
    // ISP's name. There, `BT` means the ISP and must not be read as Bhutan. That edition is recognized by its Chinese
    // country names.
    let is_oldest = !country.is_ascii() && fields.get(1) == Some(&"0");
    let code = (fields.len() > 4 && !is_oldest).then_some(last);
    let is_china = |name: &&str| name.starts_with("中国") || *name == "China";
    if fields.iter().take(2).any(is_china) || code == Some("CN") {
        return place::in_china(&fields, fields.get(3..).unwrap_or_default());
    }
    if NOWHERE.contains(&country) {
        return None;
    }
    code.and_then(place::of_country).or_else(place::overseas)
}
