//! `portolan cluster roll`: restarts one node after another.

use std::fmt::Display;
use std::time::Duration;

use clap::Args;
use portolan_api_types::clusters::{self as api, FailoverBody};
use portolan_engine::NodeAddr;
use portolan_shards::{ClusterRef, ClusterView, NodeView};
use serde_json::json;

use crate::clusters::words::role_name;
use crate::maintenance::node::resume;
use crate::maintenance::progress::{Progress, RollStage};
use crate::maintenance::restart::RestartCommand;
use crate::maintenance::schedule::{
    displaced, fault, lone_master, nodes, obstacle, pending, process,
};
use crate::maintenance::wait::{not_yet, parse_timeout, until};
use crate::session::table::{count, table};
use crate::session::{ClientError, Session};

/// A cluster, and the command that restarts one of its nodes.
#[derive(Debug, Args)]
pub struct Roll {
    /// The cluster
    #[arg(value_name = "NS/NAME")]
    cluster: ClusterRef,
    /// How long each step may take: the command, the restart, catching up
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = parse_timeout)]
    timeout: Duration,
    /// Leave these nodes out, such as those that an earlier roll has restarted
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    skip: Vec<NodeAddr>,
    /// Do not wait for a new server process, for a command that restarts nothing
    #[arg(long)]
    no_restart: bool,
    /// Only check the cluster, and show the commands in their order
    #[arg(long)]
    dry_run: bool,
    /// The restart command, which runs on this machine without a shell. {addr}, {host}, {port}, {id} and {site} are
    /// replaced by the node's values, which are also in the variables PORTOLAN_NODE_ADDR, PORTOLAN_NODE_HOST and so on
    #[arg(last = true, required = true)]
    command: Vec<String>,
}

impl Roll {
    /// Runs the rolling restart until it is done, or until `signal` completes with the name of the signal that
    /// interrupts it.
    pub async fn run(
        self,
        session: &Session,
        signal: impl Future<Output = impl Display>,
    ) -> Result<(), ClientError> {
        let mut roller = Roller {
            roll: &self,
            session,
            command: RestartCommand::new(&self.command),
            progress: Progress::new(session, &self.skip),
        };
        let interrupted = async { ClientError::Failed(format!("interrupted by {}", signal.await)) };
        let mut interrupted = std::pin::pin!(interrupted);
        let plan = tokio::select! {
            error = &mut interrupted => return Err(error),
            plan = roller.plan() => plan?,
        };
        if self.dry_run {
            return print_plan(session, &plan);
        }
        let outcome = tokio::select! {
            biased;
            error = interrupted => Err(error),
            outcome = roller.roll_all() => outcome,
        };
        roller.command.end().await;
        if let Err(error) = outcome {
            let left = roller.progress.what_is_left(&self.cluster);
            return Err(ClientError::Failed(format!("the roll has stopped: {error}. {left}")));
        }
        let rolled = count(roller.progress.done().len() - self.skip.len(), "node");
        match session.json() {
            true => Ok(()),
            false => session.line(&format!("cluster {} is rolled: {rolled}", self.cluster)),
        }
    }
}

/// The nodes in the order of their restarts, each with its restart command.
type RollPlan = Vec<(NodeView, Vec<String>)>;

fn print_plan(session: &Session, plan: &RollPlan) -> Result<(), ClientError> {
    if session.json() {
        let steps = plan.iter();
        let steps =
            steps.map(|(it, words)| json!({"node": it.addr, "role": it.role, "command": words}));
        return session.show_json(&json!({"nodes": Vec::from_iter(steps)}));
    }
    let quoted = |it: &String| match it.is_empty() || it.contains(char::is_whitespace) {
        true => format!("{it:?}"),
        false => it.clone(),
    };
    let rows = plan.iter().map(|(node, words)| {
        let command = Vec::from_iter(words.iter().map(quoted)).join(" ");
        [node.addr.to_string(), role_name(node.role).to_owned(), command]
    });
    session.print_text(table(["ADDRESS", "ROLE", "COMMAND"], rows, session.width()).into())
}

/// A rolling restart that is under way.
struct Roller<'a> {
    roll: &'a Roll,
    session: &'a Session,
    command: RestartCommand<'a>,
    progress: Progress<'a>,
}

