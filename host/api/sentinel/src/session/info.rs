//! The Sentinel commands `INFO` and `ROLE`.

use portolan_access::Identity;

use super::{REDIS_VERSION, keyword};
use crate::index::NameIndex;
use crate::peers::run_id;
use crate::reply::Reply;
use crate::server::SentinelServer;

pub(super) fn role(server: &SentinelServer, who: &Identity, reply: &mut Reply) {
    let index = server.directory.index().unwrap_or_default();
    let names = Vec::from_iter(index.masters(who).into_iter().map(|(name, _)| name));
    reply.array(2).string("sentinel").strings(&names);
}

pub(super) fn info(server: &SentinelServer, who: &Identity, wanted: &[&[u8]], reply: &mut Reply) {
    let is_wanted = |section| {
        let names = [section, "all", "default", "everything"];
        wanted.is_empty() || wanted.iter().any(|it| names.contains(&keyword(it).as_str()))
    };
    let mut sections = Vec::new();
    if is_wanted("server") {
        sections.push(format!(
            "# Server\r\nredis_version:{REDIS_VERSION}\r\nredis_mode:sentinel\r\n\
             portolan_version:{}\r\nrun_id:{}\r\n",
            env!("CARGO_PKG_VERSION"),
            run_id(&server.member, server.member.id()),
        ));
    }
    if is_wanted("clients") {
        sections.push(format!(
            "# Clients\r\nconnected_clients:{}\r\nmaxclients:{}\r\n",
            server.metrics.connections.get(),
            server.max_connections,
        ));
    }
    if is_wanted("sentinel") {
        sections.push(sentinel_section(&server.directory.index().unwrap_or_default(), who));
    }
    reply.string(sections.join("\r\n"));
}

fn sentinel_section(index: &NameIndex, who: &Identity) -> String {
    let masters = index.masters(who);
    let mut text = format!(
        "# Sentinel\r\nsentinel_masters:{}\r\nsentinel_tilt:0\r\nsentinel_tilt_since_seconds:-1\r\n\
         sentinel_running_scripts:0\r\nsentinel_scripts_queue_length:0\r\n\
         sentinel_simulate_failure_flags:0\r\n",
        masters.len()
    );
    for (number, (name, set)) in masters.into_iter().enumerate() {
        text += &format!(
            "master{number}:name={name},status={},address={}:{},slaves={},sentinels={}\r\n",
            if set.master.is_up() { "ok" } else { "odown" },
            set.master.addr.host(),
            set.master.addr.port(),
            set.replicas.len(),
            index.sentinels.others.len() + 1,
        );
    }
    text
}
