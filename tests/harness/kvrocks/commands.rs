//! One command on one connection.

use std::time::Duration;

use tokio::time::Instant;

use super::{
    clusterx::Waiting,
    process::{Pause, Process},
    resp::Resp,
    world::World,
};

/// Switching it off deletes `nodes.conf`.
const PERSIST: &str = "persist-cluster-nodes-enabled";

/// What a connection remembers.
#[derive(Debug, Default)]
pub(super) struct Session {
    authenticated: bool,
    pub(super) readonly: bool,
    /// Set while a synchronous migration of this connection runs.
    pub(super) migration: Option<Waiting>,
}

/// How a command goes on.
pub(super) enum Step {
    Answer(Resp),
    /// Execute it again soon.
    Wait,
    /// The connection ends without an answer.
    Close,
}

/// An answer, or the whole sentence of an error.
pub(super) type Reply = Result<Resp, String>;

pub(super) fn err(sentence: &str) -> Reply {
    Err(format!("ERR {sentence}"))
}

impl From<Reply> for Step {
    fn from(reply: Reply) -> Self {
        Self::Answer(reply.unwrap_or_else(Resp::Error))
    }
}

impl From<Resp> for Step {
    fn from(answer: Resp) -> Self {
        Self::Answer(answer)
    }
}

impl World {
    /// Executes a command for a connection that the node accepted in its start number `generation`.
    pub(super) fn execute(
        &mut self,
        port: u16,
        generation: u64,
        session: &mut Session,
        command: &[Vec<u8>],
    ) -> Step {
        let Some(process) = self.nodes.get_mut(&port) else {
            return Step::Close;
        };
        if !process.running || process.generation != generation || process.faults.refusing {
            return Step::Close;
        }
        let texts: Vec<String> =
            command.iter().map(|part| String::from_utf8_lossy(part).into_owned()).collect();
        let Some((name, arguments)) = texts.split_first() else {
            return err("Protocol error: an empty command").into();
        };
        let name = name.to_ascii_lowercase();
        if let Err(refusal) = process.admit(session, &name) {
            return Err(refusal).into();
        }
        if process.is_paused(&name) {
            return Step::Wait;
        }
        match name.as_str() {
            "info" => self.info(port, arguments).into(),
            "role" => self.role(port).into(),
            _ => process.execute(session, &name, arguments, &command[1..]),
        }
    }
}

impl Process {
    /// Refuses what a node refuses whatever the command says.
    fn admit(&self, session: &Session, name: &str) -> Result<(), String> {
        let password = !self.memory.requirepass.is_empty();
        if password && !session.authenticated && !["auth", "hello"].contains(&name) {
            return Err("NOAUTH Authentication required.".to_owned());
        }
        let while_loading = ["auth", "hello", "info", "role"].contains(&name);
        if self.faults.loading && !while_loading {
            return Err("LOADING kvrocks is restoring the db from backup".to_owned());
        }
        Ok(())
    }

    /// Does CLIENT PAUSE hold this command back? Guess: it holds data commands only, so that a controller
    /// can always look and unpause.
    fn is_paused(&self, name: &str) -> bool {
        let pause = self.memory.pause;
        let pause = pause.filter(|pause| Instant::now() < pause.until);
        pause.is_some_and(|pause| {
            ["set", "del", "flushall", "flushdb"].contains(&name)
                || (["get", "exists"].contains(&name) && !pause.writes_only)
        })
    }

