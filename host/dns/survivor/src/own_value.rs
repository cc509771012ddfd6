//! A member's own value: its sequence, the one write that may be in flight, and the lease that follows from
//! values in the zone.

use crate::orders::{CallId, CallResult};
use crate::plan::Times;
use crate::value::{ClaimSummary, Value};

/// The sequences of sites that write in turn never differ by this much.
const FAR_BEHIND: u64 = 4;

/// A call that has not been answered.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Call {
    pub(crate) id: CallId,
    pub(crate) ordered_ms: u64,
}

impl Call {
    /// From when on it can no longer take effect, if its answer comes now or never.
    pub(crate) fn quiet_ms(&self, times: &Times, now_ms: u64) -> u64 {
        let sent_ms = now_ms.min(self.ordered_ms + times.send_window);
        sent_ms + times.flight
    }

    pub(crate) fn is_over(&self, times: &Times, now_ms: u64) -> bool {
        now_ms >= self.ordered_ms + times.send_window + times.flight
    }
}

/// The value that was written last.
#[derive(Debug, Clone)]
struct Written {
    seq: u64,
    ordered_ms: u64,
    summary: ClaimSummary,
    /// When it was first known to be in the zone.
    stands_ms: Option<u64>,
}

/// See the module's documentation.
#[derive(Debug, Default)]
pub(crate) struct OwnValue {
    /// The highest sequence that was used, or seen anywhere.
    pub(crate) seq: u64,
    /// The first sequence since the start.
    pub(crate) first_seq: Option<u64>,
    call: Option<Call>,
    quiet_ms: u64,
    written: Option<Written>,
    /// When the last value that is known to have reached the zone was ordered, and the same for the last one
    /// that was read back.
    acknowledged_ms: Option<u64>,
    read_back_ms: Option<u64>,
    /// Whether the last value may be missing from the zone, so that it has to be written again at once.
    pub(crate) again: bool,
    /// Whether a value of this site may be in the zone.
    pub(crate) in_zone: bool,
}

impl OwnValue {
    pub(crate) fn after(seq: u64) -> Self {
        Self { seq, ..Self::default() }
    }

    /// Whether no earlier write can still take effect.
    pub(crate) fn is_quiet(&self, now_ms: u64) -> bool {
        self.call.is_none() && now_ms >= self.quiet_ms
    }

    pub(crate) fn wait_until(&mut self, quiet_ms: u64) {
        self.quiet_ms = self.quiet_ms.max(quiet_ms);
    }

    /// Notes that a value is about to be written. Returns its sequence.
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

    /// Notes that the value is about to be removed.
    pub(crate) fn withdraw(&mut self, id: CallId, now_ms: u64) {
        self.call = Some(Call { id, ordered_ms: now_ms });
        self.forget();
    }

    /// Forgets what was written.
    pub(crate) fn forget(&mut self) {
        self.written = None;
        self.acknowledged_ms = None;
        self.read_back_ms = None;
        self.again = false;
    }

    /// Handles an answer if it belongs to this call.
    pub(crate) fn answered(&mut self, times: &Times, now_ms: u64, id: CallId, answer: CallResult) {
        let Some(call) = self.call.take_if(|call| call.id == id) else {
            return;
        };
        match answer {
            // Duplicates of the call may still arrive.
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

    /// Stops waiting for an answer that would come too late to matter.
    pub(crate) fn expire(&mut self, times: &Times, now_ms: u64) {
        if let Some(call) = self.call.take_if(|call| call.is_over(times, now_ms)) {
            self.wait_until(call.quiet_ms(times, call.ordered_ms + times.send_window));
            self.again |= self.written.is_some();
        }
    }

    /// Compares the last written value with what a read shows under this site's name. Returns true if a value
    /// that was in the zone is no longer there: others may never have seen it.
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

    /// When the last value was first known to be in the zone, if `enough` accepts what it shows.
    pub(crate) fn stands_ms(&self, enough: impl Fn(&ClaimSummary) -> bool) -> Option<u64> {
        let written = self.written.as_ref()?;
        written.stands_ms.filter(|_| enough(&written.summary))
    }

    /// When the last value that is known to be in the zone was ordered.
    pub(crate) fn acknowledged_ms(&self) -> Option<u64> {
        self.acknowledged_ms
    }

    /// Whether the last value is far behind a sequence that was read since. A site that has lost its memory,
    /// or whose value was forgotten by others, may not be counted with such a value.
    pub(crate) fn is_behind(&self) -> bool {
        let written = self.written.as_ref();
        written.is_some_and(|written| written.seq + FAR_BEHIND < self.seq)
    }

    /// The sequence of the last value if it is in the zone, 0 otherwise.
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

    /// Until when no other site can consider this member gone. None before its first value is in the zone.
    pub(crate) fn lease_until_ms(&self, times: &Times) -> Option<u64> {
        self.acknowledged_ms.map(|ordered| ordered + times.lease)
    }
}
