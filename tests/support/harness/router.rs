//! A home router: it forwards a port of its own to a host behind it. The line behind it can be long and lossy.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::load::Rng;
use crate::shaper::Shaper;

/// The shortest time after which Linux sends a lost packet again, besides the round trip.
const RETRANSMISSION: Duration = Duration::from_millis(200);

/// How a connection's bytes travel. The default is at once.
#[derive(Debug, Clone, Copy, Default)]
pub struct Line {
    /// The time in each direction.
    pub delay: Duration,
    /// How many of a hundred pieces get lost. As TCP sends them again, they and all that follows are late.
    pub loss_percent: u64,
}

/// Forwards connections until it is dropped.
#[derive(Debug)]
pub struct Router {
    address: SocketAddr,
    shaper: Shaper,
    // Dropping it ends the forwarding.
    _forwarding: JoinSet<()>,
}

impl Router {
    /// Forwards connections to `address` to the host at `to`, which need not listen yet.
    pub async fn forward(address: SocketAddr, to: &str, line: Line) -> Self {
        let listener = TcpListener::bind(address).await.expect("bind a router");
        let address = listener.local_addr().expect("the router's address");
        let to = to.to_owned();
        let mut forwarding = JoinSet::new();
        let shaper = Shaper::default();
        let shared = shaper.clone();
        forwarding.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((caller, _)) = listener.accept().await {
                connections.spawn(pass(caller, to.clone(), line, shared.clone()));
                while connections.try_join_next().is_some() {}
            }
        });
        Self { address, shaper, _forwarding: forwarding }
    }

    /// The line's rate, which both directions of all its connections share.
    pub fn shaper(&self) -> &Shaper {
        &self.shaper
    }

    /// Where others reach the host.
    pub fn address(&self) -> String {
        self.address.to_string()
    }
}

/// One connection, until either side ends it.
async fn pass(caller: TcpStream, to: String, line: Line, shaper: Shaper) {
    // The handshake travels, too.
    sleep(2 * line.delay).await;
    let Ok(host) = TcpStream::connect(to).await else {
        return;
    };
    for stream in [&caller, &host] {
        // A closed connection shows at the first read.
        let _ = stream.set_nodelay(true);
    }
    let (from_caller, to_caller) = caller.into_split();
    let (from_host, to_host) = host.into_split();
    tokio::select! {
        () = carry(from_caller, to_host, line, &shaper) => {}
        () = carry(from_host, to_caller, line, &shaper) => {}
    }
}

/// Carries all that one side sends to the other, late but in order.
async fn carry(
    mut source: impl AsyncRead + Unpin,
    mut sink: impl AsyncWrite + Unpin,
    line: Line,
    shaper: &Shaper,
) {
    static LINES: AtomicU64 = AtomicU64::new(1);
    let mut rng = Rng::new(LINES.fetch_add(1, Ordering::Relaxed));
    let (on_the_way, mut arrives) = mpsc::unbounded_channel();
    let leave = async move {
        let mut last = Instant::now();
        let mut buffer = vec![0; 64 << 10];
        while let Ok(read @ 1..) = source.read(&mut buffer).await {
            let mut takes = line.delay;
            if rng.below(100) < line.loss_percent {
                takes += RETRANSMISSION + 2 * line.delay;
            }
            last = last.max(shaper.send(read) + takes);
            if on_the_way.send((last, buffer[..read].to_vec())).is_err() {
                return;
            }
        }
    };
    let arrive = async move {
        while let Some((at, bytes)) = arrives.recv().await {
            sleep_until(at).await;
            if sink.write_all(&bytes).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(leave, arrive);
}
