//! Multiplexes frames on one connection, so that a short frame never waits for a long one.
//!
//! A long frame travels in fragments, which take turns with those of other long frames. The receiver acknowledges
//! fragments with receipts, and the send window limits how many are unacknowledged. Short frames are sent at once.

use std::collections::{HashMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader, BufWriter, ReadHalf};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::frame::{Direction, Frame, MAX_BODY, Part, invalid};
use super::window::{MIN_FRAGMENT, Rate, Window};

/// The protocol version in the header of a receipt. The receiver does not read it.
const RECEIPT_PROTOCOL: u8 = 2;
/// A transfer without progress for this long counts as stalled. TCP has retransmitted a lost packet several times by
/// then.
const STALL: Duration = Duration::from_secs(10);
/// How many long frames are interleaved at a time; further ones wait.
const INTERLEAVED: usize = 64;
/// How many short frames may be queued for the socket; further senders wait for room.
const QUEUE: usize = 256;
/// The size of the read and write buffers. With it, one system call reads most frames whole.
const BUFFER: usize = 64 << 10;

/// Splits a connection into a sender, a receiver and a writer task. The task ends when all senders are dropped and
/// their frames are written.
pub(crate) fn open<Io: AsyncRead + AsyncWrite + Send + 'static>(
    io: Io,
) -> (Sender, Receiver<ReadHalf<Io>>, JoinHandle<io::Result<()>>) {
    let (read, write) = tokio::io::split(io);
    let (queue, outbox) = mpsc::channel(QUEUE);
    let shared = Arc::new(Shared {
        transfers: Mutex::new(Transfers::new(Instant::now())),
        wake: Notify::new(),
    });
    let writer = tokio::spawn(write_all(write, outbox, shared.clone()));
    let receiver = Receiver { io: BufReader::with_capacity(BUFFER, read), shared: shared.clone() };
    (Sender { queue, shared }, receiver, writer)
}

struct Shared {
    transfers: Mutex<Transfers>,
    /// Tells the writer task that a fragment or an acknowledgement may be due.
    wake: Notify,
}

/// The connection has ended.
#[derive(Debug)]
pub(crate) struct Closed;

/// The sending half of a connection.
#[derive(Clone)]
pub(crate) struct Sender {
    queue: mpsc::Sender<Bytes>,
    shared: Arc<Shared>,
}

impl Sender {
    /// Whether a frame is too long to be sent in one piece.
    pub(crate) fn is_long(&self, frame: &Frame) -> bool {
        let fitting = || self.transfers().window.fragment_bytes(Instant::now());
        frame.body.len() > MIN_FRAGMENT && frame.body.len() > fitting()
    }

    /// Queues a frame for sending. If `is_paced` is set, the frame is sent only as the flow control window allows.
    pub(crate) async fn send(&self, frame: Frame, is_paced: bool) -> Result<(), Closed> {
        if !is_paced || self.is_closed() {
            return self.queue.send(frame.encode()).await.map_err(|_| Closed);
        }
        self.transfers().outgoing.push_back(frame);
        self.shared.wake.notify_one();
        Ok(())
    }

    /// Stops sending a frame. The receiver discards the fragments that it already has.
    pub(crate) fn abandon(&self, id: u64) {
        let mut transfers = self.transfers();
        if let Some(frame) = transfers.outgoing.iter_mut().find(|frame| frame.id == id) {
            (frame.part, frame.body) = (Part::Abandoned, Bytes::new());
            self.shared.wake.notify_one();
        }
    }

    /// Whether the connection is still transferring parts of the request with this id, or of its reply.
    pub(crate) fn carries(&self, id: u64) -> bool {
        let transfers = self.transfers();
        transfers.outgoing.iter().any(|frame| frame.id == id)
            || transfers.window.has(id)
            || transfers.incoming.contains_key(&id)
    }

    /// Whether fragments are on their way, and have not stalled.
    pub(crate) fn is_transferring(&self) -> bool {
        let transfers = self.transfers();
        let receiving = (!transfers.incoming.is_empty()).then_some(transfers.heard);
        let moved = transfers.window.waits_since().max(receiving);
        moved.map_or(!transfers.outgoing.is_empty(), |at| at.elapsed() < STALL)
    }

