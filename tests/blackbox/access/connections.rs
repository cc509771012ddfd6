//! Connections cannot use up the descriptors that the log needs, nor shut others out.

use portolan_tests::{Daemon, eventually};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

const OPEN_FILES: u64 = 160;
/// Each of a few writes needs a new file of the log.
const SMALL_FILES: &str = "[raft]\nlog_chunk_bytes = 4096\n";

async fn start(home: &TempDir) -> Daemon {
    let mut member = Daemon::new(home.path(), 1).config(SMALL_FILES).with_dns();
    member.limit_open_files(Some(OPEN_FILES));
    member.start_ready().await;
    member
}

async fn open(address: &str, sent: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(sent.as_bytes()).await.unwrap();
    stream
}

#[tokio::test]
async fn idle_connections_leave_room_for_the_log_for_clients_and_for_members() {
    let home = TempDir::new().unwrap();
    let mut member = start(&home).await;
    let mut watch = open(&member.address(), WATCH).await;
    watch.read_u8().await.unwrap();
    let mut idle = Vec::new();
    for (address, sent) in [
        (member.address(), ""),
        (member.address(), "GET / HT"),
        (member.address(), "GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n"),
        (member.address(), UPGRADE),
        (member.address(), WITHOUT_BODY),
        (member.dns_address().to_string(), ""),
    ] {
        // Of each kind, more than its listener keeps.
        for _ in 0..100 {
            idle.push(open(&address, sent).await);
        }
    }
    let (client, value) = (member.client(), "v".repeat(4_096));
    for key in ["a", "b", "c", "last"] {
        client.write(key, &value).await.unwrap();
    }
    let mut seen = Vec::new();
    while !String::from_utf8_lossy(&seen).contains("last") {
        assert!(watch.read_buf(&mut seen).await.unwrap() > 0, "the watch was closed");
    }
    let mut second = Daemon::new(home.path(), 2).join(&member.address());
    second.start_ready().await;
    assert_eq!(second.client().read("last").await.unwrap(), value);
    assert!(!member.has_ended());
    assert!(!member.log().contains("Too many open files"));
}

const WATCH: &str = "GET /api/v1/kv/watch HTTP/1.1\r\nhost: localhost\r\n\r\n";
const WITHOUT_BODY: &str = "POST /write HTTP/1.1\r\nhost: localhost\r\ncontent-length: 9\r\n\r\n";
const UPGRADE: &str = "GET /raft/peer HTTP/1.1\r\nhost: localhost\r\nconnection: upgrade\r\nupgrade: portolan-peer/1\r\n\r\n";

#[tokio::test]
async fn streams_leave_connections_to_other_requests_and_to_members() {
    let home = TempDir::new().unwrap();
    let member = start(&home).await;
    let (mut watches, mut refused) = (Vec::new(), 0);
    for _ in 0..OPEN_FILES {
        let mut watch = open(&member.address(), WATCH).await;
        let mut head = [0; 12];
        let read = tokio::time::timeout(portolan_tests::PATIENCE, watch.read_exact(&mut head));
        read.await.expect("an answer").unwrap();
        refused += usize::from(&head == b"HTTP/1.1 503");
        watches.push(watch);
    }
    assert!(refused > 0);
    member.client().write("a", "v").await.unwrap();
    let mut second = Daemon::new(home.path(), 2).join(&member.address());
    second.start_ready().await;
    assert_eq!(second.client().read("a").await.unwrap(), "v");
    drop(watches);
    let client = member.client();
    eventually("streams get in again", async || client.read_all().await).await;
}
