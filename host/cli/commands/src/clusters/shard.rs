//! `portolan shard`.

use std::collections::BTreeMap;

use clap::{ArgAction, Args, Subcommand};
use portolan_api_types::clusters::{self as api, TraitsBody};
use portolan_engine::{HiddenKeys, NodeAddr, Role, SlotRange};
use portolan_shards::{ClusterRef, ShardView};

use super::listing::{ClusterFilter, each, print_all, with_field};
use super::output::done;
use super::password::PasswordSource;
use super::placement::PlacementFlags;
use super::words::one_of;
use crate::table::{or_empty, table};
use crate::{ClientError, Run, Session, key_value, resource};

/// The subcommands of `portolan shard`.
#[derive(Debug, Subcommand)]
pub enum ShardCommand {
    /// Show the shards of all clusters, or of some
    List(ClusterFilter),
    /// Show a shard in full
    Show {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
        /// The shard's index in the cluster, from 0
        index: usize,
    },
    /// Add a shard without slots
    Create {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
        /// The shard's nodes, the master first
        #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', required = true)]
        nodes: Vec<NodeAddr>,
        #[command(flatten)]
        placement: PlacementFlags,
        #[command(flatten)]
        password: PasswordSource,
    },
    /// Delete a shard that serves no slots; the indexes of the shards after it go down by one
    Delete {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
        /// The shard's index in the cluster, from 0
        index: usize,
    },
    /// Set the attributes of a shard that policies use for rebalancing, accept its loss of writes, or replace its lost nodes
    Set {
        /// The cluster
        #[arg(value_name = "NS/NAME")]
        cluster: ClusterRef,
        /// The shard's index in the cluster, from 0
        index: usize,
        #[command(flatten)]
        attributes: ShardAttributes,
    },
}

/// The attributes of a shard for rebalancing. Those that are not given stay the same.
#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub struct ShardAttributes {
    /// The shard's weight relative to the other shards; 100 is normal
    #[arg(long, value_name = "N")]
    weight: Option<u32>,
    /// The shard's availability zone; empty for none
    #[arg(long)]
    zone: Option<String>,
    /// Whether to move all slots away from the shard
    #[arg(long, action = ArgAction::Set, value_name = "true|false", hide_possible_values = true)]
    draining: Option<bool>,
    /// Accept that the shard's master has lost writes, and let its replicas sync from it
    #[arg(long)]
    accept_loss: bool,
    /// Give the slots of a shard whose nodes are all gone to these empty servers, the master first; its keys are lost
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', requires = "accept_loss")]
    nodes: Option<Vec<NodeAddr>>,
    /// Give the keys that the master has in the slots of other shards to their owners, if those lack them, or delete them
    #[arg(long, value_name = "return|drop", hide_possible_values = true)]
    #[arg(value_parser = one_of::<HiddenKeys>(&["return", "drop"]))]
    hidden_keys: Option<HiddenKeys>,
    /// A label for policies; KEY= removes it; may be given several times
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value::label)]
    label: Vec<(String, String)>,
}

type Labels = BTreeMap<String, String>;

impl ShardAttributes {
    /// Builds the request body. If any label changes, `labels` must hold the shard's current labels, because the server
    /// replaces them all at once.
    fn body(&self, labels: Option<Labels>) -> TraitsBody {
        let labels = labels.map(|mut labels| {
            for (key, value) in self.label.iter().cloned() {
                match value.is_empty() {
                    true => labels.remove(&key),
                    false => labels.insert(key, value),
                };
            }
            labels
        });
        let unless_empty = |zone: String| (!zone.is_empty()).then_some(zone);
        TraitsBody {
            weight: self.weight,
            zone: self.zone.clone().map(unless_empty),
            labels,
            draining: self.draining,
            accept_loss: self.accept_loss,
            hidden_keys: self.hidden_keys,
            nodes: self.nodes.as_ref().map(|nodes| nodes.iter().map(NodeAddr::to_string).collect()),
        }
    }
}

