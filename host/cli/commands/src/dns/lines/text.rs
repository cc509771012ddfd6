//! Formats as text the lists of networks that define ISP lines, and the result of looking up a client's line.

use portolan_api_types::line_sources::{LineLookup, LineSourceList, LineSourceView};

use crate::dns::joined;
use crate::table::{count, or_empty, table, time};

/// The most ISP lines to show by name for an imported list of networks. If the list has more, only their number is
/// shown.
const NAMED_LINES: usize = 5;

pub(super) fn sources_table(list: &LineSourceList, width: Option<u16>) -> String {
    let rows = list.sources.iter().map(|source| {
        let (status, data) = (&source.status, source.status.data.as_ref());
        let state = match (&status.held, &status.trouble) {
            _ if status.downloading => "downloading",
            (Some(_), _) => "held",
            (None, Some(_)) => "failing",
            (None, None) => "ok",
        };
        [
            source.name.clone(),
            or_empty(status.priority),
            or_empty(data.map(|it| it.format)),
            lines(source),
            or_empty(data.map(|it| it.ipv4 + it.ipv6)),
            status.overruled.to_string(),
            or_empty(data.map(|it| time(it.imported_ms))),
            state.to_owned(),
        ]
    });
    let header =
        ["NAME", "PRIORITY", "FORMAT", "LINES", "NETWORKS", "OVERRULED", "IMPORTED", "STATE"];
    table(header, rows, width)
}

/// A sentence that says how many networks an imported list has, and which ISP lines they belong to.
pub(super) fn summary(source: &LineSourceView) -> String {
    let (name, status) = (&source.name, &source.status);
    let Some(data) = status.data.as_ref().filter(|it| it.ipv4 + it.ipv6 > 0) else {
        return format!("line source {name} has no networks");
    };
    let networks = count(data.ipv4 + data.ipv6, "network");
    let mut text = format!("line source {name} has {networks} on {}", lines(source));
    if status.overruled > 0 {
        text += &format!("; others overrule {} of them", status.overruled);
    }
    text
}

fn lines(source: &LineSourceView) -> String {
    match source.status.lines.len() {
        ..=NAMED_LINES => joined(&source.status.lines),
        many => count(many, "line"),
    }
}

pub(super) fn explanation(lookup: &LineLookup, width: Option<u16>) -> String {
    let mut parts = vec![format!("{} is on the line {}", lookup.address, lookup.line)];
    if !lookup.fallback.is_empty() {
        parts.push(format!(
            "without a record there, it gets the first of: {}",
            joined(&lookup.fallback)
        ));
    }
    if lookup.follows_resolver {
        parts.push(
            "the address is private, so a query with it as client subnet gets the resolver's line"
                .to_owned(),
        );
    }
    let rows = lookup.matches.iter().enumerate().map(|(place, it)| {
        [
            it.source.clone(),
            it.priority.map_or("file".to_owned(), |it| it.to_string()),
            it.network.clone(),
            it.line.to_string(),
            if place == 0 { "yes" } else { "no" }.to_owned(),
        ]
    });
    parts.push(match lookup.matches.is_empty() {
        true => "no line source or lines file has it".to_owned(),
        false => table(["SOURCE", "PRIORITY", "NETWORK", "LINE", "DECIDES"], rows, width),
    });
    parts.join("\n")
}
