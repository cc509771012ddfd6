//! Plugins are compiled in processes of their own, which hold no daemon up.

use std::fs;
use std::iter::repeat_n;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use portolan_tests::{Cluster, Daemon, binary, built_plugins, compile_plugins, eventually};
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::Command;

use crate::dns::bind;
use crate::plugin_group::{prints, restart};
use crate::plugins::{in_state, plugins};

/// The plugin `powerdns`, with a long function that nobody calls and that has to be compiled all the same. No number
/// of cores makes that fast.
fn heavy() -> Vec<u8> {
    // Multiply by 7 and combine the result with the argument, again and again.
    let steps = repeat_n([0x41, 7, 0x6c, 0x20, 0, 0x73], 20_000).flatten();
    let body: Vec<u8> = [0, 0x20, 0].into_iter().chain(steps).chain([0x0b]).collect();
    let module = [
        b"\0asm\x01\0\0\0".to_vec(),
        // One type, from an integer to an integer, and one function of this type.
        section(1, &[1, 0x60, 1, 0x7f, 1, 0x7f]),
        section(3, &[1, 0]),
        section(10, &[vec![1], leb(body.len()), body].concat()),
    ];
    let mut component = fs::read(built_plugins().join("powerdns.wasm")).unwrap();
    component.extend(section(1, &module.concat()));
    component
}

fn section(id: u8, content: &[u8]) -> Vec<u8> {
    [&[id][..], &leb(content.len()), content].concat()
}

/// An unsigned number as WebAssembly writes it (LEB128).
fn leb(mut value: usize) -> Vec<u8> {
    let mut bytes = vec![];
    while value >= 0x80 {
        bytes.push((value % 0x80) as u8 | 0x80);
        value /= 0x80;
    }
    bytes.push(value as u8);
    bytes
}

/// A member with these plugins and an empty cache, not started.
fn member(home: &Path, plugins: &Path) -> Daemon {
    let cache = cache(home);
    Daemon::new(home, 1)
        .plugins(plugins)
        .variable("PORTOLAN_SANDBOX_CACHE_DIR", cache.to_str().unwrap())
}

fn cache(home: &Path) -> PathBuf {
    home.join("cache")
}

fn plugin_directory(home: &Path) -> PathBuf {
    let plugins = home.join("plugins");
    fs::create_dir(&plugins).unwrap();
    plugins
}

/// The process that compiles a plugin for a daemon, if there is one.
fn compiler(daemon: &Daemon) -> Option<Pid> {
    let parent = daemon.running().id().to_string();
    let is_compiler = |process: &Path| {
        let read = |file: &str| fs::read_to_string(process.join(file)).unwrap_or_default();
        // Behind the name, which ends with the last bracket: the state and the parent.
        let stat = read("stat");
        let mut fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
        let is_alive = fields.next().is_some_and(|state| state != "Z");
        is_alive && fields.next() == Some(parent.as_str()) && read("cmdline").contains("compiler")
    };
    let processes = fs::read_dir("/proc").unwrap();
    let mut processes = processes.map(|entry| entry.unwrap().path());
    let compiler = processes.find(|process| is_compiler(process))?;
    let id = compiler.file_name()?.to_str()?.parse().ok()?;
    Some(Pid::from_raw(id))
}

/// Waits for a daemon to compile a plugin, and suspends that.
async fn suspended_compiler(daemon: &Daemon) -> Pid {
    let found = eventually("a plugin is being compiled", async || {
        compiler(daemon).ok_or("there is no such process")
    });
    let compiler = found.await;
    kill(compiler, Signal::SIGSTOP).unwrap();
    compiler
}

#[tokio::test]
async fn a_daemon_serves_while_its_plugins_are_being_compiled() {
    let home = TempDir::new().unwrap();
    let directory = plugin_directory(home.path());
    fs::write(directory.join("heavy.wasm"), heavy()).unwrap();
    let mut member = member(home.path(), &directory);
    member.start();
    let spare = suspended_compiler(&member).await;

    member.ready().await;
    let client = member.client();
    client.write("the member", "serves").await.unwrap();
    let heavy = in_state(&client, "heavy.wasm", "compiling").await;
    assert_eq!(heavy["name"], "powerdns");
    assert!(heavy["compiling_ms"].is_u64(), "{heavy}");
    let binding = json!({"plugin": "powerdns"});
    // Now somebody waits for it, so a compiler with the usual priority takes over.
    let needed = async {
        eventually("the first compiler ends", async || kill(spare, None).err().ok_or("it has not"))
            .await;
        suspended_compiler(&member).await
    };
    let (refused, compiler) =
        tokio::join!(client.put("/api/v1/dns/providers/home", &binding), needed);
    assert_eq!(refused.status, 503, "{}", refused.complaint());
    let reason = "the plugin powerdns is being compiled";
    assert!(refused.body.contains(reason), "{}", refused.body);
    eventually("nothing is in trouble", async || {
        let status = client.send("GET", "/api/v1/status", &[], "").await?;
        let is_calm = status.json()["troubles"] == json!([]);
        is_calm.then_some(()).ok_or(status.body)
    })
    .await;

    // A command says why it takes longer, and waits.
    let line = "dns provider set home --plugin powerdns --setting url=http://pdns.test --credential-env api-key=KEY";
    let mut command = Command::new(binary());
    command
        .args(line.split(' '))
        .env_clear()
        .envs([("PORTOLAN_SERVER", client.address()), ("KEY", "a-key-for-tests")]);
    let mut command = command.stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut said = BufReader::new(command.stderr.take().unwrap()).lines();
    let notice = said.next_line().await.unwrap().unwrap();
    assert!(notice.contains(reason), "{notice}");

    kill(compiler, Signal::SIGCONT).unwrap();
    let ready = in_state(&client, "heavy.wasm", "ready").await;
    assert!(command.wait().await.unwrap().success(), "{:?}", said.next_line().await);
    assert_eq!(ready["digest"], heavy["digest"]);
    assert!(ready["compiling_ms"].is_null(), "{ready}");
}

