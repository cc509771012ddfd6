//! Merges the events that the Raft group has recorded and those that the demo's clients have seen into one timeline.

use std::collections::BTreeMap;
use std::time::Duration;

use portolan_api_types::{clusters, dns, group, sites};
use portolan_site_model::{Phase, Plan, Step, StepKind, StepState};
use portolan_types::MemberId;
use tokio::time::timeout;

use crate::demo::clients::Clients;
use crate::demo::group::Group;
use crate::demo::layout::{CLUSTER, LOCATIONS};
use crate::demo::screen::{ScreenEvent, Tone};

/// How long to wait for the group's events. A group without a leader does not answer, and that must not delay the
/// clients' events.
const GROUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Collects the demo's events from the Raft group and the clients, and tracks which are already on the screen.
#[derive(Default)]
pub(crate) struct Narrator {
    has_database: bool,
    leader: Option<MemberId>,
    /// The number of the next event to show from each event log. The key is the log's name and, for the log of a site's
    /// evacuation or return, that operation's id.
    next: BTreeMap<(&'static str, Option<u64>), u64>,
    unshown: Vec<ScreenEvent>,
}

impl Narrator {
    pub(crate) fn new(has_database: bool) -> Self {
        Self { has_database, ..Self::default() }
    }

    /// The events since the last call, oldest first. Cancelling the call loses no events.
    pub(crate) async fn news(&mut self, group: &Group, clients: &Clients) -> Vec<ScreenEvent> {
        // Ignore a timeout or an error: the next call of `news` reads the events that this one missed.
        let _ = timeout(GROUP_TIMEOUT, self.read(group)).await;
        self.unshown.extend(clients.take_entries());
        self.unshown.sort_by_key(|it| it.at_ms);
        std::mem::take(&mut self.unshown)
    }

    async fn read(&mut self, group: &Group) -> anyhow::Result<()> {
        let leader = group.call(group::members()).await?.leader;
        if leader != self.leader
            && let Some(location) = LOCATIONS.iter().find(|it| Some(it.member) == leader)
        {
            self.leader = leader;
            let text = format!("member {} ({location}) leads", location.member);
            self.unshown.push(ScreenEvent::now("group", Tone::Plain, text));
        }
        for event in group.call(dns::events()).await?.events {
            self.add(("dns", None), event.number, event.at_ms, event.text.to_string());
        }
        if self.has_database {
            for event in group.call(clusters::events(&CLUSTER.parse()?)).await?.data.events {
                self.add(("database", None), event.number, event.at_ms, event.text.to_string());
            }
        }
        for plan in group.call(sites::plans()).await?.plans {
            for (number, (at_ms, text)) in (0..).zip(milestones(&plan)) {
                self.add(("plan", Some(plan.id)), number, at_ms, text);
            }
        }
        Ok(())
    }

    fn add(&mut self, journal: (&'static str, Option<u64>), number: u64, at_ms: u64, text: String) {
        let next = self.next.entry(journal).or_default();
        if number >= *next {
            *next = number + 1;
            self.unshown.push(ScreenEvent { at_ms, source: journal.0, tone: Tone::Plain, text });
        }
    }
}

/// The events to show for a site's evacuation or return, with their times. A finished step appears as one result,
/// instead of its two entries "begins" and "is done".
fn milestones(plan: &Plan) -> Vec<(u64, String)> {
    let routine =
        Vec::from_iter(plan.steps.iter().flat_map(|it| [it.begin_text(), it.done_text()]));
    let done = plan.steps.iter().filter(|it| it.state == StepState::Done);
    let mut all = Vec::from_iter(done.filter_map(|it| Some((it.ended_ms?, achievement(it)?))));
    // Skip the first entry of the timeline, which only says who started the site's evacuation or return.
    let others = plan.report.timeline.iter().skip(1).filter(|it| !routine.contains(&it.text));
    all.extend(others.map(|it| (it.at_ms, it.text.to_string())));
    all.sort_by_key(|(at_ms, _)| *at_ms);
    all
}

/// Describes the result of a finished step of a site's evacuation or return. None if the events of DNS, the database or
/// the Raft group already show that result.
fn achievement(step: &Step) -> Option<String> {
    Some(match (step.kind, step.phase) {
        (StepKind::VerifyAnswers, Some(Phase::Traffic)) => {
            "the name servers give the new answers".to_owned()
        }
        (StepKind::WaitTtl, Some(Phase::Traffic)) => {
            "the TTL of the old answers is over".to_owned()
        }
        (StepKind::Check | StepKind::Verify | StepKind::Call | StepKind::Approval, _) => {
            format!("the step `{}` has passed", step.name())
        }
        _ => return None,
    })
}
