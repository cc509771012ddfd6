//! Sends firing and resolved alarms to webhooks. `agenda` decides which messages each webhook gets.

mod agenda;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use portolan_alerts::{AlarmOptions, Delivery, Digest, Webhook};
use portolan_consensus::documents::{DocumentError, PutDocument as _};
use portolan_consensus::{Consistency, Txn};
use portolan_steering::SteeringError;
use portolan_types::{Revision, now_ms};
use prometheus::{IntCounterVec, Opts, Registry};
use tokio::time::Instant;

use self::agenda::{Agenda, ReportedAlarms};
pub(crate) use self::agenda::{Findings, LINE_MOVED};
use crate::error::WebhooksError;
use crate::webhooks::{SPACE, Webhooks, alarms_key};

/// Sends the leader's messages to webhooks.
pub(crate) struct Notifier {
    pub(crate) webhooks: Webhooks,
    options: AlarmOptions,
    notifications: IntCounterVec,
    /// The names of the webhooks whose previous round of sending is still running.
    busy: Mutex<BTreeSet<String>>,
    /// For each webhook, when its periodic heartbeat message was last due.
    beats: Mutex<BTreeMap<String, Instant>>,
}

/// Marks a webhook as busy during one round of sending. Dropping it frees the webhook for the next round.
struct Turn<'a>(&'a Notifier, Webhook);

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.0.busy.lock().remove(self.1.name());
    }
}

impl Notifier {
    pub(crate) fn new(
        webhooks: Webhooks,
        options: AlarmOptions,
        registry: &Registry,
    ) -> Result<Self, prometheus::Error> {
        let help = "Messages to webhooks, by webhook and outcome.";
        let name = Opts::new("portolan_dns_notifications_total", help);
        let notifications = IntCounterVec::new(name, &["webhook", "outcome"])?;
        registry.register(Box::new(notifications.clone()))?;
        Ok(Self {
            webhooks,
            options,
            notifications,
            busy: Mutex::default(),
            beats: Mutex::default(),
        })
    }

    /// Returns a future that sends the messages that are due. It skips webhooks that are still busy with an earlier
    /// round, so a slow webhook delays no other. `findings` is awaited only if a webhook exists.
    pub(crate) async fn round(
        &self,
        findings: impl Future<Output = Result<Findings, SteeringError>>,
    ) -> Result<BoxFuture<'_, Result<(), WebhooksError>>, WebhooksError> {
        let loaded = self.webhooks.load_with_revisions(Consistency::Stale).await?;
        let (webhooks, added): (Vec<Webhook>, Vec<Revision>) = loaded.into_iter().unzip();
        self.webhooks.sender.keep_only(&webhooks);
        self.beats.lock().retain(|name, _| webhooks.iter().any(|it| it.name() == name));
        if webhooks.is_empty() {
            return Ok(Box::pin(async { Ok(()) }));
        }
        let findings = Arc::new(findings.await?);
        let free = webhooks
            .into_iter()
            .zip(added)
            .filter(|(it, _)| self.busy.lock().insert(it.name().to_owned()));
        let turns = Vec::from_iter(
            free.map(|(it, added)| self.notify_one(Turn(self, it), added, Arc::clone(&findings))),
        );
        Ok(Box::pin(async move { join_all(turns).await.into_iter().collect() }))
    }

    async fn notify_one(
        &self,
        turn: Turn<'_>,
        added: Revision,
        findings: Arc<Findings>,
    ) -> Result<(), WebhooksError> {
        let webhook = &turn.1;
        self.beat(webhook).await?;
        let (documents, key) = (&self.webhooks.documents, alarms_key(webhook.name()));
        let (revision, before) = match documents.load(&key, Consistency::Stale).await? {
            Some(stored) => (stored.modified, stored.document),
            None => (Revision::ZERO, ReportedAlarms::default()),
        };
        let context = self.webhooks.context(webhook);
        let mut agenda = Agenda::new(before.clone(), (webhook, added), context, &findings);
        let due = agenda.due(&self.options, now_ms());
        let mut noted = Ok(());
        for digest in self.webhooks.sender.digests(webhook, due).await {
            let (delivery, stored) = self.deliver(webhook, &digest).await;
            noted = noted.and(stored);
            for message in &digest.covers {
                agenda.record(message, delivery, now_ms());
            }
        }
        if agenda.reported != before {
            documents.commit(Txn::new().put_if(SPACE, &key, revision, &agenda.reported)).await?;
        }
        noted
    }

    /// Sends the webhook's heartbeat if it is due, after a quorum has confirmed that this member still leads.
    async fn beat(&self, webhook: &Webhook) -> Result<(), WebhooksError> {
        let Some(interval) = webhook.heartbeat() else {
            return Ok(());
        };
        let (last, now) = (self.beats.lock().get(webhook.name()).copied(), Instant::now());
        if last.is_some_and(|it| now < it + interval) {
            return Ok(());
        }
        self.webhooks.member.confirm_leadership().await.map_err(DocumentError::Store)?;
        // Schedule from the due time rather than from now, so that the delays of late rounds do not accumulate.
        let due = last.map(|it| it + interval).filter(|it| now < *it + interval);
        self.beats.lock().insert(webhook.name().to_owned(), due.unwrap_or(now));
        self.deliver(webhook, &Digest::alone(self.webhooks.test_message(webhook))).await.1
    }

    /// Sends a digest to a webhook. Returns the delivery outcome, and whether that outcome could be stored.
    async fn deliver(
        &self,
        webhook: &Webhook,
        digest: &Digest,
    ) -> (Delivery, Result<(), WebhooksError>) {
        let sent = self.webhooks.sender.deliver(webhook, digest).await;
        let delivery = match &sent {
            Ok(()) => Delivery::Delivered,
            Err(error) => {
                tracing::warn!(%error, "webhook");
                error.delivery()
            }
        };
        let outcome = match delivery {
            Delivery::Delivered => "delivered",
            Delivery::NotDelivered => "failed",
            Delivery::Unknown => "unknown",
        };
        self.notifications.with_label_values(&[webhook.name(), outcome]).inc();
        (delivery, self.webhooks.note_outcome(webhook.name(), sent.err()).await)
    }
}

