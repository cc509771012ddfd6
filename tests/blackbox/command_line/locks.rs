//! `portolan kv lock`: no process of a holder runs when the next holder starts.

use std::fs;
use std::path::Path;
use std::process::Stdio;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use portolan_tests::{Cluster, PATIENCE, binary, eventually};
use serde_json::json;
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::ran::{Ran, alone, command, ran};

/// Starts three processes, and lists them in the file `ids`: a plain one, one that leaves its session, and an orphan
/// that ignores SIGTERM.
const CHILDREN: &str = "sleep 100 & echo $! >new
setsid sleep 100 & echo $! >>new
(trap '' TERM; sleep 100 & echo $! >>new)
mv new ids
";

/// Fails if one of them runs.
const NONE_RUNS: &str = "for id in $(cat ids); do ! test -e /proc/$id || exit 9; done";

/// A group, and a directory for the files of commands.
struct Scene {
    group: Cluster,
    home: TempDir,
}

impl Scene {
    async fn new() -> Self {
        Self { group: alone().await, home: TempDir::new().unwrap() }
    }

    fn lock(&self, flags: &str, script: &str) -> Command {
        let mut command = command(&self.group, &format!("kv lock job {flags} -- sh -c"));
        command.arg(script).current_dir(&self.home);
        command
    }

    /// A holder whose command has started [`CHILDREN`], and waits for them.
    async fn holder(&self, flags: &str) -> Child {
        let ids = self.home.path().join("ids");
        let _ = fs::remove_file(&ids);
        let mut holder = self.lock(flags, &format!("{CHILDREN}wait"));
        let holder = holder.stderr(Stdio::piped()).spawn().unwrap();
        eventually("the command runs", async || fs::metadata(&ids)).await;
        assert_eq!(self.running().len(), 3);
        holder
    }

    fn running(&self) -> Vec<String> {
        let ids = fs::read_to_string(self.home.path().join("ids")).unwrap();
        let runs = |id: &&str| Path::new("/proc").join(id).exists();
        ids.lines().filter(runs).map(str::to_owned).collect()
    }

    async fn kv(&self, line: &str) -> String {
        ran(&mut command(&self.group, &format!("kv {line}"))).await.done()
    }

    /// Waits for the end of a holder that has lost its lock, and returns its complaint.
    async fn lost(&self, holder: Child) -> String {
        let ended = timeout(PATIENCE, holder.wait_with_output()).await;
        let ended = Ran::from(ended.expect("the holder ends").unwrap());
        assert_eq!(ended.code, Some(1), "{}", ended.stderr);
        assert_eq!(self.running(), [""; 0]);
        ended.stderr
    }
}

fn signal(process: &Child, signal: Signal) {
    kill(Pid::from_raw(process.id().unwrap().cast_signed()), signal).unwrap();
}

#[tokio::test]
async fn a_lock_whose_key_is_taken_away_has_no_second_holder() {
    let scene = Scene::new().await;
    let holder = scene.holder("--ttl 1h").await;
    // However late the holder hears of it.
    signal(&holder, Signal::SIGSTOP);
    scene.kv("delete job").await;
    let second = ran(&mut scene.lock("--no-wait", "true")).await;
    signal(&holder, Signal::SIGCONT);
    second.failed(4);
    ran(&mut scene.lock("", NONE_RUNS)).await.done();
    assert!(scene.lost(holder).await.contains("its key was deleted"));

    for (line, reason) in [("delete job --prefix", "deleted"), ("put job mine", "overwritten")] {
        let holder = scene.holder("--ttl 1h").await;
        scene.kv(line).await;
        assert!(scene.lost(holder).await.contains(reason), "{line}");
    }
    assert_eq!(scene.kv("list").await, "job\tmine\n");
}

#[tokio::test]
async fn a_holder_whose_role_has_only_the_key_notices_its_loss() {
    let scene = Scene::new().await;
    let client = scene.group.client(0);
    let rule = json!({"scope": "keys", "verbs": ["read", "write"], "only": ["job"]});
    let role = json!({"rules": [rule]});
    client.put("/api/v1/access/roles/job", &role).await;
    let token = json!({"name": "job", "role": "job"});
    let token = client.post("/api/v1/access/tokens", &token).await.json();
    let file = scene.home.path().join("token");
    fs::write(file, token["token"].as_str().unwrap()).unwrap();

    let holder = scene.holder("--ttl 1h --token-file token").await;
    assert_eq!(scene.kv("list --keys-only").await, "job\n");
    scene.kv("delete job").await;
    assert!(scene.lost(holder).await.contains("its key was deleted"));
}

#[tokio::test]
async fn no_child_of_a_command_outlives_the_lock() {
    let scene = Scene::new().await;
    let mut leaves = scene.lock("", &format!("{CHILDREN}exit 7"));
    let status = leaves.stderr(Stdio::null()).status().await.unwrap();
    assert_eq!((status.code(), scene.running()), (Some(7), vec![]));

    // At a terminal, the command has no process group of its own.
    let (program, server) = (binary(), scene.group.members[0].address());
    let script = format!("trap '' HUP\n{CHILDREN}test -t 0");
    fs::write(scene.home.path().join("script"), script).unwrap();
    let line = format!("'{}' kv lock job --server {server} -- sh script", program.display());
    let mut terminal = Command::new("script");
    terminal.args(["--quiet", "--return", "--command", &line, "/dev/null"]);
    ran(terminal.current_dir(&scene.home)).await.done();
    assert_eq!(scene.running(), [""; 0]);

    let mut holder = scene.holder("--ttl 1h").await;
    signal(&holder, Signal::SIGTERM);
    let status = holder.wait().await.unwrap();
    assert_eq!((status.code(), scene.running()), (Some(143), vec![]));

    scene.holder("--ttl 1h").await.kill().await.unwrap();
    eventually("the processes of a killed holder end", async || {
        let running = scene.running();
        running.is_empty().then_some(()).ok_or(running.join(" "))
    })
    .await;
}
