//! `portolan plugin run` and `test` for notifiers.

use std::sync::Arc;
use std::time::Duration;

use portolan_alerts::{Alert, BoundNotifier, Condition, Digest, MessageState, Webhook};
use portolan_dns::UnsealedBinding;
use portolan_dns::suite::Broken;
use portolan_sandbox::notify::NotifyError;
use portolan_sandbox::{Exchange, Plugin, Sandbox, Tape, user_cache_dir};
use secrecy::ExposeSecret as _;
use serde_json::{Map, Value, json};

use crate::account::{AccountFlags, TapeFlags, sandbox};
use crate::error::{AuthorError, BINDING, with_flags};

/// The start time of every test alarm. It is fixed so that a recording can be replayed.
const SINCE_MS: u64 = 1_770_000_000_000;
/// Test text with characters that break an unescaped body or that chat services treat as markup. Its mention refers to
/// no real user.
const ODD_TEXT: &str = "a test of \"quotes\", a \\, 100% & <b>tags</b>, *stars*, _lines_, [brackets](, {{braces}}, \
                        <@no-such-user>, 上海 🌏\nand a second line";
/// The number of alarms in the storm test: more than fit into one message.
const STORM: usize = 600;
/// How many canned HTTP replies to prepare for a simulated failure: more than a notifier plugin can request while it
/// delivers one message.
const REPLIES: usize = 32;
const RETRY_AFTER: Duration = Duration::from_secs(120);

/// A predicate that checks whether a failed delivery has the expected kind of error.
type Expectation = fn(&NotifyError) -> bool;

/// HTTP statuses that any service or proxy can return, each with the error that the plugin must report for it.
const FAULTS: [(u16, &str, Expectation); 4] = [
    (
        429,
        "`throttled`, with the time in `retry-after`",
        |it| matches!(it, NotifyError::Throttled { retry_after: Some(wait), .. } if *wait >= RETRY_AFTER),
    ),
    (503, "`transient` or `unknown-outcome`", |it| {
        matches!(it, NotifyError::Transient(_) | NotifyError::UnknownOutcome(_))
    }),
    (504, "`unknown-outcome`", |it| matches!(it, NotifyError::UnknownOutcome(_))),
    (401, "`permanent`", |it| matches!(it, NotifyError::Permanent(_))),
];

/// A notifier plugin under test, set up with a webhook's settings in the same way as in the daemon.
struct Trial {
    webhook: Webhook,
    notifier: BoundNotifier,
}

impl Trial {
    async fn new(plugin: &Plugin, document: Value) -> Result<Self, AuthorError> {
        let unfit = |error| {
            AuthorError::Argument(format!("{error}; see --setting, --credential-file and --host"))
        };
        let webhook = Webhook::stored(BINDING, document).map_err(unfit)?;
        let binding = webhook.binding().cloned().unwrap_or_default();
        let notifier = BoundNotifier::new(plugin, BINDING, &binding).await.map_err(unfit)?;
        Ok(Self { webhook, notifier })
    }

    async fn deliver(&self, digest: &Digest) -> Result<(), NotifyError> {
        self.notifier.deliver(&self.webhook, digest).await
    }

    /// Delivers an alarm, a storm of alarms and a resolved alarm. The service must accept each.
    async fn deliveries(&self) -> Result<(), AuthorError> {
        let storm = (0..STORM).map(|number| alarm(MessageState::Firing, number, ODD_TEXT));
        let resolved = alarm(MessageState::Resolved, 0, ODD_TEXT);
        let steps = [
            ("an alarm with odd text", vec![alarm(MessageState::Firing, 0, ODD_TEXT)]),
            ("a storm of alarms", storm.collect()),
            ("a resolved alarm", vec![resolved]),
        ];
        let pace = self.notifier.service().pace.as_ref();
        for (sent, (step, due)) in (0..).zip(steps) {
            if let Some(pace) = pace.filter(|it| sent >= it.burst) {
                tokio::time::sleep(Duration::from_millis(pace.interval_ms.into())).await;
            }
            for digest in self.notifier.digests(due, 1) {
                let delivered = self.deliver(&digest).await;
                delivered.map_err(|error| broken(step, error.to_string()))?;
            }
        }
        Ok(())
    }

