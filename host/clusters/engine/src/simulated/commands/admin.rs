//! The commands about a server's clients, settings and role.

use std::time::Duration;

use tokio::time::Instant;

use super::{Request, Session};
use crate::simulated::data::Entry;
use crate::simulated::resp::{Answer, OK, Reply, number};
use crate::simulated::server::Server;
use crate::simulated::setup::ConfigFile;
use crate::simulated::state::State;

impl Server {
    pub(super) fn client(
        &mut self,
        session: &mut Session,
        request: &Request<'_>,
        now: Instant,
    ) -> Answer {
        match (&*request.sub, request.rest()) {
            ("setname", [name]) => session.name = (*name).to_owned(),
            ("id", []) => return Ok(Reply::count(session.id)),
            ("list", filter) => return Ok(Reply::Text(self.client_list(session, filter, now))),
            ("kill", [by, which, ..]) => return self.kill_clients(session, by, which),
            ("pause", [ms, ..]) => {
                // As on real servers, a shorter pause does not end a longer one.
                let until = Some(now + Duration::from_millis(number(ms)?));
                self.process.paused_until = self.process.paused_until.max(until);
            }
            ("unpause", []) => (self.process.paused_until, self.is_due) = (None, true),
            _ => return request.unknown_subcommand(),
        }
        OK
    }

    fn client_list(&self, own: &Session, filter: &[&str], now: Instant) -> String {
        let ids = filter.split_first().filter(|(by, _)| by.eq_ignore_ascii_case("id"));
        let open = self.connections.iter().filter(|(_, it)| it.is_accepted && !it.is_closed);
        let listed = open.filter(|(id, _)| ids.is_none_or(|it| it.1.contains(&&*id.to_string())));
        let lines = listed.map(|(id, connection)| {
            let session = if *id == own.id { own } else { &connection.session };
            let is_blocked =
                connection.received.front().is_some_and(|it| self.postpones(session, it, now));
            let flags = if is_blocked { "b" } else { "N" };
            format!("id={id} addr=10.1.0.1:{id} name={} flags={flags} db=0\n", session.name)
        });
        lines.collect()
    }

    fn kill_clients(&mut self, own: &Session, by: &str, which: &str) -> Answer {
        let (by, which) = (by.to_ascii_lowercase(), which.to_ascii_lowercase());
        if by == "type" && ["slave", "replica"].contains(&&*which) {
            return Ok(Reply::count(self.process.followers.drain(..).count()));
        }
        let mut count = 0;
        for (id, connection) in &mut self.connections {
            let session = &connection.session;
            let is_subscribed = !session.channels.is_empty() || !session.patterns.is_empty();
            let is_meant = match (&*by, &*which) {
                ("id", _) => number::<u64>(&which)? == *id,
                ("type", "normal") => !is_subscribed,
                ("type", "pubsub") => is_subscribed,
                _ => return Err("ERR syntax error".into()),
            };
            if is_meant && *id != own.id && connection.is_accepted && !connection.is_closed {
                connection.close();
                count += 1;
            }
        }
        Ok(Reply::Integer(count))
    }

    pub(super) fn config(&mut self, request: &Request<'_>) -> Answer {
        let settings = &mut self.process.settings.0;
        match (&*request.sub, request.rest()) {
            ("get", names) => {
                let matches = |name: &str, pattern: &str| {
                    pattern
                        .strip_suffix('*')
                        .map_or(name == pattern, |prefix| name.starts_with(prefix))
                };
                let asked =
                    settings.iter().filter(|it| names.iter().any(|pattern| matches(it.0, pattern)));
                Ok(Reply::texts(asked.flat_map(|(name, value)| [*name, value])))
            }
            ("set", pairs) => {
                for [name, value] in pairs.as_chunks().0 {
                    *settings.get_mut(*name).ok_or_else(|| {
                        format!(
                            "ERR Unknown option or number of arguments for CONFIG SET - '{name}'"
                        )
                    })? = (*value).to_owned();
                    // A change of `cluster-replica-no-failover` is broadcast to the other nodes at once.
                    self.table.has_news |= *name == "cluster-replica-no-failover";
                }
                OK
            }
            ("rewrite", []) if self.setup.file == ConfigFile::Absent => {
                Err("ERR The server is running without a config file".into())
            }
            ("rewrite", []) => {
                self.disk.settings = self.process.settings.clone();
                self.disk.replica_of = self.process.upstream.as_ref().map(|it| it.host.clone());
                OK
            }
            _ => request.unknown_subcommand(),
        }
    }

    pub(super) fn pubsub(&mut self, session: &mut Session, request: &Request<'_>) -> Answer {
        match (&*request.name, &request.args[..]) {
            (kind @ ("subscribe" | "psubscribe"), [name]) => {
                let Session { channels, patterns, .. } = session;
                let count = Reply::count(channels.len() + patterns.len() + 1);
                if kind == "subscribe" { channels } else { patterns }.push((*name).to_owned());
                Ok(Reply::List(vec![Reply::text(kind), Reply::text(name), count]))
            }
            ("publish", [channel, text]) => {
                self.originate(Entry::Publish((*channel).into(), (*text).into()));
                Ok(Reply::count(self.subscriptions().filter(|it| it == channel).count()))
            }
            ("pubsub", [_, channel]) if request.sub == "numsub" => {
                let count = self.subscriptions().filter(|it| it == channel).count();
                Ok(Reply::List(vec![Reply::text(channel), Reply::count(count)]))
            }
            _ => request.unknown_subcommand(),
        }
    }

    /// The channel of each subscription, except for pattern subscriptions.
    pub(super) fn subscriptions(&self) -> impl Iterator<Item = &str> {
        let open = self.connections.values().filter(|it| !it.is_closed);
        open.flat_map(|it| &it.session.channels).map(String::as_str)
    }
}

impl State {
    /// Implements `REPLICAOF`. The port is only shown: every master is assumed to listen on the default port.
    pub(super) fn replica_of(&mut self, at: usize, request: &Request<'_>) -> Answer {
        let server = &mut self.servers[at];
        let followed = server.process.upstream.as_ref().map(|it| (&*it.host, it.port));
        match request.args[..] {
            _ if server.setup.is_clustered => {
                return Err("ERR REPLICAOF not allowed in cluster mode.".into());
            }
            [_, _] if request.sub == "no" => server.unset_master(),
            [host, port] if followed == Some((host, number(port)?)) => {
                return Ok(Reply::Status("OK Already connected to specified master"));
            }
            [host, port] => {
                let port = number(port)?;
                server.set_master(host.to_owned());
                server.process.upstream.iter_mut().for_each(|it| it.port = port);
            }
            _ => return Err("ERR wrong number of arguments for 'slaveof' command".into()),
        }
        OK
    }
}

/// Answers the commands that list ACL users, commands and modules. Every simulated server gives the same
/// fixed answers.
pub(super) fn catalogue(request: &Request<'_>, writes: &[&str]) -> Answer {
    match (&*request.name, &*request.sub) {
        ("acl", "list") => Ok(Reply::texts(["user default on ~* &* +@all"])),
        ("acl", "dryrun") => OK,
        ("acl", "cat") | ("command", "list") => Ok(Reply::texts(writes)),
        ("command", "info") => Ok(Reply::texts(request.rest())),
        ("module", "list") => Ok(Reply::List(vec![])),
        _ => request.unknown_subcommand(),
    }
}
