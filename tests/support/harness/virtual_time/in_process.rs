//! A daemon in the test's process, with the controls of a [`Process`](crate::Process).

use std::fmt;
use std::fs::{self, File};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::process::{Command, ExitStatus};
use std::sync::Arc;
use std::thread;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tracing::Dispatch;

use super::World;
use super::host::Host;
use crate::directory::files;
use crate::process::{open_log, show_end_of_log};

/// The status of a process that a panic has ended.
const PANICKED: i32 = 101;

/// Makes the program of a command line and its variables. The program writes to the file, and the token is its SIGTERM.
///
/// The test supplies it, so that the other users of this harness need not link the daemon.
pub type Launch = fn(&Command, File, CancellationToken) -> Program;

/// What a process would run.
pub struct Program {
    /// Where its tasks log.
    pub log: Dispatch,
    /// Returns its exit code.
    pub main: BoxFuture<'static, i32>,
}

/// What the world advances.
pub(crate) struct Running {
    /// Where it listens.
    pub(super) address: String,
    data: PathBuf,
    state: Mutex<State>,
}

struct State {
    /// None once it has ended.
    host: Option<Host>,
    main: JoinHandle<i32>,
    is_paused: bool,
    status: Option<ExitStatus>,
}

impl Running {
    pub(super) fn tick(&self) {
        let state = &mut *self.state.lock();
        match &mut state.host {
            None => {}
            Some(host) if state.is_paused => host.stand_still(),
            Some(host) => {
                if let Some(code) = host.tick(Pin::new(&mut state.main)) {
                    state.status = Some(ExitStatus::from_raw(code.unwrap_or(PANICKED) << 8));
                    self.end(state);
                }
            }
        }
    }

    /// Drops all tasks where they stand, which closes their sockets.
    fn end(&self, state: &mut State) {
        if let Some(host) = state.host.take() {
            drop(host);
            release_locks(&self.data);
        }
    }
}

/// Replaces each file with a copy. The locks of a process end with it, but here threads and cycles of references can
/// outlive the tasks, with their open files.
fn release_locks(data: &Path) {
    for file in files(data) {
        let copy = file.with_added_extension("copy");
        fs::copy(&file, &copy).expect("copy a file of a member");
        fs::rename(&copy, &file).expect("replace a file of a member");
    }
}

/// Dropping it kills the daemon. Where the test is failing, the end of its log is printed.
pub(crate) struct VirtualProcess {
    name: String,
    log: PathBuf,
    running: Arc<Running>,
    stop: CancellationToken,
    world: Arc<World>,
}

impl VirtualProcess {
    /// Starts the daemon that listens at `address` and keeps its files in `data`.
    pub(crate) fn start(
        name: &str,
        command: &Command,
        log: &Path,
        address: String,
        data: &Path,
    ) -> Self {
        let world = World::current().expect("a story on virtual time");
        let stop = CancellationToken::new();
        let program = (world.launch)(command, open_log(log), stop.clone());
        let host = Host::new(&world.clock, program.log);
        let state = State {
            main: host.runtime().spawn(program.main),
            host: Some(host),
            is_paused: false,
            status: None,
        };
        let running =
            Arc::new(Running { address, data: data.to_owned(), state: Mutex::new(state) });
        world.daemons.lock().push(Arc::downgrade(&running));
        Self { name: name.to_owned(), log: log.to_owned(), running, stop, world }
    }

    pub(crate) fn ended(&self) -> Option<ExitStatus> {
        self.running.state.lock().status
    }

    pub(crate) fn sigterm(&self) {
        self.stop.cancel();
    }

    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.running.state.lock().is_paused = is_paused;
    }
}

impl Drop for VirtualProcess {
    fn drop(&mut self) {
        let kill = || self.running.end(&mut self.running.state.lock());
        let killed = thread::scope(|scope| self.world.beside(scope, kill).join());
        match thread::panicking() {
            true => show_end_of_log(&self.name, &self.log),
            false => killed.expect("end a daemon"),
        }
    }
}

impl fmt::Debug for VirtualProcess {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.name)
    }
}
