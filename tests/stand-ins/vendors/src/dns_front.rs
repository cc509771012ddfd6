//! A front before a real DNS server: it forwards messages over TCP, and loses, cuts or replaces answers as
//! a test asks.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

use crate::trouble::{AnyFront, Ledger, PAGE, Seen, Trouble, When, lock};

const OPCODE_UPDATE: u8 = 5;
const TYPE_AXFR: u16 = 252;

/// A front on loopback. Dropping it ends it.
pub struct DnsFront {
    address: SocketAddr,
    ledger: Ledger<Trouble>,
    accepting: JoinHandle<()>,
}

impl DnsFront {
    /// Starts it before the server at `upstream`.
    pub async fn before(upstream: SocketAddr) -> Self {
        let listener =
            TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port of loopback");
        let address = listener.local_addr().expect("a bound socket's address");
        let ledger = Ledger::new();
        let shared = ledger.clone();
        let accepting = tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                // A connection that the client closes, or that we break, ends here.
                tokio::spawn(pass(client, upstream, shared.clone()));
            }
        });
        Self { address, ledger, accepting }
    }

    /// Where it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }
}

impl AnyFront for DnsFront {
    fn trouble(&self, when: When, trouble: Trouble) -> bool {
        // DNS has no answer that asks for fewer requests.
        let is_known = !matches!(trouble, Trouble::Throttled(_));
        if is_known {
            self.ledger.next(when, trouble);
        }
        is_known
    }

    fn clear_troubles(&self) -> usize {
        self.ledger.clear_faults()
    }

    fn seen(&self) -> Vec<Seen> {
        self.ledger.seen()
    }
}

impl Drop for DnsFront {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

/// What is known of the request whose answer comes next on a connection.
#[derive(Default)]
struct Due {
    /// The request's place in the ledger.
    place: usize,
    trouble: Option<Trouble>,
}

/// One connection of a client.
async fn pass(client: TcpStream, upstream: SocketAddr, ledger: Ledger<Trouble>) -> io::Result<()> {
    let server = TcpStream::connect(upstream).await?;
    let (mut from_client, to_client) = client.into_split();
    let (from_server, mut to_server) = server.into_split();
    let due = Arc::<Mutex<Due>>::default();
    let mut answers = tokio::spawn(answer(from_server, to_client, due.clone(), ledger.clone()));
    let requests = async {
        loop {
            let message = read(&mut from_client).await?;
            let (name, is_write) = (name(&message), is_update(&message));
            let trouble = ledger.due(name, is_write);
            let seen = Seen { name: name.to_owned(), is_write, sent: message.len(), received: 0 };
            lock(&due).place = ledger.note(seen);
            if trouble.is_some() {
                lock(&due).trouble = trouble;
            }
            write(&mut to_server, &message).await?;
        }
    };
    let ended: io::Result<()> = tokio::select! {
        ended = requests => ended,
        _ = &mut answers => Ok(()),
    };
    answers.abort();
    ended
}

/// The way back to the client. After a trouble it ends, and the connection with it.
async fn answer(
    mut from_server: OwnedReadHalf,
    mut to_client: OwnedWriteHalf,
    due: Arc<Mutex<Due>>,
    ledger: Ledger<Trouble>,
) -> io::Result<()> {
    loop {
        let message = read(&mut from_server).await?;
        ledger.note_answer(lock(&due).place, message.len());
        let trouble = lock(&due).trouble.take();
        match trouble {
            None => write(&mut to_client, &message).await?,
            Some(Trouble::Silence | Trouble::Throttled(_)) => return Ok(()),
            Some(Trouble::Cut) => {
                to_client.write_all(&framed(&message)[..message.len() / 2]).await?;
                return to_client.shutdown().await;
            }
            Some(Trouble::Nonsense) => {
                write(&mut to_client, PAGE.as_bytes()).await?;
                return to_client.shutdown().await;
            }
        }
    }
}

async fn read(stream: &mut OwnedReadHalf) -> io::Result<Vec<u8>> {
    let length = stream.read_u16().await?;
    let mut message = vec![0; usize::from(length)];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

async fn write(stream: &mut OwnedWriteHalf, message: &[u8]) -> io::Result<()> {
    stream.write_all(&framed(message)).await
}

fn framed(message: &[u8]) -> Vec<u8> {
    let length = u16::try_from(message.len()).expect("the length of a message");
    [&length.to_be_bytes()[..], message].concat()
}

/// Does a message change something? Only an update with more than prerequisites does.
pub(crate) fn is_update(message: &[u8]) -> bool {
    opcode(message) == OPCODE_UPDATE && message[8..10] != [0, 0]
}

fn opcode(message: &[u8]) -> u8 {
    message[2] >> 3 & 15
}

/// `UPDATE`, `TEST` (an update of prerequisites alone), `AXFR` or `QUERY`.
fn name(message: &[u8]) -> &'static str {
    let mut at = 12;
    while let Some(length @ 1..) = message.get(at) {
        at += 1 + usize::from(*length);
    }
    let is_axfr = message.get(at + 1..at + 3) == Some(&TYPE_AXFR.to_be_bytes());
    match opcode(message) {
        OPCODE_UPDATE if is_update(message) => "UPDATE",
        OPCODE_UPDATE => "TEST",
        _ if is_axfr => "AXFR",
        _ => "QUERY",
    }
}