    /// Sends a test message, and checks that the delivery fails with an error that `is_right` accepts.
    async fn fails(
        &self,
        step: &'static str,
        wanted: &str,
        is_right: impl Fn(&NotifyError) -> bool,
    ) -> Result<(), AuthorError> {
        let found = match self.deliver(&test_message()).await {
            Err(error) if is_right(&error) => return Ok(()),
            Err(error) => format!("{error:?}"),
            Ok(()) => "success".to_owned(),
        };
        Err(broken(step, format!("{wanted}, but the plugin reports {found}")))
    }
}

/// Delivers one test message.
pub(crate) async fn deliver(
    account: AccountFlags,
    sandbox: &Arc<Sandbox>,
    tape: TapeFlags,
) -> Result<(), AuthorError> {
    let work = async |plugin: &Plugin, account| {
        let trial = Trial::new(plugin, webhook(account)).await?;
        let delivered = trial.deliver(&test_message()).await;
        delivered.map_err(|error| AuthorError::Argument(with_flags(&error)))
    };
    account.with_account(sandbox, tape, work).await
}

/// Runs the conformance suite for a notifier. The real service gets three messages. Failures are simulated with canned
/// replies.
pub(crate) async fn test(
    account: AccountFlags,
    live: &Arc<Sandbox>,
    tape: TapeFlags,
) -> Result<(), AuthorError> {
    // A sandbox replays only one list of canned replies, so each simulated HTTP status needs its own sandbox.
    let mut faulty = Vec::new();
    for (status, ..) in FAULTS {
        let own = sandbox(user_cache_dir())?;
        own.use_tape(Arc::new(Tape::replaying(vec![reply(status); REPLIES])));
        faulty.push(account.load(&own).await?);
    }
    let work = async |plugin: &Plugin, account| {
        let mut document = webhook(account);
        Trial::new(plugin, document.clone()).await?.deliveries().await?;
        for (plugin, (status, wanted, is_right)) in faulty.iter().zip(FAULTS) {
            let wanted = format!("the status {status} is {wanted}");
            let trial = Trial::new(plugin, document.clone()).await?;
            trial.fails("a service that fails", &wanted, is_right).await?;
        }
        document["hosts"] = json!([]);
        let trial = Trial::new(plugin, document).await?;
        let is_permanent = |it: &NotifyError| matches!(it, NotifyError::Permanent(_));
        let wanted = "the error of `http` is passed on as `no-response`";
        trial.fails("a host that is not granted", wanted, is_permanent).await
    };
    account.with_account(live, tape, work).await
}

/// Builds a webhook, the destination of a notifier plugin's alarms, from the command-line flags.
pub(crate) fn webhook(account: UnsealedBinding) -> Value {
    let credentials = account.credentials.iter();
    let credentials = credentials.map(|(name, it)| (name.clone(), it.expose_secret().into()));
    let access = account.access;
    let [login, key] = [&access.proxy_login, &access.client_key]
        .map(|it| it.as_ref().map(|it| it.expose_secret()));
    let mut webhook = json!({
        "plugin": account.plugin, "settings": account.settings, "hosts": account.hosts,
        "credentials": Map::from_iter(credentials), "proxy_login": login, "client_key": key,
    });
    for (field, value) in access.fields {
        webhook[field] = value;
    }
    webhook
}

fn alarm(state: MessageState, number: usize, summary: &str) -> Alert {
    let condition = Condition {
        kind: "test".to_owned(),
        subject: format!("{BINDING}-{number}"),
        summary: summary.to_owned(),
        since_ms: SINCE_MS,
    };
    Alert::new(state, condition)
}

fn test_message() -> Digest {
    let summary = "This is a test of a notifier; nothing is wrong.";
    Digest::alone(alarm(MessageState::Firing, 0, summary))
}

/// A proxy's error response with this status, which matches any request.
pub(crate) fn reply(status: u16) -> Exchange {
    let wait = ("retry-after".to_owned(), RETRY_AFTER.as_secs().to_string());
    Exchange {
        request: "…".to_owned(),
        status,
        headers: Vec::from_iter((status == 429).then_some(wait)),
        body: format!("<html>{status}</html>"),
    }
}

pub(crate) fn broken(step: &'static str, message: String) -> AuthorError {
    AuthorError::Suite(Broken { step, message })
}
