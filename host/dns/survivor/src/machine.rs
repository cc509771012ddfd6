//! The state machine for failover without a quorum: it takes an input and returns the actions to carry out. It has no
//! clock and does no I/O.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use portolan_seal::ClusterKey;

use crate::claims::OwnClaim;
use crate::flaw::{Flaw, Flaws};
use crate::orders::{
    CallId, CallResult, Input, MAX_ACTIONS, Memory, Order, OwnVerdict, Quorum, RecordOwner,
    SurvivorAction, SurvivorActionKind, Verdicts, ZoneReading,
};
use crate::own_value::{Call, OwnValue};
use crate::plan::{LineKey, ProtocolPlan, SiteName};
use crate::sightings::{Sightings, latest};

/// The state machine with which one member fails over the lines of one zone while the group has no quorum. See [the
/// crate](crate) for the protocol.
#[derive(Debug)]
pub struct Survivor {
    pub(super) plan: Arc<ProtocolPlan>,
    /// A new configuration of sites and DNS lines that is waiting to replace `plan`. It is applied once there is a
    /// quorum and this member neither requests nor holds any line.
    pub(super) next_plan: Option<Arc<ProtocolPlan>>,
    /// A fingerprint of the configured DNS lines. Heartbeats refer to lines by number, and carry this fingerprint. A
    /// site can then tell if another site numbers the lines differently.
    pub(super) plan_mark: u32,
    pub(super) me: SiteName,
    pub(super) key: ClusterKey,
    pub(super) tag: u32,
    pub(super) started_ms: u64,
    pub(super) quorum: Quorum,
    /// When the group last gained or lost its quorum.
    pub(super) quorum_ms: u64,
    pub(super) verdicts: Verdicts,
    pub(super) sightings: Sightings,
    pub(super) own_value: OwnValue,
    /// The Lamport clock: the highest sequence number of any heartbeat TXT record that is known to have been in the
    /// zone.
    pub(super) clock: u64,
    pub(super) claims: BTreeMap<usize, OwnClaim>,
    /// For each DNS line that this member gave up, the time until which it must not ask to serve that line again.
    pub(super) cooling: BTreeMap<usize, u64>,
    /// The site that each DNS line's record pointed to at the last read of the zone.
    pub(super) owners: BTreeMap<LineKey, RecordOwner>,
    pub(super) reading: Option<Call>,
    pub(super) read_ms: Option<u64>,
    pub(super) read_soon_ms: Option<u64>,
    pub(super) pointing: Option<(Call, BTreeMap<LineKey, SiteName>)>,
    /// Until this time, this member's last request to change address records may still be in flight at the DNS
    /// provider.
    pub(super) point_quiet_ms: u64,
    pub(super) point_shown_ms: u64,
    /// The time from which other sites can see the flag `group` in this member's heartbeat. The flag says that this
    /// member has a Raft quorum. A site that sees it stops taking over ISP lines.
    pub(super) group_shown_ms: Option<u64>,
    /// This member's recent heartbeats, as pairs of the time when the write was confirmed and the sequence number.
    /// Cleared when this member's regular reading of the zone is interrupted.
    pub(super) shown: VecDeque<(u64, u64)>,
    /// The earliest time for the next attempt to remove this member's heartbeat TXT record.
    pub(super) withdraw_ms: u64,
    /// Each site publishes a heartbeat TXT record in the zone. This is when this member last saw one that someone else
    /// had written under its own site's name.
    pub(super) twin_ms: Option<u64>,
    /// The DNS lines that this member tried to take over without learning whether the record change succeeded. The
    /// value is the site that the record pointed to before the attempt.
    pub(super) unsure: BTreeMap<LineKey, SiteName>,
    /// Whether all voters are back and failover without a quorum has nothing left to clean up, so the zone need not be
    /// read.
    pub(super) rested: bool,
    pub(super) actions: Vec<SurvivorAction>,
    /// Whether this member has sent the group what it did without a quorum, and is waiting for the confirmation that
    /// this was stored.
    pub(super) handed_back: bool,
    pub(super) remembered: Memory,
    /// Whether the state that must survive a restart ([`Memory`]) may have changed since it was last stored.
    pub(super) learned: bool,
    pub(super) provider_time: Option<u64>,
    pub(super) next_id: CallId,
    pub(super) flaws: Flaws,
}