    /// How long ago the last frame arrived on this connection.
    pub(crate) fn silence(&self) -> Duration {
        self.transfers().heard.elapsed()
    }

    /// How fast fragments have been sent lately.
    pub(crate) fn rate(&self) -> Option<Rate> {
        self.transfers().window.rate(Instant::now())
    }

    /// Whether nothing can be sent any more.
    pub(crate) fn is_closed(&self) -> bool {
        self.queue.is_closed()
    }

    fn transfers(&self) -> parking_lot::MutexGuard<'_, Transfers> {
        self.shared.transfers.lock()
    }
}

/// The receiving half of a connection. It must be read for long frames to be sent, because it also receives the
/// acknowledgements of their fragments.
pub(crate) struct Receiver<R> {
    io: BufReader<R>,
    shared: Arc<Shared>,
}

impl<R: AsyncRead + Unpin> Receiver<R> {
    /// The next whole frame; none if the connection has ended cleanly.
    pub(crate) async fn next(&mut self) -> io::Result<Option<Frame>> {
        while let Some(frame) = Frame::read(&mut self.io).await? {
            let is_part = frame.part != Part::Whole;
            let whole = self.shared.transfers.lock().take(frame, Instant::now())?;
            if is_part {
                self.shared.wake.notify_one();
            }
            if whole.is_some() {
                return Ok(whole);
            }
        }
        Ok(None)
    }
}

/// The state of the fragmented frames that a connection is sending and receiving.
struct Transfers {
    /// The unsent remainder of each outgoing long frame.
    outgoing: VecDeque<Frame>,
    window: Window,
    /// The fragments received so far of each incoming long frame, by frame id.
    incoming: HashMap<u64, BytesMut>,
    /// How many fragments have arrived and are not acknowledged yet.
    owed: u64,
    heard: Instant,
}

impl Transfers {
    fn new(now: Instant) -> Self {
        Self {
            outgoing: VecDeque::new(),
            window: Window::new(now),
            incoming: HashMap::new(),
            owed: 0,
            heard: now,
        }
    }

    /// The next acknowledgement or fragment to send, if one is due.
    fn next(&mut self, now: Instant) -> Option<Frame> {
        if self.owed > 0 {
            return Some(Frame {
                id: std::mem::take(&mut self.owed),
                kind: 0,
                protocol: RECEIPT_PROTOCOL,
                direction: Direction::Reply,
                part: Part::Receipt,
                body: Bytes::new(),
            });
        }
        self.outgoing.front()?;
        let available = self.window.available(now)?;
        let fragment = self.cut(available)?;
        self.window.send(fragment.id, fragment.body.len(), now);
        Some(fragment)
    }

    /// Long frames are sent in fragments, taking turns. Returns the next fragment, of up to `bytes`, from the frame at
    /// the front of the queue.
    fn cut(&mut self, bytes: usize) -> Option<Frame> {
        let mut frame = self.outgoing.pop_front()?;
        if frame.part == Part::Abandoned {
            return Some(frame);
        }
        if frame.body.len() <= bytes {
            frame.part = Part::Last;
            return Some(frame);
        }
        let fragment = Frame { part: Part::More, body: frame.body.split_to(bytes), ..frame };
        let turn = self.outgoing.len().min(INTERLEAVED - 1);
        self.outgoing.insert(turn, frame);
        Some(fragment)
    }

    /// Processes an arriving frame, fragment or receipt. Returns a whole frame if one is complete.
    fn take(&mut self, frame: Frame, now: Instant) -> io::Result<Option<Frame>> {
        self.heard = now;
        match frame.part {
            Part::Whole => return Ok(Some(frame)),
            Part::Receipt => {
                self.window.receipt(frame.id, now);
                return Ok(None);
            }
            Part::More | Part::Last | Part::Abandoned => self.owed += 1,
        }
        let mut body = self.incoming.remove(&frame.id).unwrap_or_default();
        body.extend_from_slice(&frame.body);
        let buffered = body.len() + self.incoming.values().map(BytesMut::len).sum::<usize>();
        if buffered > MAX_BODY {
            return Err(invalid(format!("fragments of {buffered} bytes")));
        }
        match frame.part {
            Part::Last => Ok(Some(Frame { part: Part::Whole, body: body.freeze(), ..frame })),
            Part::More if self.incoming.len() >= INTERLEAVED => {
                Err(invalid(format!("fragments of more than {INTERLEAVED} frames")))
            }
            Part::More => {
                self.incoming.insert(frame.id, body);
                Ok(None)
            }
            _ => Ok(None),
        }
    }
}

