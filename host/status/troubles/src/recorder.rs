//! Records the timeline on the leader. Twice a second it passes the observed changes to a [`Ledger`] and stores the
//! resulting writes.
//!
//! The timeline's recorder runs independently of the controllers, which never wait for it. Each submodule watches one
//! source:
//!
//! * `members`, `resources`, `shards`, `sites`: which of these are failing, and since when.
//! * `services`: how long clients get the address of a dead server, which is until the name servers give a new answer
//!   and the old one has expired. `moves`: the lines that moved to another site. `inheritance`: which sites served the
//!   lines before this leader.
//! * `effects`: an incident's impact on users.
//! * `journals`: the events, plans and audit entries that other domains have stored. `changes`: the sentence for an
//!   audit entry.
//! * `presence`: the last time at which a leader was recording. `bulletin`: the summary of incidents for the notifier.

mod bulletin;
mod changes;
mod effects;
mod inheritance;
mod journals;
mod members;
mod moves;
mod presence;
mod resources;
mod services;
mod shards;
mod sites;

use std::sync::Arc;
use std::time::Duration;

use portolan_consensus::{Consistency, Error, Member, Worker, next_beat};
use portolan_timeline::{Ledger, SHORT_GAP_MS};
use portolan_types::{Trouble, TroubleKind, group_clock, now_ms};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;

pub(crate) use self::bulletin::Bulletin;
use self::bulletin::Editor;
use self::effects::Situation;
use self::inheritance::Inheritance;
use self::journals::Journals;
use self::members::Members;
use self::presence::Presence;
use self::resources::Resources;
use self::services::{Findings, Services};
use self::shards::Shards;
use self::sites::Sites;
use crate::monitor::Domains;

/// How often the timeline is updated. A slow update is followed by a longer pause, to leave most
/// of the CPU to failovers.
const INTERVAL: Duration = Duration::from_millis(500);
const REST_FACTOR: u32 = 3;
/// The leader stops recording the timeline when no majority has answered it for this many milliseconds.
const QUORUM_MS: u64 = 3_000;
/// A period without a leader of up to this many milliseconds is not marked as a gap in monitoring, because the voters
/// keep running health checks meanwhile.
const BRIDGED_MS: u64 = 5_000;
/// How long the webhook notifier waits for the next update of the timeline.
const STEP_WITHIN: Duration = Duration::from_secs(10);

/// The kinds of problem that the timeline recorder does not copy from the daemon's status. It detects them sooner by
/// itself, or takes them from site evacuation plans.
const OWN_KINDS: [TroubleKind; 8] = [
    TroubleKind::ResourceDown,
    TroubleKind::SiteDown,
    TroubleKind::ServiceDown,
    TroubleKind::NodeDown,
    TroubleKind::ShardUnwritable,
    TroubleKind::WritesLost,
    TroubleKind::MemberSilent,
    TroubleKind::SiteMoving,
];

pub(crate) struct Recorder {
    presence: Presence,
    inheritance: Inheritance,
    /// The latest summary of incidents, from which webhook alerts are sent. The time is the start of the timeline
    /// update that produced the summary.
    bulletin: watch::Sender<(Instant, Arc<Bulletin>)>,
}

/// The state that the leader keeps between updates of the timeline. After a failed write it is dropped and rebuilt from
/// the store.
struct Recording {
    ledger: Ledger,
    members: Members,
    shards: Shards,
    resources: Resources,
    sites: Sites,
    services: Services,
    journals: Journals,
    editor: Editor,
    lasting: Option<Arc<[Trouble]>>,
}

impl Recorder {
    pub(crate) fn new(domains: &Domains) -> Self {
        let bulletin = watch::Sender::new((Instant::now(), Arc::default()));
        Self {
            presence: Presence::open(&domains.data),
            inheritance: Inheritance::default(),
            bulletin,
        }
    }

    /// Since when no leader has been recording the timeline, as far as this member knows. `None` while a leader records
    /// it.
    pub(crate) fn unobserved_ms(&self, member: &Member) -> Option<u64> {
        let last = self.presence.last(member);
        // A restart leaves a gap in which nothing was monitored. Keep reporting that gap until a leader has stored it
        // in the timeline.
        let observes = last.leader.is_some() && leads_with_quorum(member);
        (now_ms().saturating_sub(last.until_ms) > BRIDGED_MS && !observes).then_some(last.until_ms)
    }

