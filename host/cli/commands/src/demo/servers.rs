//! Runs the demo's members, web servers and databases as child processes.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{self, Path, PathBuf};
use std::{env, mem};

use anyhow::Context as _;
use parking_lot::Mutex;
use tokio::process::{Child, Command};

use crate::demo::directory::Directory;
use crate::demo::layout::{EAST, LINES, Location, Port, Ports, WITNESS};
use crate::demo::process::{THIS_PROGRAM, kill_all, supervised};

/// How many log lines are shown for a server that has exited unexpectedly.
const LAST_LINES: usize = 5;

/// The Valkey or Redis program that is installed on this machine.
pub(crate) struct Database {
    pub(crate) name: &'static str,
    program: PathBuf,
}

impl Database {
    /// Looks for `valkey-server`, and then for `redis-server`, on `PATH`.
    pub(crate) fn find() -> Option<Self> {
        let folders = env::var_os("PATH")?;
        let is_program = |file: &PathBuf| {
            file.metadata().is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0)
        };
        let kinds = [("Valkey", "valkey-server"), ("Redis", "redis-server")];
        kinds.into_iter().find_map(|(name, file)| {
            let mut files = env::split_paths(&folders).map(|it| it.join(file));
            let program = path::absolute(files.find(is_program)?).ok()?;
            Some(Self { name, program })
        })
    }
}

/// All servers of the demo.
pub(crate) struct Servers {
    pub(crate) ports: Ports,
    pub(crate) database: Option<Database>,
    pub(crate) directory: Directory,
    /// The running processes, by location and kind of server. The kind also names the log file.
    running: Mutex<BTreeMap<(Location, &'static str), Child>>,
}

impl Servers {
    pub(crate) fn new(ports: Ports, database: Option<Database>, directory: Directory) -> Self {
        Self { ports, database, directory, running: Mutex::default() }
    }

    /// Starts the servers of a location that are not running, with their existing data. Returns whether it started any.
    pub(crate) fn start(&self, location: Location) -> anyhow::Result<bool> {
        let home = self.directory.path().join(location.name);
        if !home.exists() {
            self.configure(location, &home)
                .with_context(|| format!("cannot write to {}", home.display()))?;
        }
        let mut running = self.running.lock();
        let mut missing = self.commands(location);
        missing.retain(|(kind, _)| !running.contains_key(&(location, kind)));
        for (kind, command) in &mut missing {
            let log = File::options().create(true).append(true).open(self.log(location, kind))?;
            command.current_dir(&home).stdin(self.directory.hold()?);
            let child = command.stdout(log.try_clone()?).stderr(log).spawn();
            let child = child.with_context(|| format!("cannot start the {kind} of {location}"))?;
            running.insert((location, kind), child);
        }
        Ok(!missing.is_empty())
    }

    /// Sends SIGKILL to all servers of a location.
    pub(crate) async fn kill(&self, location: Location) {
        let children = self
            .running
            .lock()
            .extract_if(.., |(at, _), _| *at == location)
            .map(|(_, child)| child)
            .collect();
        kill_all(children).await;
    }

    pub(crate) fn is_running(&self, location: Location) -> bool {
        self.running.lock().keys().any(|(at, _)| *at == location)
    }

    /// Returns the location and the last log lines of a server that has exited unexpectedly. Each exit is returned
    /// once.
    pub(crate) fn take_ended(&self) -> Option<(Location, String)> {
        let mut running = self.running.lock();
        let ((location, kind), status) =
            running.iter_mut().find_map(|(key, child)| Some((*key, child.try_wait().ok()??)))?;
        running.remove(&(location, kind));
        let log = fs::read_to_string(self.log(location, kind)).unwrap_or_default();
        let lines = Vec::from_iter(log.lines());
        let last = lines[lines.len().saturating_sub(LAST_LINES)..].join("\n  ");
        let report = format!("the {kind} of {location} has ended ({status})\n  {last}");
        Some((location, report.trim_end().to_owned()))
    }

    /// Ends all servers, and removes their data.
    pub(crate) async fn remove(&self) -> anyhow::Result<()> {
        let running = mem::take(&mut *self.running.lock());
        kill_all(running.into_values().collect()).await;
        self.directory.remove().await
    }

    fn log(&self, location: Location, kind: &str) -> PathBuf {
        self.directory.path().join(format!("{location}/{}.log", kind.replace(' ', "-")))
    }

    fn commands(&self, location: Location) -> Vec<(&'static str, Command)> {
        let mut member = supervised(THIS_PROGRAM);
        member.args(["serve", "--config", "portolan.toml"]);
        if location != EAST {
            member.args(["--join", &self.ports.at(EAST, Port::Api).to_string()]);
        }
        let mut commands = vec![("member", member)];
        if location == WITNESS {
            return commands;
        }
        let mut web = supervised(THIS_PROGRAM);
        web.args(["demo", "--web-server", &self.ports.at(location, Port::Web).to_string()]);
        commands.push(("web server", web));
        if let Some(database) = &self.database {
            let mut server = supervised(&database.program);
            server.arg("./database.conf");
            commands.push(("database", server));
        }
        commands
    }

    /// Writes the configuration files of a location. Call it only once, because the database stores its role in its
    /// configuration file.
    fn configure(&self, location: Location, home: &Path) -> std::io::Result<()> {
        fs::create_dir(home)?;
        let lines = LINES.map(|it| format!("{} {}\n", it.code, it.subnet));
        fs::write(home.join("lines.txt"), lines.concat())?;
        let member = format!(
            include_str!("assets/portolan.toml.in"),
            id = location.member,
            api = self.ports.at(location, Port::Api),
            dns = self.ports.at(location, Port::Dns),
            sentinel = self.ports.at(location, Port::Sentinel),
        );
        fs::write(home.join("portolan.toml"), member)?;
        if location == WITNESS || self.database.is_none() {
            return Ok(());
        }
        let database = format!(
            include_str!("assets/database.conf.in"),
            ip = location.ip,
            port = self.ports.number(Port::Database),
        );
        fs::write(home.join("database.conf"), database)
    }
}
