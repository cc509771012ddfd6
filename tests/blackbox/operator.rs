//! What an operator sees: `GET /api/v1/status`, `portolan status` and the metric `portolan_trouble` report
//! the same trouble, and a member answers only requests for its own host names.

use std::fs;
use std::time::Duration;

use portolan_tests::{Client, Cluster, Daemon, Setup, eventually, needs_kvrocks, on_virtual_time};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::stage::RealStage;

/// The kinds of trouble that a member reports.
async fn troubles(client: &Client) -> Result<Vec<String>, String> {
    let status = client.send("GET", "/api/v1/status", &[], "").await?.json();
    let troubles = status["troubles"].as_array().ok_or("no list")?.iter();
    let kinds: Vec<String> =
        troubles.filter_map(|it| it["kind"].as_str().map(str::to_owned)).collect();
    match status["ok"] == kinds.is_empty() {
        true => Ok(kinds),
        false => Err(status.to_string()),
    }
}

/// Waits until a member reports exactly these kinds, in its status and its metrics.
async fn in_trouble(client: &Client, kinds: &[&str]) {
    eventually(&format!("in trouble: {kinds:?}"), async || {
        let found = troubles(client).await?;
        match found == kinds {
            true => Ok(()),
            false => Err(format!("{found:?}")),
        }
    })
    .await;
    eventually(&format!("the metric tells of {kinds:?}"), async || {
        let metrics = client.send("GET", "/metrics", &[], "").await?.body;
        let lines = metrics.lines().filter(|line| line.starts_with("portolan_trouble{"));
        let told = lines.clone().filter(|line| !line.ends_with(" 0"));
        let told: Vec<&str> = told.filter_map(|line| line.split('"').nth(1)).collect();
        let (mut told, mut kinds) = (told, kinds.to_vec());
        told.sort_unstable();
        kinds.sort_unstable();
        match told == kinds && lines.count() > kinds.len() {
            true => Ok(()),
            false => Err(format!("{told:?}")),
        }
    })
    .await;
}

#[tokio::test]
async fn a_plugin_that_does_not_run_is_trouble_until_it_is_gone() {
    let home = TempDir::new().unwrap();
    let plugins = home.path().join("plugins");
    fs::create_dir(&plugins).unwrap();
    let mut member = Daemon::new(home.path(), 1).plugins(&plugins);
    member.start_ready().await;
    let client = member.client();
    in_trouble(&client, &[]).await;
    fs::write(plugins.join("broken.wasm"), "no component").unwrap();
    in_trouble(&client, &["plugin-failed"]).await;
    fs::remove_file(plugins.join("broken.wasm")).unwrap();
    in_trouble(&client, &[]).await;
}

#[on_virtual_time]
async fn a_member_that_is_gone_is_trouble_whoever_is_asked() {
    let mut group = Cluster::start().await;
    let leader = group.leader().await;
    let follower = group.follower().await;
    let gone = 3 - leader - follower;
    in_trouble(&group.client(leader), &[]).await;
    group.members[gone].kill9();
    in_trouble(&group.client(leader), &["member-silent"]).await;
    assert_eq!(troubles(&group.client(follower)).await.unwrap(), ["member-silent"]);
    group.members[gone].start_ready().await;
    in_trouble(&group.client(leader), &[]).await;

    // Without a majority the last one still answers.
    group.members[gone].kill9();
    group.members[leader].kill9();
    let last = group.client(follower);
    eventually("the last member tells that nobody leads", async || {
        let found = troubles(&last).await?;
        let told = found.iter().any(|kind| kind == "no-leader" || kind == "member-not-ready");
        told.then_some(()).ok_or_else(|| format!("{found:?}"))
    })
    .await;
}

#[on_virtual_time]
async fn a_leader_that_was_taken_out_says_so_and_where_the_group_is() {
    let group = Cluster::start().await;
    let leader = group.leader().await;
    let others: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
    let left: Vec<u64> = others.iter().map(|index| group.members[*index].id()).collect();
    let rest = group.client(others[0]);
    let reply = rest.post("/change-membership", &json!(left)).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());

    let taken_out = group.client(leader);
    let there = group.members[others[0]].address();
    eventually("the one taken out sends its clients to the group", async || {
        let refused = taken_out.write("a", "b").await.err().unwrap_or_default();
        let tells = refused.contains("410") && refused.contains(&there);
        tells.then_some(()).ok_or(refused)
    })
    .await;
    in_trouble(&taken_out, &["member-removed"]).await;
    rest.write("a", "b").await.unwrap();
}

#[tokio::test]
async fn a_node_that_is_down_is_trouble() {
    needs_kvrocks!();
    let mut stage = RealStage::kvrocks(1, 2).await;
    let leader = stage.group.client(stage.group.leader().await);
    in_trouble(&leader, &[]).await;
    stage.nodes[1].kill();
    in_trouble(&leader, &["node-down"]).await;
}

