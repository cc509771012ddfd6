//! An incident (failures with one cause), in the form in which it is shown to operators.

use portolan_types::{Joined as _, Message, Severity, TroubleKind, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How many actions, losses or problems the summary of an incident names.
const NAMED: usize = 3;

/// Failures with one cause, and what was done about them. Times are milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Incident {
    /// The incident's number, from 1 on.
    pub number: u64,
    /// The kind of the problem that caused the incident.
    pub kind: TroubleKind,
    /// The thing, such as a site or a node, whose failure caused the incident.
    pub subject: String,
    /// The message of the problem that caused the incident.
    pub cause: Message,
    /// The impact on users at the incident's worst. Left out if a release before 0.4.0 recorded the incident.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headline: Option<Message>,
    /// The incident's highest severity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub severity: Option<Severity>,
    /// Up to 100 of the services whose DNS answers pointed to a dead server.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub service_names: Vec<String>,
    /// Up to 100 clusters and site resources that have failed over without a handover, and so may have lost writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_over: Vec<String>,
    /// When the first thing to fail was last seen healthy.
    pub began_ms: u64,
    /// When the first failure was confirmed.
    pub detected_ms: u64,
    /// When the name servers gave the new answers for the last of the affected services. Left out if they could not be
    /// asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answered_ms: Option<u64>,
    /// When the last outdated DNS answer expires from resolver caches, according to its TTL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expired_ms: Option<u64>,
    /// When the last of the affected shards took writes again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writable_ms: Option<u64>,
    /// When the incident's last failure ended. Absent until the incident is over and the ISP lines have returned to
    /// their usual site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_ms: Option<u64>,
    /// The number of services whose DNS answers pointed to a dead server.
    pub services: usize,
    /// How many shards took no writes.
    pub shards: usize,
    /// What has happened, oldest first: up to 30 steps of each kind.
    pub steps: Vec<IncidentStep>,
    /// How many further steps were left out of `steps`. The timeline has them.
    pub steps_left_out: usize,
    /// What is wrong now.
    pub still_wrong: Vec<Message>,
}

/// Something that has happened in an incident.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct IncidentStep {
    /// When the step happened, in milliseconds since 1970.
    pub at_ms: u64,
    /// The kind of the step.
    pub kind: StepKind,
    /// What happened, in a sentence.
    pub text: Message,
}

/// The kind of an entry in an incident's log, such as a failure or an action.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "IncidentStepKind")]
pub enum StepKind {
    /// A failure was detected.
    Failure,
    /// Portolan, or the nodes of a cluster, acted on a failure.
    Action,
    /// Acknowledged writes are lost, or may be; the text says which.
    Loss,
    /// A failure has ended.
    Recovery,
    /// A kind that only a later release knows.
    #[serde(untagged)]
    #[schemars(skip)]
    Later(portolan_types::LaterWord),
}

/// The message in an incident that says writes may have been lost. It is used when a cluster or a site resource (such
/// as a database) fails over without an orderly handover by the former master.
pub(crate) fn may_have_lost(name: &str) -> Message {
    message!("incident-may-have-lost", "{name} may have lost writes that had not been replicated")
}

impl Incident {
    /// The incident's headline, or else its cause.
    pub fn title(&self) -> &Message {
        self.headline.as_ref().unwrap_or(&self.cause)
    }

    /// A summary of the incident without its cause: what was affected, what was done, what was lost, and what is still
    /// wrong.
    pub fn account(&self) -> Vec<Message> {
        let after = |at_ms: u64| span(at_ms.saturating_sub(self.began_ms));
        let doubts = Vec::from_iter(self.failed_over.iter().map(|it| may_have_lost(it)));
        let steps = |kind| {
            let steps =
                self.steps.iter().filter(|it| it.kind == kind && !doubts.contains(&it.text));
            let texts = Vec::from_iter(steps.map(|it| &it.text));
            (!texts.is_empty()).then(|| texts.first_few(NAMED, "; "))
        };
        let &Self { services, shards, .. } = self;
        let dns = match (self.answered_ms, self.expired_ms) {
            (Some(answered_ms), Some(expired_ms)) => message!(
                "incident-services-answered",
                "Services hit: {services}. The name servers gave the new answers after {answered}; the old ones expire \
                 after {expired}.",
                answered = after(answered_ms),
                expired = after(expired_ms)
            ),
            (None, Some(expired_ms)) => message!(
                "incident-services-unconfirmed",
                "Services hit: {services}. The provider has the new records, but its name servers were not asked; the old answers should expire after {expired}.",
                expired = after(expired_ms)
            ),
            _ => message!("incident-services", "Services hit: {services}."),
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
        let names = self.failed_over.join(", ");
        let doubtful = (!names.is_empty())
            .then(|| message!("incident-losses-possible", "May have lost writes: {names}."));
        let lost = match steps(StepKind::Loss) {
            Some(losses) => Some(message!("incident-lost", "Lost: {losses}.")),
            None => (shards > 0 && doubtful.is_none()).then(|| {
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
            doubtful,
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