/// The state of failover without a quorum, for operators.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SurvivorStatus {
    /// Whether this member keeps a heartbeat TXT record in the zone.
    pub shows_itself: bool,
    /// The other sites that count as alive, judging by their heartbeat TXT records.
    pub live: Vec<SiteName>,
    /// The lines that this member has won the exclusive right to serve while there is no quorum.
    pub held: Vec<LineKey>,
    /// The DNS lines that this member has asked to serve, but has not won yet.
    pub wanted: Vec<LineKey>,
    /// Whether another member also writes heartbeats under this site's name. That happens when two members are
    /// configured as the same site. Neither of them then takes over a DNS line.
    pub twin: bool,
}

impl Survivor {
    /// Creates the state machine of a member that has just started and knows of no quorum yet. `tag` goes into its
    /// heartbeat TXT records and must be random. `memory` is the state that the last [`Order::Remember`] saved.
    pub fn new(
        plan: Arc<ProtocolPlan>,
        me: SiteName,
        key: ClusterKey,
        tag: u32,
        memory: Memory,
        now_ms: u64,
    ) -> Self {
        let clock = memory.actions.last().map_or(0, |action| action.seq);
        Self {
            plan_mark: mark(&plan),
            next_plan: None,
            me,
            key,
            tag,
            started_ms: now_ms,
            quorum: Quorum::Lost,
            quorum_ms: now_ms,
            verdicts: Verdicts::new(),
            sightings: Sightings::remembering(&memory.seen),
            own_value: OwnValue::after(memory.seq.max(plan.floor)),
            clock: clock.max(plan.floor),
            claims: BTreeMap::new(),
            cooling: BTreeMap::new(),
            owners: BTreeMap::new(),
            reading: None,
            read_ms: None,
            read_soon_ms: None,
            pointing: None,
            point_quiet_ms: 0,
            point_shown_ms: 0,
            group_shown_ms: None,
            shown: VecDeque::new(),
            withdraw_ms: 0,
            twin_ms: None,
            unsure: BTreeMap::new(),
            rested: false,
            actions: memory.actions.clone(),
            handed_back: false,
            remembered: memory,
            learned: false,
            provider_time: None,
            next_id: 0,
            flaws: Flaws::default(),
            plan,
        }
    }

    #[cfg(test)]
    pub(crate) fn with(mut self, flaw: Option<Flaw>) -> Self {
        self.flaws.on = flaw;
        self.sightings.flaws = self.flaws;
        if flaw == Some(Flaw::ForgetsSequence) {
            self.own_value.seq = 0;
        }
        self
    }

    /// Sets the configuration of sites and lines that the group agreed on. While there is no quorum, the member keeps
    /// using its current one.
    pub fn set_plan(&mut self, plan: Arc<ProtocolPlan>) {
        self.next_plan = Some(plan);
    }

    /// Processes one input and returns the actions for the caller to carry out. Call it with [`Input::Tick`] at least
    /// twice per `flight`, which is the configured maximum latency of a call to the DNS provider. `now_ms` is a
    /// monotonic clock, preferably one that includes suspended time (`CLOCK_BOOTTIME`).
    pub fn step(&mut self, now_ms: u64, input: Input) -> Vec<Order> {
        // Check for an expired lease before processing the input, so that a late answer from the provider does not let
        // this member keep lines that it has already lost.
        self.lapse(now_ms);
        self.take(now_ms, input);
        self.expire(now_ms);
        self.note_what_stands();
        self.lapse(now_ms);
        self.let_go(now_ms);
        self.take_up_plan();
        let mut orders = Vec::new();
        self.order_value(now_ms, &mut orders);
        self.order_lines(now_ms, &mut orders);
        self.order_read(now_ms, &mut orders);
        self.order_hand_back(now_ms, &mut orders);
        self.order_memory(&mut orders);
        orders
    }

    /// Whether this member has the exclusive right to serve a DNS line now: it has won the line, and its lease has not
    /// expired.
    pub fn holds(&self, line: &LineKey, now_ms: u64) -> bool {
        let at = self.plan.position(line);
        at.is_some_and(|at| self.counts_on(at, now_ms))
    }

    pub(super) fn counts_on(&self, at: usize, now_ms: u64) -> bool {
        self.claims.get(&at) == Some(&OwnClaim::Holding) && self.lease_runs(now_ms)
    }

    /// Whether this member lets the leader move a DNS line to another site. Four conditions must hold. This member has
    /// a quorum. It neither requests nor holds a takeover of that line. It has no write in flight that concerns lines.
    /// It has told the group which lines it moved without a quorum.
    pub fn is_free(&self, line: &LineKey, now_ms: u64) -> bool {
        let claimed = self.plan.position(line).is_some_and(|at| self.claims.contains_key(&at));
        let former_life_is_over = now_ms >= self.started_ms + self.plan.timing.flight;
        let is_done = former_life_is_over && self.lines_are_quiet(now_ms);
        self.quorum.stands() && !claimed && is_done && !self.has_unmerged_moves(now_ms)
    }

