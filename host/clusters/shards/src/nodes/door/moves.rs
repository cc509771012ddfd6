//! The commands that are sent to database nodes during slot migrations.

use std::time::Duration;

use portolan_engine::{
    Carried, HiddenKeys, Method, Motion, NodeAccess, NodeError, Permit, Role, Sent, SlotSet,
    TopKeys, Transfer,
};
use portolan_types::message;

use super::{Door, Warrant};
use crate::model::Node;

impl Door<'_> {
    pub(crate) async fn load_functions(self, node: &Node, code: &str) -> Result<(), NodeError> {
        self.commands()?.load_functions(&self.admit(node, Warrant::Own).await?, code).await
    }

    /// Sends slots. The target's identity is checked too, because a Kvrocks target deletes any keys that it has in them.
    pub(crate) async fn send(self, method: Method, transfer: &Transfer) -> Result<Sent, NodeError> {
        let (transfer, roles) = self.admit_both(transfer, Warrant::Own).await?;
        let permit = Permit::ask_to_move(Motion::Send, transfer, roles)?;
        self.commands()?.mover(method)?.send(&permit).await
    }

    pub(crate) async fn call_off(
        self,
        method: Method,
        transfer: &Transfer,
    ) -> Result<Carried, NodeError> {
        let (transfer, roles) = match method {
            // Valkey cancels at the source, so its target need not answer.
            Method::Atomic => self.admit_source(transfer, Warrant::Undo).await?,
            Method::KeyByKey | Method::Kvrocks => self.admit_both(transfer, Warrant::Undo).await?,
        };
        let permit = Permit::ask_to_move(Motion::CallOff(method), transfer, roles)?;
        self.commands()?.mover(method)?.call_off(&permit).await
    }

    pub(crate) async fn take_back(
        self,
        transfer: &Transfer,
        slots: &SlotSet,
    ) -> Result<Carried, NodeError> {
        let (transfer, roles) = self.admit_both(transfer, Warrant::Undo).await?;
        let permit = Permit::ask_to_move(Motion::TakeBack, transfer, roles)?;
        self.commands()?.take_back(&permit, slots).await
    }

    pub(crate) async fn settle_hidden_keys(
        self,
        transfer: &Transfer,
        fate: HiddenKeys,
    ) -> Result<u64, NodeError> {
        let (transfer, _) = self.admit_both(transfer, Warrant::Ordered).await?;
        self.commands()?.settle_hidden_keys(&Permit::by_consent(&transfer), fate).await
    }

    pub(crate) async fn abort_import(self, transfer: &Transfer) -> Result<(), NodeError> {
        let (target, _) = self.admit_end(&transfer.target, Warrant::Undo).await?;
        self.commands()?.abort_import(&Transfer { target, ..transfer.clone() }).await
    }

    pub(crate) async fn keep_sent_keys(self, transfer: &Transfer) -> Result<(), NodeError> {
        let (transfer, _) = self.admit_source(transfer, Warrant::Undo).await?;
        self.commands()?.keep_sent_keys(&transfer).await
    }

    pub(crate) async fn prompt_replicas(self, master: &Node) -> Result<(), NodeError> {
        self.commands()?.prompt_replicas(&self.admit(master, Warrant::Own).await?).await
    }

    pub(crate) async fn track_hot_keys(
        self,
        master: &Node,
        time: Duration,
    ) -> Result<TopKeys, NodeError> {
        self.commands()?.track_hot_keys(&self.admit(master, Warrant::Ordered).await?, time).await
    }

    pub(crate) async fn free_clients(self, node: &Node, ago: Duration) -> Result<usize, NodeError> {
        self.commands()?.free_clients(&self.admit(node, Warrant::Undo).await?, ago).await
    }

    /// Admits a transfer's source and target, and returns their roles.
    async fn admit_both(
        self,
        transfer: &Transfer,
        warrant: Warrant,
    ) -> Result<(Transfer, [Option<Role>; 2]), NodeError> {
        let ((source, gives), (target, takes)) = tokio::try_join!(
            self.admit_end(&transfer.source, warrant),
            self.admit_end(&transfer.target, warrant)
        )?;
        Ok((Transfer { source, target, ..transfer.clone() }, [Some(gives), Some(takes)]))
    }

    /// Like `admit_both`, but the target is not asked.
    async fn admit_source(
        self,
        transfer: &Transfer,
        warrant: Warrant,
    ) -> Result<(Transfer, [Option<Role>; 2]), NodeError> {
        let (source, role) = self.admit_end(&transfer.source, warrant).await?;
        Ok((Transfer { source, ..transfer.clone() }, [Some(role), None]))
    }

    /// Admits one end of a migration. If the caller has named a process there, commands go to that one alone.
    async fn admit_end(
        self,
        end: &NodeAccess,
        warrant: Warrant,
    ) -> Result<(NodeAccess, Role), NodeError> {
        let found = self.cluster.nodes().find(|(_, node)| node.addr == end.addr);
        let (_, node) = found.ok_or_else(|| {
            NodeError::Refused(message!("node-it-is-not-in-its", "it is not in its topology"))
        })?;
        self.check_authority(warrant)?;
        let (admitted, probe) = self.identify(node).await?;
        let process = end.process.clone().or(admitted.process);
        Ok((NodeAccess { process, ..admitted }, probe.role))
    }
}
