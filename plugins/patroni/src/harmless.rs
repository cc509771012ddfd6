//! Lists the Patroni settings, tags and states that this plugin knows. Each either cannot block the promotion of a
//! replica, or is evaluated by the module `checks`. If a cluster has an unknown one, its readiness for failover is
//! reported as unproven.

use portolan_plugin::resource::{Finding, Proof};
use serde_json::Value;

use crate::api::{Config, Status, integer};

/// Patroni's default of `maximum_lag_on_failover`. With a lower value, the last writes before the primary is lost can
/// disqualify every candidate.
const USUAL_LAG_BYTES: i64 = 1 << 20;

const SWITCHES: [&str; 5] =
    ["check_timeline", "failsafe_mode", "pause", "synchronous_mode", "synchronous_mode_strict"];
const NUMBERS: [&str; 6] = [
    "loop_wait",
    "retry_timeout",
    "synchronous_node_count",
    "tags.failover_priority",
    "tags.sync_priority",
    "ttl",
];
const WITH_ANY_VALUE: &str = "ignore_slots master_start_timeout master_stop_timeout max_timelines_history maximum_lag_on_syncnode \
    member_slots_ttl permanent_replication_slots permanent_slots primary_start_timeout primary_stop_timeout slots standby_cluster \
    postgresql.basebackup postgresql.create_replica_methods postgresql.pg_hba postgresql.pg_ident \
    postgresql.recovery_conf.restore_command postgresql.remove_data_directory_on_diverged_timelines \
    postgresql.remove_data_directory_on_rewind_failure postgresql.use_pg_rewind postgresql.use_slots \
    status.latest_end_lsn status.logger_queue_size status.logger_records_lost status.pending_restart status.pending_restart_reason \
    status.postmaster_start_time status.scheduled_restart status.server_version \
    tags.az tags.clonefrom tags.datacenter tags.dc tags.nofailover tags.noloadbalance tags.nostream tags.nosync tags.rack \
    tags.region tags.replicatefrom tags.site tags.zone";
const SECTIONS: [&str; 3] = ["postgresql", "postgresql.parameters", "postgresql.recovery_conf"];

fn is_harmless(name: &str, value: &Value) -> bool {
    let word = value.as_str().map_or_else(|| value.to_string(), str::to_ascii_lowercase);
    match name {
        _ if value.is_null() => true,
        "maximum_lag_on_failover" => integer(value) >= Some(USUAL_LAG_BYTES),
        "synchronous_mode" if word == "quorum" => true,
        "postgresql.recovery_conf.recovery_target_timeline" => word == "latest",
        _ if SWITCHES.contains(&name) => {
            ["true", "false", "on", "off", "yes", "no", "1", "0"].contains(&word.as_str())
        }
        _ if NUMBERS.contains(&name) => integer(value).is_some(),
        _ => match name.strip_prefix("postgresql.parameters.") {
            // Only PostgreSQL parameters that affect standby servers can cause a problem. The others are safe, because
            // the primary already runs with them.
            Some(parameter) => {
                word.is_empty()
                    || ![
                        "recovery_min",
                        "recovery_target",
                        "recovery_end",
                        "synchronous_standby",
                        "synchronized_standby",
                    ]
                    .iter()
                    .any(|it| parameter.starts_with(it))
            }
            None => WITH_ANY_VALUE.split(' ').any(|it| it == name),
        },
    }
}

/// Checks the settings, tags and status fields of the Patroni node that is to take over. Each must be known to be
/// harmless, or listed by the operator in `accepted`.
pub(crate) fn understood(target: &Status, config: &Config, accepted: &[String]) -> Finding {
    let mut sections = vec![
        (String::new(), &config.0),
        ("tags.".to_owned(), &target.tags),
        ("status.".to_owned(), &target.rest),
    ];
    let (mut unknown, mut stated) = (Vec::new(), Vec::new());
    while let Some((prefix, section)) = sections.pop() {
        for (key, value) in section {
            let name = format!("{prefix}{key}");
            match value.as_object().filter(|_| SECTIONS.contains(&name.as_str())) {
                Some(inner) => sections.push((name + ".", inner)),
                None if is_harmless(&name, value) => {}
                None if accepted.contains(&name) => stated.push(shown(&name, value)),
                None => unknown.push(shown(&name, value)),
            }
        }
    }
    let name = &target.patroni.name;
    match (unknown.join(", ").as_str(), stated.join(", ").as_str()) {
        ("", "") => Finding::new(
            "settings (read)",
            Proof::Proven,
            format!("all settings, tags and states of {name} are understood"),
        ),
        ("", stated) => {
            Finding::new("settings (stated)", Proof::Proven, format!("you have accepted {stated}"))
        }
        (unknown, _) => Finding::new(
            "settings (read)",
            Proof::Unproven,
            format!(
                "{unknown} may keep {name} from becoming the primary; list the names that do no harm in the setting `accepted`"
            ),
        ),
    }
}

/// Formats a Patroni setting for a message. A string value is omitted, because it may be a command with a password. The
/// values of `tags.*` settings are always shown.
fn shown(name: &str, value: &Value) -> String {
    match name {
        "maximum_lag_on_failover" => format!("`{name}: {value}` (by default {USUAL_LAG_BYTES})"),
        _ if value.is_number() || value.is_boolean() || name.starts_with("tags.") => {
            format!("`{name}: {value}`")
        }
        _ => format!("`{name}`"),
    }
}
