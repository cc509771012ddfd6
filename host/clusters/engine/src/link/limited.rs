//! Limits the size of a node's answers. The Redis client library would read an answer of any length.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};

use portolan_types::message;
use redis::{Arg, Cmd};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The longest answer, in MiB. Once parsed, an answer can take sixteen times as much memory.
const MAX_ANSWER: usize = 16;
/// The size limit for an answer, in MiB, on a connection that has sent a command which returns stored data.
const MAX_VALUES: usize = 2_048;
const OF_VALUES: [&[u8]; 8] = [
    b"DUMP",
    b"POLLUPDATES",
    b"GETKEYSINSLOT",
    b"HSCAN",
    b"SSCAN",
    b"ZRANGE",
    b"LRANGE",
    b"XRANGE",
];

/// State for limiting the size of a database node's reply. The number counts the bytes received since the last complete
/// reply. The flag raises the limit. It is set once the connection has sent a command that returns stored data, such as
/// `DUMP`.
#[derive(Clone, Default)]
pub(super) struct Unanswered(Arc<(AtomicUsize, AtomicBool)>);

impl Unanswered {
    pub(super) fn expect(&self, command: &Cmd) {
        let mut names = command.args_iter();
        let name = names
            .next()
            .filter(|it| !matches!(it, Arg::Simple(b"CLUSTER")))
            .or_else(|| names.next());
        if matches!(name, Some(Arg::Simple(name)) if OF_VALUES.contains(&name)) {
            self.0.1.store(true, Ordering::Relaxed);
        }
    }

    pub(super) fn reset(&self) {
        self.0.0.store(0, Ordering::Relaxed);
    }

    fn add(&self, bytes: usize) -> io::Result<()> {
        let (arrived, has_values) = &*self.0;
        let limit = if has_values.load(Ordering::Relaxed) { MAX_VALUES } else { MAX_ANSWER };
        if arrived.fetch_add(bytes, Ordering::Relaxed) <= limit << 20 {
            return Ok(());
        }
        let reason =
            message!("node-answer-longer-than-mib", "its answer is longer than {limit} MiB");
        Err(io::Error::new(io::ErrorKind::InvalidData, reason))
    }
}

/// A stream whose reads fail once an answer exceeds the size limit.
pub(super) struct Limited<S>(pub(super) S, pub(super) Unanswered);

impl<S: AsyncRead + Unpin> AsyncRead for Limited<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.0).poll_read(cx, buffer))?;
        let added = self.1.add(buffer.filled().len() - before);
        Poll::Ready(added.inspect_err(|_| buffer.set_filled(before)))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Limited<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
