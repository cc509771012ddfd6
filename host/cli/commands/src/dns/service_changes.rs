//! The flags of `portolan dns service set`, and the service fields that they change.

use clap::{Arg, ArgAction, Args, ValueEnum};
use portolan_dns::{LineCode, SiteCode, ZoneName};
use portolan_shards::Name;
use serde_json::{Value, json};

use super::attributes::AttributeFlags;
use super::check::CheckFlags;
use super::service_choice::ChoiceFlags;
use super::site_changes::{NONE, number};
use crate::duration::milliseconds;
use crate::resource::{Fields, given};

/// The fields of a service. Those that are not given stay the same.
#[derive(Debug, Default, Args)]
pub struct ServiceChanges {
    /// The zone of the service's records
    #[arg(long, value_name = "ZONE", value_parser = ZoneName::parse)]
    zone: Option<ZoneName>,
    /// The name of the service's records in the zone; @ for the zone apex
    #[arg(long, value_name = "NAME")]
    record: Option<String>,
    /// The types of the service's records
    #[arg(
        long = "type",
        value_name = "A,AAAA",
        value_delimiter = ',',
        ignore_case = true,
        hide_possible_values = true
    )]
    types: Vec<AddressType>,
    /// The TTL of the service's records, in seconds
    #[arg(long, value_name = "SECONDS")]
    ttl: Option<u32>,
    #[command(flatten)]
    attributes: AttributeFlags,
    /// The sites that the service runs at
    #[arg(long, value_name = "CODE,...|all", value_parser = sites, conflicts_with = "follow")]
    sites: Option<Value>,
    /// Point the records to the nodes of this sharded cluster, instead of to sites
    #[arg(long, value_name = "NS/NAME[/SHARD]", value_parser = cluster)]
    follow: Option<Value>,
    /// Which nodes of the --follow cluster the records point to [default: master]
    #[arg(long, value_name = "master|replica", hide_possible_values = true, requires = "follow")]
    role: Option<Role>,
    /// Serve the service from the site that has the masters of this cluster
    #[arg(long, value_name = "NS/NAME|none", value_parser = whole_cluster, conflicts_with = "follow")]
    follow_data: Option<Value>,
    /// Point the records to the active instance of this site resource, instead of to sites
    #[arg(long, value_name = "NAME", conflicts_with_all = ["sites", "follow", "follow_data"])]
    resource: Option<String>,
    /// Serve the service from the site that has the active instance of this site resource
    #[arg(long, value_name = "NAME|none", conflicts_with_all = ["follow", "resource"])]
    follow_resource: Option<String>,
    /// The lines that the service has records on [default: `default` and all lines that its sites serve]
    #[arg(long, value_name = "LINE,...|all", value_parser = lines)]
    lines: Option<Value>,
    #[command(flatten)]
    choice: ChoiceFlags,
    #[command(flatten)]
    switches: Switches,
    /// What to do if the provider has no lines: create only the records of `default`, or refuse
    #[arg(long, value_name = "default|refuse", hide_possible_values = true)]
    without_lines: Option<WithoutLines>,
    /// Turn on survivor mode, in which sites fail over the service's DNS records while the group has no quorum; the
    /// value is how often each site renews its heartbeat record in the zone, or `off`
    #[arg(long, value_name = "DURATION|off", value_parser = survivor)]
    survivor: Option<Value>,
    /// The longest acceptable outage for clients after the loss of a site; a longer forecast is reported as a risk
    /// [default: less than a day]
    #[arg(long, value_name = "DURATION|none", value_parser = objective)]
    max_recovery: Option<Value>,
    /// How much data a shard of the service's cluster may lose when a site is lost, in writes (Kvrocks) or bytes
    #[arg(long, value_name = "N|none", value_parser = number)]
    max_data_loss: Option<Value>,
}

/// The boolean flags of a service. `--spread` turns one on, and `--spread=false` turns it off.
#[derive(Debug, Default, Args)]
struct Switches {
    /// Put the addresses of all healthy sites of a line into its record, instead of only the first site's
    #[arg(long, switch())]
    spread: Option<bool>,
    /// Adopt existing records that Portolan does not manage yet
    #[arg(long, switch())]
    adopt: Option<bool>,
    /// Only update records that exist and are not paused; create none
    #[arg(long, switch())]
    update_only: Option<bool>,
}

