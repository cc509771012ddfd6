//! Words and character-strings of the presentation format (RFC 1035 §5.1).

/// Iterates over the words of a content: separated by blanks, or within quotation marks.
#[derive(Debug, Clone)]
pub struct Words<'a> {
    rest: &'a str,
}

impl<'a> Words<'a> {
    /// The words of `text`.
    pub fn of(text: &'a str) -> Self {
        Self { rest: text }
    }

    /// The next word with its quotation marks and escapes as they are written; none after the last one.
    pub fn word(&mut self) -> Result<Option<&'a str>, String> {
        let text = self.rest.trim_ascii_start();
        let mut quoted = false;
        let mut escaped = false;
        let mut end = text.len();
        for (at, byte) in text.bytes().enumerate() {
            match byte {
                _ if escaped => escaped = false,
                b'\\' => escaped = true,
                // A quoted string ends at its closing quotation mark, and may begin within a word: `key="value"` is one
                // word.
                b'"' if quoted => {
                    quoted = false;
                    end = at + 1;
                    break;
                }
                b'"' => quoted = true,
                b' ' | b'\t' | b'\r' | b'\n' if !quoted => {
                    end = at;
                    break;
                }
                _ => {}
            }
        }
        if quoted {
            return Err("lacks the closing quote".to_owned());
        }
        let (word, rest) = text.split_at_checked(end).unwrap_or((text, ""));
        if word.ends_with('"')
            && !rest.is_empty()
            && !rest.starts_with([' ', '\t', '\r', '\n', '"'])
        {
            return Err("has text between or after the quoted strings".to_owned());
        }
        self.rest = rest;
        Ok((!word.is_empty()).then_some(word))
    }

    /// The rest of the text, as it is written.
    pub(crate) fn remainder(&mut self) -> &'a str {
        std::mem::take(&mut self.rest).trim_ascii()
    }
}

/// The octets of a word, without quotation marks and escapes.
pub fn unescape(word: &str) -> Result<Vec<u8>, String> {
    let inside = word.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    let mut rest = inside.unwrap_or(word).as_bytes();
    let mut octets = Vec::with_capacity(rest.len());
    while !rest.is_empty() {
        let (octet, after) = unescaped(rest)?;
        octets.push(octet);
        rest = after;
    }
    Ok(octets)
}

/// Decodes the first octet of a text, which may be escaped. Returns it and the remaining text.
pub(crate) fn unescaped(text: &[u8]) -> Result<(u8, &[u8]), String> {
    match text {
        [b'\\', a @ b'0'..=b'9', b @ b'0'..=b'9', c @ b'0'..=b'9', after @ ..] => {
            let digit = |byte: &u8| u16::from(byte - b'0');
            let code = digit(a) * 100 + digit(b) * 10 + digit(c);
            let octet = u8::try_from(code).map_err(|_| format!("`\\{code}` is above \\255"))?;
            Ok((octet, after))
        }
        [b'\\', plain, after @ ..] if !plain.is_ascii_digit() => Ok((*plain, after)),
        [plain, after @ ..] if *plain != b'\\' => Ok((*plain, after)),
        _ => Err("has a backslash before other than one character or three digits".to_owned()),
    }
}

/// Parses a content that consists only of character-strings, each quoted or a bare word.
pub fn strings(text: &str) -> Result<Vec<Vec<u8>>, String> {
    let mut words = Words::of(text);
    let mut strings = Vec::new();
    while let Some(word) = words.word()? {
        strings.push(unescape(word)?);
    }
    Ok(strings)
}

/// Writes octets as a quoted string, with escapes.
pub fn quote(octets: &[u8]) -> String {
    let mut quoted = String::with_capacity(octets.len() + 2);
    quoted.push('"');
    for &octet in octets {
        push_escaped(&mut quoted, octet, b"\"\\");
    }
    quoted.push('"');
    quoted
}

/// Appends an octet, escaped where it is one of `special` or cannot be shown.
pub(crate) fn push_escaped(text: &mut String, octet: u8, special: &[u8]) {
    match octet {
        octet if special.contains(&octet) => text.extend(['\\', char::from(octet)]),
        b' '..=b'~' => text.push(char::from(octet)),
        other => {
            let digit = |value: u8| char::from(b'0' + value % 10);
            text.extend(['\\', digit(other / 100), digit(other / 10), digit(other)]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Result<Vec<&str>, String> {
        let mut words = Words::of(text);
        let mut all = Vec::new();
        while let Some(word) = words.word()? {
            all.push(word);
        }
        Ok(all)
    }

    #[test]
    fn words_end_at_blanks_and_quotation_marks() {
        assert_eq!(words(" a  b\tc ").unwrap(), ["a", "b", "c"]);
        assert_eq!(words(r#""a b""c" d"#).unwrap(), [r#""a b""#, r#""c""#, "d"]);
        assert_eq!(words(r#"k="a b" x\ y"#).unwrap(), [r#"k="a b""#, r"x\ y"]);
        assert_eq!(words(r#""a\"b""#).unwrap(), [r#""a\"b""#]);
        assert_eq!(words("").unwrap(), Vec::<&str>::new());
        for wrong in [r#""open"#, r#""a"b"#, r#""a\""#] {
            assert!(words(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn escapes_round_trip() {
        assert_eq!(unescape(r#""\065\"\\b""#).unwrap(), br#"A"\b"#);
        assert_eq!(quote(b"A\"\\\xff"), r#""A\"\\\255""#);
        assert_eq!(unescape("\"\"").unwrap(), b"");
        for wrong in [r"\300", r"\30", "\\"] {
            assert!(unescape(wrong).is_err(), "{wrong}");
        }
    }
}
