//! `portolan kv`.

use std::fs;
use std::process::Stdio;

use portolan_tests::{Cluster, KeyWatch, eventually};
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Child;

use super::ran::{Ran, command, ran};

async fn kv(group: &Cluster, line: &str) -> Ran {
    ran(&mut command(group, &format!("kv {line}"))).await
}

#[tokio::test]
async fn keys_are_changed_under_conditions_exported_and_imported() {
    let (group, home) = (Cluster::start().await, TempDir::new().unwrap());
    let file = |content: &[u8]| {
        let path = home.path().join("file");
        fs::write(&path, content).unwrap();
        path.display().to_string()
    };
    for key in ["watch", "txn", "a/../b?c#d", "键"] {
        let revision =
            &kv(&group, &format!("put {key} -1 --if-revision 0 --json")).await.json()["revision"];
        kv(&group, &format!("put {key} 2 --if-revision 0")).await.failed(4);
        assert_eq!(kv(&group, &format!("get {key}")).await.done(), "-1");
        kv(&group, &format!("delete {key} --if-revision {revision}")).await.done();
        kv(&group, &format!("get {key}")).await.failed(3);
    }

    // More than a page, and more than a transaction.
    let lines =
        (0..1_100).map(|n| format!("{}\n", json!({"key": format!("k/{n:04}"), "value": "a\nb"})));
    let export = lines.collect::<String>() + "{\"key\":\"z\",\"value_base64\":\"/wA=\"}\n";
    let broken = file(format!("{export}{{").as_bytes());
    assert!(kv(&group, &format!("import {broken}")).await.failed(2).contains("line 1102"));
    assert_eq!(kv(&group, "list").await.done(), "");
    kv(&group, &format!("import {}", file(export.as_bytes()))).await.done();
    kv(&group, "put leased v --ttl 1h").await.done();
    assert_eq!(kv(&group, "export").await.done(), export);
    assert_eq!(command(&group, "kv get z").output().await.unwrap().stdout, b"\xff\0");
    assert_eq!(kv(&group, "delete k/ --prefix").await.done(), "deleted 1100 keys\n");
    assert_eq!(kv(&group, "list").await.done(), "leased\tv\nz\tbase64:/wA=\n");

    let txn = file(br#"{"compare":[{"key":"z","exists":true}],"then":[{"delete":{"key":"z"}}]}"#);
    for code in [0, 4] {
        assert_eq!(kv(&group, &format!("txn {txn}")).await.code, Some(code));
    }
}

#[tokio::test]
async fn a_watch_says_why_it_ends_and_from_where_it_can_begin() {
    let mut group = Cluster::start().await;
    let mut watch = KeyWatch::open(&group.members[0].address(), "", "").await.unwrap();
    kv(&group, "put k v").await.done();
    kv(&group, "delete absent").await.done();
    kv(&group, "delete k").await.done();
    let printed = kv(&group, "watch --from 0 --count 2").await.done();
    assert_eq!(printed.replace(char::is_numeric, ""), " put k\tv\n delete k\n");

    group.members[0].stop().await;
    assert_eq!(reason(&mut watch).await, "shutting_down");
    group.members[0].start_ready().await;
    let address = group.members[0].address();
    let mut resumed = KeyWatch::open(&address, "", "0").await.unwrap();
    assert_eq!(resumed.next().await.unwrap().name, "progress");
    for name in ["put", "delete"] {
        let event = resumed.next().await.unwrap();
        assert_eq!((&*event.name, event.data["key"].as_str()), (name, Some("k")));
    }
    drop(resumed);

    // More than the history keeps.
    let (client, large) = (group.client(0), "v".repeat(1 << 20));
    for _ in 0..17 {
        eventually("a write", async || {
            let put = client.send("PUT", "/api/v1/kv/large", &[], large.clone()).await?;
            (put.status == 200).then_some(()).ok_or(put.body)
        })
        .await;
    }
    let gone = group.client(0).get("/api/v1/kv/watch?from=0").await;
    assert_eq!(gone.status, 410);
    let oldest = gone.json()["error"]["oldest"].to_string();
    let mut watch = KeyWatch::open(&group.members[0].address(), "k", &oldest).await.unwrap();

    group.members[1].kill9();
    group.members[2].kill9();
    assert_eq!(reason(&mut watch).await, "no_leader");
}

async fn reason(watch: &mut KeyWatch) -> serde_json::Value {
    loop {
        let event = watch.next().await.unwrap();
        if event.name == "error" {
            return event.data["error"]["code"].clone();
        }
    }
}

#[tokio::test]
async fn commands_under_a_lock_run_one_at_a_time() {
    let (group, home) = (Cluster::start().await, TempDir::new().unwrap());
    let script =
        "mkdir inside && echo $PORTOLAN_LOCK_REVISION >>log && sleep 0.2 && rmdir inside && exit 7";
    let run =
        async || ran(command(&group, "kv lock job -- sh -c").arg(script).current_dir(&home)).await;
    for ran in <[Ran; 4]>::from(tokio::join!(run(), run(), run(), run())) {
        assert_eq!(ran.code, Some(7), "{}", ran.stderr);
    }
    let log = fs::read_to_string(home.path().join("log")).unwrap();
    let tokens = log.lines().map(|line| line.parse::<u64>().unwrap());
    assert!(tokens.is_sorted_by(|a, b| a < b), "{log}");
    kv(&group, "get job").await.failed(3);
}

/// Holds the lock `job` for a script that prints a line first.
async fn holder(group: &Cluster, script: &str) -> Child {
    let mut command = command(group, "kv lock job --ttl 6s -- sh -c");
    command.arg(script).stdin(Stdio::piped());
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut output = BufReader::new(child.stdout.as_mut().unwrap());
    assert_eq!(output.read_line(&mut String::new()).await.unwrap(), 1);
    child
}

#[tokio::test]
async fn a_lock_ends_with_its_holder_and_a_command_with_its_lock() {
    let mut group = Cluster::start().await;
    let mut first = holder(&group, "echo; cat").await;
    kv(&group, "lock job --no-wait -- true").await.failed(4);
    first.kill().await.unwrap();
    eventually("the lease ends", async || match kv(&group, "get job").await.code {
        Some(3) => Ok(()),
        code => Err(format!("{code:?}")),
    })
    .await;

    // The output ends only when the script's child has ended, too.
    let second = holder(&group, "echo; (sleep 60; echo late) & wait").await;
    group.kill9_all();
    let ended = Ran::from(second.wait_with_output().await.unwrap());
    assert_eq!((ended.code, &*ended.stdout), (Some(1), ""));
    assert!(ended.stderr.contains("the lock is lost"), "{}", ended.stderr);
}

#[tokio::test]
async fn curl_reads_a_compressed_watch_as_it_happens_and_to_its_end() {
    let mut group = Cluster::start().await;
    let member = &mut group.members[0];
    let url = format!("http://{}/api/v1/kv/watch?from=0&gzip", member.address());
    let mut curl = tokio::process::Command::new("curl");
    curl.args([
        "-sSN",
        "--noproxy",
        "*",
        "--compressed",
        "--max-time",
        "60",
        "-w",
        "%{size_download}",
        &url,
    ]);
    let mut curl = curl.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(curl.stdout.take().unwrap()).lines();
    let mut next = async || lines.next_line().await.unwrap().expect("another line");
    for value in ["short".to_owned(), "long".repeat(50_000), "last".to_owned()] {
        member.client().write("key", &value).await.unwrap();
        while next().await != "event: put" {}
        assert!(next().await.contains(&format!("\"{value}\"")));
    }
    assert!(member.stop().await.success());
    while !next().await.contains("shutting_down") {}
    assert_eq!(next().await, "");
    assert!(next().await.parse::<usize>().unwrap() < 10_000);
    assert!(curl.wait().await.unwrap().success());
}
