//! Writes replies in RESP2 or RESP3.

use std::fmt::Display;
use std::io::Write as _;
use std::mem::take;

use bytes::Bytes;

/// The version that a client has chosen with `HELLO`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum RespVersion {
    #[default]
    Two = 2,
    Three = 3,
}

/// The buffered output for one client. It holds no memory while it is empty.
#[derive(Default)]
pub(crate) struct Reply {
    pub(crate) version: RespVersion,
    /// The completed pieces of the buffered output. They are sent before the bytes in `tail`.
    chunks: Vec<Bytes>,
    tail: Vec<u8>,
}

impl Reply {
    pub(crate) fn new(version: RespVersion) -> Self {
        Self { version, ..Self::default() }
    }

    fn line(&mut self, kind: char, text: impl Display) -> &mut Self {
        // Writing to a vector cannot fail.
        let _ = write!(self.tail, "{kind}{text}\r\n");
        self
    }

    pub(crate) fn status(&mut self, text: &str) -> &mut Self {
        self.line('+', text)
    }

    /// Writes an error reply. `text` must begin with an error code, such as `ERR`.
    pub(crate) fn error(&mut self, text: &str) -> &mut Self {
        self.line('-', text.replace(['\r', '\n'], " "))
    }

    pub(crate) fn integer(&mut self, value: impl Into<i128>) -> &mut Self {
        self.line(':', value.into())
    }

    pub(crate) fn string(&mut self, value: impl AsRef<[u8]>) -> &mut Self {
        let value = value.as_ref();
        self.line('$', value.len()).encoded(value).encoded(b"\r\n")
    }

    pub(crate) fn optional(&mut self, value: Option<&[u8]>) -> &mut Self {
        match value {
            Some(value) => self.string(value),
            None => self.null('$'),
        }
    }

    pub(crate) fn null_array(&mut self) -> &mut Self {
        self.null('*')
    }

    fn null(&mut self, kind: char) -> &mut Self {
        match self.version {
            RespVersion::Two => self.line(kind, -1),
            RespVersion::Three => self.line('_', ""),
        }
    }

    pub(crate) fn array(&mut self, items: usize) -> &mut Self {
        self.line('*', items)
    }

    pub(crate) fn strings(&mut self, items: &[impl AsRef<[u8]>]) -> &mut Self {
        items.iter().fold(self.array(items.len()), Self::string)
    }

    pub(crate) fn map(&mut self, pairs: usize) -> &mut Self {
        match self.version {
            RespVersion::Two => self.array(2 * pairs),
            RespVersion::Three => self.line('%', pairs),
        }
    }

    pub(crate) fn push(&mut self, items: usize) -> &mut Self {
        match self.version {
            RespVersion::Two => self.array(items),
            RespVersion::Three => self.line('>', items),
        }
    }

    /// Appends bytes that are already encoded as RESP.
    pub(crate) fn encoded(&mut self, bytes: &[u8]) -> &mut Self {
        self.tail.extend_from_slice(bytes);
        self
    }

    /// Appends shared bytes that are already encoded as RESP. Unlike [`Self::encoded`], it does not copy them.
    pub(crate) fn shared(&mut self, bytes: Bytes) {
        self.finish_tail();
        self.chunks.push(bytes);
    }

    fn finish_tail(&mut self) {
        if !self.tail.is_empty() {
            self.chunks.push(take(&mut self.tail).into());
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.chunks.iter().map(Bytes::len).sum::<usize>() + self.tail.len()
    }

    /// Removes and returns all buffered output.
    pub(crate) fn take(&mut self) -> Vec<Bytes> {
        self.finish_tail();
        take(&mut self.chunks)
    }

    pub(crate) fn into_bytes(mut self) -> Bytes {
        self.take().concat().into()
    }
}