impl Roller<'_> {
    /// Plans the order and the commands of the restarts. Fails before touching any node if the rolling restart cannot
    /// succeed.
    async fn plan(&self) -> Result<RollPlan, ClientError> {
        let (name, skip) = (&self.roll.cluster, &self.roll.skip);
        let cluster = self.observe().await?;
        let is_unknown = |addr: &&NodeAddr| nodes(&cluster).all(|it| it.addr != **addr);
        if let Some(addr) = skip.iter().find(is_unknown) {
            return Err(ClientError::Usage(format!("--skip: {name} has no node at {addr}")));
        }
        if let Some(why) = obstacle(&cluster, skip, None).or_else(|| lone_master(&cluster, skip)) {
            return Err(ClientError::refused(409, format!("{name} cannot be rolled: {why}")));
        }
        let plan = pending(&cluster, skip).into_iter().map(|node| {
            self.process_to_replace(node)?;
            Ok((node.clone(), self.command.words_for(node)?))
        });
        plan.collect()
    }

    /// Restarts all pending nodes. The next node is chosen anew each time, because a failover may have changed the
    /// roles. At the end, the masters are spread over hosts and sites as they were.
    async fn roll_all(&mut self) -> Result<(), ClientError> {
        let before = self.await_health(None).await?;
        let mut cluster = before.clone();
        while let Some(node) = pending(&cluster, self.progress.done()).first() {
            self.roll_one(node).await?;
            cluster = self.await_health(None).await?;
        }
        for (shard, node) in displaced(&before, &cluster) {
            self.hand_back(shard, node).await?;
        }
        Ok(())
    }

    /// Makes a former master the master again.
    async fn hand_back(&self, shard: usize, node: &NodeView) -> Result<(), ClientError> {
        let body =
            FailoverBody { preferred_node_id: node.id.to_string(), force: false, options: None };
        let fail_over = async || {
            Ok(self.session.api.call(api::failover(&self.roll.cluster, shard, &body)).await?)
        };
        until(self.session, self.roll.timeout, fail_over).await?;
        self.progress.report(&node.addr, "master again")?;
        self.await_health(None).await.map(drop)
    }

    async fn roll_one(&mut self, node: &NodeView) -> Result<(), ClientError> {
        let (session, name, timeout) = (self.session, &self.roll.cluster, self.roll.timeout);
        // A server without a volume returns with a new id.
        let id = node.addr.to_string();
        self.progress.enter(&node.addr, RollStage::Draining)?;
        let drain = async || Ok(session.api.call(api::drain_node(name, &id, false)).await?);
        until(session, timeout, drain).await?;
        // After a handover, all replicas must follow the new master before the old master is restarted.
        let cluster = self.await_health(Some(&node.addr)).await?;
        let old_process = self.process_to_replace(find(&cluster, node)?)?;

        self.progress.enter(&node.addr, RollStage::Restarting)?;
        self.command.run(node, timeout).await?;
        if let Some(old_process) = old_process {
            self.await_restart(node, old_process).await?;
        }

        self.progress.enter(&node.addr, RollStage::Resuming)?;
        resume(session, name, &id, timeout).await?;
        self.progress.enter(&node.addr, RollStage::Done)
    }

    /// The id of the node's current process, which must change with the restart. None with `--no-restart`.
    fn process_to_replace<'n>(&self, node: &'n NodeView) -> Result<Option<&'n str>, ClientError> {
        match process(node) {
            _ if self.roll.no_restart => Ok(None),
            Some(process) => Ok(Some(process)),
            None => Err(ClientError::Failed(format!(
                "the group cannot tell when node {} has restarted: upgrade its members, or use --no-restart with a \
                 command that waits for the restart",
                node.addr
            ))),
        }
    }

    async fn observe(&self) -> Result<ClusterView, ClientError> {
        let with_status = api::cluster(&self.roll.cluster, false, true);
        Ok(self.session.fetch(with_status).await?.data.cluster)
    }

    async fn await_health(&self, drained: Option<&NodeAddr>) -> Result<ClusterView, ClientError> {
        until(self.session, self.roll.timeout, async || {
            let cluster = self.observe().await?;
            match obstacle(&cluster, &self.roll.skip, drained) {
                Some(why) => Err(not_yet(why)),
                None => Ok(cluster),
            }
        })
        .await
    }

    /// Waits until the node reports a new process, because the restart command may return while the old process still
    /// answers.
    async fn await_restart(&self, node: &NodeView, old_process: &str) -> Result<(), ClientError> {
        until(self.session, self.roll.timeout, async || {
            let cluster = self.observe().await?;
            let node = find(&cluster, node)?;
            let why = match process(node) {
                Some(process) if process != old_process => return Ok(()),
                Some(_) => "has not restarted (a command that restarts nothing needs --no-restart)"
                    .to_owned(),
                None => fault(node).unwrap_or_else(|| "does not name its process".to_owned()),
            };
            Err(not_yet(format!("node {} {why}", node.addr)))
        })
        .await
    }
}

/// Finds `node` in a freshly fetched description of its cluster. Fails if the node was moved or deleted.
fn find<'a>(cluster: &'a ClusterView, node: &NodeView) -> Result<&'a NodeView, ClientError> {
    let found = nodes(cluster).find(|it| it.addr == node.addr);
    found.ok_or_else(|| ClientError::Failed(format!("node {} was moved or deleted", node.addr)))
}