    /// Whether this member moved ISP lines while it had no Raft quorum, and has not told the leader yet. The leader
    /// waits for that report. Otherwise it would mistake the changed DNS records for outside edits. Turns false after a
    /// time limit, so that failover is not blocked.
    fn has_unmerged_moves(&self, now_ms: u64) -> bool {
        let moved = self.actions.iter().any(SurvivorAction::is_move) || !self.unsure.is_empty();
        moved && now_ms < self.quorum_ms + self.plan.timing.patience()
    }

    /// Whether the Raft leader may change this DNS line's records now. The leader calls this before each write. True if
    /// the quorum has lasted a while, and no site's heartbeat TXT record says that the site holds or wants the line.
    pub fn group_may_move(&self, line: &LineKey, now_ms: u64) -> bool {
        if !self.quorum.stands() {
            return false;
        }
        if self.rested {
            return true;
        }
        let (Some(at), Some(asked)) = (self.plan.position(line), self.sightings.asked_ms) else {
            return false;
        };
        let settled = asked >= self.quorum_ms + self.plan.timing.patience();
        let recent = now_ms <= asked + 2 * self.plan.timing.interval;
        let shown = self.group_shown_ms.is_some_and(|shown| asked >= shown);
        let warned = shown || !self.shows_itself(now_ms);
        let claimed = self.claims.contains_key(&at) || self.rivals(at).next().is_some();
        settled && recent && warned && !claimed
    }

    /// The state of failover without a quorum, for operators.
    pub fn status(&self, now_ms: u64) -> SurvivorStatus {
        let of = |wanted: fn(&OwnClaim) -> bool| {
            let chosen = self.claims.iter().filter(|(_, claim)| wanted(claim));
            chosen.map(|(&at, _)| self.line(at).clone()).collect()
        };
        let live = self.others().filter(|site| self.presence(site).is_live());
        SurvivorStatus {
            shows_itself: self.shows_itself(now_ms),
            live: live.cloned().collect(),
            held: of(|claim| matches!(claim, OwnClaim::Holding | OwnClaim::Leaving)),
            wanted: of(|claim| matches!(claim, OwnClaim::Wanting { .. })),
            twin: self.has_twin(now_ms),
        }
    }

    fn take(&mut self, now_ms: u64, input: Input) {
        match input {
            Input::Tick => {}
            Input::Quorum(quorum) => self.take_quorum(now_ms, quorum),
            Input::Verdicts(verdicts) => self.verdicts = verdicts,
            Input::Read(id, zone) => {
                if let Some(call) = self.reading.take_if(|call| call.id == id) {
                    match zone {
                        Some(zone) => self.take_read(call.ordered_ms, now_ms, zone),
                        None => self.read_again(now_ms),
                    }
                }
            }
            Input::Answered(id, answer) => {
                self.own_value.answered(&self.plan.timing, now_ms, id, answer);
                self.take_pointed(now_ms, id, answer);
            }
            Input::Merged(merged) => {
                self.actions.retain(|action| !merged.contains(action));
                self.handed_back = false;
                self.learned = true;
            }
        }
    }

    fn take_quorum(&mut self, now_ms: u64, quorum: Quorum) {
        if quorum == self.quorum {
            return;
        }
        if quorum.stands() != self.quorum.stands() {
            self.quorum_ms = now_ms;
            self.group_shown_ms = None;
            self.handed_back = false;
            self.sightings.interrupt();
        }
        self.quorum = quorum;
        self.rested = false;
    }

    fn take_read(&mut self, asked_ms: u64, now_ms: u64, zone: ZoneReading) {
        let times = self.plan.timing;
        self.learned = true;
        self.provider_time = zone.provider_time.or(self.provider_time);
        self.take_own_value(asked_ms, now_ms, &zone);
        self.sightings.interrupt_after_gap(2 * times.interval, now_ms);
        if self.quorum == Quorum::Lost && !self.writes_arrive(now_ms) {
            // This member's own writes to the zone are failing, so the DNS provider may be down. Missing heartbeats
            // from other sites then prove nothing. Restart the timers that measure how long those heartbeats have been
            // missing.
            self.sightings.interrupt();
        }
        if !self.sightings.is_watching() {
            self.shown.clear();
        }
        let echo = self.echo(now_ms);
        self.sightings.observe(
            &self.key,
            &self.plan,
            &self.me,
            &zone,
            (self.plan_mark, echo),
            (asked_ms, now_ms),
        );
        self.raise(self.sightings.highest());
        self.own_value.again |= self.own_value.is_behind();
        self.owners = zone.owners;
        self.resolve_unsure_writes(asked_ms);
        self.note_what_stands();
        self.lapse(now_ms);
        self.reconsider(asked_ms, now_ms);
        self.rested = self.may_rest(asked_ms, now_ms);
    }

