//! Runs a story and its daemons in one process, on a clock that the test advances.
//!
//! The story and each daemon have a runtime of their own with a paused clock. One thread takes them in turn: each works
//! until it has nothing left to do, and then a millisecond has passed for it. So waiting costs next to nothing, and a
//! busy machine makes nothing time out. A message takes one or two milliseconds.
//!
//! Daemons run their real code, sockets and files included. Loopback delivers while the sender sends, and the clock
//! [waits](portolan_types::ClockHold) for the threads of the log and the checkpoint. A [`Router`](crate::Router) delays
//! and loses packets on this clock, and a [`Switchboard`](crate::Switchboard) partitions the group.
//!
//! Other processes keep real time, so while the test has a child, virtual time is no faster than that. Plugins and the
//! Sentinel port have threads of their own, and stories that use them need real processes.

mod host;
mod in_process;

use std::cell::OnceCell;
use std::net::{TcpListener, TcpStream};
use std::panic::resume_unwind;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Weak};
use std::{env, thread};

use parking_lot::Mutex;
use portolan_types::VirtualClock;
use rustix::process::{WaitId, WaitIdOptions, waitid};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use self::host::{Host, TICK};
pub use self::in_process::{Launch, Program};
pub(crate) use self::in_process::{Running, VirtualProcess};

/// Unoptimised futures are large, and this thread polls those of whole daemons.
const STACK_BYTES: usize = 32 << 20;

thread_local! {
    static WORLD: OnceCell<Arc<World>> = const { OnceCell::new() };
}

/// A connection, and the address of the daemon that has made it.
pub(crate) type Call = (String, TcpStream);

/// The daemons of one story, and their clock.
struct World {
    clock: Arc<VirtualClock>,
    launch: Launch,
    daemons: Mutex<Vec<Weak<Running>>>,
    listeners: Mutex<Vec<(TcpListener, UnboundedSender<Call>)>>,
}

impl World {
    fn current() -> Option<Arc<Self>> {
        WORLD.with(|world| world.get().cloned())
    }

    /// Does some work on a new thread that belongs to this world. Only such a thread can run or drop a runtime while the
    /// story is being polled.
    fn beside<'scope, T: Send + 'scope>(
        self: &Arc<Self>,
        scope: &'scope thread::Scope<'scope, '_>,
        work: impl FnOnce() -> T + Send + 'scope,
    ) -> thread::ScopedJoinHandle<'scope, T> {
        let world = Arc::clone(self);
        let thread = thread::Builder::new().stack_size(STACK_BYTES);
        let started = thread.spawn_scoped(scope, move || {
            world.clock.install();
            WORLD.with(|current| current.get_or_init(|| world).clone());
            work()
        });
        started.expect("start a thread")
    }

    /// Lets a millisecond pass for all daemons.
    fn tick(&self) {
        self.clock.tick();
        let daemons = self.daemons.lock().clone();
        for daemon in daemons.iter().filter_map(Weak::upgrade) {
            daemon.tick();
            // Nobody else has run since the last look, so this daemon has made the new connections.
            for (listener, calls) in &*self.listeners.lock() {
                while let Ok((stream, _)) = listener.accept() {
                    let _ = calls.send((daemon.address.clone(), stream));
                }
            }
        }
    }
}

/// Runs a story to its end. Each [`Daemon`](crate::Daemon) that it starts is what `launch` returns.
pub fn run(launch: Launch, story: impl AsyncFnOnce() + Send) {
    let world = Arc::new(World {
        clock: VirtualClock::start(),
        launch,
        daemons: Mutex::default(),
        listeners: Mutex::default(),
    });
    let drive = || {
        let mut host = Host::new(&world.clock, tracing::Dispatch::none());
        let mut story = pin!(story());
        while host.tick(story.as_mut()).is_none() {
            world.tick();
            if has_children() {
                thread::sleep(TICK);
            }
        }
    };
    let ended = thread::scope(|scope| world.beside(scope, drive).join());
    ended.unwrap_or_else(|panic| resume_unwind(panic));
}

/// Does work that blocks the story, such as waiting for a program that asks a daemon. The daemons go on meanwhile, at
/// the speed of real time. On real time it only does the work.
pub fn blocking<T>(work: impl FnOnce() -> T) -> T {
    let Some(world) = World::current() else {
        return work();
    };
    thread::scope(|scope| {
        let (_working, done) = mpsc::channel::<()>();
        let daemons = Arc::clone(&world);
        world.beside(scope, move || {
            while done.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
                daemons.tick();
            }
        });
        work()
    })
}

/// Whether the caller is a story on virtual time.
pub fn is_on() -> bool {
    World::current().is_some()
}

/// Where members keep their files. On virtual time the disk is not the subject, so that is memory if there is enough.
pub(crate) fn temporary_directory() -> PathBuf {
    const MEMORY: &str = "/dev/shm";
    let has_room = rustix::fs::statvfs(MEMORY).is_ok_and(|it| it.f_bavail * it.f_frsize > 1 << 30);
    match is_on() && has_room {
        true => MEMORY.into(),
        false => env::temp_dir(),
    }
}

/// Accepts the connections that daemons make to a listener, and tells which daemon has made each.
pub(crate) fn calls_to(listener: TcpListener) -> UnboundedReceiver<Call> {
    let world = World::current().expect("a story on virtual time");
    let (calls, received) = unbounded_channel();
    listener.set_nonblocking(true).expect("unblock a listener");
    world.listeners.lock().push((listener, calls));
    received
}

fn has_children() -> bool {
    let look = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    waitid(WaitId::All, look).is_ok()
}
