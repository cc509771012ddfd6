//! `portolan demo`: its story, its console, its counts, and that it leaves nothing behind.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Stdio;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use portolan_tests::{PATIENCE, RespClient, ahead_of_other_tests, binary, eventually};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::net::TcpStream;
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

struct Demo {
    child: Child,
    output: Lines<BufReader<ChildStdout>>,
    temporary: TempDir,
}

impl Demo {
    /// Starts it with variables that would break its members and its commands.
    fn start(flags: &[&str], path: Option<&Path>) -> Self {
        let temporary = TempDir::new().unwrap();
        let mut child = Command::new(binary())
            .arg("demo")
            .args(flags)
            .env("TMPDIR", temporary.path())
            .env("PORTOLAN_ACCESS_REQUIRED", "true")
            .env("PORTOLAN_CONTEXT", "missing")
            .envs(path.map(|it| ("PATH", it)))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let output = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, output, temporary }
    }

    /// Reads up to the next line with `text`, and returns the rest of that line.
    async fn expect(&mut self, text: &str) -> String {
        loop {
            let Ok(Ok(Some(line))) = timeout(PATIENCE, self.output.next_line()).await else {
                panic!("the demo has not printed {text:?}");
            };
            println!("{line}");
            if let Some((_, rest)) = line.split_once(text) {
                return rest.to_owned();
            }
        }
    }

    async fn enter(&mut self, line: &str) {
        let input = self.child.stdin.as_mut().unwrap();
        input.write_all(format!("{line}\n").as_bytes()).await.unwrap();
    }

    fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.child.id().unwrap().cast_signed()), signal).unwrap();
    }

    async fn ends_cleanly(mut self, code: i32) {
        self.expect("are removed").await;
        assert_eq!(self.child.wait().await.unwrap().code(), Some(code));
        is_unused(self.temporary.path()).unwrap();
    }
}

/// How many processes work in a directory, even a removed one.
fn processes_in(directory: &Path) -> usize {
    let all = fs::read_dir("/proc").unwrap().flatten();
    all.filter_map(|it| fs::read_link(it.path().join("cwd")).ok())
        .filter(|it| it.starts_with(directory))
        .count()
}

fn is_unused(directory: &Path) -> Result<(), String> {
    match (processes_in(directory), fs::read_dir(directory).unwrap().count()) {
        (0, 0) => Ok(()),
        (processes, files) => Err(format!("{processes} processes and {files} files are left")),
    }
}

/// The answer of the demo's console to a page of `origin` that calls it `host`.
async fn ask(port: u16, request: &str, host: &str, origin: &str) -> String {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    let head = format!(
        "{request} HTTP/1.1\r\nHost: {host}\r\nOrigin: http://{origin}\r\nConnection: close\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}

async fn watch_the_story() {
    let mut demo = Demo::start(&["--play"], None);
    demo.expect("If east died now, everything would recover.").await;
    demo.expect("If east died now, NOT everything would recover.").await;
    demo.expect("would evict keys").await;
    for summary in ["Evacuated east in", "Returned to east in"] {
        let counts = demo.expect(summary).await;
        assert!(counts.contains(" s: 0 of ") && counts.contains("failed, 0 of "), "{counts}");
    }
    demo.expect("writes go to west").await;
    let counts = demo.expect("Recovered without east in").await;
    assert!(!counts.contains(" s: 0 of "), "{counts}");
    demo.expect("requests from CT go to east").await;
    demo.ends_cleanly(0).await;
}

async fn use_the_console() {
    let mut demo = Demo::start(&[], None);
    let url = demo.expect("Console: http://127.0.0.1:").await;
    let port: u16 = url.trim_end_matches("/ui/sites").parse().unwrap();
    let own = &format!("127.0.0.1:{port}");
    let page = ask(port, "GET /ui/sites", own, own).await;
    assert!(page.starts_with("HTTP/1.1 200") && page.contains("/demo/bar.js"), "{page}");

    let mut master = RespClient::connect(&format!("127.0.0.2:{}", port + 5)).await.unwrap();
    master.call(&["SETBIT", "orders", "0", "0"]).await;
    demo.expect("the master lacks 1 of the acknowledged writes").await;
    demo.enter("status").await;
    demo.expect("failed, 1 of").await;
    demo.enter("kill witness").await;
    demo.expect("type `kill east` or `kill west`").await;

    for (request, host, origin) in [
        ("POST /demo/kill/west", own.as_str(), "other.test"),
        ("POST /demo/kill/west", own, "127.0.0.1:1"),
        ("POST /demo/kill/west", "rebound.test", "rebound.test"),
        ("POST /api/v1/sites/west/evacuate", own, "other.test"),
    ] {
        let answer = ask(port, request, host, origin).await;
        assert!(answer.starts_with("HTTP/1.1 403"), "{answer}");
    }
    ask(port, "POST /demo/kill/east", own, own).await;
    demo.expect("Recovered without east").await;
    eventually("the console has the incident", async || {
        let page = ask(port, "GET /ui/incidents", own, own).await;
        page.contains("the site east is down").then_some(()).ok_or(page)
    })
    .await;
    let data = fs::read_dir(demo.temporary.path()).unwrap().next().unwrap().unwrap().path();
    assert_eq!(processes_in(&data.join("east")), 0);
    assert!(processes_in(&data.join("west")) >= 3);

    demo.signal(Signal::SIGKILL);
    eventually("nothing is left", async || is_unused(demo.temporary.path())).await;
}

#[tokio::test]
async fn one_demo_plays_its_story_while_another_is_used_and_killed() {
    ahead_of_other_tests();
    tokio::join!(watch_the_story(), use_the_console());
}

#[tokio::test]
async fn a_demo_that_ends_during_its_start_leaves_nothing() {
    let programs = TempDir::new().unwrap();
    let start = async || {
        let mut demo = Demo::start(&[], Some(programs.path()));
        demo.expect("Neither valkey-server nor redis-server is on PATH").await;
        demo
    };
    for signal in [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP] {
        let demo = start().await;
        demo.signal(signal);
        demo.ends_cleanly(0).await;
    }

    let mut demo = start().await;
    drop(demo.output);
    assert!(timeout(PATIENCE, demo.child.wait()).await.unwrap().unwrap().success());
    is_unused(demo.temporary.path()).unwrap();

    let broken = programs.path().join("valkey-server");
    fs::write(&broken, "#!/bin/sh\nexit 1\n").unwrap();
    fs::set_permissions(&broken, fs::Permissions::from_mode(0o755)).unwrap();
    Demo::start(&[], Some(programs.path())).ends_cleanly(1).await;
}

#[tokio::test]
async fn a_demo_that_only_watches_says_what_it_would_have_done() {
    ahead_of_other_tests();
    let mut demo = Demo::start(&[], None);
    demo.expect("Console: ").await;
    demo.enter("watch").await;
    demo.expect("to see what it would do").await;
    demo.enter("kill east").await;
    demo.expect("would have promoted").await;
    demo.enter("quit").await;
    demo.ends_cleanly(0).await;
}