#[cfg(test)]
mod tests {
    use portolan_alerts::{SendOptions, Sender};
    use portolan_consensus::testing;
    use portolan_stub::{Answer, Stub};
    use portolan_types::{Trouble, TroubleKind};
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn webhooks_receive_firing_and_resolved_messages() {
        let data = tempfile::tempdir().unwrap();
        let member = testing::start_ready(data.path()).await;
        let webhooks =
            Webhooks::new(member, Sender::new(SendOptions::default()).unwrap(), Default::default());
        let options = AlarmOptions { hold_ms: 0, repeat_ms: 0 };
        let notifier = Notifier::new(webhooks, options, &Registry::new()).unwrap();
        let webhooks = &notifier.webhooks;
        let hook = Stub::new([Answer::ok("ok")]).await;
        // Runs one round, and returns the total numbers of "firing" and "resolved" messages received.
        let notify = async |confirmed: &[Trouble], lasting: Option<Vec<Trouble>>| {
            let (confirmed, lasting) = (confirmed.to_vec(), lasting.map(Into::into));
            let findings = Findings { confirmed, lasting, ..Findings::default() };
            notifier.round(async { Ok(findings) }).await.unwrap().await.unwrap();
            let asked = hook.asked();
            ["firing", "resolved"]
                .map(|state| asked.iter().filter(|it| it.json()["state"] == state).count())
        };
        let body = json!({"url": format!("{}token", hook.url()), "allow_private": true,
            "kinds": ["service-down"]});
        let (view, revision) = webhooks.put("ops", body, None).await.unwrap();
        assert!(!view.url.contains("token"), "{}", view.url);

        let down = [Trouble::new(TroubleKind::ServiceDown, "shop at sh", "it is down".into())];
        assert_eq!(notify(&down, None).await, [1, 0]);
        assert_eq!(notify(&down, None).await, [1, 0], "once");
        let fired = hook.asked()[0].json();
        assert_eq!(fired["kind"], "service-down");
        assert_eq!(fired["subject"], "shop at sh");
        assert_eq!(notify(&[], None).await, [1, 1]);

        // Below, `None` as the second argument means that the list of non-DNS problems, such as a full disk, is
        // unknown. Their alarms must then neither fire nor resolve.
        let disk = Trouble::new(TroubleKind::Disk, 2, "member 2 cannot write".into()).since(5);
        let all = json!({"url": hook.url(), "allow_private": true});
        webhooks.put("all", all, None).await.unwrap();
        assert_eq!(notify(&[], Some(vec![disk])).await, [2, 1]);
        assert_eq!(notify(&down, None).await, [4, 1], "to both webhooks");
        assert_eq!(notify(&down, Some(vec![])).await, [4, 2]);
        webhooks.delete("all", None).await.unwrap();

        // A webhook's JSON view can be sent back as an update, and the stored secret is kept.
        webhooks.put("ops", json!(view), Some(revision)).await.unwrap();
        webhooks.test("ops").await.unwrap();
        assert!(hook.asked().last().unwrap().line.contains("/token"));
        let stale = webhooks.put("ops", json!(view), Some(revision)).await;
        assert!(matches!(
            stale,
            Err(WebhooksError::Document(portolan_consensus::documents::DocumentError::Changed(_)))
        ));
        let misspelt = json!({"url": hook.url(), "allow_private": true, "kinds": ["sight-down"]});
        let refused = webhooks.put("ops", misspelt, None).await.unwrap_err();
        assert!(refused.to_string().contains("site-down"), "{refused}");
        webhooks.delete("ops", None).await.unwrap();
        assert!(matches!(webhooks.get("ops").await, Err(WebhooksError::NotFound(_))));
    }
}
