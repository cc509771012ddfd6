//! Reads one file of networks, as people write it and as public lists have it.
//!
//! A row has the code of an ISP line and IP networks, in any order, separated by spaces or commas. A file for a single
//! ISP line needs no codes. `#` begins a comment, and so does `;` unless data follows.

use std::net::IpAddr;

use ipnet::IpNet;
use portolan_dns::LineCode;
use portolan_types::text::UNDECODED;
use portolan_types::{Message, message};

use crate::error::quoted;
use crate::packed::MAX_NETWORKS;

/// The length limit of a row in any text file of networks, in MiB.
const MAX_ROW_MIB: usize = 1;
/// Parsing stops after this many invalid rows.
const MAX_WRONG: usize = 100_000;

/// An IP network, and the ISP line that it belongs to.
pub type ListEntry = (LineCode, IpNet);

/// The parsed content of a file that assigns IP networks to ISP lines.
#[derive(Debug, Default)]
pub struct LineList {
    /// The networks of all valid rows, with their lines.
    pub entries: Vec<ListEntry>,
    /// Why the file as a whole cannot be trusted.
    pub fault: Option<Message>,
    /// The number of the first invalid row.
    pub(crate) wrong_row: Option<usize>,
}

impl LineList {
    /// Parses a file that assigns IP networks to ISP lines. `line` is given if the file lists the networks of only that
    /// ISP line.
    pub fn parse(text: &str, line: Option<&LineCode>) -> Self {
        let (mut list, mut wrong) = (Self::default(), 0);
        if let Some((row, fault)) = overlong_row(text) {
            (list.wrong_row, list.fault) = (Some(row), Some(fault));
            return list;
        }
        let rows = (1..).zip(text.lines()).skip_while(|(_, row)| is_heading(row));
        for (number, row) in rows.map(|(number, row)| (number, words(row))) {
            if row.is_empty() {
                continue;
            }
            if wrong == MAX_WRONG || list.entries.len() > MAX_NETWORKS {
                list.wrong_row.get_or_insert(number);
                list.fault.get_or_insert_with(|| {
                    message!("networks-it-has", "it has more than {MAX_NETWORKS} networks")
                });
                break;
            }
            match entries(&row, line) {
                Ok(entries) => list.entries.extend(entries),
                Err(reason) => {
                    wrong += 1;
                    list.wrong_row.get_or_insert(number);
                    list.fault.get_or_insert_with(|| {
                        message!("networks-line-number-reason", "line {number}: {reason}")
                    });
                }
            }
        }
        match &mut list.fault {
            Some(fault) if wrong > 1 => {
                *fault = message!("networks-lines-are-wrong", "{fault} ({wrong} lines are wrong)")
            }
            None if list.entries.is_empty() => {
                list.fault = Some(message!("networks-lists-no-network", "it lists no network"))
            }
            _ => {}
        }
        list
    }
}

/// The number of the first row that exceeds the length limit, and the error message for it.
pub(crate) fn overlong_row(text: &str) -> Option<(usize, Message)> {
    let number = 1 + text.lines().position(|row| row.len() > MAX_ROW_MIB << 20)?;
    Some((
        number,
        message!(
            "networks-line-longer-than-mib",
            "line {number}: it is longer than {MAX_ROW_MIB} MiB"
        ),
    ))
}

/// Parses a line code, with or without a colon after it.
pub fn line_code(word: &str) -> Result<LineCode, Message> {
    let word = word.trim_end_matches([':', '：']);
    // Chinese input methods can write letters at full width.
    let narrow = |it: char| match it {
        'Ａ'..='ｚ' => char::from_u32(u32::from(it) - 0xfee0).unwrap_or(it),
        _ => it,
    };
    match word.is_ascii() {
        true => Ok(LineCode::meant_by(word)?),
        false => {
            let common = LineCode::meant_by(&String::from_iter(word.chars().map(narrow)));
            Ok(common
                .ok()
                .filter(LineCode::is_known)
                .map_or_else(|| LineCode::meant_by(word), Ok)?)
        }
    }
}

/// Whether a row before the data can be skipped: it is empty, or a table's header with column names.
fn is_heading(row: &str) -> bool {
    let (words, data) = (words(row), row.split('#').next().unwrap_or_default());
    let is_table = words.len() > 1 || data.contains(';');
    words.is_empty() || is_table && !data.contains(|it: char| it.is_numeric() || it == ':')
}

fn words(row: &str) -> Vec<&str> {
    let data = row.split('#').next().unwrap_or_default();
    let mut fields = data.split(';').map(|field| {
        let words = field.split(|it: char| it.is_whitespace() || [',', '，', '"'].contains(&it));
        words.filter(|word| !word.is_empty()).collect::<Vec<_>>()
    });
    let mut words = fields.next().unwrap_or_default();
    // A semicolon starts a comment, but spreadsheets also separate fields with it. So treat the text after it as a
    // further field if it consists of networks or a known line code.
    let is_common = |word| line_code(word).is_ok_and(|it| it.is_known());
    let (mut has_code, mut looked_at) = (false, 0);
    for field in fields {
        has_code |= words[looked_at..].iter().any(|word| network(word).is_none());
        looked_at = words.len();
        let is_data =
            field.iter().all(|word| network(word).is_some() || !has_code && is_common(word));
        if words.is_empty() || !is_data {
            break;
        }
        words.extend(field);
    }
    words
}

