//! The daemon's sentences in Chinese: troubles, events, reasons and refusals.
//!
//! The API and the store have them in English, also those that an older release has written. So they are translated
//! when they are shown, by finding the format strings that they were made from. The files in `sentences/` list those:
//!
//! ```text
//! [dns/steering/src]
//! {line} ({family}) goes from {from} to {to}: {why} => 线路 {line}（{family}）从 {from} 切换到 {to}：{why*}
//! ```
//!
//! A line in brackets names sources below `host`. A test reads them, and fails for each string with words that has no
//! line here, and for each line whose string is gone. `=> -` marks a string that needs no Chinese.
//! `pattern` explains the marks in the holes, and `translation` finds the patterns of a text.

mod pattern;
#[cfg(test)]
mod tests;
mod translation;

use std::collections::HashMap;
use std::sync::LazyLock;

use minijinja::{HtmlEscape, State, Value};

use self::pattern::{Pattern, words};
use self::translation::{Piece, translate};
use crate::language::Language;

/// The lines that stand for a string in the sources.
const OF_SOURCES: [&str; 9] = [
    include_str!("../sentences/clusters.txt"),
    include_str!("../sentences/group.txt"),
    include_str!("../sentences/health.txt"),
    include_str!("../sentences/lines.txt"),
    include_str!("../sentences/records.txt"),
    include_str!("../sentences/sites.txt"),
    include_str!("../sentences/steering.txt"),
    include_str!("../sentences/troubles.txt"),
    include_str!("../sentences/zone-files.txt"),
];
const COMBINED: &str = include_str!("../sentences/combined.txt");
const NOT_TRANSLATED: &str = "-";

/// All patterns, by their longest word.
static PATTERNS: LazyLock<HashMap<&str, Vec<Pattern>>> = LazyLock::new(|| {
    let mut patterns = HashMap::<_, Vec<_>>::new();
    for (english, chinese) in entries(&OF_SOURCES).chain(entries(&[COMBINED])) {
        if chinese != NOT_TRANSLATED {
            let pattern = Pattern::new(english, chinese);
            patterns.entry(pattern.longest_word()).or_default().push(pattern);
        }
    }
    patterns
});

fn entries(files: &[&'static str]) -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = files.iter().flat_map(|file| file.lines());
    lines.filter_map(|line| line.rsplit_once(" => "))
}

/// The patterns that may occur in a text, those that explain most of it first.
fn patterns_for(text: &str) -> Vec<&'static Pattern> {
    let mut all = Vec::from_iter(words(text));
    all.sort_unstable();
    all.dedup();
    let found = all.into_iter().filter_map(|word| PATTERNS.get(word)).flatten();
    let mut found = Vec::from_iter(found.filter(|it| it.may_occur_in(text)));
    found.sort_by_key(|it| std::cmp::Reverse(it.length));
    found
}

/// `text|say` in a template: HTML in the visitor's language. What stays English on a Chinese page is marked so.
pub(crate) fn say(state: &State, text: &Value) -> Value {
    let text = match text.is_none() || text.is_undefined() {
        true => String::new(),
        false => text.to_string(),
    };
    let pieces = match Language::of(state) {
        Language::Chinese => translate(&text, &patterns_for(&text)),
        Language::English => vec![Piece { text, is_foreign: false }],
    };
    Value::from_safe_string(html(&pieces))
}

/// The daemon marks code by backticks.
fn html(pieces: &[Piece]) -> String {
    let (mut html, mut is_code) = (String::new(), false);
    for piece in pieces {
        for (index, part) in piece.text.split('`').enumerate() {
            is_code ^= index > 0;
            let (open, close) = match (is_code, piece.is_foreign) {
                _ if part.is_empty() => continue,
                (true, _) => ("<code>", "</code>"),
                (false, true) => ("<span lang=\"en\">", "</span>"),
                (false, false) => ("", ""),
            };
            html += &format!("{open}{}{close}", HtmlEscape(part));
        }
    }
    html
}
