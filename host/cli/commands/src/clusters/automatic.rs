//! `portolan cluster balancing`: clusters that balance themselves.

use clap::{Args, Subcommand};
use portolan_api_types::clusters as api;
use portolan_shards::{Automatic, ClusterRef, Hours};
use serde_json::Value;

use super::budget::{Budget, Rate};
use super::output::{done, show_any};
use crate::outline::outline;
use crate::settings::{schema_of, typed_settings};
use crate::{ClientError, Run, Session, key_value};

/// The subcommands of `portolan cluster balancing`.
#[derive(Debug, Subcommand)]
pub enum BalancingCommand {
    /// Show whether a cluster balances itself, and how
    Show {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
    },
    /// Turn automatic balancing on; replaces all earlier balancing options
    Set {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
        #[command(flatten)]
        how: Balancing,
    },
    /// Turn automatic balancing off
    Delete {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
    },
}

/// How a cluster is to balance itself.
#[derive(Debug, Args)]
pub struct Balancing {
    /// The policy that proposes the moves
    #[arg(long, value_name = "NAME")]
    policy: String,
    /// One of the policy's settings; may be given several times
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value::label)]
    setting: Vec<(String, String)>,
    /// How often to balance, in seconds
    #[arg(long, value_name = "N")]
    interval_s: Option<u64>,
    /// Only within these hours of the day, in UTC, such as 22-6 for the night [default: always]
    #[arg(long, value_name = "FROM-TO", value_parser = hours)]
    hours: Option<Hours>,
    #[command(flatten)]
    budget: Budget,
    #[command(flatten)]
    rate: Rate,
}

impl Balancing {
    fn into_body(self, schema: &Value) -> Automatic {
        let usual = Automatic::new(self.policy);
        Automatic {
            settings: typed_settings(schema, &self.setting).into_iter().collect(),
            interval_s: self.interval_s.unwrap_or(usual.interval_s),
            hours: self.hours,
            max_moves: self.budget.max_moves.unwrap_or(usual.max_moves),
            max_slots: self.budget.max_slots.unwrap_or(usual.max_slots),
            max_bytes: self.budget.max_bytes,
            max_bytes_per_s: self.rate.max_bytes_per_s,
            ..usual
        }
    }
}

/// Parses the hours of the day in which a cluster may balance itself, such as `22-6`. The server checks their range.
fn hours(text: &str) -> Result<Hours, String> {
    let wrong = || "write the hours as FROM-TO, such as 22-6".to_owned();
    let hour = |text: &str| text.parse().map_err(|_| wrong());
    let (from, to) = text.split_once('-').ok_or_else(wrong)?;
    Ok(Hours { from: hour(from)?, to: hour(to)? })
}

impl Run for BalancingCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let (call, cluster) = match self {
            Self::Show { cluster } => (api::automatic(&cluster), cluster),
            Self::Set { cluster, how } => {
                let schema = schema_of(session, &how.policy, &how.setting).await?;
                (api::put_automatic(&cluster, &how.into_body(&schema)), cluster)
            }
            Self::Delete { cluster } => {
                let sentence = automatic_text(&cluster, &Value::Null);
                return done(session, api::delete_automatic(&cluster), sentence).await;
            }
        };
        let text = |data: &Value| {
            let stopped = data["stopped"].as_str().map(|it| format!("\n\nStopped: {it}"));
            automatic_text(&cluster, &data["automatic"]) + &stopped.unwrap_or_default()
        };
        show_any(session, call, text).await
    }
}

fn automatic_text(cluster: &ClusterRef, automatic: &Value) -> String {
    match automatic {
        Value::Null => format!("cluster {cluster} does not balance itself"),
        how => format!("cluster {cluster} balances itself\n\n{}", outline(how)),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::json;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        how: Balancing,
    }

    fn sent(line: &str) -> Value {
        let line = Line::try_parse_from(line.split_whitespace()).unwrap();
        json!(line.how.into_body(&Value::Null))
    }

    #[test]
    fn omitted_balancing_flags_get_the_defaults_of_the_api() {
        let usual: Automatic = serde_json::from_value(json!({"policy": "even-slots"})).unwrap();
        assert_eq!(sent("set --policy even-slots"), json!(usual));
        let all = "set --policy p --setting x=3 --setting y=z --interval-s 60 \
                   --hours 22-6 --max-moves 1 --max-slots 2 --max-bytes 3 --rate 2KiB/s";
        let body = json!({
            "policy": "p", "settings": {"x": 3, "y": "z"}, "interval_s": 60,
            "hours": {"from": 22, "to": 6}, "max_moves": 1, "max_slots": 2, "max_bytes": 3,
            "max_bytes_per_s": 2048
        });
        assert_eq!(sent(all), body);
    }

    #[test]
    fn hours_are_two_numbers() {
        assert_eq!(hours("22-6").unwrap(), Hours { from: 22, to: 6 });
        for wrong in ["22", "22-", "-6", "a-b", "1-300", "22-6-7"] {
            assert!(hours(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_options_of_balancing_are_shown_below_a_sentence() {
        let cluster = "a/b".parse().unwrap();
        assert_eq!(
            automatic_text(&cluster, &json!({"policy": "p", "hours": null})),
            "cluster a/b balances itself\n\nhours: none\npolicy: p"
        );
    }
}
