//! No token crosses a network in clear unless the operator says so. The judge is what arrives at the server.

use std::fs;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use portolan_tests::{Daemon, Network};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use crate::access::ran;

const TOKEN: &str = "ptl_a-token";
/// The first byte of a TLS handshake.
const HANDSHAKE: u8 = 0x16;
const REFUSAL: &str = "HTTP/1.1 403 Forbidden\r\n";

/// A listener that keeps the first bytes of each connection.
struct Tap {
    address: SocketAddr,
    received: Arc<Mutex<Vec<u8>>>,
}

impl Tap {
    /// It answers with this head of a response.
    async fn start(address: SocketAddr, head: &str) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let tap = Self { address: listener.local_addr().unwrap(), received: Arc::default() };
        let received = Arc::clone(&tap.received);
        let answer = format!("{head}content-length: 0\r\nconnection: close\r\n\r\n");
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut bytes = Vec::with_capacity(4_096);
                let _ = stream.read_buf(&mut bytes).await;
                received.lock().unwrap().extend(&bytes);
                let _ = stream.write_all(answer.as_bytes()).await;
                let _ = stream.read_to_end(&mut bytes).await;
            }
        });
        tap
    }

    fn take(&self) -> Vec<u8> {
        std::mem::take(&mut self.received.lock().unwrap())
    }
}

#[tokio::test]
async fn a_token_leaves_the_machine_in_clear_only_with_the_flag() {
    let (network, home) = (Network::new(0), TempDir::new().unwrap());
    let loopback = "127.0.0.1:0".parse().unwrap();
    let near = Tap::start(loopback, REFUSAL).await;
    let far = Tap::start(network.caller_at(0), REFUSAL).await;
    let (here, there) = (near.address, far.address);
    let token = [("PORTOLAN_TOKEN", TOKEN)];
    let authority = format!("--ca sha256:{}", "0".repeat(64));

    for (tap, flags) in [(&far, ""), (&far, &*authority), (&near, &*authority)] {
        let line = format!("whoami --server {} {flags}", tap.address);
        ran(&line, &token).await;
        assert_eq!(tap.take().first(), Some(&HANDSHAKE), "{line}");
    }

    let secret = home.path().join("secret");
    fs::write(&secret, "a-secret").unwrap();
    let import = format!("dns import --server {here} --secret-file {}", secret.display());
    for line in [
        format!("whoami --server http://{there}"),
        format!("whoami --server http://{there} {authority}"),
        format!("dns acme present _acme-challenge.a.example. text --server http://{there}"),
        format!("{import} --from http://{there}"),
    ] {
        let refused = ran(&line, &token).await;
        assert_eq!(refused.code, Some(2), "{line}: {}", refused.stderr);
        assert!(refused.stderr.contains("--token-in-clear"), "{}", refused.stderr);
        assert_eq!(far.take(), b"", "{line}");
    }

    let head = format!("HTTP/1.1 307 Elsewhere\r\nlocation: http://{there}/\r\n");
    let proxy = Tap::start(loopback, &head).await;
    let redirected = ran(&format!("{import} --from {}", proxy.address), &[]).await;
    assert!(redirected.stderr.contains("redirects"), "{}", redirected.stderr);
    assert_eq!(far.take(), b"");

    for (tap, flags, variable) in [
        (&near, format!("--server {here}"), ""),
        (&far, format!("--server http://{there} --token-in-clear"), ""),
        (&far, format!("--server http://{there}"), "true"),
    ] {
        let variables = [token[0], ("PORTOLAN_TOKEN_IN_CLEAR", variable)];
        ran(&format!("whoami {flags}"), &variables).await.refused();
        let received = String::from_utf8(tap.take()).unwrap();
        assert!(received.contains(TOKEN), "{flags}: {received}");
    }
}

#[tokio::test]
async fn an_address_and_an_authority_are_enough_to_reach_a_member() {
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1).secure();
    let variables = member.found();
    member.start_ready().await;
    let variables: Vec<(&str, &str)> = variables.iter().map(|(a, b)| (&**a, &**b)).collect();
    let line = format!("whoami --server {}", member.address());
    assert!(ran(&line, &variables).await.done().contains("You are admin"));

    let other = format!("{line} --ca sha256:{}", "0".repeat(64));
    assert_eq!(ran(&other, &variables).await.code, Some(5));
}
