//! From the bytes of a file to its networks, whatever its format.

use std::fmt;
use std::net::IpAddr;

use portolan_dns::LineCode;
use portolan_types::message;
use portolan_types::text::{Kind, UNDECODED, decode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::archive::unpack;
use crate::error::NetworksError;
use crate::list::{LineList, not_decoded, overlong_row};
use crate::networks::Networks;
use crate::packed::{PackedNetworks, SIGNATURE};
use crate::{delegated, ip2region, mmdb};

/// The size limit of a file of IP networks, in bytes, both before and after it is unpacked.
pub const MAX_FILE_BYTES: usize = 256 << 20;
/// How many rows at the start of a text are examined to detect its format.
const FIRST_ROWS: usize = 20;
/// The column separators accepted in a table of IP networks. The published tables use `|`, and spreadsheets save them
/// with the others.
const SEPARATORS: [char; 4] = ['|', '\t', ';', ','];

/// A format in which data that assigns IP networks to ISP lines is published.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum LineFormat {
    /// One network per row, with its ISP line unless all networks of the file belong to one ISP line.
    List,
    /// ip2region's text: `first|last|country|province|city|ISP|code`.
    Ip2region,
    /// The statistics of APNIC or another registry: `registry|country|type|start|count|date|status`.
    Delegated,
    /// A MaxMind DB.
    Mmdb,
}

impl fmt::Display for LineFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::List => "list",
            Self::Ip2region => "ip2region",
            Self::Delegated => "delegated",
            Self::Mmdb => "mmdb",
        })
    }
}

/// The options for reading the files of a geolocation data set. The file format is detected from the content.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReadOptions {
    /// The ISP line of all networks in a list whose rows name no ISP line.
    pub line: Option<LineCode>,
    /// Whether `line` gets all public addresses that the list does not have.
    pub invert: bool,
}

impl ReadOptions {
    /// Refuses options that do not go together.
    pub fn check(&self) -> Result<(), NetworksError> {
        match self.invert && self.line.is_none() {
            true => Err(NetworksError::new(message!(
                "networks-inverted-list-needs-line-all",
                "an inverted list needs the line of all other addresses, such as OverSea"
            ))),
            false => Ok(()),
        }
    }

    /// Reads a geolocation data set that consists of one file. The file may also be in Portolan's compact binary form.
    pub fn read(&self, bytes: Vec<u8>) -> Result<PackedNetworks, NetworksError> {
        if bytes.starts_with(&SIGNATURE[..SIGNATURE.len() - 1]) && *self == Self::default() {
            let packed = PackedNetworks::parse(bytes)?;
            return packed.check_limits().map(|()| packed);
        }
        let mut networks = Networks::default();
        self.add(bytes, &mut networks)?;
        self.pack(networks)
    }

    /// Adds the networks of one of several files. A file without networks is no error.
    pub fn add(&self, bytes: Vec<u8>, networks: &mut Networks) -> Result<(), NetworksError> {
        self.check()?;
        let bytes = unpack(bytes)?;
        if mmdb::is_mmdb(&bytes) {
            self.begin(LineFormat::Mmdb, networks)?;
            return mmdb::read(&bytes, networks);
        }
        let text = decode(bytes, Kind::Lines).map_err(|error| {
            let hint =
                "of binary formats only MMDB is read; of ip2region take the text, not the .xdb";
            NetworksError::new(message!("{error} ({hint})"))
        })?;
        if text.trim_start().starts_with('<') {
            let reason =
                message!("networks-web-page", "it is a web page; take the address of the raw file");
            return Err(NetworksError::new(reason));
        }
        if let Some((row, fault)) = overlong_row(&text) {
            return Err(NetworksError::with_row(fault, Some(row)));
        }
        let (format, text) = match table_format(&text) {
            Some((format, separator)) => (format, with_bars(text, separator)),
            None => (LineFormat::List, text),
        };
        self.begin(format, networks)?;
        if format != LineFormat::List
            && text.contains(UNDECODED)
            && let Some((number, _)) = rows(&text).find(|(_, row)| row.contains(UNDECODED))
        {
            return Err(NetworksError::in_row(number, &not_decoded()));
        }
        match format {
            LineFormat::Ip2region => ip2region::read(&text, networks),
            LineFormat::Delegated => delegated::read(&text, networks),
            LineFormat::List | LineFormat::Mmdb => self.read_list(&text, networks),
        }
    }

