//! The commands that read, write and move keys. The simulated `DUMP` returns the plain value, without serialising it.

use std::net::SocketAddr;
use std::time::Duration;

use super::{Request, Session};
use crate::simulated::data::{Entry, SlotKey, key_count, library_key, slot_key, user_keys};
use crate::simulated::resp::{Answer, Command, OK, Reply, command, number};
use crate::simulated::server::Server;
use crate::simulated::state::{Origin, ServerId, State};

/// The commands whose first argument is their key.
const KEYED: [&str; 12] = [
    "del",
    "unlink",
    "dump",
    "exists",
    "get",
    "getrange",
    "pttl",
    "restore",
    "restore-asking",
    "set",
    "strlen",
    "type",
];

/// The key that decides which node of a cluster takes a command.
pub(super) fn key_of<'a>(request: &Request<'a>) -> Option<&'a str> {
    match &*request.name {
        "migrate" => request.args.last().copied(),
        "memory" => request.args.get(1).copied(),
        name => request.args.first().copied().filter(|_| KEYED.contains(&name)),
    }
}

impl Server {
    pub(super) fn key_command(&mut self, request: &Request<'_>) -> Answer {
        let Some(key) = key_of(request).map(slot_key) else {
            return self.keyspace_command(request);
        };
        let value = self.process.keys.get(&key).cloned();
        let text = value.as_deref().unwrap_or_default();
        Ok(match (&*request.name, request.rest()) {
            ("get" | "dump", []) => value.map_or(Reply::Nil, Reply::text),
            ("exists", []) => Reply::count(value.is_some()),
            ("pttl", []) => Reply::Integer(if value.is_some() { -1 } else { -2 }),
            ("type", []) => Reply::Status(if value.is_some() { "string" } else { "none" }),
            ("strlen", []) => Reply::count(text.len()),
            ("getrange", [first, last]) => {
                let end = last.parse().map_or(text.len(), |it: usize| text.len().min(it + 1));
                Reply::text(text.get(number(first)?..end).unwrap_or_default())
            }
            ("memory", [_, ..]) => value.map_or(Reply::Nil, |it| Reply::count(it.len() + 50)),
            ("set", [_, _]) if request.has("xx") && value.is_none() => {
                self.process.counters.sets += 1;
                Reply::Nil
            }
            ("restore" | "restore-asking", [_, _]) if value.is_some() => {
                return Err("BUSYKEY Target key name already exists.".into());
            }
            ("set", [new, ..]) | ("restore" | "restore-asking", [_, new, ..]) => {
                self.originate(Entry::Set(key, (*new).into()));
                return OK;
            }
            ("del" | "unlink", []) => {
                if value.is_some() {
                    self.originate(Entry::Delete(key));
                }
                Reply::count(value.is_some())
            }
            _ => return Err("ERR syntax error".into()),
        })
    }

    /// `FUNCTION`, for one library named `portolan`.
    pub(super) fn function(&mut self, request: &Request<'_>) -> Answer {
        match (&*request.sub, request.rest()) {
            ("list", _) => {
                let listed =
                    |code| Reply::texts(["library_name", "portolan", "library_code", code]);
                let code = self.process.keys.get(&library_key());
                return Ok(Reply::List(Vec::from_iter(code.map(|it| listed(it)))));
            }
            ("load", [.., code]) => self.originate(Entry::Set(library_key(), (*code).into())),
            ("delete", [_]) => self.originate(Entry::Delete(library_key())),
            _ => return request.unknown_subcommand(),
        }
        OK
    }

    fn keyspace_command(&mut self, request: &Request<'_>) -> Answer {
        if request.name == "flushdb" {
            self.originate(Entry::Flush);
            return OK;
        }
        let keys = &self.process.keys;
        match (&*request.name, &request.args[..]) {
            ("dbsize", []) => Ok(Reply::count(key_count(keys))),
            ("scan", [cursor, options @ ..]) => {
                let count =
                    options.as_chunks().0.iter().find(|[it, _]| it.eq_ignore_ascii_case("count"));
                let count = count.map_or(Ok(10), |[_, count]| number(count))?;
                let first: usize = number(cursor)?;
                let next = if first + count < key_count(keys) { first + count } else { 0 };
                let found = user_keys(keys).skip(first).take(count).map(|((_, key), _)| key);
                Ok(Reply::List(vec![Reply::text(next), Reply::texts(found)]))
            }
            _ => request.unknown(),
        }
    }
}

impl State {
    /// Simulates `MIGRATE host port "" db timeout [AUTH password] [REPLACE] KEYS key...`. The source serves no client
    /// while it waits for the target. A stalled target still stores the keys later, after the source has timed out.
    pub(super) fn migrate(&mut self, at: usize, request: &Request<'_>) -> Answer {
        let [host, port, _, _, timeout_ms, options @ ..] = &request.args[..] else {
            return Err("ERR syntax error".into());
        };
        let after = |name: &'static str| options.iter().skip_while(move |it| **it != name).skip(1);
        let restore = |key: &&str| {
            let key = slot_key(key);
            let value = self.servers[at].process.keys.get(&key)?;
            let mut restore = command(&["RESTORE-ASKING", &key.1, "0", value]);
            restore.extend(request.has("replace").then(|| "REPLACE".to_owned()));
            Some((key, restore))
        };
        let restores: Vec<(SlotKey, Command)> = after("KEYS").filter_map(restore).collect();
        if restores.is_empty() {
            return Ok(Reply::Status("NOKEY"));
        }
        let login = after("AUTH").next().map(|password| command(&["AUTH", password]));
        let socket = SocketAddr::new(number(host)?, number(port)?);
        let origin = Origin::Machine(ServerId(at));
        let target = self.reached(origin, socket.ip());
        if target.is_some_and(|target| !self.listens(target, socket)) {
            return Err("IOERR error or timeout connecting to the client".into());
        }
        let is_prompt =
            |it: &usize| self.answers(at, *it) && !self.servers[*it].is_paused(self.now);
        if let Some(target) = target.filter(is_prompt) {
            return self.restore_at(target, at, login, restores);
        }
        if let Some(target) = target {
            let id = self.open(origin, target);
            for command in login.into_iter().chain(restores.into_iter().map(|it| it.1)) {
                self.send(target, id, command);
            }
            self.abandon(target, id);
        }
        let timeout = Duration::from_millis(number(timeout_ms)?);
        self.servers[at].process.busy_until = Some(self.now + timeout);
        Err("IOERR error or timeout reading to target instance".into())
    }

    fn restore_at(
        &mut self,
        target: usize,
        source: usize,
        login: Option<Command>,
        restores: Vec<(SlotKey, Command)>,
    ) -> Answer {
        let (mut session, mut answer) = (Session::default(), OK);
        if let Some(login) = login {
            self.execute(target, &mut session, login);
        }
        for (key, restore) in restores {
            match self.execute(target, &mut session, restore) {
                Reply::Error(error) => {
                    answer =
                        answer.and(Err(format!("ERR Target instance replied with error: {error}")));
                }
                _ => self.servers[source].originate(Entry::Delete(key)),
            }
        }
        self.flush_to_replicas(target);
        answer
    }
}
