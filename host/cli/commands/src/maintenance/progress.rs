//! The progress of a rolling restart: prints a line for each step, and reports what is left if the restart stops early.

use portolan_engine::NodeAddr;
use portolan_shards::ClusterRef;
use serde_json::json;

use crate::session::{ClientError, Session};

/// The step of a rolling restart that a node is in.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RollStage {
    Draining,
    Restarting,
    Resuming,
    Done,
}

pub(crate) struct Progress<'a> {
    session: &'a Session,
    /// The nodes that are skipped, or were restarted.
    done: Vec<NodeAddr>,
    last: Option<(NodeAddr, RollStage)>,
}

impl<'a> Progress<'a> {
    pub(crate) fn new(session: &'a Session, skipped: &[NodeAddr]) -> Self {
        Self { session, done: skipped.to_vec(), last: None }
    }

    pub(crate) fn done(&self) -> &[NodeAddr] {
        &self.done
    }

    /// Records that a step begins, and prints it.
    pub(crate) fn enter(&mut self, node: &NodeAddr, step: RollStage) -> Result<(), ClientError> {
        self.last = Some((node.clone(), step));
        if step == RollStage::Resuming {
            self.done.push(node.clone());
        }
        let word = match step {
            RollStage::Draining => "draining",
            RollStage::Restarting => "restarting",
            RollStage::Resuming => "resuming",
            RollStage::Done => "done",
        };
        self.report(node, word)
    }

    /// Prints what happens to a node.
    pub(crate) fn report(&self, node: &NodeAddr, word: &str) -> Result<(), ClientError> {
        self.session.line(&match self.session.json() {
            true => json!({"node": node, "step": word}).to_string(),
            false => format!("{node}: {word}"),
        })
    }

    /// Describes the state in which an interrupted rolling restart leaves the cluster, and how to continue.
    pub(crate) fn what_is_left(&self, cluster: &ClusterRef) -> String {
        let done = Vec::from_iter(self.done.iter().map(NodeAddr::to_string));
        let again = match done.is_empty() {
            true => "repeat the roll".to_owned(),
            false => format!("repeat the roll with --skip {}", done.join(",")),
        };
        let (node, state) = match &self.last {
            None | Some((_, RollStage::Done)) => {
                return format!("It leaves no node drained. To go on, {again}");
            }
            Some((node, RollStage::Draining)) => (node, "may be drained, and was not restarted"),
            Some((node, RollStage::Restarting)) => (node, "is drained, and may be down"),
            Some((node, RollStage::Resuming)) => (node, "was restarted, and may still be drained"),
        };
        format!(
            "Node {node} {state}. To go on, run `portolan node resume {cluster} {node}`, and {again}"
        )
    }
}