/// The status line of an answer to these bytes.
async fn answer(address: &str, request: &str) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = vec![0; 512];
    let length = stream.read(&mut answer).await.unwrap();
    let answer = String::from_utf8_lossy(&answer[..length]).into_owned();
    answer.lines().next().unwrap_or_default().to_owned()
}

#[on_virtual_time]
async fn members_that_call_one_another_by_name_are_a_group_and_strangers_stay_out() {
    let home = TempDir::new().unwrap();
    let mut members: Vec<Daemon> = vec![];
    // The last member reaches the first under a name that the first does not know.
    for (id, known_as) in [(1, ""), (2, "localhost"), (3, "127.1")] {
        let member = Daemon::new(home.path(), id);
        let port = member.address().rsplit(':').next().unwrap().to_owned();
        // `localhost` is the one name that every machine has; a proxy has another.
        let member = member
            .config("hosts = [\"portolan.example\"]\n")
            .argument("--advertise")
            .argument(&format!("localhost:{port}"));
        let mut member = match members.first() {
            Some(first) => member.join(&first.address().replace("127.0.0.1", known_as)),
            None => member,
        };
        member.start_ready().await;
        members.push(member);
    }
    members[2].client().write("a", "b").await.unwrap();
    for member in &members {
        let ask = async |head: &str| {
            let request = format!("GET /read-all HTTP/1.1\r\n{head}\r\n\r\n");
            answer(&member.address(), &request).await
        };
        assert!(ask("host: portolan.example").await.contains(" 200 "));
        let proxied = "host: portolan.example\r\norigin: https://portolan.example";
        assert!(ask(proxied).await.contains(" 200 "));
        assert!(ask("host: evil.example").await.contains(" 421 "));
        assert!(ask("host: localhost\r\norigin: http://evil.example").await.contains(" 403 "));
        let upgrade = "GET /raft/peer HTTP/1.1\r\nhost: evil.example\r\nconnection: upgrade\r\n\
                       upgrade: portolan-peer/1\r\n\r\n";
        assert!(answer(&member.address(), upgrade).await.contains(" 421 "));
    }
}

#[tokio::test]
async fn bodies_that_never_end_take_little_memory_and_hold_nobody_up() {
    const LARGE: usize = 8 << 20;
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1);
    member.start_ready().await;
    let before = member.running().resident_bytes();
    let head =
        format!("POST /write HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}\r\n\r\n", LARGE + 1);
    let body = vec![b' '; LARGE];
    let mut open = vec![];
    for _ in 0..40 {
        let mut stream = TcpStream::connect(member.address()).await.unwrap();
        stream.write_all(head.as_bytes()).await.unwrap();
        let sent = stream.write_all(&body);
        // The part that the daemon does not read stays in this process.
        let _ = tokio::time::timeout(Duration::from_millis(100), sent).await;
        open.push(stream);
    }
    let grown = member.running().resident_bytes().saturating_sub(before);
    assert!(grown < 160 << 20, "{} MiB", grown >> 20);
    member.client().write("small", "one").await.unwrap();
}

#[tokio::test]
async fn a_server_that_does_not_answer_is_given_up() {
    let group = Cluster::start_with(Setup { members: Some(1), ..Setup::default() }).await;
    let status = crate::command_line::portolan(&group, "status").await;
    assert!(status.0.starts_with("Nothing is in trouble.\n"), "{}", status.0);
    group.members[0].pause();
    let began = Instant::now();
    let (said, code) = crate::command_line::portolan(&group, "status").await;
    let took = began.elapsed();
    group.members[0].resume();
    assert_eq!(code, Some(5), "{said}");
    assert!(said.contains("no answer within 5 s"), "{said}");
    assert!(took < Duration::from_secs(30), "{took:?}");
}

#[on_virtual_time]
async fn a_json_array_is_refused_in_place_of_an_object() {
    let home = TempDir::new().unwrap();
    let mut member = Daemon::new(home.path(), 1);
    member.start_ready().await;
    let client = member.client();
    let site = json!({"lines": ["CT"], "addresses": {"ipv4": ["127.0.0.2"]}});
    for (method, path, right, wrong) in [
        ("POST", "/api/v1/namespaces", json!({"namespace": "x"}), json!(["x"])),
        ("POST", "/write", json!({"Put": {"key": "a", "value": "b"}}), json!({"Put": ["a", "b"]})),
        ("PUT", "/api/v1/dns/sites/sh", site, json!({"lines": [["CT", 1]]})),
    ] {
        let reply = client.send_json(method, path, &wrong).await;
        assert!((400..500).contains(&reply.status), "{path} {wrong}: {}", reply.body);
        let reply = client.send_json(method, path, &right).await;
        assert!(reply.status < 300, "{path} {right}: {}", reply.complaint());
    }
    let namespaces: Value = client.get("/api/v1/namespaces").await.json();
    assert_eq!(namespaces["data"]["namespaces"], json!(["x"]));
}
