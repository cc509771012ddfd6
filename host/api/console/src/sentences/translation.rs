//! Finds the patterns that a text was made from.
//!
//! A text is a pattern whose holes hold other texts, or several of those with punctuation between them. Of the ways to
//! read it, the first that leaves no English wins, or else the one whose patterns cover most of it.

use std::collections::HashMap;

use super::pattern::{Filling, Part, Pattern};

/// A longer text stays as it is.
const LONGEST: usize = 4096;
/// The attempts for one text. One from outside can be made to have any number of readings.
const MOST_STEPS: usize = 5_000;
/// Deeper than sentences nest, and as many as a list has items. Each level takes room on the stack.
const DEEPEST: usize = 48;
/// By which the code joins sentences.
const PUNCTUATION: [(&str, &str); 4] = [(": ", "："), ("; ", "；"), (". ", "。"), (", ", "，")];

/// A part of a translated text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Piece {
    pub(super) text: String,
    /// Whether it is prose that was not translated.
    pub(super) is_foreign: bool,
}

/// One way to read a text.
#[derive(Clone, Default)]
struct Reading {
    pieces: Vec<Piece>,
    /// The bytes that patterns have matched.
    covered: usize,
    /// Whether some prose is left where a sentence of the daemon could be.
    has_gap: bool,
}

impl Reading {
    fn verbatim(text: &str, is_foreign: bool) -> Self {
        let mut reading = Self::default();
        reading.push(text, is_foreign);
        reading
    }

    /// A text that no pattern matches.
    fn unknown(text: &str) -> Self {
        let has_gap = !is_names(text);
        Self { has_gap, ..Self::verbatim(text, has_gap) }
    }

    fn push(&mut self, text: &str, is_foreign: bool) {
        match self.pieces.last_mut() {
            _ if text.is_empty() => {}
            Some(last) if last.is_foreign == is_foreign => {
                // A hole has spaces around it for the sake of Latin letters. Between Chinese ones they are wrong.
                let (before, after) = (last.text.trim_end(), text.trim_start());
                let is_wide = |it: char| it >= '\u{3000}';
                if before.ends_with(is_wide) && after.starts_with(is_wide) {
                    last.text = format!("{before}{after}");
                } else {
                    last.text += text;
                }
            }
            _ => self.pieces.push(Piece { text: text.to_owned(), is_foreign }),
        }
    }

    fn then(mut self, other: &Self) -> Self {
        for piece in &other.pieces {
            self.push(&piece.text, piece.is_foreign);
        }
        self.covered += other.covered;
        self.has_gap |= other.has_gap;
        self
    }

    fn then_text(mut self, text: &str) -> Self {
        self.push(text, false);
        self
    }

    fn is_whole(&self) -> bool {
        self.covered > 0 && !self.has_gap
    }

    /// Becomes the other reading if that is as good. Returns whether the search can end.
    fn improve(&mut self, other: Self) -> bool {
        if other.is_whole() || other.covered >= self.covered.max(1) {
            *self = other;
        }
        self.is_whole()
    }
}

/// Whether a text is names, numbers and the like rather than prose: no item of it has two words.
fn is_names(text: &str) -> bool {
    let is_word = |token: &&str| {
        let letters = token.trim_matches(|it: char| it.is_ascii_punctuation());
        letters.bytes().all(|it| it.is_ascii_alphabetic() || it == b'\'')
            && letters.bytes().any(|it| it.is_ascii_lowercase())
    };
    let is_name = |item: &str| item.split(' ').filter(is_word).nth(1).is_none();
    !text.contains(": ") && !text.contains("; ") && text.split(", ").all(is_name)
}

/// `patterns` are those that may occur in the text.
pub(super) fn translate(text: &str, patterns: &[&Pattern]) -> Vec<Piece> {
    let mut search = Search {
        patterns,
        known: HashMap::new(),
        steps: if text.len() > LONGEST { MOST_STEPS } else { 0 },
        depth: 0,
    };
    search.sentence(text).pieces
}

struct Search<'a> {
    patterns: &'a [&'a Pattern],
    known: HashMap<&'a str, Reading>,
    steps: usize,
    depth: usize,
}

/// The name of each hole so far, and what it holds.
type Holes<'a> = Vec<(&'a str, Filling, &'a str)>;

impl<'a> Search<'a> {
    fn may_go_on(&mut self) -> bool {
        self.steps += 1;
        self.steps < MOST_STEPS && self.depth < DEEPEST
    }

