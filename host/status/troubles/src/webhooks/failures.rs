//! Tracks the webhooks whose last delivery failed. Only a successful delivery clears the failure; editing the webhook
//! does not.

use portolan_alerts::SendError;
use portolan_consensus::documents::{DocumentError, PutDocument as _, revision_of};
use portolan_consensus::{Consistency, Revision, Txn};
use portolan_types::{
    Document, MemberId, Message, ToMessage as _, Trouble, TroubleKind, message, now_ms,
};
use serde::{Deserialize, Serialize};

use super::{SPACE, Webhooks};
use crate::conditions::{ConditionSource, Conditions};
use crate::error::WebhooksError;

const PREFIX: &str = "webhook-failure/";

pub(super) fn key(name: &str) -> String {
    format!("{PREFIX}{name}")
}

/// The time and reason of the first in a series of failed deliveries to a webhook.
#[derive(Serialize, Deserialize)]
struct Failure {
    since_ms: u64,
    reason: Message,
}

impl Document for Failure {}

impl Webhooks {
    /// Stores or clears a webhook's delivery failure. Writes only if the outcome differs from the previous one.
    pub(crate) async fn note_outcome(
        &self,
        name: &str,
        error: Option<SendError>,
    ) -> Result<(), WebhooksError> {
        let (key, own) = (&key(name), &super::key(name));
        let stored = self.documents.load::<Failure>(key, Consistency::Stale).await?;
        let (read, exists) = (revision_of(&stored), self.member.modified(SPACE, own));
        let txn = match (stored, error) {
            (Some(_), None) => Txn::new().delete(SPACE, key.as_str()),
            (None, Some(error)) if exists != Revision::ZERO => {
                let failure = Failure { since_ms: now_ms(), reason: error.to_message() };
                Txn::new().guard(SPACE, own.as_str(), exists).put_if(SPACE, key, read, &failure)
            }
            _ => return Ok(()),
        };
        self.documents.commit(txn).await?;
        Ok(())
    }
}

impl ConditionSource for Webhooks {
    const SUBJECT: &'static str = "webhooks";
    type View = ();
    type Error = DocumentError;

    async fn conditions(&self, _: MemberId) -> Result<((), Conditions), DocumentError> {
        let mut troubles = Vec::new();
        for (name, stored) in self.documents.list::<Failure>(PREFIX, Consistency::Stale).await? {
            let Failure { since_ms, reason } = stored?.document;
            let text = message!(
                "status-webhook-failing",
                "{reason}; correct that, and run `portolan webhook test {name}`"
            );
            troubles.push(Trouble::new(TroubleKind::WebhookFailing, name, text).since(since_ms));
        }
        Ok(((), troubles.into_iter().collect()))
    }
}
