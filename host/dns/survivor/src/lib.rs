//! Survivor mode: how the sites of a zone share its lines while the group has no quorum. The zone itself is
//! the only channel between them.
//!
//! A group of two members has no quorum without both. So each site without a quorum keeps a signed heartbeat value in a
//! TXT record of the zone (`value`), and reads the values of the others. [`Survivor`] is this protocol for one member
//! and one zone, as a pure state machine: it takes inputs and its caller's clock, and returns orders.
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
//! Another site's heartbeat value counts as a sign of life if all of this is true:
//!
//! * The value is signed for that site and record name.
//! * Its sequence is higher than all that were seen from that site ([`Memory`] keeps them).
//! * It says that its writer has read a recent value of this member (`saw`). This is required once this member's own
//!   values have been readable for three intervals.
//!
//! A forged or replayed heartbeat value therefore never counts, not even one that nobody has seen before. Time is
//! measured by the reader's own clock, between its own reads. A value that does not count changes nothing: the last one
//! that counted remains valid.
//!
//! The sequence numbers of heartbeat values are Lamport clocks: each is higher than all that its writer has read from
//! anyone. At its start, a writer takes the highest number from its memory, its plan's floor and the zone. If its disk
//! is lost, it recovers its number from the zone.
//!
//! # Why two sites never hold one line
//!
//! The assumptions are: (a) a call takes effect within `flight` after it was sent, or never, however often it
//! is repeated on its way; (b) a read that is requested `settle` after a change shows that change; (c) the
//! rate of any clock is within a fifth of true time; (d) the key is secret, and nobody keeps deleting values
//! faster than they are renewed; (e) one member writes per site.
//!
//! *A claim is in the zone as long as it is shown.* A member has one write in flight at a time. It sends the
//! next one only when the last can no longer take effect, so an older value never replaces a newer one. After
//! a start it first stays silent for one `flight`, and then reads.
//!
//! *Two claims on one line.* Suppose that both were read back. The claim that reached the zone last was read back when
//! both were there. So its reader saw the other claim and did not hold the line, unless it considered the other site
//! gone.
//!
//! *Gone.* X considers Y gone after it has watched Y's value for 3 intervals of its own clock, up to the
//! request of the last read. That is at least 5/2 intervals of true time. Y's lease is 2 intervals minus 2
//! flights and a settle time, counted from the *order* for the last write that is known to be in the zone.
//! That is at most 5/2 intervals minus 5/2 flights of true time. A renewal within the lease takes effect at
//! most two flights after its order, and is readable a settle time after that, so X would have seen it. Y
//! sends nothing that points lines in the last flight of its lease, so those changes have taken effect too.
//! This is why there are three intervals, and a lease of less than two.
//!
//! *If a call takes effect late (a), or a read is stale (b)*, two sites may hold a line for a while. Each reads the
//! other's claim within half an interval, and the one that comes later in the order releases the line. If a late write
//! has moved a record, the holder's next read shows it, and the holder points the record back. If a home comes back at
//! the very moment when a taker has read back its claim, the home loses its line until the taker's next read. Only a
//! compare-and-set over two records at the provider could prevent that.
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
//! * `machine`: the protocol. `claims`, `ordering`: its rules on lines, and the orders that it gives.
//! * `plan`, `orders`: its inputs and outputs.
//! * `value`, `lines`: what a site shows in the zone. `own_value` writes the own value, `sightings` reads the
//!   others'.
//! * `simulation`: sites, their members and a provider, with random faults. `flaw`: the mistakes that it must
//!   find.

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
