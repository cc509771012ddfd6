//! A member's own heartbeat TXT record: its sequence number, the one write that may be in flight, and the lease that
//! each successful write renews.

use crate::orders::{CallId, CallResult};
use crate::plan::Times;
use crate::value::{ClaimSummary, Value};

/// A heartbeat counts as far behind if its sequence number lags the highest known one by more than this. Sites that all
/// renew their heartbeats regularly never differ by so much.
const FAR_BEHIND: u64 = 4;

/// A call to the DNS provider that has not been answered.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Call {
    pub(crate) id: CallId,
    pub(crate) ordered_ms: u64,
}

impl Call {
    /// The latest time at which the DNS provider could still apply this write of the site's heartbeat TXT record. It is
    /// the latest possible send time plus the maximum latency. `now_ms` is when the answer arrived, or the wait for it
    /// ended.
    pub(crate) fn quiet_ms(&self, times: &Times, now_ms: u64) -> u64 {
        let sent_ms = now_ms.min(self.ordered_ms + times.send_window);
        sent_ms + times.flight
    }

    pub(crate) fn is_over(&self, times: &Times, now_ms: u64) -> bool {
        now_ms >= self.ordered_ms + times.send_window + times.flight
    }
}

/// The heartbeat TXT record that this member wrote last.
#[derive(Debug, Clone)]
struct Written {
    seq: u64,
    ordered_ms: u64,
    summary: ClaimSummary,
    /// When this heartbeat TXT record was first known to be in the zone.
    stands_ms: Option<u64>,
}

/// The state of this member's own heartbeat TXT record: its sequence number, the write in flight, and the lease.
#[derive(Debug, Default)]
pub(crate) struct OwnValue {
    /// The highest heartbeat sequence number that this member has used or seen.
    pub(crate) seq: u64,
    /// The first heartbeat sequence number that this member has used since it started.
    pub(crate) first_seq: Option<u64>,
    call: Option<Call>,
    quiet_ms: u64,
    written: Option<Written>,
    /// The start time of this member's last heartbeat write that is confirmed to have succeeded.
    acknowledged_ms: Option<u64>,
    read_back_ms: Option<u64>,
    /// Whether this member must rewrite its heartbeat TXT record at once, for example because the last write failed or
    /// timed out.
    pub(crate) again: bool,
    /// Whether a heartbeat TXT record of this site may be in the zone.
    pub(crate) in_zone: bool,
}

impl OwnValue {
    pub(crate) fn after(seq: u64) -> Self {
        Self { seq, ..Self::default() }
    }

    /// Whether all of this member's writes of its heartbeat TXT record are over, so that none can still take effect.
    pub(crate) fn is_quiet(&self, now_ms: u64) -> bool {
        self.call.is_none() && now_ms >= self.quiet_ms
    }

    pub(crate) fn wait_until(&mut self, quiet_ms: u64) {
        self.quiet_ms = self.quiet_ms.max(quiet_ms);
    }

    /// Records that a heartbeat TXT record is about to be written. Returns its sequence number.
    pub(crate) fn write(&mut self, id: CallId, now_ms: u64, summary: ClaimSummary) -> u64 {
        self.seq += 1;
        self.first_seq.get_or_insert(self.seq);
        self.call = Some(Call { id, ordered_ms: now_ms });
        self.written =
            Some(Written { seq: self.seq, ordered_ms: now_ms, summary, stands_ms: None });
        self.again = false;
        self.in_zone = true;
        self.seq
    }

    /// Records that the heartbeat TXT record is about to be removed.
    pub(crate) fn withdraw(&mut self, id: CallId, now_ms: u64) {
        self.call = Some(Call { id, ordered_ms: now_ms });
        self.forget();
    }

    /// Discards what this member knows of its last heartbeat write. The lease on its DNS lines is counted from that
    /// write, so the lease ends too.
    pub(crate) fn forget(&mut self) {
        self.written = None;
        self.acknowledged_ms = None;
        self.read_back_ms = None;
        self.again = false;
    }

