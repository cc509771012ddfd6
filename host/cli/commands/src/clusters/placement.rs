//! The flags that give nodes their sites and priorities.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;

use clap::Args;
use portolan_api_types::clusters::NodeChangeBody;
use portolan_engine::NodeAddr;
use portolan_shards::Placement;

use crate::ClientError;

/// The flags that give new nodes their sites and failover priorities.
#[derive(Debug, Args)]
pub struct PlacementFlags {
    /// The site of a node; may be given several times
    #[arg(long, value_name = "HOST:PORT=SITE", value_delimiter = ',', value_parser = of_node::<String>)]
    site: Vec<(NodeAddr, String)>,
    /// The priority of a node: a failover prefers a lower one, and never promotes 0; may be given several times
    #[arg(long, value_name = "HOST:PORT=N", value_delimiter = ',', value_parser = of_node::<u32>)]
    priority: Vec<(NodeAddr, u32)>,
}

impl PlacementFlags {
    pub(super) fn by_address(self) -> Result<BTreeMap<String, Placement>, ClientError> {
        let mut all = BTreeMap::<String, Placement>::new();
        let twice = |flag, addr| ClientError::Usage(format!("{flag} names {addr} twice"));
        for (addr, site) in self.site {
            let placement = all.entry(addr.to_string()).or_default();
            if placement.site.replace(site).is_some() {
                return Err(twice("--site", addr));
            }
        }
        for (addr, priority) in self.priority {
            let placement = all.entry(addr.to_string()).or_default();
            if placement.priority.replace(priority).is_some() {
                return Err(twice("--priority", addr));
            }
        }
        Ok(all)
    }
}

fn of_node<T: FromStr<Err: Display>>(text: &str) -> Result<(NodeAddr, T), String> {
    let (addr, value) = text.split_once('=').ok_or("write the node's address, =, and the value")?;
    let addr = NodeAddr::from_str(addr).map_err(|error| error.to_string())?;
    Ok((addr, T::from_str(value).map_err(|error| error.to_string())?))
}

/// The flags that change a node's site or priority. Omitted values stay the same.
#[derive(Debug, Args)]
#[group(required = true, multiple = true)]
pub struct PlacementChanges {
    /// The site that the node is in; '' for none
    #[arg(long)]
    site: Option<String>,
    /// The node's failover priority: lower is preferred, and 0 is never promoted; `default` uses the server's own
    #[arg(long, value_name = "N|default", value_parser = priority)]
    priority: Option<Priority>,
}

/// A failover priority, or none to use the server's own. The alias is needed because clap reads a literal
/// `Option<Option<_>>` as a flag whose value may be left out.
type Priority = Option<u32>;

fn priority(text: &str) -> Result<Priority, &'static str> {
    let number = (text != "default").then(|| text.parse()).transpose();
    number.map_err(|_| "write a whole number, or default")
}

impl From<PlacementChanges> for NodeChangeBody {
    fn from(changes: PlacementChanges) -> Self {
        Self {
            addr: None,
            site: changes.site.map(|it| (!it.is_empty()).then_some(it)),
            priority: changes.priority,
        }
    }
}
