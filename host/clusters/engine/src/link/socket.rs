//! Checks on a node's port that need no login: whether the port is open, whether it speaks TLS, and why the server
//! closes connections.

use std::future::pending;
use std::io;
use std::time::Duration;

use futures_util::future::select_all;
use portolan_types::{Message, message};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::client::TlsStream;

use crate::names::NodeAddr;
use crate::network::{Stream, dial};
use crate::node::{NodeAccess, NodeError};
use crate::tls::{NodeTls, explain, protocol_error, speaks_tls};

/// How long to wait for a server to say why it closes a connection.
const GREETING_TIMEOUT: Duration = Duration::from_millis(200);
/// How long a server may take to show that it speaks TLS.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a machine may take to accept a connection.
const ACCEPT_TIMEOUT: Duration = Duration::from_millis(500);
const ACCEPT_ATTEMPTS: u32 = 3;
/// The most bytes that are read of one reply line.
const MAX_LINE: u64 = 1_024;

async fn read_line(stream: impl AsyncRead + Unpin) -> io::Result<String> {
    let mut line = vec![];
    match BufReader::new(stream.take(MAX_LINE)).read_until(b'\n', &mut line).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(String::from_utf8_lossy(&line).trim_end().to_owned()),
    }
}

async fn ping(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<String> {
    // Ignore a failed write: a server that has closed the connection may have sent its reason, which the read returns.
    let _ = stream.write_all(b"PING\r\n").await;
    read_line(stream).await
}

/// Connects to a node, over TLS if its `NodeAccess` says so. The errors are those of [`open_tls`].
pub(super) async fn open(node: &NodeAccess) -> Result<io::Result<Box<dyn Stream>>, NodeError> {
    Ok(match &node.tls {
        Some(tls) => open_tls(tls, &node.addr).await?.map(|it| Box::new(it) as _),
        None => dial(&node.addr).await,
    })
}

/// Connects to a node over TLS. Returns `Ok(Err(_))` if the connection fails for a reason that says nothing about the
/// server's configuration.
pub(super) async fn open_tls(
    tls: &NodeTls,
    addr: &NodeAddr,
) -> Result<io::Result<TlsStream<TcpStream>>, NodeError> {
    // Send a `PING` after the handshake: in TLS 1.3, the server checks the client's certificate only after the client
    // has finished.
    let greeted = async {
        let mut stream = tls.connect(addr).await?;
        io::Result::Ok((ping(&mut stream).await?, stream))
    };
    // A plaintext port takes the handshake for the start of a command and may wait for the rest, so also try a
    // plaintext `PING`.
    let answers_in_clear = async {
        sleep(GREETING_TIMEOUT).await;
        let answer = async { ping(dial(addr).await?).await };
        if !answer.await.is_ok_and(|line| line.starts_with(['+', '-'])) {
            pending::<()>().await;
        }
    };
    let in_clear = || {
        NodeError::Tls(message!(
            "node-port-not-speak-tls-name",
            "this port does not speak TLS: name the node's `tls-port`"
        ))
    };
    let greeted = tokio::select! {
        greeted = greeted => greeted,
        () = answers_in_clear => return Err(in_clear()),
    };
    match greeted {
        Ok((line, _)) if line.starts_with("-DENIED") || line.starts_with("-ERR max") => {
            Err(NodeError::Refused(Message::verbatim(&line[1..])))
        }
        Ok((_, stream)) => Ok(Ok(stream)),
        Err(error) => match protocol_error(&error) {
            Some(rustls::Error::InvalidMessage(_)) => Err(in_clear()),
            Some(error) => Err(NodeError::Tls(explain(error))),
            None => Ok(Err(error)),
        },
    }
}

/// Connects in plaintext and reads the error with which a server rejects new connections, such as "too many clients".
/// Sends nothing, because the error can be lost if the server closes a connection that has an unread command.
pub(super) async fn turned_away(addr: &NodeAddr) -> Option<NodeError> {
    let greeting = timeout(GREETING_TIMEOUT, async { read_line(dial(addr).await?).await });
    let words = greeting.await.ok()?.ok()?;
    Some(NodeError::Refused(Message::verbatim(words.strip_prefix('-')?)))
}

/// Returns an error to report if a port that was addressed in plaintext turns out to speak TLS.
pub(super) async fn expects_tls(addr: &NodeAddr) -> Option<NodeError> {
    let text = message!(
        "node-port-speaks-tls-addressed-clear",
        "this port speaks TLS, and was addressed in clear: give the cluster its settings for TLS"
    );
    (timeout(HANDSHAKE_TIMEOUT, speaks_tls(addr)).await == Ok(true)).then_some(NodeError::Tls(text))
}

/// Whether nothing listens at the address of a server: it has ended. A busy server still accepts connections.
pub(crate) async fn has_ended(addr: &NodeAddr) -> bool {
    match timeout(GREETING_TIMEOUT, dial(addr)).await {
        Ok(Err(error)) => error.kind() == io::ErrorKind::ConnectionRefused,
        Ok(Ok(_)) | Err(_) => false,
    }
}

/// Whether an address accepts no connection: its server has ended, or its machine is gone.
pub(crate) async fn is_silent(addr: &NodeAddr) -> bool {
    // Make several staggered attempts. TCP retransmits too late for this timeout, so with one attempt a single lost
    // packet would look like a dead machine.
    let attempts = (0..ACCEPT_ATTEMPTS).map(|earlier| {
        Box::pin(async move {
            sleep(ACCEPT_TIMEOUT * earlier / (ACCEPT_ATTEMPTS + 1)).await;
            dial(addr).await.is_ok()
        })
    });
    !timeout(ACCEPT_TIMEOUT, select_all(attempts)).await.is_ok_and(|(is_accepted, ..)| is_accepted)
}

/// Opens an idle connection to the node and waits until the server closes it. Also returns if the server does not
/// accept the connection. Any data counts as a close, because the only thing that a server sends unasked is its reason
/// for closing.
pub(crate) async fn wait_for_close(node: &NodeAccess) {
    let _ = match &node.tls {
        Some(tls) => Box::pin(async { tls.connect(&node.addr).await?.read_u8().await }).await,
        None => async { dial(&node.addr).await?.read_u8().await }.await,
    };
}
