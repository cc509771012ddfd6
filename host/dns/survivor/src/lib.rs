//! Survivor mode: DNS failover while the Raft group has no quorum. The sites agree on which of them serves each ISP
//! line, and communicate only through TXT records in the DNS zone.
//!
//! A group of two members has no quorum if either is lost. So each site without a quorum keeps renewing a signed TXT
//! record in the zone, its heartbeat *value*, and reads those of the others. A line's regular site is its *home*, and
//! the sites that may take it over are its *takers*. [`Survivor`] is this protocol for one member and one zone, as a
//! pure state machine: it takes inputs and its caller's clock, and returns the actions to carry out (*orders*).
//!
//! # The rules
//!
//! 1. **A site points lines only to itself.** It changes records in place, and writes no value but its own.
//! 2. **Claim, read back, hold.** A site that wants a line shows `want` in its value. Once that value is in
//!    the zone and the provider's settle time is over, the site reads everything. If every other site of the
//!    line either was seen to change its value or is gone, and no live one claims the line as well, the site
//!    *holds* the line: it shows `hold`, and only now points the record to itself. The home does the same for
//!    its own lines. If two sites want a line, the one that comes later in the line's order withdraws, and
//!    the other waits until it has.
//! 3. **Taking over.** A taker claims a line only if three things are true: the home's value has been absent
//!    or unchanged for three intervals without a gap in watching, the taker's own checks find the home's
//!    service down, and the taker's own service is up. If the record points to a third site, that one must be
//!    gone too, or have released the line. The watch starts when the group has had no quorum for the
//!    configured delay. It counts only while the taker's own writes arrive: a member that cannot write cannot
//!    tell whether others have stopped writing.
//! 4. **Giving back.** When the home is back, it claims its line. The holder sees that, stops, waits until
//!    none of its own writes is in flight, and drops its claim. Then the home holds the line and points the
//!    record to itself. The claim of a dead holder ends with its value. The record always points to some
//!    site.
//! 5. **Lease.** A site that cannot renew its value within the lease, by its own clock, or that cannot read
//!    for two intervals, holds nothing any more and starts again at rule 2.
//! 6. **The group comes first.** A member that has a quorum while a voter is missing shows `group`. A site
//!    that sees this claims nothing and releases everything. The leader calls [`Survivor::group_may_move`]
//!    before it writes. A member that finds the group again hands its actions over, and the group waits up to
//!    three intervals for that ([`Survivor::is_free`]). When every voter is back, the values are removed.
//!
//! # What counts as a sign of life
//!
//! Another site's heartbeat TXT record proves that the site is alive only if it meets all of the following conditions:
//!
//! * The heartbeat is signed for that site and record name.
//! * Its sequence number is higher than all that were seen from that site ([`Memory`] keeps them).
//! * It says that its writer has read a recent heartbeat of this member (the field `saw`). This is required once this
//!   member's own heartbeats have been readable for three intervals.
//!
//! A forged or replayed heartbeat never counts as a sign of life, not even one that nobody has seen before. It is
//! ignored, and the site's last accepted heartbeat remains valid. A heartbeat's age is measured by the reader's own
//! clock, between its own reads.
//!
//! The sequence numbers of heartbeats are Lamport clocks. Each is higher than every number that its writer has read
//! from any site. A starting member continues from the highest number in three places: its state file, the zone, and
//! the group's history of failovers without a quorum. So it recovers its number even if its disk is lost.
//!
//! # Why two sites never hold one line
//!
//! The protocol makes five assumptions. (a) A provider call takes effect within the time `flight` after it was sent, or
//! never. This holds even if it is duplicated on its way. (b) A read shows a change if it is requested at least the
//! time `settle` after that change. (c) Every clock's rate is within a fifth of true time. (d) The signing key is
//! secret, and nobody keeps deleting heartbeats faster than they are renewed. (e) One member writes per site.
//!
//! *A site's request to serve a DNS line stays in its heartbeat record until the site withdraws it.* A member has one
//! write in flight at a time, and sends the next only when the last can no longer take effect. So an older heartbeat
//! never replaces a newer one. After a start, a member first waits until its earlier writes can no longer take effect
//! (one `flight`), and then reads.
//!
//! *Two sites ask to serve one DNS line.* Each writes that claim to the zone, and reads the zone back before it takes
//! the line. The site whose claim arrived last must see both claims in that read. So it does not take the line, unless
//! it considers the other site dead.
//!
//! *A site is never declared dead while it still acts.* In short, a site's lease ends before others stop waiting for
//! its heartbeat. Site X declares site Y dead once its reads have shown Y's heartbeat unchanged for 3 intervals. Even
//! on a fast clock, that is at least 2.5 intervals of true time. Y acts only during its lease, which starts when Y
//! *requests* a heartbeat write that is later confirmed. The lease lasts 2 intervals, minus 2 `flight` and 1 `settle`.
//! Even on a slow clock, that is at most 2.5 intervals minus 2.5 `flight` of true time. A renewal within the lease is
//! readable at most 2 `flight` plus 1 `settle` after its request, so X would have seen it. Y changes no address record
//! in the last `flight` of its lease, so all of its changes have taken effect by then too.
//!
//! *If a provider call takes effect later than assumed (a), or a read is staler than assumed (b)*, two sites may both
//! believe for a while that a line is theirs. Each reads the other's heartbeat within half an interval, and the one
//! that comes later in the line's order gives the line up. If a late write has moved a record, the site that has the
//! line sees that in its next read, and points the record back. If a line's regular site comes back at the very moment
//! when another site takes the line over, it loses the line until the other site's next read. Only a compare-and-set
//! over two records at the provider could prevent that.
//!
//! # What the caller does
//!
//! * The caller has one [`Survivor`] per zone with survivor mode, on one member per site. It calls [`Survivor::step`]
//!   for every input, and with [`Input::Tick`] at least every half `flight`, also while there is a quorum.
//! * It carries out [`Order`]s as they say. It stores the memory first and durably, and sends nothing after
//!   `not_after_ms`. The deadline of a call must be within what `flight` allows. For [`Order::Point`] it makes the
//!   checks that are described there. An answer that never comes need not be reported.
//! * It reports [`Quorum`] and [`Verdicts`] whenever they change. [`Quorum::Partial`] must reach the members of a group
//!   that has lost a voter within about an interval, or that voter may take their lines.
//! * After a restart it passes a new `tag`, and the [`Memory`] that was stored last.
//! * On [`Order::HandBack`] it merges the actions into the store, replies with [`Input::Merged`], and sets the highest
//!   sequence as the floor of later [`ProtocolPlan`]s. The order of [`SurvivorAction`] sorts the actions of all sites
//!   into one history; repeated actions are equal.
//!
//! # Modules
//!
//! * `machine`: the protocol's state machine. `claims`: its rules for taking and giving up lines. `ordering`: the
//!   actions that it asks for.
//! * `plan`, `orders`: its configuration, inputs and outputs.
//! * `value`, `lines`: the format of a site's heartbeat TXT record. `own_value` writes this site's heartbeat, and
//!   `sightings` reads those of the others.
//! * `simulation`: sites, their members and a provider, with random faults. `flaw`: deliberate mistakes that the
//!   simulation must find.

#![forbid(unsafe_code)]

mod claims;
mod flaw;
mod lines;
mod machine;
mod ordering;
mod orders;
mod own_value;
mod plan;
mod sightings;
mod value;

pub use machine::{Survivor, SurvivorStatus};
pub use orders::{
    CallId, CallResult, Input, Memory, Order, OwnVerdict, Quorum, RecordOwner, SurvivorAction,
    SurvivorActionKind, Verdicts, ZoneReading,
};
pub use plan::{LineKey, LineRule, PlanError, ProtocolPlan, SiteName, Timing};

#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;
