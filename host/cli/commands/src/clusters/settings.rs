//! `portolan cluster show --settings` and `portolan cluster set`: the settings in which a cluster differs from the
//! daemon's options.

use clap::builder::PossibleValuesParser;
use clap::{ArgAction, Args};
use portolan_api_types::Call;
use portolan_api_types::clusters::{self as api, AnySettings, Envelope, SettingsByName};
use portolan_engine::{InvalidSlots, SlotSet, parse_ranges};
use portolan_shards::{ClusterRef, ClusterSettings, MaxLag};
use portolan_types::mode::Mode;
use serde::Serialize;
use serde_json::Value;

use super::output::{done, show};
use crate::table::{json_text, table};
use crate::{ClientError, Session};

/// The setting names that `--default` accepts.
const NAMES: [&str; 16] = [
    "probe_interval_ms",
    "probe_timeout_ms",
    "failover_after",
    "safe_mode_percent",
    "automatic_failover",
    "failover_max_lag",
    "move_cool_down_ms",
    "max_fill_percent",
    "accept_evictions",
    "excluded_slots",
    "home_site",
    "sentinel_name",
    "min_replicas_to_write",
    "mark_data",
    "replica_max_lag",
    "accepted_differences",
];

/// The settings to change. Those that are not given stay the same.
#[derive(Debug, Args, Serialize)]
#[group(required = true, multiple = true)]
pub struct Changes {
    /// `watch` only observes the cluster and restores its nodes' own settings; `manage` takes the cluster over
    #[arg(long, value_name = "watch|manage")]
    #[serde(skip)]
    mode: Option<Mode>,
    /// How often every node is probed, in milliseconds
    #[arg(long, value_name = "N")]
    #[serde(skip_serializing_if = "Option::is_none")]
    probe_interval_ms: Option<u64>,
    /// How long a probe may take, in milliseconds
    #[arg(long, value_name = "N")]
    #[serde(skip_serializing_if = "Option::is_none")]
    probe_timeout_ms: Option<u64>,
    /// Replace a master after this many failed probes in a row
    #[arg(long, value_name = "N")]
    #[serde(skip_serializing_if = "Option::is_none")]
    failover_after: Option<u32>,
    /// Suspend automatic failover while more than this percentage of a large cluster's nodes do not answer
    #[arg(long, value_name = "N")]
    #[serde(skip_serializing_if = "Option::is_none")]
    safe_mode_percent: Option<u32>,
    /// Whether to replace masters that are down, or only report them
    #[arg(long, action = ArgAction::Set, value_name = "true|false", hide_possible_values = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    automatic_failover: Option<bool>,
    /// How far a replica may lag behind to replace its master automatically, in writes (Kvrocks) or bytes
    #[arg(long, value_name = "N|auto|off")]
    #[serde(skip_serializing_if = "Option::is_none")]
    failover_max_lag: Option<MaxLag>,
    /// How long automatic rebalancing waits before it moves the same slot again, in milliseconds
    #[arg(long, value_name = "N")]
    #[serde(skip_serializing_if = "Option::is_none")]
    move_cool_down_ms: Option<u64>,
    /// Let no move of slots leave a node above this percentage of its memory limit or its disk
    #[arg(long, value_name = "N")]
    #[serde(skip_serializing_if = "Option::is_none")]
    max_fill_percent: Option<u32>,
    /// Whether the cluster is a cache, so that slots may move to a node that has to evict keys for them
    #[arg(long, action = ArgAction::Set, value_name = "true|false", hide_possible_values = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    accept_evictions: Option<bool>,
    /// Slots that no plan moves, such as 0-99,200; none clears the list
    #[arg(long = "exclude-slots", value_name = "RANGES|none", value_parser = excluded)]
    #[serde(skip_serializing_if = "Option::is_none")]
    excluded_slots: Option<SlotSet>,
    /// The site that a failover prefers, among replicas with the same data
    #[arg(long, value_name = "SITE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    home_site: Option<String>,
    /// The name under which Sentinel's clients ask for a replica set
    #[arg(long, value_name = "NAME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    sentinel_name: Option<String>,
    /// Have a Redis or Valkey master refuse writes while fewer than this many replicas follow it
    #[arg(long, value_name = "N")]
    #[serde(skip_serializing_if = "Option::is_none")]
    min_replicas_to_write: Option<u32>,
    /// How far a replica may lag behind and still be offered to clients for reads, in writes (Kvrocks) or bytes
    #[arg(long, value_name = "N|auto|off")]
    #[serde(skip_serializing_if = "Option::is_none")]
    replica_max_lag: Option<MaxLag>,
    /// Whether Portolan may add a function library to a replica set's data, to recognise a server that has lost its
    /// settings
    #[arg(long, action = ArgAction::Set, value_name = "true|false", hide_possible_values = true)]
    #[serde(skip_serializing_if = "Option::is_none")]
    mark_data: Option<bool>,
    /// The accepted differences between replicas and their masters, by the names that `portolan site check` shows;
    /// replaces the list
    #[arg(long = "accept-differences", value_name = "NAME,...", value_delimiter = ',')]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    accepted_differences: Vec<String>,
    /// Reset a setting, such as probe_interval_ms, to the daemon's option or to none; may be given several times
    #[arg(
        long = "default",
        value_name = "NAME",
        value_parser = PossibleValuesParser::new(NAMES),
        hide_possible_values = true
    )]
    #[serde(skip)]
    defaults: Vec<String>,
}

