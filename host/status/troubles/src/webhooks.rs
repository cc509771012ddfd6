//! Webhooks, as operators configure and see them.
//!
//! A webhook is stored as `webhook/<name>`, the alarms reported to it as `alarms/<name>`, and its last delivery failure
//! as `webhook-failure/<name>`. For compatibility with stored data, these keys are in the steering space.

mod failures;
mod plugins;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use portolan_alerts::{Alert, Condition, Context, MessageState, Sender, Webhook, WebhookView};
use portolan_consensus::documents::{Documents, PutDocument as _, Stored, revision_of};
use portolan_consensus::{ClusterKey, Consistency, Member, Space, Txn};
use portolan_keyring::{Sealed, SealedDocuments, Secrets};
use portolan_plugins::Adopter;
use portolan_sandbox::Plugin;
use portolan_types::{Document, Message, Revision, TroubleKind, message, now_ms};
use secrecy::ExposeSecret as _;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::error::WebhooksError;
use crate::notifier::LINE_MOVED;

pub(crate) const SPACE: Space = Space::Steering;
const PREFIX: &str = "webhook/";

/// The stored document types of this crate that contain encrypted secrets.
pub const SEALED: [SealedDocuments; 1] = [SealedDocuments::of::<SealedWebhook>()];

/// A webhook, as it is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct SealedWebhook {
    /// The webhook's JSON including its secrets, encrypted with the cluster key and encoded in base64.
    sealed: String,
}

impl Document for SealedWebhook {}

impl Sealed for SealedWebhook {
    const SPACE: Space = SPACE;
    const PREFIX: &'static str = PREFIX;

    fn visit(&mut self, name: &str, secrets: &mut Secrets<'_>) {
        let what = || message!("status-webhook", "the webhook {name}");
        secrets.visit(what, &context(name), &mut self.sealed);
    }
}

/// The webhooks of the group.
#[derive(Clone)]
pub struct Webhooks {
    pub(crate) member: Member,
    pub(crate) documents: Documents,
    pub(crate) sender: Sender,
    adopter: Adopter,
}

impl Webhooks {
    /// The webhooks in the store of `member`, which get their messages through `sender`.
    pub fn new(member: Member, sender: Sender, adopter: Adopter) -> Self {
        let documents = Documents::new(member.clone(), SPACE);
        Self { member, documents, sender, adopter }
    }

    /// A copy of these webhooks that reads and writes the store through the given member handle.
    #[must_use]
    pub fn through(&self, member: &Member) -> Self {
        Self::new(member.clone(), self.sender.clone(), self.adopter.through(member))
    }

    /// All webhooks, by name, without their secrets.
    pub async fn list(&self) -> Result<Vec<WebhookView>, WebhooksError> {
        let webhooks = self.load_all(Consistency::Linearizable).await?;
        Ok(webhooks.iter().map(Webhook::view).collect())
    }

    /// Why this member would not connect to the host of a webhook.
    pub async fn obstacle(&self, webhook: &WebhookView) -> Option<Message> {
        self.sender.obstacle(webhook).await
    }

    /// One webhook and its revision.
    pub async fn get(&self, name: &str) -> Result<(WebhookView, Revision), WebhooksError> {
        let stored = self.load_existing(name).await?;
        Ok((self.open(name, &stored.document)?.view(), stored.modified))
    }

    /// Creates or replaces a webhook. A secret given as the literal string `set` keeps its stored value.
    pub async fn put(
        &self,
        name: &str,
        body: Value,
        expected: Option<Revision>,
    ) -> Result<(WebhookView, Revision), WebhooksError> {
        self.put_for(name, body, expected, None).await
    }

    /// Creates or replaces a webhook like `put`. The webhook's settings are validated by the given `version` of its
    /// notifier plugin instead of the running version.
    pub async fn put_for(
        &self,
        name: &str,
        body: Value,
        expected: Option<Revision>,
        version: Option<&Plugin>,
    ) -> Result<(WebhookView, Revision), WebhooksError> {
        let (key, what, body) =
            (&key(name), message!("status-webhook", "the webhook {name}"), &body);
        let replace = |stored: Option<Stored<SealedWebhook>>| async move {
            let read = revision_of(&stored);
            let existing = stored.map(|it| self.open(name, &it.document)).transpose()?;
            let webhook = Webhook::parse(name, body.clone(), existing.as_ref())?;
            webhook.check_kinds(&[TroubleKind::NAMES, &[LINE_MOVED]].concat())?;
            self.admit(&webhook, version).await?;
            let txn = Txn::new().put_if(SPACE, key, read, &self.seal(&webhook)?);
            let revision = self.documents.commit(txn).await?;
            self.member.side_effect(|| tracing::info!(webhook = name, "webhook set"));
            Ok((webhook.view(), revision))
        };
        self.documents.change(key, &what, expected, replace).await
    }