    /// Converts the networks to their compact form after all files of a data set have been added. If `invert` is set,
    /// they are replaced with all other public addresses.
    pub fn pack(&self, networks: Networks) -> Result<PackedNetworks, NetworksError> {
        let packed = match self.line.as_ref().filter(|_| self.invert) {
            Some(line) => networks.inverted(line).pack(),
            None => networks.pack(),
        };
        packed.check_limits().map(|()| packed)
    }

    fn begin(&self, format: LineFormat, networks: &mut Networks) -> Result<(), NetworksError> {
        if self.line.is_some() && format != LineFormat::List {
            return Err(NetworksError::new(message!(
                "networks-format-gives-each-network-own",
                "it has the format {format}, which gives each network its own line; name no line"
            )));
        }
        networks.format.get_or_insert(format);
        Ok(())
    }

    fn read_list(&self, text: &str, networks: &mut Networks) -> Result<(), NetworksError> {
        let list = LineList::parse(text, self.line.as_ref());
        if let (Some(fault), row @ Some(_)) = (list.fault, list.wrong_row) {
            return Err(NetworksError::with_row(fault, row));
        }
        let mut entries = list.entries.iter();
        entries.try_for_each(|(line, network)| networks.add((*network).into(), line))
    }
}

/// The data rows of a table, with their numbers. Comments and empty rows are skipped. So are a title and column names:
/// everything before the first row with several fields and a digit.
pub(crate) fn rows(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let rows = (1..).zip(text.lines().map(str::trim));
    let is_data = |row: &str| {
        let mut fields = row.split('|').skip(1);
        fields.any(|field| field.contains(|it: char| it.is_ascii_digit()))
    };
    rows.filter(|(_, row)| !row.trim_matches(['|', ' ']).is_empty() && !row.starts_with('#'))
        .skip_while(move |(_, row)| !is_data(row))
}

/// Detects whether a text is an ip2region or registry table. Returns its format and its column separator.
fn table_format(text: &str) -> Option<(LineFormat, char)> {
    let rows = text.lines().filter(|row| !row.trim_start().starts_with('#'));
    let mut rows = rows.take(FIRST_ROWS);
    rows.find_map(|row| {
        SEPARATORS.into_iter().find_map(|separator| {
            let fields = row.split(separator).map(|it| it.trim().trim_matches('"'));
            let is_address = |field: &str| field.parse::<IpAddr>().is_ok();
            let format = match Vec::from_iter(fields)[..] {
                [_, _, "asn" | "ipv4" | "ipv6", _, _, ..] => LineFormat::Delegated,
                [first, _, _, ..] if is_address(first) && separator == '|' => LineFormat::Ip2region,
                [first, last, _, _, _, _, ..] if is_address(first) && is_address(last) => {
                    LineFormat::Ip2region
                }
                _ => return None,
            };
            Some((format, separator))
        })
    })
}

/// Converts geolocation data that was saved from a spreadsheet back to the `|`-separated format that the parser
/// expects: replaces `separator` with `|`, and removes quotation marks.
fn with_bars(text: String, separator: char) -> String {
    // Edit in place, because the text may be large. The replaced characters are ASCII, so it stays valid UTF-8.
    let mut bytes = text.into_bytes();
    bytes.retain(|byte| *byte != b'"');
    for byte in bytes.iter_mut().filter(|it| char::from(**it) == separator) {
        *byte = b'|';
    }
    String::from_utf8(bytes).unwrap_or_default()
}
