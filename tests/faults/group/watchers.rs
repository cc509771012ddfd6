//! Watchers of the journal of sites, which any member serves as a stream: each must see every event once.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use portolan_tests::{Client, eventually};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::clients::Addresses;

const EVENTS: &str = "/api/v1/dns/events";
/// Between two events: a journal keeps 500, and a watcher may be cut off for a while.
const EVENT_EVERY: Duration = Duration::from_millis(300);
/// After this long without data, a watcher leaves a stream for that of another member.
const SILENCE: Duration = Duration::from_secs(3);
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(100);

/// A client that makes events, and a watcher at each member.
pub(crate) struct Watchers {
    members: Addresses,
    stop: Arc<AtomicBool>,
    teller: JoinSet<Vec<String>>,
    seen: Vec<Seen>,
    // Dropping it ends them.
    _watchers: JoinSet<()>,
}

/// The events that one watcher received, in order.
type Seen = Arc<Mutex<Vec<Value>>>;

impl Watchers {
    pub(crate) fn start(members: &Addresses) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let mut teller = JoinSet::new();
        teller.spawn(tell(members.clone(), Arc::clone(&stop)));
        let mut watchers = JoinSet::new();
        let seen: Vec<Seen> = (0..members.len()).map(|_| Seen::default()).collect();
        for (place, seen) in seen.iter().enumerate() {
            watchers.spawn(follow(members.clone(), place, Arc::clone(seen)));
        }
        Self { members: members.clone(), stop, teller, seen, _watchers: watchers }
    }

    /// Stops making events, and compares what each watcher saw with the journal.
    pub(crate) async fn check(mut self) {
        self.stop.store(true, Ordering::SeqCst);
        let told = self.teller.join_next().await.expect("it was started");
        let told = told.expect("the teller panicked");
        let client = self.members.client(0);
        let journal = eventually("the journal can be read", async || {
            let reply = client.send("GET", EVENTS, &[], "").await?;
            match reply.status {
                200 => Ok(reply.json()["events"].take()),
                _ => Err(reply.body),
            }
        });
        let journal = journal.await;
        let journal = journal.as_array().expect("a list of events");
        for text in told {
            let times = journal.iter().filter(|event| event["text"] == text).count();
            assert_eq!(times, 1, "{text:?} was acknowledged and is there {times} times");
        }
        for (place, seen) in self.seen.iter().enumerate() {
            let what = format!("watcher {place} has seen the last event");
            eventually(&what, async || {
                let seen = seen.lock().expect("no holder panics");
                if seen.last() == journal.last() {
                    Ok(())
                } else {
                    Err(format!("{:?} was its last, not {:?}", seen.last(), journal.last()))
                }
            })
            .await;
            let seen = seen.lock().expect("no holder panics");
            let numbers = |events: &[Value]| -> Vec<Value> {
                events.iter().map(|event| event["number"].clone()).collect()
            };
            assert!(
                *seen == *journal,
                "watcher {place} missed an event or saw one twice: it saw {:?}, the journal has {:?}",
                numbers(&seen),
                numbers(journal)
            );
        }
    }
}

/// Adds and deletes sites, each of which is an event; returns those that were acknowledged.
async fn tell(members: Addresses, stop: Arc<AtomicBool>) -> Vec<String> {
    let mut told = Vec::new();
    for number in 0.. {
        if stop.load(Ordering::SeqCst) {
            break;
        }
        let client = members.client(number % members.len());
        let path = format!("/api/v1/dns/sites/s{number}");
        for (method, body, event) in [("PUT", json!({}), "added"), ("DELETE", json!({}), "deleted")]
        {
            let request = client.send(method, &path, &[], body.to_string());
            if let Ok(Ok(reply)) = timeout(SILENCE, request).await
                && reply.status < 300
            {
                told.push(format!("the site s{number} was {event}"));
            }
            sleep(EVENT_EVERY).await;
        }
    }
    told
}

/// Follows the journal at one member after the other, each time from the last event that it received.
async fn follow(members: Addresses, first: usize, seen: Seen) {
    for place in first..=usize::MAX {
        let client = members.client(place % members.len());
        let last = seen.lock().expect("no holder panics").last().cloned();
        // However it ends, the next one goes on from there.
        let _ = listen(&client, last, &seen).await;
        sleep(PAUSE_AFTER_ERROR).await;
    }
}

async fn listen(client: &Client, last: Option<Value>, seen: &Seen) -> std::io::Result<()> {
    let address = client.address();
    let mut stream = TcpStream::connect(address).await?;
    let last = last.map(|event| format!("last-event-id: {}\r\n", event["number"]));
    let request = format!(
        "GET {EVENTS}?watch=true HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n{}\r\n",
        last.unwrap_or_default()
    );
    stream.write_all(request.as_bytes()).await?;
    let mut text = Vec::new();
    loop {
        match timeout(SILENCE, stream.read_buf(&mut text)).await {
            Ok(Ok(1..)) => {}
            _ => return Ok(()),
        }
        // An event is one chunk, and its data one line; what is not complete waits for the rest.
        while let Some(end) = text.windows(2).position(|pair| pair == b"\n\n") {
            let event: Vec<u8> = text.drain(..end + 2).collect();
            let event = String::from_utf8_lossy(&event);
            let data = event.lines().find_map(|line| line.strip_prefix("data: "));
            if let Some(data) = data {
                let event = serde_json::from_str(data).expect("an event in JSON");
                seen.lock().expect("no holder panics").push(event);
            }
        }
    }
}
