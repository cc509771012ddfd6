//! Checks whether a simulated server accepts a command, and executes it. The error texts that the engines read were
//! recorded from real servers.

mod admin;
mod info;
mod keys;

use tokio::time::Instant;

use super::resp::{Answer, Command, OK, Reply};
use super::server::Server;
use super::state::{ReceivedChange, ServerId, State};

const WRITES: [&str; 7] =
    ["set", "del", "unlink", "flushdb", "restore", "restore-asking", "migrate"];
/// The commands, other than writes to keys, that change a server or its clients. Each lists its subcommands that do so;
/// an empty list means all.
const CHANGES: [(&str, &[&str]); 9] = [
    ("slaveof", &[]),
    ("replicaof", &[]),
    ("publish", &[]),
    ("eval", &[]),
    ("config", &["set", "rewrite"]),
    ("client", &["pause", "unpause", "kill"]),
    ("function", &["load", "restore", "flush", "delete"]),
    ("sentinel", &["failover"]),
    (
        "cluster",
        &[
            "addslotsrange",
            "delslotsrange",
            "cancelslotmigrations",
            "failover",
            "forget",
            "meet",
            "migrateslots",
            "replicate",
            "reset",
            "set-config-epoch",
            "setslot",
        ],
    ),
];
/// The commands that a server accepts while it loads its data. Valkey also accepts the read-only `CLUSTER` commands
/// then.
const WHILE_LOADING: [&str; 14] = [
    "acl",
    "auth",
    "client",
    "command",
    "config",
    "discard",
    "exec",
    "info",
    "multi",
    "psubscribe",
    "publish",
    "pubsub",
    "select",
    "subscribe",
];

/// What a server remembers about a connection.
#[derive(Debug, Default)]
pub(super) struct Session {
    id: u64,
    is_portolan: bool,
    is_logged_in: bool,
    /// Whether the connection's last command was `ASKING`.
    is_asking: bool,
    /// Whether the client has sent `READONLY`. A simulated replica then answers for any slot. This behaviour is
    /// assumed, and was not checked against a real server.
    reads_replica: bool,
    name: String,
    /// The commands since `MULTI`.
    queued: Option<Vec<Command>>,
    pub(super) channels: Vec<String>,
    pub(super) patterns: Vec<String>,
}

impl Session {
    pub(super) fn new(id: u64, is_portolan: bool) -> Self {
        Self { id, is_portolan, ..Self::default() }
    }

    /// A logged-in session that belongs to no connection.
    pub(super) fn logged_in() -> Self {
        Self { is_logged_in: true, ..Self::default() }
    }
}

/// A command with its name and its first argument in lower case.
pub(super) struct Request<'a> {
    pub(super) name: String,
    pub(super) sub: String,
    /// All arguments, as they were sent.
    pub(super) args: Vec<&'a str>,
}

impl<'a> Request<'a> {
    fn new(command: &'a Command) -> Self {
        let lower = |at: usize| command.get(at).map_or(String::new(), |it| it.to_ascii_lowercase());
        let args = command.iter().skip(1).map(String::as_str).collect();
        Self { name: lower(0), sub: lower(1), args }
    }

    /// The arguments after the subcommand.
    pub(super) fn rest(&self) -> &[&'a str] {
        self.args.get(1..).unwrap_or_default()
    }

    pub(super) fn has(&self, option: &str) -> bool {
        self.args.iter().any(|it| it.eq_ignore_ascii_case(option))
    }

    fn is_write(&self) -> bool {
        WRITES.contains(&&*self.name) || self.name == "function" && self.sub != "list"
    }

    fn is_change(&self) -> bool {
        let subs = CHANGES.iter().find(|(name, _)| *name == self.name);
        self.is_write() || subs.is_some_and(|(_, it)| it.is_empty() || it.contains(&&*self.sub))
    }

    pub(super) fn unknown(&self) -> Answer {
        Err(format!("ERR unknown command '{}', with args beginning with: ", self.name))
    }

    pub(super) fn unknown_subcommand(&self) -> Answer {
        let name = self.name.to_uppercase();
        Err(format!("ERR unknown subcommand '{}'. Try {name} HELP.", self.sub))
    }
}

