//! Sections with tables that fit on a screen, and the texts in their cells.

use std::time::Duration;

use crate::session::Session;
use crate::session::table::{decimal, labelled_table};

/// How many table rows (`ROWS`), and names in one cell (`NAMES`), are shown without `--all`.
const ROWS: usize = 8;
const NAMES: usize = 3;

/// How much room the output has.
#[derive(Clone, Copy, Default)]
pub(crate) struct Layout {
    pub(crate) width: Option<u16>,
    /// Whether long lists are shown in full.
    pub(crate) shows_all: bool,
}

impl Layout {
    pub(crate) fn new(session: &Session, shows_all: bool) -> Self {
        let width = session.width();
        Self { width, shows_all }
    }

    /// A heading with an indented table; nothing without rows.
    pub(crate) fn section<const N: usize>(
        self,
        heading: &str,
        rows: impl Iterator<Item = [(&'static str, String); N]>,
    ) -> String {
        self.section_of(ROWS, heading, rows)
    }

    /// A heading with an indented table of at most `limit` rows, unless `--all` is set. Empty without rows.
    pub(crate) fn section_of<const N: usize>(
        self,
        limit: usize,
        heading: &str,
        mut rows: impl Iterator<Item = [(&'static str, String); N]>,
    ) -> String {
        let shown = rows.by_ref().take(self.at_most(limit));
        let table = labelled_table(shown, self.width.map(|it| it.saturating_sub(2)));
        let more = match rows.count() {
            0 if table.is_empty() => return table,
            0 => String::new(),
            more => format!("\n  and {more} more (--all shows them)"),
        };
        format!("{heading}\n  {}{more}", table.replace('\n', "\n  "))
    }

    /// Lists the first few names and counts the rest, such as `api, shop, www and 997 more`.
    pub(crate) fn names(self, names: &[String], total: usize) -> String {
        let shown = &names[..names.len().min(self.at_most(NAMES))];
        match total.saturating_sub(shown.len()) {
            0 => joined(shown),
            _ if shown.is_empty() => total.to_string(),
            more => format!("{} and {more} more", joined(shown)),
        }
    }

    fn at_most(self, limit: usize) -> usize {
        if self.shows_all { usize::MAX } else { limit }
    }
}

/// The parts that are not empty, with a blank line between them.
pub(crate) fn paragraphs(parts: impl IntoIterator<Item = String>) -> String {
    Vec::from_iter(parts.into_iter().filter(|it| !it.is_empty())).join("\n\n")
}

pub(crate) fn joined(items: impl IntoIterator<Item = impl ToString>) -> String {
    Vec::from_iter(items.into_iter().map(|it| it.to_string())).join(", ")
}

/// Formats a duration as `40ms`, `66.2s` or `5m 6s`. Rounds up, because most of these times are upper bounds.
pub(crate) fn span(ms: u64) -> String {
    match ms {
        0..1_000 => format!("{ms}ms"),
        1_000..120_000 => format!("{}s", decimal(ms.div_ceil(100) as f64 / 10.0)),
        _ => humantime::format_duration(Duration::from_secs(ms.div_ceil(1_000))).to_string(),
    }
}
