//! The fields of masters, replicas and sentinels, with the names and in the order of Sentinel 7.0.
//!
//! Portolan does not record ping times. Clients parse the ping fields as numbers, so they are reported as 0.

use portolan_engine::NodeAddr;

use crate::peers::{OtherSentinel, Sentinels};
use crate::replica_set::{Instance, InstanceState, ReplicaSet};
use crate::reply::Reply;

/// The default of `replica-priority`.
const DEFAULT_PRIORITY: u32 = 100;

/// The fields that the entries of masters, replicas and sentinels all begin with.
struct CommonFields<'a> {
    name: &'a str,
    addr: &'a NodeAddr,
    run_id: &'a str,
    flags: &'a str,
}

impl CommonFields<'_> {
    fn write(&self, reply: &mut Reply, set: &ReplicaSet, more: &[(&str, &str)]) {
        let common = [
            ("name", self.name),
            ("ip", self.addr.host()),
            ("port", &self.addr.port().to_string()),
            ("runid", self.run_id),
            ("flags", self.flags),
            ("link-pending-commands", "0"),
            ("link-refcount", "1"),
            ("last-ping-sent", "0"),
            ("last-ok-ping-reply", "0"),
            ("last-ping-reply", "0"),
            ("down-after-milliseconds", &set.down_after_ms.to_string()),
        ];
        reply.map(common.len() + more.len());
        for (name, value) in common.iter().chain(more) {
            reply.string(name).string(value);
        }
    }
}

pub(crate) fn master(reply: &mut Reply, name: &str, set: &ReplicaSet, sentinels: &Sentinels) {
    let common = CommonFields {
        name,
        addr: &set.master.addr,
        run_id: set.master.id.as_str(),
        flags: match (set.master.state, set.is_handing_over) {
            (InstanceState::Up, false) => "master",
            (InstanceState::Up, true) => "master,failover_in_progress",
            (InstanceState::Unfit, _) => "s_down,o_down,master",
            (InstanceState::Down | InstanceState::Stranger, _) => {
                "s_down,o_down,master,disconnected"
            }
        },
    };
    let more = [
        ("info-refresh", "0"),
        ("role-reported", "master"),
        ("role-reported-time", "0"),
        ("config-epoch", &set.epoch.to_string()),
        ("num-slaves", &set.replicas.len().to_string()),
        ("num-other-sentinels", &sentinels.others.len().to_string()),
        ("quorum", &sentinels.quorum.to_string()),
        ("failover-timeout", "0"),
        ("parallel-syncs", &set.replicas.len().max(1).to_string()),
    ];
    common.write(reply, set, &more);
}

pub(crate) fn replica(reply: &mut Reply, set: &ReplicaSet, replica: &Instance, offset: u64) {
    let common = CommonFields {
        name: replica.addr.as_str(),
        addr: &replica.addr,
        run_id: replica.id.as_str(),
        // `s_down` is the one flag that makes every client avoid a replica.
        flags: match replica.state {
            InstanceState::Up => "slave",
            InstanceState::Unfit => "s_down,slave",
            InstanceState::Down | InstanceState::Stranger => "s_down,slave,disconnected",
        },
    };
    let master = set.master_addr();
    let more = [
        ("info-refresh", "0"),
        ("role-reported", "slave"),
        ("role-reported-time", "0"),
        ("master-link-down-time", "0"),
        ("master-link-status", if replica.is_up() { "ok" } else { "err" }),
        ("master-host", master.map_or("?", NodeAddr::host)),
        ("master-port", &master.map_or(0, NodeAddr::port).to_string()),
        ("slave-priority", &replica.priority.unwrap_or(DEFAULT_PRIORITY).to_string()),
        ("slave-repl-offset", &offset.to_string()),
        ("replica-announced", "1"),
    ];
    common.write(reply, set, &more);
}

pub(crate) fn sentinel(reply: &mut Reply, set: &ReplicaSet, other: &OtherSentinel) {
    let common = CommonFields {
        name: &other.run_id,
        addr: &other.addr,
        run_id: &other.run_id,
        flags: match other.is_up {
            true => "sentinel",
            false => "s_down,sentinel,disconnected",
        },
    };
    let more = [("last-hello-message", "0"), ("voted-leader", "?"), ("voted-leader-epoch", "0")];
    common.write(reply, set, &more);
}