fn entries(row: &[&str], of_file: Option<&LineCode>) -> Result<Vec<ListEntry>, Message> {
    if row.iter().any(|word| word.contains(UNDECODED)) {
        return Err(not_decoded());
    }
    let (line, networks) = match (row, of_file) {
        (all, Some(line)) if all.iter().all(|it| network(it).is_some()) => (line.clone(), all),
        ([only], Some(_)) => return Err(no_network(only)),
        ([code, networks @ ..], _) if network(code).is_none() => (line_code(code)?, networks),
        ([networks @ .., code], _) if network(code).is_none() => (line_code(code)?, networks),
        _ => {
            return Err(message!(
                "networks-network-no-line-code",
                "the network has no line code; write `CT 203.0.113.0/24`, or name the line of the whole file \
                        with `--line` or in `dns.line_files`"
            ));
        }
    };
    if networks.is_empty() {
        return Err(message!(
            "networks-write-line-code-network-such",
            "write `<line code> <network>`, such as `CT 203.0.113.0/24`"
        ));
    }
    if networks.len() > 1 && networks.iter().any(|word| word.parse::<IpAddr>().is_ok()) {
        return Err(message!(
            "networks-addresses-side-side-may-range",
            "addresses side by side may be a range, or have a netmask; write each network with its prefix, \
                    such as `203.0.113.0/24`"
        ));
    }
    if let Some(of_file) = of_file.filter(|it| **it != line) {
        return Err(message!(
            "networks-names-line-file",
            "it names the line {line} in the file of {of_file}"
        ));
    }
    let entry = |word: &&str| match network(word) {
        None => Err(no_network(word)),
        // Refuse host bits instead of clearing them: the prefix length may be the mistake, and would then cover far too
        // many clients.
        Some(network) if network.trunc() != network => Err(message!(
            "networks-bits-beyond-prefix",
            "`{word}` has bits beyond its prefix; write `{trunc}`",
            trunc = network.trunc()
        )),
        Some(network) => Ok((line.clone(), network)),
    };
    networks.iter().map(entry).collect()
}

fn network(word: &str) -> Option<IpNet> {
    word.parse().ok().or_else(|| word.parse::<IpAddr>().ok().map(IpNet::from))
}

/// The reason for refusing a row with bytes that could not be decoded.
pub(crate) fn not_decoded() -> Message {
    message!("networks-row-not-decoded", "it is neither UTF-8 nor UTF-16; save the file as UTF-8")
}

fn no_network(word: &str) -> Message {
    message!(
        "networks-not-network",
        "{word} is not a network; write `203.0.113.0/24` or `2001:db8::/32`",
        word = quoted(word)
    )
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(text: &str, line: Option<&str>) -> Result<String, String> {
        let line = line.map(|line| line_code(line).unwrap());
        let list = LineList::parse(text, line.as_ref());
        let shown = list.entries.iter().map(|(line, network)| format!("{line} {network};"));
        list.fault.map_or_else(|| Ok(shown.collect()), |it| Err(it.to_string()))
    }

    #[test]
    fn common_ways_of_writing_a_list_are_accepted() {
        for text in [
            "cu 192.0.2.8/32",
            "中国联通\t192.0.2.8 ; one host",
            "192.0.2.8/32 CU",
            "CU;192.0.2.8/32;\n; 10.0.0.0/8",
            "192.0.2.8/32;联通;Beijing",
            "线路,网段\n\"联通\",\"192.0.2.8/32\",",
            "sep=;\nnetwork;line\n192.0.2.8/32;ＣＵ",
            "CU：　192.0.2.8/32",
        ] {
            assert_eq!(read(text, None).unwrap(), "CU 192.0.2.8/32;", "{text}");
        }
        let both = "CT 10.0.0.0/8;CT 2001:db8::/32;";
        assert_eq!(read("CT 10.0.0.0/8; 2001:db8::/32", None).unwrap(), both);
        assert_eq!(read("CT 10.0.0.0/8 2001:db8::/32", None).unwrap(), both);
        assert_eq!(read("10.0.0.0/8\nct 2001:db8::/32", Some("电信")).unwrap(), both);
    }

    #[test]
    fn invalid_row_is_reported_with_its_line_number() {
        let cases = [
            ("CT", None, "line 1: write `<line code> <network>`"),
            ("\n\nCT 1.2.3", None, "line 3: `1.2.3` is not a network"),
            ("CT ::/0 # \u{fffd}\n\u{fffd} ::/1", None, "line 2: it is neither UTF-8"),
            ("CT 1.2.3.4/33", None, "line 1: `1.2.3.4/33` is not a network"),
            ("CT 10.1.2.3/8", None, "write `10.0.0.0/8`"),
            ("CT 10.0.0.0/8 x\nCU", None, "(2 lines are wrong)"),
            ("10.0.0.0,10.0.0.255,电信", None, "may be a range"),
            ("10.0.0.0 255.0.0.0", Some("CT"), "a netmask"),
            ("10.0.0.0/8", None, "`dns.line_files`"),
            ("# nothing yet\n", None, "it lists no network"),
            ("<html>", Some("CT"), "line 1: `<html>` is not a network"),
            ("CU 10.0.0.0/8", Some("CT"), "the line CU in the file of CT"),
        ];
        for (text, line, words) in cases {
            let fault = read(text, line).unwrap_err();
            assert!(fault.contains(words), "{text:?}: {fault}");
        }
    }

    proptest! {
        #[test]
        fn any_text_has_networks_or_a_fault(text in "(CT|电信|10\\.0\\.0\\.0|::|/8|[ ,\"#:\n]|\\PC){0,12}") {
            let list = LineList::parse(&text, None);
            prop_assert!(list.fault.is_some() || !list.entries.is_empty());
            prop_assert!(list.entries.iter().all(|(_, network)| network.trunc() == *network));
        }
    }
}