    fn execute(
        &mut self,
        session: &mut Session,
        name: &str,
        texts: &[String],
        raw: &[Vec<u8>],
    ) -> Step {
        let reply = match name {
            "ping" => Ok(match texts.first() {
                Some(text) => Resp::bulk(text),
                None => Resp::Simple("PONG".to_owned()),
            }),
            "echo" if raw.len() == 1 => Ok(Resp::Bulk(raw[0].clone())),
            "auth" => self.auth(session, texts),
            "client" => self.client(texts),
            "config" => self.config(texts),
            "select" => Ok(Resp::ok()),
            "command" => Ok(Resp::Array(Vec::new())),
            "readonly" | "readwrite" => {
                session.readonly = name == "readonly";
                Ok(Resp::ok())
            }
            "get" => self.get(session, raw),
            "set" => self.set(session, raw),
            "del" => self.del(session, raw),
            "exists" => self.exists(session, raw),
            "dbsize" => self.dbsize(),
            "randomkey" => self.random_key(),
            "scan" => self.scan(texts),
            "flushall" | "flushdb" => self.flush(),
            "slaveof" => err("can't change to slave in cluster mode"),
            "cluster" => return self.cluster(texts),
            "clusterx" => return self.clusterx(session, texts),
            // HELLO too, as an old server answers it: clients fall back to RESP2. And POLLUPDATES and
            // APPLYBATCH, which a real node has: stories about its log run on the real server.
            _ => err(&format!("unknown command `{name}`, with args beginning with: ")),
        };
        reply.into()
    }

    fn auth(&self, session: &mut Session, arguments: &[String]) -> Reply {
        let [password] = arguments else {
            return err("wrong number of arguments");
        };
        if self.memory.requirepass.is_empty() {
            return err("Client sent AUTH, but no password is set");
        }
        if *password != self.memory.requirepass {
            return err("Invalid password");
        }
        session.authenticated = true;
        Ok(Resp::ok())
    }

    fn client(&mut self, arguments: &[String]) -> Reply {
        let arguments: Vec<String> = arguments.iter().map(|a| a.to_ascii_lowercase()).collect();
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        let can_pause = self.options.version.can_pause();
        match arguments.as_slice() {
            ["setname", _] => {}
            ["unpause"] if can_pause => self.memory.pause = None,
            ["pause", milliseconds, mode @ ..] if can_pause => {
                let Ok(milliseconds) = milliseconds.parse() else {
                    return err("timeout is not an integer or out of range");
                };
                self.memory.pause = Some(Pause {
                    until: Instant::now() + Duration::from_millis(milliseconds),
                    writes_only: mode == ["write"],
                });
            }
            // Guess: the same where there is PAUSE.
            _ => return err("Syntax error, try CLIENT LIST|INFO|KILL ip:port|GETNAME|SETNAME"),
        }
        Ok(Resp::ok())
    }

    /// As with the real one, what CONFIG SET changes is gone after a restart.
    fn config(&mut self, arguments: &[String]) -> Reply {
        let Some((action, arguments)) = arguments.split_first() else {
            return err("wrong number of arguments");
        };
        let Some((name, values)) = arguments.split_first() else {
            return err("wrong number of arguments");
        };
        let switch = |is_on: bool| {
            let value = if is_on { "yes" } else { "no" };
            Ok(Resp::Array(vec![Resp::bulk(name), Resp::bulk(value)]))
        };
        let action = action.to_ascii_lowercase();
        match (action.as_str(), name.to_ascii_lowercase().as_str(), values) {
            ("get", "use-rsid-psync", []) => return switch(self.options.rsid_psync),
            ("get", PERSIST, []) => return switch(self.memory.persist),
            ("set", PERSIST, [value]) => {
                self.memory.persist = value == "yes";
                self.persist_topology();
                return Ok(Resp::ok());
            }
            _ => {}
        }
        let memory = &mut self.memory;
        let setting = match name.to_ascii_lowercase().as_str() {
            "requirepass" => Some(&mut memory.requirepass),
            "masterauth" => Some(&mut memory.masterauth),
            _ => None,
        };
        match (action.as_str(), setting, values) {
            ("get", Some(value), []) => {
                Ok(Resp::Array(vec![Resp::bulk(name), Resp::bulk(value.clone())]))
            }
            ("get", None, []) => Ok(Resp::Array(Vec::new())),
            ("set", Some(setting), [value]) => {
                setting.clone_from(value);
                Ok(Resp::ok())
            }
            ("set", None, [_]) => {
                err(&format!("CONFIG SET '{name}' error: Unsupported CONFIG parameter: {name}"))
            }
            _ => err("CONFIG subcommand must be one of GET, SET, REWRITE"),
        }
    }
}
