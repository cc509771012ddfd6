//! A child process with its log in a file, ended when its owner goes.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rustix::process::{WaitId, WaitIdOptions, waitid};

use crate::wait::eventually_within;

/// How many lines of each process's log a failed test shows.
const SHOWN_LOG_LINES: usize = 60;

/// Gives this thread, and all that it starts from now on, the usual priority; `make test` runs tests below that. It is
/// for stories that mostly wait, but whose members give up on what takes a fraction of a second too long.
pub fn ahead_of_other_tests() {
    if let Err(error) = rustix::process::setpriority_process(None, 0) {
        println!("this test keeps its low priority: {error}");
    }
}

/// A running (or ended) child process.
///
/// It stays in the test's own process group, so that whatever ends the test ends it too. Dropping it
/// kills and reaps it; where the test is failing, the end of its log is printed first.
#[derive(Debug)]
pub struct Process {
    name: String,
    log: PathBuf,
    child: Child,
}

impl Process {
    /// Starts `command`, appending both its output streams to the file `log`.
    pub fn start(name: &str, command: Command, log: &Path) -> Self {
        Self::reading(Stdio::null(), name, command, log)
    }

    /// The same with this input. A pipe stays open and empty.
    pub(crate) fn reading(input: Stdio, name: &str, mut command: Command, log: &Path) -> Self {
        let out = open_log(log);
        let err = out.try_clone().expect("duplicate the log's handle");
        let program = command.get_program().to_string_lossy().into_owned();
        let child = command
            .stdin(input)
            .stdout(out)
            .stderr(err)
            .spawn()
            .unwrap_or_else(|error| panic!("cannot start {name} ({program}): {error}"));
        Self { name: name.to_owned(), log: log.to_owned(), child }
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Everything that it has written so far, over all of its starts.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    /// Whether it has ended, and how.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("ask for the child's state")
    }

    /// `kill -9`, and waits until it is gone.
    pub fn kill9(&mut self) {
        self.child.kill().expect("kill the child");
        self.child.wait().expect("reap the child");
    }

    /// The same, also for the children of its main thread. A fresh fork of a server still holds the server's port.
    pub(crate) fn kill9_with_forks(&mut self) {
        if self.ended().is_some() {
            return;
        }
        self.pause_now();
        let listed = fs::read_to_string(format!("/proc/{0}/task/{0}/children", self.id()));
        for fork in listed.expect("list the forks").split_whitespace() {
            // The suspended parent cannot reap a fork, so its id stays valid.
            kill(Pid::from_raw(fork.parse().expect("a pid")), Signal::SIGKILL)
                .expect("kill a fork");
            let status = format!("/proc/{fork}/status");
            while fs::read_to_string(&status).is_ok_and(|it| !it.contains("(zombie)")) {
                std::thread::sleep(Duration::from_millis(1));
            }
        }
        self.kill9();
    }

    /// Asks it to stop.
    pub fn sigterm(&self) {
        self.signal(Signal::SIGTERM);
    }

    /// Suspends it (SIGSTOP): it stops answering, and does not notice that time passes.
    pub fn pause(&self) {
        self.signal(Signal::SIGSTOP);
    }

    /// Suspends it, and waits for that. A process that has only got the signal may still pick up a request.
    pub(crate) fn pause_now(&self) {
        self.pause();
        let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        let child = WaitId::Pid(rustix::process::Pid::from_child(&self.child));
        rustix::io::retry_on_intr(|| waitid(child.clone(), options)).expect("wait for the stop");
    }

    /// Resumes it.
    pub fn resume(&self) {
        self.signal(Signal::SIGCONT);
    }

    fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(self.child.id().try_into().expect("a pid"));
        kill(pid, signal).unwrap_or_else(|error| panic!("{signal} to {}: {error}", self.name));
    }

    /// Waits for it to end by itself.
    pub async fn exit(&mut self, within: Duration) -> ExitStatus {
        let name = self.name.clone();
        eventually_within(within, &format!("{name} exits"), async || {
            self.ended().ok_or_else(|| "it still runs".to_owned())
        })
        .await
    }

    /// CPU seconds (user and system) that it has used.
    pub fn cpu_seconds(&self) -> f64 {
        cpu_seconds(self.id())
    }

    /// Resident memory in bytes.
    pub fn resident_bytes(&self) -> u64 {
        self.memory("status", "VmRSS:")
    }

    /// The part of its resident memory that no file backs.
    pub fn anonymous_bytes(&self) -> u64 {
        self.memory("status", "RssAnon:")
    }

    /// Resident memory, with its share of the pages that several processes have (PSS).
    pub fn proportional_bytes(&self) -> u64 {
        self.memory("smaps_rollup", "Pss:")
    }

    fn memory(&self, file: &str, label: &str) -> u64 {
        let status =
            fs::read_to_string(format!("/proc/{}/{file}", self.id())).expect("read status");
        let line =
            status.lines().find(|line| line.starts_with(label)).expect("a line with that label");
        let kib: u64 = line.split_whitespace().nth(1).expect("a size").parse().expect("a number");
        kib * 1024
    }
}

/// A command that runs another one, with the environment of that.
pub(crate) fn runs(mut run: Command, command: &Command) -> Command {
    run.arg(command.get_program()).args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => run.env(name, value),
            None => run.env_remove(name),
        };
    }
    run
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both fail only where the child has been reaped already.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            show_end_of_log(&self.name, &self.log);
        }
    }
}

/// Opens a log, to append to it.
pub(crate) fn open_log(log: &Path) -> File {
    let opened = File::options().create(true).append(true).open(log);
    opened.expect("open the log")
}

pub(crate) fn show_end_of_log(name: &str, log: &Path) {
    let log = fs::read(log).unwrap_or_default();
    let log = String::from_utf8_lossy(&log);
    let lines: Vec<&str> = log.lines().collect();
    let shown = &lines[lines.len().saturating_sub(SHOWN_LOG_LINES)..];
    eprintln!("--- the end of {name}'s log ---\n{}", shown.join("\n"));
}

/// CPU seconds (user and system) that a process has used.
pub fn cpu_seconds(process: u32) -> f64 {
    // Linux counts in ticks of 1/100 s for every architecture that we run on.
    const TICKS_PER_SECOND: f64 = 100.0;
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).expect("read stat");
    // The second field, the command's name, may contain spaces and ends with the last ')'.
    let (_, after_name) = stat.rsplit_once(')').expect("a stat line");
    let fields: Vec<&str> = after_name.split_whitespace().collect();
    let ticks = |field: usize| fields[field].parse::<f64>().expect("a tick count");
    (ticks(11) + ticks(12)) / TICKS_PER_SECOND
}
