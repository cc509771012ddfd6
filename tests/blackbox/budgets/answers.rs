//! What a member holds for clients that do not read, and what it does for those that come in crowds.

use futures_util::future::join_all;
use portolan_tests::{Daemon, KeyWatch, eventually};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};

use super::{MIB, growth_mib, member, put};

/// Sends a request, and reads no more than the status.
async fn stall(member: &Daemon, path: &str) -> (TcpStream, u16) {
    let (socket, address) = (TcpSocket::new_v4().unwrap(), member.address());
    socket.set_recv_buffer_size(4_096).unwrap();
    let mut stream = socket.connect(address.parse().unwrap()).await.unwrap();
    let request = format!("GET {path} HTTP/1.1\r\nhost: {address}\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut head = [0; 12];
    stream.read_exact(&mut head).await.unwrap();
    (stream, str::from_utf8(&head[9..]).unwrap().parse().unwrap())
}

#[tokio::test]
async fn answers_that_are_not_read_count_against_their_client() {
    let home = TempDir::new().unwrap();
    let member = member(&home, "").await;
    let client = member.client();
    for key in 0..3 {
        // As JSON, each byte takes six.
        let path = format!("/api/v1/kv/{key}");
        let reply = client.send("PUT", &path, &[], vec![1; MIB]).await.unwrap();
        assert_eq!(reply.status, 200);
    }
    let mut stalled = Vec::new();
    let grown = growth_mib(&member, async {
        while let (stream, 200) = stall(&member, "/api/v1/kv").await {
            stalled.push(stream);
            assert!(stalled.len() < 20, "none is refused");
        }
    });
    assert!(grown.await < 400);
    assert_eq!(put(&client, "small", 10).await.status, 200);

    drop(stalled);
    eventually("the room is free again", async || {
        let (_, status) = stall(&member, "/api/v1/kv").await;
        (status == 200).then_some(()).ok_or(status.to_string())
    })
    .await;
}

#[tokio::test]
async fn more_large_answers_than_fit_at_once_wait_for_one_another() {
    let home = TempDir::new().unwrap();
    let member = member(&home, "").await;
    let client = member.client();
    assert_eq!(put(&client, "large", MIB).await.status, 200);
    let get = async |_| client.get("/api/v1/kv/large").await.body.len();
    assert_eq!(join_all((0..200).map(get)).await, [MIB; 200]);
}

#[tokio::test]
async fn watchers_that_resume_and_stall_keep_no_history_alive() {
    let home = TempDir::new().unwrap();
    let member = member(&home, "").await;
    let (client, mut stalled) = (member.client(), Vec::new());
    let grown = growth_mib(&member, async {
        for _ in 0..30 {
            let from = put(&client, "mark", 1).await.json()["revision"].to_string();
            for _ in 0..14 {
                assert_eq!(put(&client, "large", MIB).await.status, 200);
            }
            stalled.push(stall(&member, &format!("/api/v1/kv/watch?from={from}")).await);
        }
    });
    let grown = grown.await;
    assert!(grown < 330, "{grown} MiB");
    assert!(stalled.iter().all(|(_, status)| *status == 200));
}

#[tokio::test]
async fn a_watcher_gets_a_history_of_many_pieces_whole_and_in_order() {
    let home = TempDir::new().unwrap();
    let member = member(&home, "").await;
    let client = member.client();
    let from = put(&client, "mark", 1).await.json()["revision"].to_string();
    for number in 0..40 {
        put(&client, &format!("k/{number}"), 100_000).await;
        put(&client, "other", 10).await;
    }
    let mut watch = KeyWatch::open(&member.address(), "k/", &from).await.unwrap();
    put(&client, "k/40", 1).await;
    assert_eq!(watch.next().await.unwrap().name, "progress");
    for number in 0..=40 {
        assert_eq!(watch.next().await.unwrap().data["key"], format!("k/{number}"));
    }
}

#[tokio::test]
async fn a_pause_of_the_stores_thread_shows_in_the_metrics() {
    let home = TempDir::new().unwrap();
    let member = member(&home, "").await;
    member.pause();
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    member.resume();
    eventually("the pause is shown", async || {
        let seconds = member.sum("portolan_raft_longest_pause_seconds", "").await;
        (seconds > 1.5).then_some(()).ok_or(seconds.to_string())
    })
    .await;
}