    /// Waits for a timeline update that begins after this call, and returns the incidents as of that update. If the
    /// wait times out, returns the latest known incidents.
    pub(crate) async fn bulletin(&self) -> Arc<Bulletin> {
        let (asked, mut steps) = (Instant::now(), self.bulletin.subscribe());
        let _ = timeout(STEP_WITHIN, steps.wait_for(|(began, _)| *began >= asked)).await;
        Arc::clone(&self.bulletin.borrow().1)
    }

    /// Records the timeline whenever this member leads, until `stop` is cancelled. `lasting` returns the current
    /// problems that have lasted for some time, or `None` if they are not known.
    pub(crate) async fn run(
        &self,
        domains: &Domains,
        lasting: impl Fn() -> Option<Arc<[Trouble]>> + Send + Sync,
        stop: CancellationToken,
    ) {
        let lasting = &lasting;
        let leading =
            domains.member.while_leading("timeline", stop.clone(), |term, worker| async move {
                term.run_until_cancelled(self.lead(domains, lasting, worker)).await;
                self.bulletin.send_replace((Instant::now(), Arc::default()));
            });
        let following = async {
            tokio::join!(self.presence.follow(&domains.member), self.inheritance.follow(domains))
        };
        tokio::join!(leading, stop.run_until_cancelled(following));
    }

    async fn lead(
        &self,
        domains: &Domains,
        lasting: &impl Fn() -> Option<Arc<[Trouble]>>,
        worker: Worker,
    ) {
        let member = &domains.member;
        let (mut recording, mut takeover) = (None, Some(self.presence.takeover(member)));
        let mut inherited = self.inheritance.take();
        loop {
            let (began, mut took) = (Instant::now(), Duration::ZERO);
            if leads_with_quorum(member) {
                let step = async {
                    let mut current = self.advance(domains, recording.take()).await?;
                    if let Some(takeover) = &takeover {
                        current.members.take_over(&mut current.ledger, domains, takeover).await;
                        current.services.inherited.clone_from(&inherited);
                    }
                    current.look(domains, lasting()).await;
                    took = began.elapsed();
                    let has_news = store(&mut current.ledger, member).await?;
                    let bulletin =
                        current.editor.bulletin(&current.ledger, &current.services, has_news);
                    self.bulletin.send_replace((began, bulletin));
                    self.presence.observe(member, current.ledger.now_ms());
                    (recording, takeover, inherited) = (Some(current), None, None);
                    Ok::<_, Error>(())
                };
                worker.report(&step.await);
            } else {
                recording = None;
            }
            if recording.is_none() {
                // No incidents are available, because the timeline is not being recorded. Publish an empty list, so
                // that the notifier sends each problem as its own alarm instead of waiting for an incident.
                self.bulletin.send_replace((began, Arc::default()));
            }
            sleep_until(next_beat(INTERVAL).max(Instant::now() + took * REST_FACTOR)).await;
        }
    }

    /// Begins an update of the timeline. Reuses the previous update's state if it is still valid, and otherwise reloads
    /// it from the store.
    async fn advance(
        &self,
        domains: &Domains,
        last: Option<Recording>,
    ) -> Result<Recording, Error> {
        let member = &domains.member;
        let (state, clock_ms) = (member.state(Consistency::Stale).await?, now_ms());
        let mut ledger = match last {
            Some(mut current) => {
                let before_ms = current.ledger.now_ms();
                current.ledger.advance(state, clock_ms);
                // A long pause since the previous update of the timeline means that the clock jumped ahead or this
                // process was suspended.
                let has_gap = clock_ms > before_ms + SHORT_GAP_MS;
                if has_gap {
                    current.ledger.add_gap(before_ms);
                }
                current.ledger.is_clock_settled = group_clock::is_settled() && !has_gap;
                if !current.ledger.rewind() {
                    return Ok(current);
                }
                current.ledger
            }
            None => {
                let mut ledger = Ledger::load(state, clock_ms);
                if !ledger.rewind() {
                    return Ok(self.resume(domains, ledger));
                }
                ledger
            }
        };
        store(&mut ledger, member).await?;
        Ok(self.resume(domains, Ledger::load(member.state(Consistency::Stale).await?, now_ms())))
    }