/// Configures an argument as a boolean flag of [`Switches`]. It is a trait so that `#[arg]` can call it as a method.
trait Switch {
    fn switch(self) -> Self;
}

impl Switch for Arg {
    fn switch(self) -> Self {
        self.value_name("BOOL")
            .action(ArgAction::Set)
            .num_args(0..=1)
            .require_equals(true)
            .default_missing_value("true")
            .hide_possible_values(true)
    }
}

/// A record type that holds addresses.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum AddressType {
    /// IPv4
    #[value(name = "A")]
    A,
    /// IPv6
    #[value(name = "AAAA")]
    Aaaa,
}

/// A node's role in its shard.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Role {
    /// The node that takes writes
    Master,
    /// A node that follows the master
    Replica,
}

/// What to do if a DNS provider cannot answer differently for each ISP line.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum WithoutLines {
    /// Create only the records of the line `default`
    Default,
    /// Create no records
    Refuse,
}

impl ServiceChanges {
    /// The service fields that these flags change.
    pub(super) fn fields(self, check: CheckFlags) -> Fields {
        let target = match (self.sites, self.follow, self.role) {
            (Some(sites), ..) => Some(json!({ "sites": sites })),
            (None, Some(mut cluster), role) => {
                if let Some(role) = role {
                    cluster["role"] = word(&role);
                }
                Some(cluster)
            }
            (None, None, _) => self.resource.map(|name| json!({ "resource": name })),
        };
        let types: Vec<Value> = self.types.iter().map(word).collect();
        let mut changes = given([
            ("zone", self.zone.map(|zone| json!(zone))),
            ("record", self.record.map(Value::from)),
            ("types", (!types.is_empty()).then(|| types.into())),
            ("ttl", self.ttl.map(Value::from)),
            self.attributes.field(),
            ("target", target),
            ("follow", self.follow_data),
            (
                "follow_resource",
                self.follow_resource.map(|name| (name != NONE).then_some(name).into()),
            ),
            ("lines", self.lines),
            ("spread", self.switches.spread.map(Value::from)),
            ("adopt", self.switches.adopt.map(Value::from)),
            ("update_only", self.switches.update_only.map(Value::from)),
            ("survivor", self.survivor),
            ("max_recovery_ms", self.max_recovery),
            ("max_data_loss", self.max_data_loss),
            ("without_lines", self.without_lines.as_ref().map(word)),
        ]);
        changes.extend(self.choice.fields());
        check.add_to(&mut changes);
        changes
    }
}

/// A value as it is written on the command line, which is also the server's word for it.
fn word(value: &impl ValueEnum) -> Value {
    let known = value.to_possible_value();
    known.map_or(Value::Null, |value| value.get_name().into())
}

/// Parses comma-separated site codes, or `all`.
fn sites(text: &str) -> Result<Value, String> {
    match text {
        "all" => Ok(json!("all")),
        codes => {
            let codes = codes.split(',').map(SiteCode::parse);
            Ok(json!(codes.collect::<Result<Vec<_>, _>>()?))
        }
    }
}

/// Parses comma-separated codes of ISP lines, or `all`, which is the server's default.
fn lines(text: &str) -> Result<Value, String> {
    match text {
        "all" => Ok(Value::Null),
        codes => {
            let codes = codes.split(',').map(LineCode::parse);
            Ok(json!(codes.collect::<Result<Vec<_>, _>>()?))
        }
    }
}

/// Parses `--survivor`: how often each site writes a DNS record to show that it is alive, or `off`, which becomes null.
fn survivor(text: &str) -> Result<Value, String> {
    if text == "off" {
        return Ok(Value::Null);
    }
    Ok(json!({ "interval_ms": milliseconds(text)? }))
}

/// Parses a duration into milliseconds, or `none` into null.
fn objective(text: &str) -> Result<Value, String> {
    match text {
        NONE => Ok(Value::Null),
        _ => Ok(json!(milliseconds(text)?)),
    }
}

