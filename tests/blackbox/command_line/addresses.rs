//! Contexts, and several addresses of one group.

use std::fs;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use portolan_tests::{Cluster, Daemon, PATIENCE, Port};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::time::timeout;

use super::ran::{alone, command, ran};

/// A server that says that it is ready, and closes the connection after any other request. Counts the requests that
/// have a token.
async fn breaking_server() -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let tokens = Arc::new(AtomicUsize::new(0));
    let seen = Arc::clone(&tokens);
    tokio::spawn(async move {
        loop {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while stream.read_line(&mut head).await.is_ok_and(|read| read > 2) {}
            seen.fetch_add(usize::from(head.contains("authorization:")), Ordering::SeqCst);
            if head.starts_with("GET /readyz") {
                let ready = b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
                let _ = stream.write_all(ready).await;
            }
        }
    });
    (address, tokens)
}

#[tokio::test]
async fn a_context_names_a_group_and_its_token_goes_nowhere_else() {
    let (group, home) = (alone().await, TempDir::new().unwrap());
    let address = group.members[0].address();
    let portolan = async |line: &str, variables: &[(&str, &str)]| {
        let mut command = command(&group, line);
        command.env_remove("PORTOLAN_SERVER").current_dir(home.path());
        command.env("XDG_CONFIG_HOME", home.path());
        ran(command.envs(variables.iter().copied())).await
    };
    let token = portolan(&format!("--server {address} token create ci --role reader"), &[]).await;
    fs::write(home.path().join("token"), token.done()).unwrap();

    let set = format!("context set live --server {address} --token-file");
    portolan(&format!("{set} nowhere"), &[]).await.failed(2);
    portolan("context use live", &[]).await.failed(3);
    portolan(&format!("{set} token"), &[]).await.done();
    portolan("context use live", &[]).await.done();
    assert_eq!(portolan("whoami --json", &[]).await.json()["name"], "ci");

    let (other, tokens) = breaking_server().await;
    let elsewhere = [("PORTOLAN_SERVER", &*other)];
    portolan("whoami", &elsewhere).await.failed(5);
    let both = format!("--server {other},{address} --json whoami");
    portolan(&format!("--context live --server {other} whoami"), &[]).await.failed(2);
    assert_eq!(portolan(&both, &[]).await.json()["name"], "anonymous");
    assert_eq!(tokens.load(Ordering::SeqCst), 0);
    let of_other = [elsewhere[0], ("PORTOLAN_TOKEN", "another")];
    let named = portolan("whoami --context live --json", &of_other).await;
    assert_eq!(named.json()["name"], "ci");
    portolan("whoami", &of_other).await.failed(5);
    assert_eq!(tokens.load(Ordering::SeqCst), 1);

    fs::write(home.path().join("portolan/contexts.toml"), "\ncurrent =").unwrap();
    let damaged = portolan("whoami", &[]).await.failed(2);
    assert!(damaged.contains("contexts.toml:2: "), "{damaged}");
    portolan("whoami", &[("PORTOLAN_SERVER", &address)]).await.done();
}

#[tokio::test]
async fn members_that_cannot_answer_are_passed_over_and_no_change_is_sent_twice() {
    let (group, home) = (Cluster::start().await, TempDir::new().unwrap());
    let (leader, follower) = (group.leader().await, group.follower().await);
    let [good, hanging] = [leader, follower].map(|it| group.members[it].address());
    let mut standby = Daemon::new(home.path(), 9).standby();
    standby.start();
    standby.listening().await;
    let (leaderless, port) = (standby.address(), Port::reserve());
    let (nobody, (breaking, _)) = (port.address(), breaking_server().await);
    let at = |servers: &str, line: &str| command(&group, &format!("--server {servers} {line}"));

    let mut watch = at(&format!("{hanging},{good}"), "kv watch --from 0 --count 2");
    let mut watch = watch.stdout(Stdio::piped()).spawn().unwrap();
    let mut changes = BufReader::new(watch.stdout.take().unwrap()).lines();
    let mut next = async || timeout(PATIENCE, changes.next_line()).await.unwrap().unwrap().unwrap();
    ran(&mut at(&good, "kv set first 1")).await.done();
    assert!(next().await.contains("first"));

    group.members[follower].pause();
    let all = format!("{nobody},{hanging},{leaderless},{good}");
    ran(&mut at(&all, "kv set second 2")).await.done();
    assert!(next().await.contains("second"));
    let silent = ran(&mut at(&format!("{nobody},{hanging}"), "status")).await.failed(5);
    for cause in [format!("{nobody} (Connection refused"), format!("{hanging} (no answer")] {
        assert!(silent.contains(&cause), "{silent}");
    }
    group.members[follower].resume();

    // The second address gets a change only if the first has not got it, and a read in any case.
    let both = format!("{breaking},{good}");
    let broken = ran(&mut at(&both, "kv set third 3")).await.failed(5);
    assert!(broken.contains("took effect is not known"), "{broken}");
    ran(&mut at(&both, "kv show third")).await.failed(3);
}