    fn resume(&self, domains: &Domains, mut ledger: Ledger) -> Recording {
        let last = self.presence.last(&domains.member);
        let until_ms = last.until_ms.max(ledger.written_ms()).min(ledger.now_ms());
        let is_bridged = last.leader.is_some() && ledger.now_ms() - until_ms <= BRIDGED_MS;
        if !is_bridged && ledger.written_ms() > 0 {
            ledger.add_gap(until_ms);
        }
        // Nothing was monitored while the group had no leader. If that gap was short, record the failures found now as
        // having begun when the gap began, because they probably caused the change of leader.
        let blind_ms =
            if ledger.now_ms() - until_ms <= SHORT_GAP_MS { until_ms } else { ledger.now_ms() };
        let mut services = Services::default();
        services.former_owners = self.inheritance.former_owners.lock().clone();
        Recording {
            members: Members::new(blind_ms),
            resources: Resources::new(blind_ms, ledger.now_ms()),
            shards: Shards::new(&mut ledger, domains, blind_ms),
            sites: Sites::default(),
            services,
            journals: Journals::default(),
            editor: Editor::default(),
            lasting: None,
            ledger,
        }
    }
}

fn leads_with_quorum(member: &Member) -> bool {
    let view = member.view();
    view.is_leaders() && view.has_quorum(QUORUM_MS)
}

impl Recording {
    async fn look(&mut self, domains: &Domains, lasting: Option<Arc<[Trouble]>>) {
        let (ledger, snapshot) = (&mut self.ledger, domains.steering.store.snapshot());
        let passing_ms = self.sites.look(ledger, &domains.steering, &snapshot);
        // Read the probe results after taking the store snapshot, not before. A probe detects a node's failure before
        // the failover is stored, so the results then include the cause of every failover in the snapshot.
        let mut stalls = self.shards.look(ledger, domains);
        stalls.extend(self.resources.look(ledger, &domains.member).await);
        self.members.look(ledger, domains).await;
        let what_ifs = self.journals.copy(ledger, &domains.member);
        let is_new =
            |it: &Arc<[Trouble]>| self.lasting.as_ref().is_none_or(|known| !Arc::ptr_eq(it, known));
        let mut begun = Vec::new();
        if let Some(lasting) = lasting.filter(is_new) {
            begun.extend(
                lasting.iter().filter(|it| ledger.open(it.kind, &it.subject).is_none()).cloned(),
            );
            ledger.set_troubles(lasting.iter().filter(|it| !OWN_KINDS.contains(&it.kind)));
            self.lasting = Some(lasting);
        }
        let found = Findings {
            stalls: &stalls,
            troubles: &begun,
            observed_resources: &self.resources.observed,
            passing_ms,
        };
        self.services.hear_providers(&domains.steering, &snapshot).await;
        self.services.look(ledger, &domains.steering, &snapshot, &found);
        self.services.tell_what_if(ledger, what_ifs);
        let now_ms = ledger.now_ms();
        let stalled = ledger.faults().filter(|it| {
            matches!(it.kind, TroubleKind::ShardUnwritable | TroubleKind::ResourceDown)
        });
        let unwritable =
            &stalled.filter_map(|it| it.subject.split(' ').next().map(str::to_owned)).collect();
        ledger.settle(
            |case, faults| {
                Situation {
                    case,
                    faults,
                    unwritable,
                    services: &self.services,
                    snapshot: &snapshot,
                    now_ms,
                }
                .effect()
            },
            |place| {
                self.shards.is_in_doubt(place)
                    || self.resources.doubts.contains(place)
                    || self.services.is_moving_at(place, now_ms)
                    || sites::is_in_doubt(&domains.steering, &snapshot, place)
            },
            |place| {
                sites::is_returning(&snapshot, place) || self.services.is_moving_at(place, now_ms)
            },
        );
    }
}

/// Commits the in-memory timeline's pending writes. Returns whether there were any.
async fn store(ledger: &mut Ledger, member: &Member) -> Result<bool, Error> {
    let (before, mut guard) = (ledger.revision(), None);
    for txn in ledger.take_writes() {
        let committed = member.txn(Ledger::guarded(txn, guard.unwrap_or(before))).await?;
        guard.get_or_insert(committed.revision);
    }
    Ok(guard.is_some())
}