/// Parses `NAMESPACE/CLUSTER`, or `none`.
fn whole_cluster(text: &str) -> Result<Value, String> {
    match text {
        NONE => Ok(Value::Null),
        _ if text.matches('/').count() == 1 => cluster(text),
        _ => Err(format!("write NAMESPACE/CLUSTER or none, not {text:?}")),
    }
}

/// Parses `NAMESPACE/CLUSTER` or `NAMESPACE/CLUSTER/SHARD`.
fn cluster(text: &str) -> Result<Value, String> {
    let name = |text: &str| text.parse::<Name>().map_err(|error| error.to_string());
    let mut parts = text.split('/');
    let (Some(namespace), Some(cluster), shard, None) =
        (parts.next(), parts.next(), parts.next(), parts.next())
    else {
        return Err(format!("write NAMESPACE/CLUSTER or NAMESPACE/CLUSTER/SHARD, not {text:?}"));
    };
    let mut target = json!({"namespace": name(namespace)?, "cluster": name(cluster)?});
    if let Some(shard) = shard {
        let number: u32 = shard
            .parse()
            .map_err(|error| format!("{shard:?} is not the index of a shard: {error}"))?;
        target["shard"] = number.into();
    }
    Ok(target)
}

#[cfg(test)]
mod tests {
    use clap::{Command, FromArgMatches as _};

    use super::*;

    fn changed(flags: &str) -> Result<Value, clap::Error> {
        let command = ServiceChanges::augment_args(Command::new("set").no_binary_name(true));
        let matches = command.try_get_matches_from(flags.split_whitespace())?;
        let changes = ServiceChanges::from_arg_matches(&matches)?;
        Ok(changes.fields(CheckFlags::default()).into())
    }

    #[test]
    fn flags_become_fields() {
        for (flags, fields) in [
            ("", json!({})),
            (
                "--zone Example.com --record www --type a,AAAA --ttl 60",
                json!({"zone": "example.com", "record": "www", "types": ["A", "AAAA"],
                       "ttl": 60}),
            ),
            (
                "--sites sh,bj --spread --adopt=false",
                json!({"target": {"sites": ["sh", "bj"]}, "spread": true, "adopt": false}),
            ),
            ("--sites all --lines all", json!({"target": {"sites": "all"}, "lines": null})),
            (
                "--follow ns/c/2 --role replica --lines default,CT",
                json!({"target": {"namespace": "ns", "cluster": "c", "shard": 2,
                                  "role": "replica"}, "lines": ["default", "CT"]}),
            ),
            ("--survivor 1m30s", json!({"survivor": {"interval_ms": 90_000}})),
            (
                "--primary sh --spares hk,bj --last-resort sorry --fail-back manual",
                json!({"primary": "sh", "spares": ["hk", "bj"], "last_resort": "sorry",
                       "fail_back": "manual"}),
            ),
            (
                "--primary none --fastest 15ms,2m",
                json!({"primary": null, "spares": [],
                       "fastest": {"margin_ms": 15, "hold_ms": 120_000}}),
            ),
            (
                "--override sh,line=CT:1,line=CU,fallback=none --override bj,none --fastest off",
                json!({"fastest": null, "overrides": {"bj": null, "sh": {
                    "lines": [{"line": "CT", "priority": 1}, "CU"], "fallback": null}}}),
            ),
            ("--survivor off", json!({"survivor": null})),
            (
                "--max-recovery 2m --max-data-loss none",
                json!({"max_recovery_ms": 120_000, "max_data_loss": null}),
            ),
            (
                "--follow ns/c --without-lines refuse",
                json!({"target": {"namespace": "ns", "cluster": "c"},
                       "without_lines": "refuse"}),
            ),
        ] {
            assert_eq!(changed(flags).unwrap(), fields, "{flags}");
        }
    }

    #[test]
    fn invalid_or_conflicting_service_flags_are_refused() {
        for flags in [
            "--sites all --follow ns/c",
            "--role master",
            "--follow c",
            "--follow ns/c/x",
            "--follow ns/c/0/1",
            "--sites a,,b",
            "--type MX",
            "--spread=perhaps",
            "--survivor soon",
            "--fail-back 02:00-04:00",
            "--override sh",
            "--override sh,priority=1",
            "--fastest 20ms,1m,1m",
        ] {
            assert!(changed(flags).is_err(), "{flags}");
        }
    }
}
