//! Hands over or deletes the keys that a master has in slots of other masters. Redis 7 keeps such keys when it starts from a
//! snapshot that is older than a migration. Later releases and Valkey delete them as they start.

use redis::{Cmd, Pipeline};

use super::Redis;
use super::key_by_key::migrate_to;
use super::open_slots::set_slot;
use super::topology::resolve;
use crate::link::command;
use crate::migration::{HiddenKeys, Transfer};
use crate::node::NodeError;
use crate::permit::Permit;
use crate::slots::SlotSet;

const KEYS_AT_ONCE: usize = 100;
const PATIENCE_MS: u64 = 10_000;

impl Redis {
    /// Implements [`EngineCommands::settle_hidden_keys`](crate::EngineCommands::settle_hidden_keys).
    pub(super) async fn settle(
        &self,
        permit: &Permit<Transfer>,
        fate: HiddenKeys,
    ) -> Result<u64, NodeError> {
        let to = permit.transfer();
        let (holder, host, mut returned) = (&to.source, resolve(&to.target.addr).await?, 0);
        for slot in SlotSet::from(to.slots).iter() {
            let list = command(&[
                "CLUSTER",
                "GETKEYSINSLOT",
                &slot.to_string(),
                &KEYS_AT_ONCE.to_string(),
            ]);
            while let keys = self.links.ask::<Vec<Vec<u8>>>(holder, &list).await?
                && !keys.is_empty()
            {
                let mut exist = Pipeline::new();
                keys.iter().for_each(|key| _ = exist.cmd("EXISTS").arg(key));
                // An owner that no longer has the slot answers with an error.
                let at_owner: Vec<bool> = self.links.ask_all(&to.target, &exist).await?;
                let (dropped, sent): (Vec<_>, Vec<_>) = keys
                    .iter()
                    .zip(at_owner)
                    .partition(|(_, is_there)| *is_there || fate == HiddenKeys::Drop);
                // Only the mark lets the node touch these keys. No client is sent to it, because the owner has none.
                let mut commands: Vec<Cmd> = vec![set_slot(slot, "IMPORTING", &to.target_id)];
                if !sent.is_empty() {
                    let mut migrate = migrate_to(&host, &to.target, 0, PATIENCE_MS);
                    migrate.arg("KEYS").arg(Vec::from_iter(sent.iter().map(|(key, _)| key)));
                    commands.push(migrate);
                }
                for (key, _) in dropped {
                    commands.extend([command(&["ASKING"]), command(&["UNLINK"]).arg(key).clone()]);
                }
                commands.push(command(&["CLUSTER", "SETSLOT", &slot.to_string(), "STABLE"]));
                self.slow_links.run(holder, commands).await?;
                returned += sent.len() as u64;
            }
        }
        Ok(returned)
    }
}