    /// Each site's heartbeat quotes the sequence numbers that it has read from other sites. This returns the number
    /// that another site must quote to prove that its heartbeat is recent. It comes from this member's newest heartbeat
    /// that is at least three intervals old. Every live site has had time to read that one.
    fn echo(&mut self, now_ms: u64) -> Option<u64> {
        let patience = self.plan.timing.patience();
        let heard = |it: &&(u64, u64)| now_ms >= it.0 + patience;
        while self.shown.get(1).is_some_and(|next| heard(&next)) {
            self.shown.pop_front();
        }
        self.shown.front().filter(heard).map(|(_, seq)| *seq)
    }

    fn take_own_value(&mut self, asked_ms: u64, now_ms: u64, zone: &ZoneReading) {
        let texts = zone.values.get(&self.me).map_or(&[][..], Vec::as_slice);
        let shown = latest(&self.key, &self.plan, &self.me, texts, self.flaws);
        let times = self.plan.timing;
        let displaced =
            self.own_value.read_back(&times, asked_ms, now_ms, self.tag, shown.as_ref());
        if displaced {
            self.group_shown_ms = None;
            self.shown.clear();
            self.claims_are_hidden();
        }
        let Some(shown) = shown else { return };
        let since_start = self.own_value.first_seq.is_some_and(|first| shown.seq >= first);
        if since_start && shown.tag != self.tag {
            self.twin_ms = Some(now_ms);
            self.give_all_up();
        }
        self.raise(shown.seq);
    }

    /// Makes sure that this member's later heartbeat TXT records have a sequence number above `seq`.
    fn raise(&mut self, seq: u64) {
        self.clock = self.clock.max(seq);
        if !self.flaws.has(Flaw::ForgetsSequence) {
            self.own_value.seq = self.own_value.seq.max(seq);
        }
    }

    fn take_pointed(&mut self, now_ms: u64, id: CallId, answer: CallResult) {
        let Some((call, lines)) = self.pointing.take_if(|(call, _)| call.id == id) else {
            return;
        };
        let times = &self.plan.timing;
        if answer == CallResult::NotDone {
            self.point_quiet_ms = now_ms;
            self.point_shown_ms = now_ms + times.interval / 8;
            return;
        }
        self.point_quiet_ms = call.quiet_ms(times, now_ms);
        self.point_shown_ms = self.point_quiet_ms + times.settle;
        if answer == CallResult::Done {
            self.point_shown_ms = now_ms + times.settle;
            for (line, from) in lines {
                self.note(line, SurvivorActionKind::Pointed { from });
            }
        } else {
            self.unsure.extend(lines);
        }
        self.read_by(self.point_shown_ms);
    }

    fn resolve_unsure_writes(&mut self, asked_ms: u64) {
        let known = asked_ms >= self.point_shown_ms;
        for (line, from) in std::mem::take(&mut self.unsure) {
            if self.owners.get(&line) == Some(&RecordOwner::Site(self.me.clone())) {
                self.note(line, SurvivorActionKind::Pointed { from });
            } else if !known {
                self.unsure.insert(line, from);
            }
        }
    }

    fn expire(&mut self, now_ms: u64) {
        let times = self.plan.timing;
        self.own_value.expire(&times, now_ms);
        let late = self.reading.take_if(|call| call.is_over(&times, now_ms));
        if late.is_some() {
            self.read_again(now_ms);
        }
        let over = self.pointing.take_if(|(call, _)| call.is_over(&times, now_ms));
        if let Some((_, lines)) = over {
            self.unsure.extend(lines);
            self.point_shown_ms = now_ms + times.settle;
            self.read_by(self.point_shown_ms);
        }
    }

    fn note_what_stands(&mut self) {
        let standing = self.own_value.standing_seq();
        self.clock = self.clock.max(standing);
        if let Some(stands_ms) = self.own_value.stands_ms(|_| true)
            && self.shown.back().is_none_or(|(_, seq)| *seq < standing)
        {
            self.shown.push_back((stands_ms, standing));
        }
        if let Some(stands_ms) = self.own_value.stands_ms(|summary| summary.group) {
            let shown_ms = stands_ms + self.plan.timing.settle;
            if self.group_shown_ms.is_none() {
                self.group_shown_ms = Some(shown_ms);
                self.read_by(shown_ms);
            }
        }
        self.claims_stand();
    }

