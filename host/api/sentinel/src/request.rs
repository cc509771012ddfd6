//! Parses commands: arrays of bulk strings, which are the same in RESP2 and RESP3, and inline commands.
//!
//! The parser checks each declared length before the bytes arrive, and accepts no nested arrays. So a client cannot
//! force it to allocate memory.

/// The maximum size of a command in bytes, including its framing.
pub const MAX_BYTES: usize = 4_096;
/// The maximum number of words in a command, including its name.
pub const MAX_WORDS: usize = 128;

/// One command.
#[derive(Debug, PartialEq, Eq)]
pub struct Request<'a> {
    /// The command's name and arguments. Empty for an empty line.
    pub words: Vec<&'a [u8]>,
    /// The number of input bytes that the command occupies.
    pub length: usize,
}

/// Invalid input from a client, which makes the server close the connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ProtocolError {
    /// The command is longer than [`MAX_BYTES`].
    #[error("a command has at most {MAX_BYTES} bytes")]
    TooLong,
    /// The command has more than [`MAX_WORDS`] words.
    #[error("a command has at most {MAX_WORDS} words")]
    TooManyWords,
    /// The command contains a RESP type other than a bulk string, or a wrong length.
    #[error("a command is an array of bulk strings, each with its length")]
    Malformed,
    /// An inline command has a quote that is not closed at the end of its word.
    #[error("unbalanced quotes in request")]
    Quotes,
    /// The input is an HTTP request. It is refused because a web page could make a browser send one with commands in
    /// its body.
    #[error("this port speaks Sentinel's protocol, not HTTP")]
    Http,
}

/// The first command of `input`; none if it is not complete yet.
///
/// # Errors
/// When no further bytes could make the input a valid command.
pub fn parse(input: &[u8]) -> Result<Option<Request<'_>>, ProtocolError> {
    let input = &input[..input.len().min(MAX_BYTES)];
    let request = match input.first() {
        Some(b'*') => array(input)?,
        _ => inline(input)?,
    };
    match request {
        None if input.len() == MAX_BYTES => Err(ProtocolError::TooLong),
        request => Ok(request),
    }
}

fn array(input: &[u8]) -> Result<Option<Request<'_>>, ProtocolError> {
    let mut rest = input;
    let Some(count) = header(&mut rest, b'*')? else {
        return Ok(None);
    };
    if count > MAX_WORDS {
        return Err(ProtocolError::TooManyWords);
    }
    let mut words = Vec::with_capacity(count);
    for _ in 0..count {
        let Some(length) = header(&mut rest, b'$')? else {
            return Ok(None);
        };
        if length > MAX_BYTES {
            return Err(ProtocolError::TooLong);
        }
        let Some(word) = rest.split_off(..length + 2) else {
            return Ok(None);
        };
        words.push(word.strip_suffix(b"\r\n").ok_or(ProtocolError::Malformed)?);
    }
    let length = input.len() - rest.len();
    Ok(Some(Request { words, length }))
}

/// Consumes a header line such as `$5`, and returns its number.
fn header(rest: &mut &[u8], kind: u8) -> Result<Option<usize>, ProtocolError> {
    let Some(line) = first_line(rest) else {
        return Ok(None);
    };
    *rest = &rest[line.len()..];
    let digits = line.strip_prefix(&[kind]).and_then(|it| it.strip_suffix(b"\r\n"));
    let number = digits.and_then(|it| str::from_utf8(it).ok()?.parse().ok());
    number.map(Some).ok_or(ProtocolError::Malformed)
}

fn first_line(input: &[u8]) -> Option<&[u8]> {
    let end = input.iter().position(|byte| *byte == b'\n')?;
    Some(&input[..=end])
}

fn inline(input: &[u8]) -> Result<Option<Request<'_>>, ProtocolError> {
    let Some(line) = first_line(input) else {
        return Ok(None);
    };
    let mut words = Vec::new();
    let mut rest = line.trim_ascii();
    while !rest.is_empty() {
        if words.len() == MAX_WORDS {
            return Err(ProtocolError::TooManyWords);
        }
        let (word, after) = first_word(rest)?;
        words.push(word);
        rest = after.trim_ascii_start();
    }
    let length = line.len();
    match words[..] {
        [_, [b'/' | b'*', ..], version] if version.starts_with(b"HTTP/") => {
            Err(ProtocolError::Http)
        }
        [name, ..] if name.eq_ignore_ascii_case(b"host:") => Err(ProtocolError::Http),
        _ => Ok(Some(Request { words, length })),
    }
}

/// Splits off the first word of an inline command, without its quotes, and returns it with the rest of the line.
fn first_word(line: &[u8]) -> Result<(&[u8], &[u8]), ProtocolError> {
    let [quote @ (b'"' | b'\''), quoted @ ..] = line else {
        let end = line.iter().position(u8::is_ascii_whitespace);
        return Ok(line.split_at(end.unwrap_or(line.len())));
    };
    let end = quoted.iter().position(|byte| byte == quote);
    let end = end.filter(|end| quoted.get(end + 1).is_none_or(u8::is_ascii_whitespace));
    let end = end.ok_or(ProtocolError::Quotes)?;
    Ok((&quoted[..end], &quoted[end + 1..]))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::reply::Reply;

    #[test]
    fn each_kind_of_invalid_input_gets_its_protocol_error() {
        for (input, error) in [
            ("*129\r\n", ProtocolError::TooManyWords),
            (&format!("{}\n", "a ".repeat(129)), ProtocolError::TooManyWords),
            ("*1\r\n$18446744073709551615\r\n", ProtocolError::TooLong),
            (&"a".repeat(MAX_BYTES), ProtocolError::TooLong),
            ("*1\r\n*1\r\n", ProtocolError::Malformed),
            ("*1\r\n$-1\r\n", ProtocolError::Malformed),
            ("*1\r\n$1\r\nab\r\n", ProtocolError::Malformed),
            ("ping 'a'b\n", ProtocolError::Quotes),
            ("POST /a HTTP/1.1\r\n", ProtocolError::Http),
            ("PRI * HTTP/2.0\r\n", ProtocolError::Http),
            ("Host: a\r\n", ProtocolError::Http),
        ] {
            assert_eq!(parse(input.as_bytes()), Err(error), "{input}");
        }
    }

    proptest! {
        #[test]
        fn a_command_is_read_once_it_is_whole(
            words in vec(vec(any::<u8>(), 0..20), 0..6),
            next in vec(any::<u8>(), 0..9),
        ) {
            let mut encoded = Reply::default();
            encoded.strings(&words);
            let encoded = encoded.into_bytes();
            for cut in 0..encoded.len() {
                prop_assert_eq!(parse(&encoded[..cut]), Ok(None));
            }
            let input = [&encoded[..], &next].concat();
            let request = parse(&input).unwrap().unwrap();
            prop_assert_eq!(request.length, encoded.len());
            prop_assert_eq!(request.words, words);
        }

        #[test]
        fn further_input_never_changes_a_parse_result(input in "([*$][0-2]\r\n|\r\n|[a '\"*$-]){0,12}") {
            let input = input.as_bytes();
            for cut in 0..input.len() {
                let early = parse(&input[..cut]);
                prop_assert!(early == Ok(None) || early == parse(input));
            }
        }
    }
}