/// Writes frames until all senders are dropped. Frames that are due together are flushed together.
async fn write_all(
    io: impl AsyncWrite + Unpin,
    mut queue: mpsc::Receiver<Bytes>,
    shared: Arc<Shared>,
) -> io::Result<()> {
    let mut io = BufWriter::with_capacity(BUFFER, io);
    let due = || shared.transfers.lock().next(Instant::now());
    loop {
        tokio::select! {
            biased;
            frame = queue.recv() => match frame {
                Some(frame) => io.write_all(&frame).await?,
                None => break,
            },
            () = shared.wake.notified() => {}
        }
        while let Some(bytes) = queue.try_recv().ok().or_else(|| Some(due()?.encode())) {
            io.write_all(&bytes).await?;
        }
        io.flush().await?;
    }
    // The connection is closing, so send the remaining fragments regardless of the send window. Acknowledgements are
    // not read any more, and there are no more short frames that the fragments could delay.
    let rest = || shared.transfers.lock().cut(BUFFER);
    while let Some(fragment) = rest() {
        io.write_all(&fragment.encode()).await?;
    }
    io.shutdown().await
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    fn frame(id: u64, bytes: usize) -> Frame {
        Frame {
            id,
            kind: 2,
            protocol: 2,
            direction: Direction::Request,
            part: Part::Whole,
            body: (0..bytes).map(|at| (at as u64 ^ id) as u8).collect(),
        }
    }

    #[tokio::test]
    async fn shorter_frames_overtake_and_an_abandoned_one_never_arrives() {
        let (here, there) = tokio::io::duplex(1 << 20);
        let ((sender, mut receipts, _), (_other, mut receiver, _)) = (open(here), open(there));
        tokio::spawn(async move { receipts.next().await });
        let frames = [(1, 900_000), (2, 800_000), (3, 50_000), (4, 100)];
        for (id, bytes) in frames {
            let frame = frame(id, bytes);
            let is_long = sender.is_long(&frame);
            sender.send(frame, is_long).await.unwrap();
        }
        assert_eq!(receiver.next().await.unwrap(), Some(frame(4, 100)));
        assert_eq!(receiver.next().await.unwrap(), Some(frame(3, 50_000)));
        assert!(sender.carries(2) && sender.is_transferring());
        sender.abandon(2);
        assert_eq!(receiver.next().await.unwrap(), Some(frame(1, 900_000)));
        assert!(receiver.shared.transfers.lock().incoming.is_empty());
    }

    #[test]
    fn any_frames_arrive_as_they_were_sent() {
        for seed in 0..30 {
            let (mut rng, now) = (StdRng::seed_from_u64(seed), Instant::now());
            let (mut here, mut there) = (Transfers::new(now), Transfers::new(now));
            let count = rng.random_range(1..2 * INTERLEAVED as u64);
            let sent = (0..count).map(|id| frame(id, rng.random_range(0..3 * MIN_FRAGMENT)));
            let sent: Vec<Frame> = sent.collect();
            here.outgoing.extend(sent.iter().cloned());
            let mut arrived = Vec::new();
            while let Some(fragment) = here.next(now) {
                arrived.extend(there.take(fragment, now).unwrap());
                if here.window.available(now).is_none() || rng.random_bool(0.3) {
                    here.take(there.next(now).unwrap(), now).unwrap();
                }
            }
            arrived.sort_by_key(|frame| frame.id);
            assert_eq!(arrived, sent, "seed {seed}");
        }
    }

    #[test]
    fn fragments_of_too_many_frames_end_the_connection() {
        let now = Instant::now();
        let mut transfers = Transfers::new(now);
        let mut begin = |id| {
            let part = Part::More;
            transfers.take(Frame { part, ..frame(id, 1) }, now)
        };
        assert!((0..INTERLEAVED as u64).all(|id| begin(id).is_ok()));
        assert!(begin(u64::MAX).is_err());
    }
}