    /// Handles the DNS provider's answer to the pending write of this site's heartbeat record. Ignores the answer if
    /// `id` belongs to another call.
    pub(crate) fn answered(&mut self, times: &Times, now_ms: u64, id: CallId, answer: CallResult) {
        let Some(call) = self.call.take_if(|call| call.id == id) else {
            return;
        };
        match answer {
            // Delay the next heartbeat write. A late duplicate of this write could still reach the provider and
            // overwrite the newer heartbeat.
            CallResult::Done | CallResult::Unknown => self.wait_until(call.quiet_ms(times, now_ms)),
            CallResult::NotDone => {}
        }
        match (answer, &mut self.written) {
            (CallResult::Done, Some(written)) => {
                written.stands_ms.get_or_insert(now_ms);
                self.acknowledged_ms = Some(written.ordered_ms);
            }
            (_, Some(_)) => self.again = true,
            _ => {}
        }
    }

    /// Stops waiting for the DNS provider's answer to a heartbeat write, once it would come too late to matter.
    pub(crate) fn expire(&mut self, times: &Times, now_ms: u64) {
        if let Some(call) = self.call.take_if(|call| call.is_over(times, now_ms)) {
            self.wait_until(call.quiet_ms(times, call.ordered_ms + times.send_window));
            self.again |= self.written.is_some();
        }
    }

    /// Checks whether the DNS zone still has this member's last heartbeat, a TXT value under its site's name. `shown`
    /// is the value just read from the zone. Returns `true` if the heartbeat was there and has disappeared. Other sites
    /// may then never have seen it.
    pub(crate) fn read_back(
        &mut self,
        times: &Times,
        asked_ms: u64,
        now_ms: u64,
        tag: u32,
        shown: Option<&Value>,
    ) -> bool {
        let Some(written) = &mut self.written else {
            let under_way = self.call.is_some() || asked_ms < self.quiet_ms + times.settle;
            self.in_zone = shown.is_some() || under_way;
            return false;
        };
        let stands = shown.is_some_and(|it| it.seq == written.seq && it.tag == tag);
        if stands {
            written.stands_ms.get_or_insert(now_ms);
            self.acknowledged_ms = Some(written.ordered_ms);
            self.read_back_ms = Some(written.ordered_ms);
            self.again = false;
            return false;
        }
        let must_show =
            written.stands_ms.is_some_and(|stands_ms| asked_ms >= stands_ms + times.settle);
        if must_show {
            written.stands_ms = None;
            self.acknowledged_ms = self.read_back_ms;
            self.again = true;
        }
        must_show
    }

    /// When this member's last heartbeat TXT record was confirmed to be in the zone. `None` if it is not confirmed yet.
    /// Also `None` if `enough` returns false for the DNS lines that the heartbeat requests or holds.
    pub(crate) fn stands_ms(&self, enough: impl Fn(&ClaimSummary) -> bool) -> Option<u64> {
        let written = self.written.as_ref()?;
        written.stands_ms.filter(|_| enough(&written.summary))
    }

    /// When the state machine requested the last heartbeat write that is known to have reached the zone.
    pub(crate) fn acknowledged_ms(&self) -> Option<u64> {
        self.acknowledged_ms
    }

    /// Whether this member's last heartbeat has a much lower sequence number than one that it has since read in the DNS
    /// zone. This happens after the member loses its state file. Other sites may then ignore the heartbeat as a replay.
    pub(crate) fn is_behind(&self) -> bool {
        let written = self.written.as_ref();
        written.is_some_and(|written| written.seq + FAR_BEHIND < self.seq)
    }

    /// The sequence number of this member's last heartbeat, or 0 if the write of that heartbeat is not confirmed.
    pub(crate) fn standing_seq(&self) -> u64 {
        let standing = self.written.as_ref();
        let standing = standing.filter(|written| written.stands_ms.is_some());
        standing.map_or(0, |written| written.seq)
    }

    pub(crate) fn last_summary(&self) -> Option<&ClaimSummary> {
        self.written.as_ref().map(|written| &written.summary)
    }

    pub(crate) fn last_ordered_ms(&self) -> Option<u64> {
        self.written.as_ref().map(|written| written.ordered_ms)
    }

    /// The time until which this member's last heartbeat keeps other sites from considering it dead. Heartbeats are TXT
    /// records in the zone. `None` until the first one is written.
    pub(crate) fn lease_until_ms(&self, times: &Times) -> Option<u64> {
        self.acknowledged_ms.map(|ordered| ordered + times.lease)
    }
}
