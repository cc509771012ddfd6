//! An incident, as people read it.

use portolan_types::{Joined as _, Message, TroubleKind, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How many actions, losses or troubles the account of an incident names.
const NAMED: usize = 3;

/// Failures with one cause, and what was done about them. Times are milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Incident {
    /// Its number, from 1 on.
    pub number: u64,
    /// The kind of the trouble that explains most of it.
    pub kind: TroubleKind,
    /// The subject of that trouble.
    pub subject: String,
    /// What that trouble says.
    pub cause: Message,
    /// When what has failed first was last seen well.
    pub began_ms: u64,
    /// When the first failure was confirmed.
    pub detected_ms: u64,
    /// When the name servers gave the new answers for the last of its services.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answered_ms: Option<u64>,
    /// When the TTL of the last old answer ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expired_ms: Option<u64>,
    /// When the last of its shards took writes again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writable_ms: Option<u64>,
    /// When the last failure ended. Left out while it lasts, and until lines have returned to their site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_ms: Option<u64>,
    /// How many services gave their clients a dead answer.
    pub services: usize,
    /// How many shards took no writes.
    pub shards: usize,
    /// What has happened, oldest first: up to 30 steps of each kind.
    pub steps: Vec<IncidentStep>,
    /// How many further steps found no room. The timeline has them.
    pub steps_left_out: usize,
    /// What is wrong now.
    pub still_wrong: Vec<Message>,
}

/// Something that has happened in an incident.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct IncidentStep {
    /// When. Milliseconds since 1970.
    pub at_ms: u64,
    /// Its kind.
    pub kind: StepKind,
    /// What.
    pub text: Message,
}

/// The kind of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "IncidentStepKind")]
pub enum StepKind {
    /// Something was found to fail.
    Failure,
    /// Portolan, or the nodes of a cluster, did something about it.
    Action,
    /// Acknowledged writes are lost; the text counts them.
    Loss,
    /// A failure has ended.
    Recovery,
    /// A kind that only a later release knows.
    #[serde(untagged)]
    #[schemars(skip)]
    Later(portolan_types::LaterWord),
}

impl Incident {
    /// All but its cause, in few lines: who was hit, what was done, what was lost, and what is still wrong.
    pub fn account(&self) -> Vec<Message> {
        let after = |at_ms: u64| span(at_ms.saturating_sub(self.began_ms));
        let steps = |kind| {
            let steps = self.steps.iter().filter(|it| it.kind == kind);
            let texts = Vec::from_iter(steps.map(|it| &it.text));
            (!texts.is_empty()).then(|| texts.first_few(NAMED, "; "))
        };
        let &Self { services, shards, .. } = self;
        let dns = match self.answered_ms.zip(self.expired_ms) {
            Some((answered_ms, expired_ms)) => message!(
                "incident-services-answered",
                "Services hit: {services}. The name servers gave the new answers after {answered}; the old ones expire \
                 after {expired}.",
                answered = after(answered_ms),
                expired = after(expired_ms)
            ),
            None => message!("incident-services", "Services hit: {services}."),
        };
        let data = match self.writable_ms {
            Some(at_ms) => message!(
                "incident-shards-writable",
                "Shards hit: {shards}. They took writes again after {time}.",
                time = after(at_ms)
            ),
            None => message!("incident-shards", "Shards hit: {shards}."),
        };
        let done = match steps(StepKind::Action) {
            Some(actions) => message!("incident-done", "Done: {actions}."),
            None => message!("incident-nothing-done", "Nothing was moved."),
        };
        let lost = match steps(StepKind::Loss) {
            Some(losses) => Some(message!("incident-lost", "Lost: {losses}.")),
            None => (shards > 0).then(|| {
                message!(
                    "incident-no-loss-counted",
                    "No lost write was counted; those of a dead master's last instant cannot be."
                )
            }),
        };
        let now = match (self.ended_ms, &self.still_wrong[..]) {
            (Some(at_ms), _) => {
                message!("incident-over", "It was over after {time}.", time = after(at_ms))
            }
            (None, []) => {
                message!("incident-recovering", "All answers again, and must stay so for a while.")
            }
            (None, wrong) => message!(
                "incident-still-wrong",
                "Still wrong: {troubles}.",
                troubles = wrong.first_few(NAMED, "; ")
            ),
        };
        let lines = [
            Some(now),
            (services > 0).then_some(dns),
            (shards > 0).then_some(data),
            lost,
            Some(done),
        ];
        lines.into_iter().flatten().collect()
    }
}

/// A duration as people say it: `3.2 s`, `4 min 10 s`, `2 h 5 min`.
pub fn span(ms: u64) -> Message {
    let (seconds, minutes, hours) = (ms / 1_000 % 60, ms / 60_000 % 60, ms / 3_600_000);
    match (hours, minutes) {
        (0, 0) => {
            let seconds = format!("{seconds}.{}", ms / 100 % 10);
            message!("span-seconds", "{seconds} s")
        }
        (0, _) => message!("span-minutes", "{minutes} min {seconds} s"),
        _ => message!("span-hours", "{hours} h {minutes} min"),
    }
}