impl Server {
    /// Whether `CLIENT PAUSE` delays this command. A write that the server would refuse is not delayed.
    pub(super) fn postpones(&self, session: &Session, command: &Command, now: Instant) -> bool {
        if !self.is_paused(now) {
            return false;
        }
        let may_replicate =
            |it: &Request<'_>| it.is_write() || ["publish", "eval"].contains(&&*it.name);
        let request = Request::new(command);
        let mut queued = session.queued.iter().flatten().filter(|_| request.name == "exec");
        (may_replicate(&request) || queued.any(|it| may_replicate(&Request::new(it))))
            && self.check(session, &request, now).is_ok()
    }

    fn check(&self, session: &Session, request: &Request<'_>, now: Instant) -> Result<(), String> {
        let (name, settings) = (&*request.name, &self.process.settings);
        if !session.is_logged_in && name != "auth" && !settings.text("requirepass").is_empty() {
            return Err("NOAUTH Authentication required.".into());
        }
        if self.setup.is_clustered
            && (!session.reads_replica || self.is_master() || request.is_write())
            && let Some(key) = keys::key_of(request)
        {
            self.check_slot(key, name == "migrate", session.is_asking || name == "restore-asking")?;
        }
        if request.is_write() {
            if !self.is_master() {
                return Err("READONLY You can't write against a read only replica.".into());
            }
            if self
                .good_replicas(now)
                .is_some_and(|it| it < settings.number("min-replicas-to-write"))
            {
                return Err("NOREPLICAS Not enough good replicas to write.".into());
            }
        }
        let describes =
            || name == "cluster" && self.setup.release.is_valkey() && !request.is_change();
        if self.is_loading(now) && !WHILE_LOADING.contains(&name) && !describes() {
            return Err("LOADING Redis is loading the dataset in memory".into());
        }
        Ok(())
    }

    fn log_in(&self, session: &mut Session, args: &[&str]) -> Answer {
        match (self.process.settings.text("requirepass"), args) {
            ("", [_]) => Err("ERR AUTH <password> called without any password configured for the default user. Are you \
                              sure your configuration is correct?"
                .into()),
            (own, [given] | ["default", given]) if own.is_empty() || own == *given => {
                session.is_logged_in = true;
                OK
            }
            _ => Err("WRONGPASS invalid username-password pair or user is disabled.".into()),
        }
    }
}

impl State {
    pub(super) fn execute(&mut self, at: usize, session: &mut Session, command: Command) -> Reply {
        let request = Request::new(&command);
        let checked = self.servers[at].check(session, &request, self.now);
        session.is_asking = request.name == "asking";
        if let Err(error) = checked {
            return Reply::Error(error);
        }
        if let Some(queued) = &mut session.queued
            && !["exec", "discard"].contains(&&*request.name)
        {
            queued.push(command);
            return Reply::Status("QUEUED");
        }
        if session.is_portolan && request.is_change() {
            let command = command.join(" ").replace('\n', " ");
            self.note(at, format_args!("<- {command}"));
            self.changes.push(ReceivedChange { at: self.now, server: ServerId(at), command });
        }
        self.dispatch(at, session, &request).unwrap_or_else(Reply::Error)
    }

    fn dispatch(&mut self, at: usize, session: &mut Session, request: &Request<'_>) -> Answer {
        let (now, server) = (self.now, &mut self.servers[at]);
        match &*request.name {
            "auth" => server.log_in(session, &request.args),
            "ping" => Ok(Reply::Status("PONG")),
            "info" => Ok(Reply::Text(self.info(at, &request.sub))),
            "client" => server.client(session, request, now),
            "sentinel" if server.sentinel.is_some() => self.sentinel_command(at, request),
            _ if server.sentinel.is_some() => request.unknown(),
            "select" | "asking" => OK,
            "readonly" => {
                session.reads_replica = true;
                OK
            }
            "multi" | "discard" => {
                session.queued = (request.name == "multi").then(Vec::new);
                OK
            }
            "exec" => {
                let queued = session.queued.take().ok_or("ERR EXEC without MULTI")?;
                Ok(Reply::List(
                    queued.into_iter().map(|it| self.execute(at, session, it)).collect(),
                ))
            }
            "config" => server.config(request),
            "slaveof" | "replicaof" => self.replica_of(at, request),
            "subscribe" | "psubscribe" | "publish" | "pubsub" => server.pubsub(session, request),
            "function" => server.function(request),
            "save" => {
                server.save_snapshot(now);
                OK
            }
            "acl" | "command" | "module" => admin::catalogue(request, &WRITES),
            "cluster" if server.setup.is_clustered => self.cluster_command(at, request),
            "cluster" => Err("ERR This instance has cluster support disabled".into()),
            "migrate" => self.migrate(at, request),
            _ => server.key_command(request),
        }
    }
}