    /// Deletes a webhook. It gets no more messages, not even that an alarm is over.
    pub async fn delete(
        &self,
        name: &str,
        expected: Option<Revision>,
    ) -> Result<(), WebhooksError> {
        self.load_existing(name).await?;
        let (key, what) = (&key(name), message!("status-webhook", "the webhook {name}"));
        let delete = |stored: Option<Stored<SealedWebhook>>| async move {
            let stored = stored.ok_or_else(|| WebhooksError::NotFound(name.to_owned()))?;
            let txn = Txn::new().delete_if(SPACE, key, stored.modified);
            let txn = txn.delete(SPACE, alarms_key(name)).delete(SPACE, failures::key(name));
            self.documents.commit(txn).await?;
            self.member.side_effect(|| tracing::info!(webhook = name, "webhook deleted"));
            Ok(())
        };
        self.documents.change(key, &what, expected, delete).await
    }

    /// Sends a test message. The error is what the webhook's service reported.
    pub async fn test(&self, name: &str) -> Result<(), WebhooksError> {
        let webhook = self.open(name, &self.load_existing(name).await?.document)?;
        self.sender.send(&webhook, &self.test_message(&webhook)).await?;
        self.note_outcome(name, None).await
    }

    pub(crate) fn test_message(&self, webhook: &Webhook) -> Alert {
        let context = self.context(webhook);
        let summary = message!("alert-test", "This is a test of this webhook; nothing is wrong.");
        let condition = Condition {
            kind: "test".to_owned(),
            subject: webhook.name().to_owned(),
            summary: context.language.say(&summary),
            since_ms: now_ms(),
        };
        Alert { state: MessageState::Firing, condition, context }
    }

    /// The information about the group, such as its name and console URL, that is included in every message to the
    /// webhook.
    pub(crate) fn context(&self, webhook: &Webhook) -> Context {
        let (member, options) = (&self.member, self.sender.options());
        let by_id = || format!("portolan-{:.8}", member.group_id().unwrap_or_default());
        let console = options.console_url.clone().unwrap_or_else(|| member.url(member.advertise()));
        webhook.context(options.group_name.clone().unwrap_or_else(by_id), console)
    }

    /// All webhooks, with their secrets.
    pub async fn load_all(&self, consistency: Consistency) -> Result<Vec<Webhook>, WebhooksError> {
        let all = self.load_with_revisions(consistency).await?;
        Ok(all.into_iter().map(|(webhook, _)| webhook).collect())
    }

    /// All webhooks with their secrets, each with the revision at which it was added.
    pub(crate) async fn load_with_revisions(
        &self,
        consistency: Consistency,
    ) -> Result<Vec<(Webhook, Revision)>, WebhooksError> {
        let stored = self.documents.list(PREFIX, consistency).await?.into_iter();
        stored
            .map(|(name, stored)| {
                let stored = stored?;
                Ok((self.open(&name, &stored.document)?, stored.created))
            })
            .collect()
    }

    async fn load_existing(&self, name: &str) -> Result<Stored<SealedWebhook>, WebhooksError> {
        let stored = self.documents.load(&key(name), Consistency::Linearizable).await?;
        stored.ok_or_else(|| WebhooksError::NotFound(name.to_owned()))
    }

    fn seal(&self, webhook: &Webhook) -> Result<SealedWebhook, WebhooksError> {
        let mut document = json!(webhook.view());
        document["url"] = webhook.url().expose_secret().into();
        if let Some(secret) = webhook.secret() {
            document["secret"] = secret.expose_secret().into();
        }
        for (name, value) in webhook.binding().iter().flat_map(|it| &it.credentials) {
            document["credentials"][name] = value.expose_secret().into();
        }
        for (field, value) in webhook.binding().iter().flat_map(|it| it.connection_secrets()) {
            document[field] = value.expose_secret().into();
        }
        let text = Zeroizing::new(document.to_string());
        let key = self.member.cluster_key().ok_or(WebhooksError::NoKey)?;
        let sealed = BASE64.encode(key.seal(&context(webhook.name()), text.as_bytes()));
        Ok(SealedWebhook { sealed })
    }

    fn open(&self, name: &str, stored: &SealedWebhook) -> Result<Webhook, WebhooksError> {
        stored.open(name, self.member.cluster_key().as_ref())
    }
}

impl SealedWebhook {
    fn open(&self, name: &str, key: Option<&ClusterKey>) -> Result<Webhook, WebhooksError> {
        let fail = || WebhooksError::OtherKey(name.to_owned());
        let sealed = BASE64.decode(&self.sealed).map_err(|_| fail())?;
        let key = key.ok_or(WebhooksError::NoKey)?;
        let plain = key.open(&context(name), &sealed).map_err(|_| fail())?;
        let document = serde_json::from_slice(&plain).map_err(|_| fail())?;
        Ok(Webhook::stored(name, document)?)
    }
}

fn key(name: &str) -> String {
    format!("{PREFIX}{name}")
}

/// The key of the alarms that were reported to a webhook.
pub(crate) fn alarms_key(name: &str) -> String {
    format!("alarms/{name}")
}

/// The encryption context that binds a sealed webhook to its name, so that it cannot be decrypted under another name.
fn context(name: &str) -> String {
    format!("steering/webhook/{name}")
}
