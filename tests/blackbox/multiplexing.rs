//! HTTP/2, in clear and over TLS.

use std::time::Duration;

use portolan_tests::{Cluster, Connection, Endpoint, Load, Setup, on_virtual_time};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::sleep;

async fn member(is_secure: bool) -> Cluster {
    let setup = Setup { members: Some(1), is_secure, ..Setup::default() };
    Cluster::start_with(setup).await
}

pub(crate) async fn get(endpoint: &Endpoint, path: &str) -> (u16, String) {
    let mut connection = Connection::open(endpoint).await.unwrap();
    let request = endpoint.request("GET", path, "");
    let (status, body) = connection.round_trip(&request).await.unwrap();
    (status, String::from_utf8(body.to_vec()).unwrap())
}

#[tokio::test]
async fn one_connection_carries_many_requests_large_values_and_a_watch_until_the_shutdown() {
    for is_secure in [false, true] {
        let mut group = member(is_secure).await;
        let endpoint = group.members[0].endpoint().multiplexed();
        let watch = endpoint.request("GET", "/api/v1/kv/watch?prefix=k-599", "");
        let connection = Connection::open(&endpoint).await.unwrap();
        let mut events = connection.stream(&watch).await.unwrap();

        let value = |number: usize| "v".repeat(if number < 3 { 1 << 20 } else { number });
        let put = |it| endpoint.request("PUT", &format!("/api/v1/kv/k-{it}"), &value(it));
        Load::send_all(&endpoint, 300, Vec::from_iter((0..600).map(put)).into_iter()).await;
        for number in [0, 300, 599] {
            let read = get(&endpoint, &format!("/api/v1/kv/k-{number}")).await;
            assert!(read == (200, value(number)), "k-{number}");
        }
        assert_eq!(get(&endpoint, "/read-all").await.1.matches("k-").count(), 600);

        assert!(group.members[0].stop().await.success());
        let mut text = String::new();
        while let Some(piece) = events.next().await {
            text += &String::from_utf8_lossy(&piece);
        }
        assert!(text.contains("k-599") && text.contains("shutting_down"), "{text}");
    }
}

#[on_virtual_time]
async fn a_method_that_begins_like_the_preface_may_arrive_letter_by_letter() {
    let group = member(false).await;
    let mut stream = TcpStream::connect(group.members[0].address()).await.unwrap();
    for piece in ["P", "R", "OPFIND /read HTTP/1.0\r\n\r\n"] {
        stream.write_all(piece.as_bytes()).await.unwrap();
        sleep(Duration::from_millis(100)).await;
    }
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.0 405"), "{answer}");
}
