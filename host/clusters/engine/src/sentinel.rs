//! Listens to the Sentinels that watch a replica set, and queries them about that set.

use std::collections::HashMap;
use std::time::Duration;

use futures_util::StreamExt as _;
use portolan_types::message;
use tokio::time::{sleep, timeout};

use crate::link::{NodeConnections, command, subscribe};
use crate::names::NodeAddr;
use crate::node::{NodeAccess, NodeError};

/// The most master names that an error message lists.
const LISTED: usize = 10;

/// Every Sentinel subscribes to this channel at each node that it watches, and announces itself there every two seconds.
pub(crate) const HELLO_CHANNEL: &str = "__sentinel__:hello";
/// How long to listen for announcements: long enough to hear each Sentinel once.
const LISTEN: Duration = Duration::from_millis(2_600);
/// The most announcements that are read. There is a limit because any client of the node can publish on the Sentinels'
/// channel.
const MOST_HELLOS: usize = 256;
const MOST_NAME_BYTES: usize = 128;

type Fields = HashMap<String, String>;

/// A Sentinel's configuration for one master name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WatchedMaster {
    /// The nodes, the master first.
    pub nodes: Vec<NodeAddr>,
    /// The Sentinel's `down-after-milliseconds` setting for this master.
    pub down_after: Option<Duration>,
    /// The names of the script settings, such as `notification-script`, that the Sentinel has for this master.
    pub scripts: Vec<&'static str>,
}

/// Asks a Sentinel for the nodes and settings of the replica set that it monitors under the master name `name`.
pub async fn watched_by_sentinel(
    sentinel: &NodeAccess,
    name: &str,
) -> Result<WatchedMaster, NodeError> {
    let link = NodeConnections::new("portolan");
    let masters: Vec<Fields> = match link.ask(sentinel, &command(&["SENTINEL", "MASTERS"])).await {
        Err(NodeError::Refused(reason)) if reason.contains("unknown command") => {
            return Err(NodeError::WrongServer(message!(
                "node-is-not-sentinel",
                "is not a Sentinel"
            )));
        }
        masters => masters?,
    };
    let Some(master) = masters.iter().find(|it| it.get("name").is_some_and(|it| it == name)) else {
        let names: Vec<_> = masters.iter().filter_map(|it| it.get("name")).take(LISTED).collect();
        return Err(NodeError::WrongServer(message!(
            "node-watches-no-master-named",
            "watches no master named {name:?}, but {names:?}"
        )));
    };
    if master.get("flags").is_some_and(|flags| flags.contains("failover_in_progress")) {
        return Err(NodeError::Refused(message!(
            "node-failover-progress",
            "a failover is in progress; try again when it has ended"
        )));
    }
    let replicas: Vec<Fields> = link.ask(sentinel, &command(&["SENTINEL", "SLAVES", name])).await?;
    let address =
        |node: &Fields| NodeAddr::listed(&format!("{}:{}", node.get("ip")?, node.get("port")?));
    let nodes: Option<_> = [master].into_iter().chain(&replicas).map(address).collect();
    let down_after_ms = master.get("down-after-milliseconds").and_then(|it| it.parse().ok());
    let scripts = ["notification-script", "client-reconfig-script"].into_iter();
    Ok(WatchedMaster {
        nodes: nodes.ok_or_else(|| {
            NodeError::InvalidReply(message!("node-without-address", "a node without an address"))
        })?,
        down_after: down_after_ms.map(Duration::from_millis),
        scripts: scripts.filter(|it| master.contains_key(*it)).collect(),
    })
}

/// An announcement that a Sentinel has published on a node's hello channel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hello {
    /// The address of the Sentinel.
    pub sentinel: NodeAddr,
    /// The Sentinel's name for the replica set.
    pub name: String,
    /// The master address that the Sentinel gives its clients.
    pub master: NodeAddr,
    /// The master's configuration epoch, which grows with each failover. If Sentinels disagree, the highest epoch wins.
    pub epoch: u64,
}

impl Hello {
    /// Reads `ip,port,run id,epoch,name,master's ip,master's port,master's epoch`.
    pub fn parse(text: &str) -> Option<Self> {
        let [host, port, _, _, name, master_host, master_port, epoch] =
            Vec::from_iter(text.split(','))[..]
        else {
            return None;
        };
        let is_name = name.len() <= MOST_NAME_BYTES && name.bytes().all(|it| it.is_ascii_graphic());
        Some(Self {
            sentinel: NodeAddr::listed(&format!("{host}:{port}"))?,
            name: is_name.then(|| name.to_owned())?,
            master: NodeAddr::listed(&format!("{master_host}:{master_port}"))?,
            epoch: epoch.parse().ok()?,
        })
    }
}

/// Listens at a node for a few seconds, and collects the hello messages that Sentinels publish there. It subscribes by
/// pattern, so that it is not mistaken for a Sentinel when the channel's subscribers are counted.
pub async fn listen_to_sentinels(node: &NodeAccess) -> Result<Vec<Hello>, NodeError> {
    let subscribed = timeout(LISTEN, subscribe(node, HELLO_CHANNEL))
        .await
        .map_err(|_| NodeError::timed_out(LISTEN))?;
    let messages = subscribed?.into_on_message().take(MOST_HELLOS).take_until(sleep(LISTEN));
    let hellos = messages.filter_map(async |it| Hello::parse(&it.get_payload::<String>().ok()?));
    Ok(hellos.collect().await)
}

/// How many Sentinels must be alive to fail over the master called `name`: its configured quorum or a majority of all
/// known Sentinels, whichever is larger.
pub async fn votes_needed(sentinel: &NodeAccess, name: &str) -> Result<u32, NodeError> {
    let link = NodeConnections::new("portolan");
    let master: Fields = link.ask(sentinel, &command(&["SENTINEL", "MASTER", name])).await?;
    let number = |field| master.get(field).and_then(|it| it.parse::<u32>().ok()).unwrap_or(1);
    Ok(number("quorum").max(number("num-other-sentinels").div_ceil(2) + 1))
}

/// Tells a Sentinel to begin a failover. The Sentinel chooses the replica.
pub(crate) async fn fail_over(sentinel: &NodeAccess, name: &str) -> Result<(), NodeError> {
    let link = NodeConnections::single("portolan", sentinel).await?;
    link.run(sentinel, [command(&["SENTINEL", "FAILOVER", name])]).await
}
