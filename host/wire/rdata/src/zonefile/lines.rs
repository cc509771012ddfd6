//! The entries of a zone file, as words. Parentheses join several lines to one entry.

/// One entry of a zone file, split into words.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Line<'a> {
    /// The line of the file where the entry begins, counted from 1.
    pub(super) number: usize,
    /// Whether the entry begins with a blank, and so has the owner name of the previous entry.
    pub(super) continues: bool,
    /// The entry's words, with their quotation marks and escapes. Empty if the line is only a comment.
    pub(super) words: Vec<&'a str>,
    /// The entry's last comment, without the semicolon.
    pub(super) comment: &'a str,
    /// The syntax error that stopped the splitting of this zone file entry into words, if any.
    pub(super) flaw: Option<&'static str>,
}

/// How deep parentheses may nest. This bounds how often a file with unclosed parentheses is rescanned for their end.
const MAX_DEPTH: usize = 8;

/// Splits the text of a zone file into its entries, in order.
pub(super) fn lines(text: &str) -> Vec<Line<'_>> {
    let mut lines = Vec::new();
    let mut rest = text;
    let mut number = 1;
    while !rest.is_empty() {
        let mut line = Line {
            number,
            continues: rest.starts_with([' ', '\t']),
            words: Vec::new(),
            comment: "",
            flaw: None,
        };
        let length = line.fill(rest).unwrap_or_else(|(flaw, at)| {
            line.flaw = Some(flaw);
            end(rest, at)
        });
        if !line.words.is_empty() || !line.comment.is_empty() || line.flaw.is_some() {
            lines.push(line);
        }
        let (taken, after) = rest.split_at(length);
        rest = after;
        number += taken.matches('\n').count();
    }
    lines
}

impl<'a> Line<'a> {
    /// Reads the entry at the start of `text`. Returns its length including its line end, or a syntax error and its
    /// offset.
    fn fill(&mut self, text: &'a str) -> Result<usize, (&'static str, usize)> {
        let (mut depth, mut at) = (0_usize, 0);
        while let Some(byte) = text.as_bytes().get(at) {
            match byte {
                b'\n' if depth == 0 => return Ok(at + 1),
                b' ' | b'\t' | b'\r' | b'\n' => at += 1,
                b';' => {
                    let length = length(&text[at..], |byte| byte == b'\n');
                    self.comment = text[at + 1..at + length].trim_ascii();
                    at += length;
                }
                b'(' if depth == MAX_DEPTH => break,
                b'(' => (depth, at) = (depth + 1, at + 1),
                b')' if depth == 0 => return Err(("has a `)` without a `(`", at)),
                b')' => (depth, at) = (depth - 1, at + 1),
                _ => {
                    let open = ("has a quotation mark without a second one", at);
                    let (word, rest) = text[at..].split_at(word(&text[at..]).ok_or(open)?);
                    // Refuse doubled quotation marks: `""a b""` would be read as four strings, and the text would lose
                    // its space.
                    if word == "\"\"" && rest.starts_with(char::is_alphanumeric) {
                        return Err(("has doubled quotation marks; remove one pair", at));
                    }
                    self.words.push(word);
                    at += word.len();
                }
            }
        }
        match depth {
            0 => Ok(at),
            _ => Err(("has a `(` that is never closed", 0)),
        }
    }
}

/// The offset after the line that contains `at`. Parsing resumes there, so a broken entry loses no later line.
fn end(text: &str, at: usize) -> usize {
    let rest = length(&text[at..], |byte| byte == b'\n');
    (at + rest + 1).min(text.len())
}

fn length(text: &str, ends: impl Fn(u8) -> bool) -> usize {
    text.bytes().position(ends).unwrap_or(text.len())
}

/// The length of the zone file word at the start of `text`. `None` if a quotation mark is still open at the end of the
/// line.
fn word(text: &str) -> Option<usize> {
    let (mut quoted, mut escaped) = (false, false);
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            b'\n' if quoted => return None,
            _ if escaped => escaped = false,
            b'\\' => escaped = true,
            b'"' if quoted => return Some(at + 1),
            b'"' if at > 0 && text.as_bytes()[at - 1] != b'=' => return Some(at),
            b'"' => quoted = true,
            b' ' | b'\t' | b'\r' | b'\n' | b';' | b'(' | b')' if !quoted => return Some(at),
            _ => {}
        }
    }
    (!quoted).then_some(text.len())
}
