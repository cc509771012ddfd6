//! The simulated `INFO` command, with the fields that the engines read. The replication fields were recorded from real
//! servers.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use crate::simulated::data::{HexId, key_count};
use crate::simulated::server::{Counters, PORT, Process, Server};
use crate::simulated::setup::{ConfigFile, Persistence, Release};
use crate::simulated::state::State;

/// Adds formatted lines to a text.
macro_rules! lines {
    ($text:expr, $($format:tt)*) => {{
        // Writing to a string cannot fail.
        let _ = write!($text, $($format)*);
        $text.push_str("\r\n");
    }};
}

impl State {
    /// Builds the reply to `INFO`. An empty `section` selects the default sections.
    pub(super) fn info(&self, at: usize, section: &str) -> String {
        let (server, mut text) = (&self.servers[at], String::with_capacity(1_024));
        let Process { counters, keys, .. } = &server.process;
        let has = |name| ["", "all", "everything", name].contains(&section);
        if has("server") {
            self.describe_server(server, &mut text);
        }
        if server.sentinel.is_some() {
            return text;
        }
        if has("clients") && server.setup.release.is_valkey() {
            // Like the real Redis 7.0, the simulated Redis does not show a `CLIENT PAUSE` in `INFO`.
            let paused = if server.is_paused(self.now) { "write" } else { "none" };
            lines!(text, "paused_actions:{paused}");
        }
        if has("memory") {
            lines!(text, "used_memory:1000000\r\nmaxmemory:0\r\nmaxmemory_policy:noeviction");
            lines!(text, "number_of_libraries:{}", keys.len() - key_count(keys));
        }
        if has("persistence") {
            self.describe_persistence(server, &mut text);
        }
        if has("stats") {
            lines!(text, "sync_full:{}", counters.full_copies);
            lines!(text, "sync_partial_ok:{}", counters.partial_copies);
            lines!(text, "pubsub_channels:{}", BTreeSet::from_iter(server.subscriptions()).len());
        }
        if has("replication") {
            self.describe_replication(server, &mut text);
        }
        if has("commandstats") && !section.is_empty() {
            lines!(text, "cmdstat_set:calls={},usec=1", counters.sets);
            lines!(text, "cmdstat_del:calls={},usec=1", counters.deletes);
            lines!(text, "cmdstat_flushdb:calls={},usec=1", counters.flushes);
        }
        if has("cluster") {
            lines!(text, "cluster_enabled:{}", u8::from(server.setup.is_clustered));
        }
        if has("keyspace") {
            lines!(text, "# Keyspace");
            if key_count(keys) > 0 {
                lines!(text, "db0:keys={},expires=0,avg_ttl=0", key_count(keys));
            }
        }
        text
    }

    fn describe_server(&self, server: &Server, text: &mut String) {
        let version = match server.setup.release {
            Release::Redis7 => "redis_version:7.0.15\r\nredis_mode",
            Release::Valkey8 => "redis_version:7.2.4\r\nvalkey_version:8.1.0\r\nserver_mode",
            Release::Valkey9 => "redis_version:7.2.4\r\nvalkey_version:9.1.0\r\nserver_mode",
        };
        let mode = match (&server.sentinel, server.setup.is_clustered) {
            (Some(_), _) => "sentinel",
            (None, true) => "cluster",
            (None, false) => "standalone",
        };
        let file = if server.setup.file == ConfigFile::Absent { "" } else { "/etc/redis.conf" };
        lines!(text, "{version}:{mode}\r\nrun_id:{}\r\nconfig_file:{file}", server.process.run_id);
        lines!(text, "uptime_in_seconds:{}", (self.now - server.started_at).as_secs());
    }

    fn describe_persistence(&self, server: &Server, text: &mut String) {
        let is_logged = server.setup.persistence == Persistence::AppendOnly;
        lines!(text, "loading:{}", u8::from(server.is_loading(self.now)));
        let Counters { unsaved, loaded_keys, saves, saved_at, .. } = server.process.counters;
        lines!(text, "rdb_changes_since_last_save:{unsaved}\r\nrdb_last_save_time:{saved_at}");
        lines!(text, "rdb_saves:{saves}\r\nrdb_last_load_keys_loaded:{loaded_keys}");
        lines!(text, "aof_enabled:{}\r\naof_rewrite_in_progress:0", u8::from(is_logged));
        if is_logged {
            let log = &server.disk.log;
            lines!(text, "aof_current_size:{}\r\naof_base_size:{}", log.bytes(), log.base_bytes());
        }
    }

    fn describe_replication(&self, server: &Server, text: &mut String) {
        let Process { upstream, history, followers, settings, .. } = &server.process;
        match upstream {
            None => lines!(text, "role:master"),
            Some(upstream) => {
                lines!(
                    text,
                    "role:slave\r\nmaster_host:{}\r\nmaster_port:{}",
                    upstream.host,
                    upstream.port
                );
                match server.link().map(|link| (self.now - link.heard_at).as_secs()) {
                    Some(ago) => {
                        lines!(text, "master_link_status:up\r\nmaster_last_io_seconds_ago:{ago}")
                    }
                    None => {
                        lines!(text, "master_link_status:down\r\nmaster_last_io_seconds_ago:-1")
                    }
                }
                lines!(text, "slave_repl_offset:{}", history.offset);
                lines!(text, "slave_priority:{}", settings.text("replica-priority"));
            }
        }
        lines!(text, "connected_slaves:{}", followers.len());
        if let Some(count) = server.good_replicas(self.now) {
            lines!(text, "min_slaves_good_slaves:{count}");
        }
        for (index, follower) in followers.iter().enumerate() {
            let (ip, offset) = (self.servers[follower.replica].ip, follower.acknowledged);
            let (state, lag) = match follower.is_online {
                true => ("online", (self.now - follower.heard_at).as_secs()),
                false => ("wait_bgsave", 0),
            };
            lines!(
                text,
                "slave{index}:ip={ip},port={PORT},state={state},offset={offset},lag={lag}"
            );
        }
        lines!(text, "repl_backlog_active:{}", u8::from(history.has_backlog));
        let (parent, own) =
            history.parent.map_or((HexId(0), -1), |(id, at)| (id, i128::from(at) + 1));
        lines!(text, "master_replid:{}\r\nmaster_replid2:{parent}", history.id);
        lines!(text, "master_repl_offset:{}\r\nsecond_repl_offset:{own}", history.offset);
    }
}