#[tokio::test]
async fn a_component_that_takes_too_much_to_compile_ends_its_compiler_alone() {
    let home = TempDir::new().unwrap();
    let directory = plugin_directory(home.path());
    let mut member = member(home.path(), &directory);
    member.start_ready().await;
    let client = member.client();
    let file = directory.join("heavy.wasm");

    // What the system sends at the end of the processor time.
    fs::write(&file, heavy()).unwrap();
    let compiler_process = suspended_compiler(&member).await;
    kill(compiler_process, Signal::SIGXCPU).unwrap();
    kill(compiler_process, Signal::SIGCONT).unwrap();
    let failed = in_state(&client, "heavy.wasm", "failed").await;
    let error = failed["error"].as_str().unwrap();
    assert!(error.contains("600 s of processor time"), "{error}");

    // The file is tried again when it changes, and no longer when it is gone.
    fs::write(&file, heavy()).unwrap();
    suspended_compiler(&member).await;
    fs::remove_file(&file).unwrap();
    eventually("the compiler ends", async || {
        compiler(&member).map_or(Ok(()), |process| Err(format!("{process} runs")))
    })
    .await;
    assert!(plugins(&client).await.unwrap().is_empty());
    client.write("the member", "serves").await.unwrap();
}

#[tokio::test]
async fn plugins_that_were_compiled_ahead_are_there_at_once() {
    let home = TempDir::new().unwrap();
    let directory = plugin_directory(home.path());
    let built = built_plugins().join("powerdns.wasm");
    fs::copy(built, directory.join("powerdns.wasm")).unwrap();
    let broken = directory.join("broken.wasm");
    fs::write(&broken, "no component").unwrap();
    let compile = || {
        let output = compile_plugins(&directory, &cache(home.path()));
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (output.status.code(), text(output.stdout), text(output.stderr))
    };

    // A broken plugin keeps no other from being compiled.
    let (code, printed, said) = compile();
    assert_eq!(code, Some(1), "{said}");
    let lines: Vec<&str> = printed.lines().collect();
    let reason = "broken.wasm: not a WebAssembly component";
    assert!(lines[0].contains(reason), "{printed}");
    assert!(lines[1].starts_with("powerdns ") && lines[1].ends_with(" s"), "{printed}");
    assert!(said.ends_with("1 of 2 plugins cannot be used\n"), "{said}");

    fs::remove_file(broken).unwrap();
    let (code, printed, said) = compile();
    assert_eq!(code, Some(0), "{said}");
    assert!(printed.ends_with(": cached\n"), "{printed}");

    let mut member = member(home.path(), &directory);
    member.start_ready().await;
    let found = plugins(&member.client()).await.unwrap();
    assert_eq!(found.len(), 1);
    assert_eq!(found[0]["state"], "ready", "{found:?}");
}

fn niceness(process: impl std::fmt::Display) -> Option<String> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    let mut fields = stat.rsplit(')').next()?.split_whitespace();
    fields.nth(16).map(str::to_owned)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plugin_in_use_is_compiled_at_the_usual_priority_and_a_leader_without_it_hands_over() {
    let home = TempDir::new().unwrap();
    let directory = plugin_directory(home.path());
    fs::write(directory.join("heavy.wasm"), heavy()).unwrap();
    assert!(compile_plugins(&directory, &cache(home.path())).status.success());
    let mut group = Cluster::start().await;
    let with_cache = |member: Daemon, cache: PathBuf| {
        member.variable("PORTOLAN_SANDBOX_CACHE_DIR", cache.to_str().unwrap())
    };
    for index in 0..3 {
        let compiled = |it: Daemon| with_cache(it.plugins(&directory), cache(home.path()));
        restart(&mut group, index, compiled).await;
        in_state(&group.client(index), "heavy.wasm", "ready").await;
    }
    let url = "http://127.0.0.1:1";
    let account = json!({
        "plugin": "powerdns", "hosts": [url], "settings": {"url": url}, "credentials": {"api-key": "a-key-of-a-test"},
    });
    bind(&group.client(0), "home", &account).await;
    group.all_caught_up().await;

    let slow = group.follower().await;
    restart(&mut group, slow, |it| with_cache(it, home.path().join("empty"))).await;
    let member = &group.members[slow];
    let urgent = eventually("it is compiled at the daemon's priority", async || {
        let compiler = compiler(member).ok_or("there is no such process")?;
        let is_usual = niceness(compiler) == niceness(member.running().id());
        // One that has just begun has not lowered its priority yet.
        tokio::time::sleep(std::time::Duration::from_millis(200)).await;
        let is_still = niceness(compiler) == niceness(member.running().id());
        (is_usual && is_still).then_some(compiler).ok_or("it has a lower one")
    });
    let compiler = urgent.await;
    kill(compiler, Signal::SIGSTOP).unwrap();

    let path = format!("/api/v1/members/{}/transfer", member.id());
    let reply = member.client().post(&path, &json!({})).await;
    assert!(reply.status < 300, "{}", reply.complaint());
    prints(member.running(), "does not run here; handing the leadership over").await;
    eventually("another member leads", async || {
        (group.leader().await != slow).then_some(()).ok_or("not yet")
    })
    .await;
    kill(compiler, Signal::SIGCONT).unwrap();
}