    pub(super) fn has_twin(&self, now_ms: u64) -> bool {
        let patience = self.plan.timing.patience();
        self.twin_ms.is_some_and(|seen| now_ms < seen + patience)
    }

    /// Whether this member's heartbeat TXT record was renewed within the last two intervals.
    fn writes_arrive(&self, now_ms: u64) -> bool {
        let ordered = self.own_value.acknowledged_ms();
        ordered.is_some_and(|ordered| now_ms <= ordered + 2 * self.plan.timing.interval)
    }

    /// Whether this member should currently keep a heartbeat TXT record in the zone.
    pub(super) fn shows_itself(&self, now_ms: u64) -> bool {
        let times = &self.plan.timing;
        match self.quorum {
            Quorum::Lost => now_ms >= self.quorum_ms + times.announce_delay(),
            Quorum::Partial => true,
            // All Raft voters are reachable again. Keep publishing this site's heartbeat for a while, because other
            // sites may not know that yet and could consider this site dead.
            Quorum::Whole => {
                let late = now_ms >= self.quorum_ms + times.patience();
                let shown = self.own_value.last_ordered_ms().is_some();
                !self.claims.is_empty() || (shown && !late)
            }
        }
    }

    fn may_rest(&self, asked_ms: u64, now_ms: u64) -> bool {
        let settled = asked_ms >= self.quorum_ms + self.plan.timing.patience();
        let claimed = (0..self.plan.lines.len()).any(|at| self.rivals(at).next().is_some());
        let nothing_of_ours = !self.own_value.in_zone && !self.shows_itself(now_ms);
        self.quorum == Quorum::Whole && settled && nothing_of_ours && !claimed
    }

    fn take_up_plan(&mut self) {
        if self.next_plan.is_none() || !self.quorum.stands() || !self.claims.is_empty() {
            return;
        }
        if let Some(plan) = self.next_plan.take() {
            self.plan_mark = mark(&plan);
            self.plan = plan;
            self.raise(self.plan.floor);
            self.cooling.clear();
            self.rested = false;
        }
    }

    /// Whether no change of address records by this member is still in flight. If so, none of its earlier changes can
    /// take effect late at the DNS provider.
    pub(super) fn lines_are_quiet(&self, now_ms: u64) -> bool {
        self.pointing.is_none() && now_ms >= self.point_quiet_ms
    }

    pub(super) fn lease_runs(&self, now_ms: u64) -> bool {
        let until = self.own_value.lease_until_ms(&self.plan.timing);
        let asked = self.sightings.asked_ms.unwrap_or(0);
        // This member holds a lease on the DNS lines that it has taken over. The lease also ends if the member has not
        // read the zone for two heartbeat intervals. Without those reads, it would miss another site's request to get a
        // line back.
        let reads = now_ms <= asked + 2 * self.plan.timing.interval;
        reads && until.is_some_and(|until| now_ms < until)
    }

    pub(super) fn read_by(&mut self, ms: u64) {
        self.read_soon_ms = Some(self.read_soon_ms.map_or(ms, |soon| soon.min(ms)));
    }

    fn read_again(&mut self, now_ms: u64) {
        self.read_by(now_ms + self.plan.timing.interval / 8);
    }

    pub(super) fn health(&self, site: &SiteName, line: usize) -> OwnVerdict {
        let LineKey { service, family, .. } = self.line(line);
        let of = (site.clone(), Arc::clone(service), *family);
        let verdict = self.verdicts.get(&of);
        verdict.copied().unwrap_or_default()
    }

    pub(super) fn line(&self, at: usize) -> &LineKey {
        &self.plan.lines[at].key
    }

    pub(super) fn note(&mut self, line: LineKey, what: SurvivorActionKind) {
        self.learned = true;
        if self.actions.len() < MAX_ACTIONS {
            self.actions.push(SurvivorAction {
                seq: self.clock,
                site: self.me.clone(),
                line,
                what,
                at: self.provider_time,
            });
        }
    }
}

/// An FNV-1a hash of the configured DNS lines, which heartbeats carry so that sites can detect differing
/// configurations. It is unkeyed, so that it stays equal across sites during a key rotation.
fn mark(plan: &ProtocolPlan) -> u32 {
    const START: u32 = 0x811c_9dc5;
    const PRIME: u32 = 0x0100_0193;
    let text = plan.fingerprint();
    let bytes = text.bytes().map(u32::from);
    bytes.fold(START, |hash, byte| (hash ^ byte).wrapping_mul(PRIME))
}
