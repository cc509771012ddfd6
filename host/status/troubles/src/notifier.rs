//! Reports to webhooks what is wrong, and what is right again.

use std::collections::BTreeSet;

use futures_util::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use portolan_alerts::{AlarmOptions, Alarms, Condition, Delivery, Webhook};
use portolan_consensus::documents::PutDocument as _;
use portolan_consensus::{Consistency, Txn};
use portolan_steering::SteeringError;
use portolan_types::{Document, Revision, Trouble, now_ms};
use prometheus::{IntCounterVec, Opts, Registry};
use serde::{Deserialize, Serialize};

use crate::debounce::{is_confirmed, is_of_sites};
use crate::error::WebhooksError;
use crate::site_alarms::SiteAlarm;
use crate::webhooks::{SPACE, Webhooks, alarms_key};

/// The alarms that were reported to a webhook. They are stored, so that the next leader goes on from here.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct ReportedAlarms {
    alarms: Alarms,
}

impl Document for ReportedAlarms {}

/// Sends the leader's messages to webhooks.
pub(crate) struct Notifier {
    pub(crate) webhooks: Webhooks,
    options: AlarmOptions,
    notifications: IntCounterVec,
    /// The webhooks whose last round has not ended.
    busy: Mutex<BTreeSet<String>>,
}

/// A webhook in a round. It is free for the next one when this is dropped.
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
        Ok(Self { webhooks, options, notifications, busy: Mutex::default() })
    }

    /// Returns a round, which sends the messages that are due. It leaves out the webhooks that are still in an earlier
    /// round, so a slow one holds up no other. `confirmed` finds the troubles of steering, and `sites` those of whole
    /// sites; neither is run without a webhook. `lasting` are all others. The alarms of what is unknown stay as they are.
    pub(crate) async fn round(
        &self,
        confirmed: impl Future<Output = Result<Vec<Trouble>, SteeringError>>,
        sites: impl Future<Output = Option<Vec<SiteAlarm>>>,
        lasting: Option<Vec<Condition>>,
    ) -> Result<BoxFuture<'_, Result<(), WebhooksError>>, WebhooksError> {
        let loaded = self.webhooks.load_with_revisions(Consistency::Stale).await?;
        let (webhooks, added): (Vec<Webhook>, Vec<Revision>) = loaded.into_iter().unzip();
        self.webhooks.sender.keep_only(&webhooks);
        if webhooks.is_empty() {
            return Ok(Box::pin(async { Ok(()) }));
        }
        let (confirmed, sites) = (confirmed.await?, sites.await);
        let knows_sites = sites.is_some();
        let confirmed = confirmed.into_iter().map(|it| (it, Revision::LATEST));
        let confirmed = confirmed.chain(sites.unwrap_or_default()).map(|(trouble, until)| {
            let condition = Condition {
                kind: trouble.kind.name().to_owned(),
                subject: trouble.subject,
                summary: trouble.message.as_str().to_owned(),
                since_ms: trouble.since_ms.unwrap_or_else(now_ms),
            };
            (condition, until)
        });
        let confirmed: Vec<(Condition, Revision)> = confirmed.collect();
        let free = webhooks
            .into_iter()
            .zip(added)
            .filter(|(it, _)| self.busy.lock().insert(it.name().to_owned()));
        let turns = Vec::from_iter(free.map(|(it, added)| (Turn(self, it), added)));
        Ok(Box::pin(async move {
            let mut running = Vec::new();
            for (turn, added) in turns {
                let its_own =
                    confirmed.iter().filter(|(_, until)| added <= *until).map(|(it, _)| it);
                running.push(self.notify_one(
                    turn,
                    its_own.collect(),
                    knows_sites,
                    lasting.as_deref(),
                ));
            }
            join_all(running).await.into_iter().collect()
        }))
    }

    async fn notify_one(
        &self,
        turn: Turn<'_>,
        confirmed: Vec<&Condition>,
        knows_sites: bool,
        lasting: Option<&[Condition]>,
    ) -> Result<(), WebhooksError> {
        let webhook = &turn.1;
        let (documents, sender) = (&self.webhooks.documents, &self.webhooks.sender);
        let key = alarms_key(webhook.name());
        let (revision, before) = match documents.load(&key, Consistency::Stale).await? {
            Some(stored) => (stored.modified, stored.document),
            None => (Revision::ZERO, ReportedAlarms::default()),
        };
        let reported = before.alarms.open().filter(|it| {
            lasting.is_none() && !is_confirmed(&it.kind) || !knows_sites && is_of_sites(&it.kind)
        });
        let open = confirmed.into_iter().chain(lasting.unwrap_or_default()).chain(reported);
        let open: Vec<Condition> = open.filter(|it| webhook.wants(&it.kind)).cloned().collect();
        let mut after = before.clone();
        after.alarms.keep_kinds(|kind| webhook.wants(kind));
        let due = after.alarms.step(&open, &self.options, now_ms());
        for digest in sender.digests(webhook, due).await {
            let delivery = match sender.deliver(webhook, &digest).await {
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
            for message in &digest.covers {
                after.alarms.record(message, delivery, now_ms());
            }
        }
        if after != before {
            let txn = Txn::new().put_if(SPACE, &key, revision, &after);
            documents.commit(txn).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use portolan_alerts::{SendOptions, Sender};
    use portolan_consensus::testing;
    use portolan_stub::{Answer, Stub};
    use portolan_types::TroubleKind;
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn webhooks_are_told_of_an_alarm_and_of_its_end() {
        let data = tempfile::tempdir().unwrap();
        let member = testing::start_ready(data.path()).await;
        let webhooks =
            Webhooks::new(member, Sender::new(SendOptions::default()).unwrap(), Default::default());
        let options = AlarmOptions { hold_ms: 0, repeat_ms: 0 };
        let notifier = Notifier::new(webhooks, options, &Registry::new()).unwrap();
        let webhooks = &notifier.webhooks;
        let hook = Stub::new([Answer::ok("ok")]).await;
        // How many messages have said "firing", and how many "resolved".
        let notify = async |confirmed: &[Trouble], lasting| {
            let confirmed = async { Ok(confirmed.to_vec()) };
            let round = notifier.round(confirmed, async { None }, lasting).await.unwrap();
            round.await.unwrap();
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

        // The troubles of other domains stay as they are while they are unknown.
        let disk = Condition {
            kind: "disk".into(),
            subject: "2".into(),
            summary: "member 2 cannot write".into(),
            since_ms: 5,
        };
        let all = json!({"url": hook.url(), "allow_private": true});
        webhooks.put("all", all, None).await.unwrap();
        assert_eq!(notify(&[], Some(vec![disk])).await, [2, 1]);
        assert_eq!(notify(&down, None).await, [4, 1], "to both webhooks");
        assert_eq!(notify(&down, Some(vec![])).await, [4, 2]);
        webhooks.delete("all", None).await.unwrap();

        // The JSON of an answer can be sent back, and the secret stays.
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