impl Changes {
    /// Applies the flags to a cluster's current `settings`, and returns the result.
    fn applied_to(&self, mut settings: SettingsByName) -> Result<SettingsByName, ClientError> {
        let given = match serde_json::to_value(self) {
            Ok(Value::Object(given)) => given,
            outcome => {
                return Err(ClientError::Failed(format!(
                    "the changes cannot be written: {outcome:?}"
                )));
            }
        };
        for name in &self.defaults {
            if given.contains_key(name) {
                return Err(ClientError::Usage(format!(
                    "{name} is both set and reset with --default: leave one of them out"
                )));
            }
            settings.remove(name);
        }
        settings.extend(given);
        Ok(settings)
    }
}

fn excluded(text: &str) -> Result<SlotSet, InvalidSlots> {
    match text {
        "none" => Ok(SlotSet::default()),
        ranges => parse_ranges(ranges).map(SlotSet::from),
    }
}

/// Makes an API call that returns a cluster's settings, and prints those settings.
pub(super) async fn print(
    session: &Session,
    call: Call<Envelope<AnySettings>>,
) -> Result<(), ClientError> {
    let text = |it: AnySettings| settings_table(&it.settings, &it.effective, session.width());
    show(session, call, text).await
}

/// Changes some of a cluster's settings, and prints all of them.
pub(super) async fn change(
    session: &Session,
    cluster: &ClusterRef,
    changes: &Changes,
) -> Result<(), ClientError> {
    let current = session.api.call(api::settings(cluster)).await?.read()?;
    let desired = changes.applied_to(current.data.settings.clone())?;
    let Some(mode) = changes.mode else {
        return print(session, api::put_settings(cluster, &desired)).await;
    };
    // Validate the new settings first, so that an invalid value fails the command before the cluster's mode is changed.
    if let Ok(given) =
        serde_json::from_value::<ClusterSettings>(changes.applied_to(SettingsByName::new())?.into())
    {
        given.check().map_err(|(at, reason)| ClientError::Usage(format!("{at}: {reason}")))?;
    }
    let store_settings = async {
        match desired == current.data.settings {
            true => Ok(()),
            false => session.fetch(api::put_settings(cluster, &desired)).await.map(drop),
        }
    };
    let switch = done(
        session,
        api::put_mode(cluster, mode),
        format!("cluster {cluster} has the mode {mode}"),
    );
    // Watch mode only observes a cluster, and manage mode changes it. Switch to watch mode before storing the settings,
    // but to manage mode after. Portolan then never acts on settings meant only for watching.
    match mode {
        Mode::Watch => {
            switch.await?;
            store_settings.await.map_err(|error| {
                ClientError::Failed(format!(
                    "the cluster is watched now, but its settings have not changed: {error}"
                ))
            })
        }
        Mode::Manage => {
            store_settings.await?;
            switch.await
        }
    }
}