impl Run for ShardCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List(filter) => {
                let mut all = filter.gather(session, api::shards, "shards").await?;
                // In a list that spans clusters, a shard's position does not give its index, so add the index as a
                // field.
                for (_, shards) in all.iter_mut().filter(|_| filter.one().is_none()) {
                    for (index, shard) in shards.iter_mut().enumerate() {
                        *shard = with_field(shard.take(), "index", index.into());
                    }
                }
                print_all(session, "shards", all, |all| list(&all, session.width()))
            }
            Self::Show { cluster, index } => {
                let reply = session.api.call(api::shard(&cluster, index)).await?;
                resource::show_fields(session, &reply.json()["data"]["shard"])
            }
            Self::Create { cluster, nodes, placement, password } => {
                let mut body = password.for_nodes(&nodes)?;
                body.placement = placement.by_address()?;
                let call = api::create_shard(&cluster, &body);
                done(session, call, format!("cluster {cluster} has a new shard")).await
            }
            Self::Delete { cluster, index } => {
                let sentence = format!("shard {index} of {cluster} is deleted");
                done(session, api::delete_shard(&cluster, index), sentence).await
            }
            Self::Set { cluster, index, attributes } => {
                let mut labels = None;
                if !attributes.label.is_empty() {
                    let current = session.api.call(api::shard(&cluster, index)).await?;
                    labels = Some(current.read()?.data.shard.traits.labels);
                }
                let call = api::change_shard(&cluster, index, &attributes.body(labels));
                let sentence = format!("shard {index} of {cluster} is changed");
                done(session, call, sentence).await
            }
        }
    }
}

/// Formats slot ranges as `0-99, 200`.
pub(super) fn slots(ranges: &[SlotRange]) -> String {
    let texts: Vec<String> = ranges.iter().map(SlotRange::to_string).collect();
    texts.join(", ")
}

/// Formats labels as `disk=ssd, rack=4`.
fn labels(labels: &Labels) -> String {
    let texts: Vec<String> = labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    texts.join(", ")
}

fn list(all: &[(String, Vec<ShardView>)], width: Option<u16>) -> String {
    let rows = each(all).map(|(cluster, index, shard)| {
        let master = shard.nodes.iter().find(|node| node.role == Role::Master);
        [
            cluster.clone(),
            index.to_string(),
            or_empty(master.map(|node| &node.addr)),
            shard.nodes.len().to_string(),
            shard.slot_count().to_string(),
            slots(shard.slots()),
            shard.traits.weight.to_string(),
            or_empty(shard.traits.zone.as_deref()),
            or_empty(shard.traits.draining.then_some("yes")),
            labels(&shard.traits.labels),
        ]
    });
    let header = [
        "CLUSTER", "SHARD", "MASTER", "NODES", "SLOTS", "RANGES", "WEIGHT", "ZONE", "DRAINING",
        "LABELS",
    ];
    table(header, rows, width)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::clusters::tests::{node, shard};

    #[test]
    fn only_the_given_shard_attributes_are_changed() {
        let mut attributes = ShardAttributes {
            accept_loss: false,
            nodes: None,
            hidden_keys: None,
            weight: None,
            zone: None,
            draining: Some(false),
            label: Vec::new(),
        };
        // In a request that changes a shard, null means "unchanged", except for the availability zone, where it means
        // "none".
        let mut body =
            json!({"draining": false, "weight": null, "labels": null, "accept_loss": false});
        assert_eq!(json!(attributes.body(None)), body);
        attributes.zone = Some(String::new());
        body["zone"] = Value::Null;
        assert_eq!(json!(attributes.body(None)), body);

        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        attributes.label = vec![pair("disk", "ssd"), pair("rack", "")];
        let body = attributes.body(Some([pair("rack", "4"), pair("room", "1")].into()));
        assert_eq!(json!(body.labels), json!({"disk": "ssd", "room": "1"}));
    }

    #[test]
    fn the_shard_table_omits_empty_columns() {
        let nodes = [node(json!({}))];
        let plain = json!({"nodes": nodes, "slot_ranges": ["0-9"]});
        assert_eq!(
            list(&[(String::new(), vec![shard(plain)])], None),
            "SHARD  MASTER  NODES  SLOTS  RANGES  WEIGHT\n0      h:1     1      10     0-9     100"
        );
        let known = json!({"nodes": nodes, "weight": 150, "zone": "a", "draining": true,
                           "labels": {"b": "2", "a": "1"}});
        assert_eq!(
            list(&[(String::new(), vec![shard(known)])], None),
            "SHARD  MASTER  NODES  SLOTS  WEIGHT  ZONE  DRAINING  LABELS\n\
             0      h:1     1      0      150     a     yes       a=1, b=2"
        );
    }
}
