//! Commands and replies in RESP 2. A command's words are text: no test stores binary values.

use std::fmt::{self, Write as _};

/// The name of a command, and its arguments.
pub(super) type Command = Vec<String>;

/// The result of a command on a simulated server. The error is the error reply that the client receives, including its
/// leading code such as `ERR`.
pub(super) type Answer = Result<Reply, String>;

pub(super) const OK: Answer = Ok(Reply::Status("OK"));

/// A server's reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// A simple string reply, such as `OK`.
    Status(&'static str),
    /// An error, which begins with its code.
    Error(String),
    Integer(i64),
    /// A bulk string.
    Text(String),
    Nil,
    List(Vec<Reply>),
}

impl Reply {
    pub(super) fn text(text: impl ToString) -> Self {
        Self::Text(text.to_string())
    }

    pub(super) fn count(count: impl TryInto<i64>) -> Self {
        Self::Integer(count.try_into().unwrap_or(i64::MAX))
    }

    pub(super) fn texts(texts: impl IntoIterator<Item = impl ToString>) -> Self {
        Self::List(texts.into_iter().map(Self::text).collect())
    }

    /// A flat list of names and values.
    pub(super) fn fields(fields: &[(&str, &dyn fmt::Display)]) -> Self {
        let pairs = fields.iter().flat_map(|(name, value)| [Self::text(name), Self::text(value)]);
        Self::List(pairs.collect())
    }

    pub(super) fn encode(&self, out: &mut String) {
        // Writing to a string cannot fail.
        let _ = match self {
            Self::Status(text) => write!(out, "+{text}\r\n"),
            Self::Error(text) => write!(out, "-{text}\r\n"),
            Self::Integer(number) => write!(out, ":{number}\r\n"),
            Self::Text(text) => write!(out, "${}\r\n{text}\r\n", text.len()),
            Self::Nil => write!(out, "$-1\r\n"),
            Self::List(items) => write!(out, "*{}\r\n", items.len()),
        };
        if let Self::List(items) = self {
            items.iter().for_each(|item| item.encode(out));
        }
    }
}

pub(super) fn command(words: &[&str]) -> Command {
    words.iter().map(|word| (*word).to_owned()).collect()
}

/// Reads an argument that is a number.
pub(super) fn number<T: std::str::FromStr>(word: &str) -> Result<T, String> {
    word.parse().map_err(|_| "ERR value is not an integer or out of range".to_owned())
}

/// The first command in `bytes`, and what follows it; none while the command is incomplete.
pub(super) fn parse(bytes: &[u8]) -> Option<(Command, &[u8])> {
    let (first, mut rest) = line(bytes)?;
    let Some(count) = first.strip_prefix('*') else {
        return Some((first.split(' ').map(str::to_owned).collect(), rest));
    };
    let mut words = vec![];
    for _ in 0..count.parse().ok()? {
        let (header, body) = line(rest)?;
        let length: usize = header.strip_prefix('$')?.parse().ok()?;
        words.push(String::from_utf8_lossy(body.get(..length)?).into_owned());
        rest = body.get(length + 2..)?;
    }
    Some((words, rest))
}

fn line(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let end = bytes.iter().position(|byte| *byte == b'\r')?;
    Some((std::str::from_utf8(&bytes[..end]).ok()?, bytes.get(end + 2..)?))
}

/// The length in RESP of a command whose words have these lengths.
pub(super) fn encoded_length(words: &[usize]) -> u64 {
    let header = |count: usize| 4 + count.checked_ilog10().unwrap_or(0) as usize;
    (header(words.len()) + words.iter().map(|it| header(*it) + it + 2).sum::<usize>()) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_read_only_when_it_is_whole() {
        let bytes = redis::cmd("SET").arg("a long enough key").arg("").get_packed_command();
        assert_eq!(parse(&bytes), Some((command(&["SET", "a long enough key", ""]), &[][..])));
        assert_eq!(encoded_length(&[3, 17, 0]), bytes.len() as u64);
        assert!((0..bytes.len()).all(|length| parse(&bytes[..length]).is_none()));
    }
}