/// All settings by name, each with the cluster's own value and the effective one.
fn settings_table(own: &SettingsByName, effective: &SettingsByName, width: Option<u16>) -> String {
    let mut names: Vec<&String> = own.keys().chain(effective.keys()).collect();
    names.sort();
    names.dedup();
    let rows = names.into_iter().map(|name| {
        // Fall back to the cluster's own value, because a setting without a daemon-wide default is missing from
        // `effective`.
        let in_force = effective.get(name).or(own.get(name));
        let own = own.get(name).filter(|value| !is_empty_list(value));
        let cell = |value: Option<&Value>| value.map(text).unwrap_or_default();
        [name.clone(), cell(own), cell(in_force)]
    });
    table(["SETTING", "OWN", "EFFECTIVE"], rows, width)
}

fn is_empty_list(value: &Value) -> bool {
    value.as_array().is_some_and(Vec::is_empty)
}

/// Formats a setting's value. A list appears as `0-99, 200`, and an empty list as `none`.
fn text(value: &Value) -> String {
    match value {
        Value::Array(items) if items.is_empty() => "none".to_owned(),
        Value::Array(items) => items.iter().map(json_text).collect::<Vec<_>>().join(", "),
        other => json_text(other),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::{from_value, json};

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        changes: Changes,
    }

    fn changes(line: &str) -> Result<Changes, clap::Error> {
        let words = std::iter::once("set").chain(line.split_whitespace());
        Line::try_parse_from(words).map(|line| line.changes)
    }

    fn applied(line: &str, settings: Value) -> Result<Value, ClientError> {
        let settings = from_value(settings).unwrap();
        changes(line).unwrap().applied_to(settings).map(Value::Object)
    }

    #[test]
    fn only_the_given_settings_are_changed() {
        let before = json!({"failover_after": 5, "probe_interval_ms": 200, "newer": [1]});
        let line = "--automatic-failover false --exclude-slots 7,0-5 --default probe_interval_ms";
        let after = json!({
            "failover_after": 5, "newer": [1],
            "automatic_failover": false, "excluded_slots": ["0-5", "7"]
        });
        assert_eq!(applied(line, before).unwrap(), after);
        let none = applied("--exclude-slots none", json!({"excluded_slots": ["5"]}));
        assert_eq!(none.unwrap(), json!({"excluded_slots": []}));
    }

    #[test]
    fn invalid_or_contradictory_setting_flags_are_refused() {
        for line in ["", "--default nothing", "--exclude-slots 9-5", "--automatic-failover perhaps"]
        {
            assert!(changes(line).is_err(), "{line}");
        }
        let both = "--failover-after 3 --default failover_after";
        assert!(matches!(applied(both, json!({})), Err(ClientError::Usage(_))));
    }

    #[test]
    fn every_setting_can_be_returned_to_its_default() {
        // These settings are serialized only when they are set, so set them all.
        let known = json!(ClusterSettings {
            home_site: Some("a".into()),
            sentinel_name: Some("a".into()),
            min_replicas_to_write: Some(1),
            replica_max_lag: "1".parse().ok(),
            accepted_differences: ["version".to_owned()].into(),
            accept_evictions: true,
            mark_data: Some(true),
            ..Default::default()
        });
        let mut known: Vec<&str> = known.as_object().unwrap().keys().map(String::as_str).collect();
        let mut names = NAMES;
        known.sort_unstable();
        names.sort_unstable();
        assert_eq!(known, names);
    }

    #[test]
    fn own_settings_are_shown_beside_the_effective_ones() {
        let own = json!({"excluded_slots": [], "failover_after": 5, "probe_timeout_ms": null});
        let effective = json!({"failover_after": 5, "probe_timeout_ms": 1000});
        let shown =
            settings_table(&from_value(own).unwrap(), &from_value(effective).unwrap(), None);
        let expected = "\
SETTING           OWN  EFFECTIVE
excluded_slots         none
failover_after    5    5
probe_timeout_ms       1000";
        assert_eq!(shown, expected);
    }
}