    /// Phrases with punctuation between them, or one.
    fn sentence(&mut self, text: &'a str) -> Reading {
        if let Some(known) = self.known.get(text) {
            return known.clone();
        }
        self.depth += 1;
        let mut best = self.phrase(text);
        for (at, _) in text.match_indices([':', ';', '.', ',']) {
            let mut marks = PUNCTUATION.iter();
            let Some((mark, chinese)) = marks.find(|it| text[at..].starts_with(it.0)) else {
                continue;
            };
            if best.is_whole() || !self.may_go_on() {
                break;
            }
            // One word before a colon is a name, also if it is `master` or `down`.
            let (first, rest) = (&text[..at], &text[at + mark.len()..]);
            let first = match first.contains(' ') || *mark != ": " {
                true => self.phrase(first),
                false => Reading::unknown(first),
            };
            best.improve(first.then_text(chinese).then(&self.sentence(rest)));
        }
        self.depth -= 1;
        self.known.insert(text, best.clone());
        best
    }

    /// A pattern, perhaps with a name before it or a remark in brackets after it.
    fn phrase(&mut self, text: &'a str) -> Reading {
        let mut best = self.pattern(text);
        let remarked = text.strip_suffix(')').and_then(|it| it.split_once(" ("));
        if let Some((main, remark)) = remarked.filter(|_| !best.is_whole() && self.may_go_on()) {
            let main = self.sentence(main).then_text("（");
            best.improve(main.then(&self.sentence(remark)).then_text("）"));
        }
        // `10.0.0.1:6379 cannot be reached`, or `` `a b` is not a time zone ``.
        let end = match text.strip_prefix('`') {
            Some(code) => code.find("` ").map(|at| at + 2),
            None => text.find(' '),
        };
        if let Some((subject, rest)) = end.map(|at| text.split_at(at + 1))
            && !best.is_whole()
            && rest.contains(' ')
            && !subject.trim_end().ends_with([':', ';', ','])
        {
            best.improve(Reading::verbatim(subject, false).then(&self.pattern(rest)));
        }
        best
    }

    fn pattern(&mut self, text: &'a str) -> Reading {
        let mut best = Reading::unknown(text);
        for pattern in self.patterns {
            if self.fill(pattern, &pattern.english, text, &mut Vec::new(), &mut best) {
                break;
            }
        }
        best
    }

    /// Tries each way in which the remaining parts match the remaining text. Returns whether the search can end.
    fn fill(
        &mut self,
        pattern: &'a Pattern,
        parts: &'a [Part],
        text: &'a str,
        holes: &mut Holes<'a>,
        best: &mut Reading,
    ) -> bool {
        match parts {
            [] => text.is_empty() && self.read(pattern, holes).is_some_and(|it| best.improve(it)),
            [Part::Text(first), rest @ ..] => text
                .strip_prefix(first)
                .is_some_and(|text| self.fill(pattern, rest, text, holes, best)),
            [rest @ .., Part::Text(last)] => text
                .strip_suffix(last)
                .is_some_and(|text| self.fill(pattern, rest, text, holes, best)),
            [Part::Hole(name, filling), rest @ ..] => {
                let ends: Vec<usize> = match rest {
                    [] => vec![text.len()],
                    [Part::Text(next), ..] => text.match_indices(next).map(|it| it.0).collect(),
                    // What follows without a text between is a clause that may be missing.
                    _ => (text.match_indices([' ', ':', ';', '.']).map(|it| it.0))
                        .chain([text.len()])
                        .rev()
                        .collect(),
                };
                // Otherwise `{count} up` would take all of `down, 1 up`, and `{check} at {address}` of ` at ali`.
                let takes_one_name = pattern.is_vague
                    && holes.is_empty()
                    && matches!(pattern.english.first(), Some(Part::Hole(..)));
                ends.into_iter().any(|end| {
                    let (value, text) = text.split_at(end);
                    let is_one = !value.is_empty() && !value.contains(", ");
                    let fits = || is_names(value) && (is_one || !takes_one_name);
                    if !self.may_go_on() || *filling == Filling::Name && !fits() {
                        return false;
                    }
                    holes.push((name.as_str(), *filling, value));
                    let is_done = self.fill(pattern, rest, text, holes, best);
                    holes.pop();
                    is_done
                })
            }
        }
    }

    /// The Chinese of a pattern that matches. None if it is vague, and what it holds is unknown.
    fn read(&mut self, pattern: &Pattern, holes: &Holes<'a>) -> Option<Reading> {
        let mut reading = Reading { covered: pattern.length, ..Reading::default() };
        for part in &pattern.chinese {
            let (filling, value) = match part {
                Part::Text(text) => (Filling::Data, *text),
                Part::Hole(name, _) => {
                    holes.iter().find(|it| it.0 == name).map(|it| (it.1, it.2))?
                }
            };
            let inner = match filling {
                Filling::Name | Filling::Data => Reading::verbatim(value, false),
                Filling::Sentence => self.sentence(value),
                Filling::Foreign => Some(self.sentence(value))
                    .filter(Reading::is_whole)
                    .unwrap_or_else(|| Reading::verbatim(value, true)),
            };
            if pattern.is_vague && inner.has_gap && inner.covered == 0 {
                return None;
            }
            reading = reading.then(&inner);
        }
        Some(reading)
    }
}
