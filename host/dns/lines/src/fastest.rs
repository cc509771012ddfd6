//! Decides whether a line goes to a faster site than the first in its order. Pure.

use portolan_dns::InvalidField;
use portolan_types::message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// No check takes this long. Milliseconds.
const MAX_MARGIN_MS: u32 = 60_000;
/// A day. Milliseconds.
const MAX_HOLD_MS: u64 = 86_400_000;

/// How the lines of a service follow the latency that their observers measure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Fastest {
    /// A site gets a line only if it is faster than the line's site by more than this. Milliseconds.
    pub margin_ms: u32,
    /// After a move, latency does not move the line again for this long. A failure does. Milliseconds.
    pub hold_ms: u64,
}

impl Default for Fastest {
    fn default() -> Self {
        Self { margin_ms: 20, hold_ms: 300_000 }
    }
}

impl Fastest {
    /// The index of the site that should have a line which is at `current`. `latencies_ms` are those of the healthy
    /// sites, in the line's order.
    ///
    /// The first site gets the line back once it is as fast as the current one, so the margin lies between leaving and
    /// returning. A latency that is not known moves nothing.
    pub(crate) fn choose(&self, latencies_ms: &[Option<u32>], current: usize) -> usize {
        let Some(current_ms) = latencies_ms.get(current).copied().flatten() else {
            return current;
        };
        let measured = latencies_ms.iter().zip(0..);
        let measured = measured.filter_map(|(ms, index)| Some(((*ms)?, index)));
        match measured.min() {
            Some((ms, fastest)) if ms.saturating_add(self.margin_ms) < current_ms => fastest,
            _ if latencies_ms[0].is_some_and(|ms| ms <= current_ms) => 0,
            _ => current,
        }
    }

    pub(crate) fn check(&self) -> Result<(), InvalidField> {
        let Self { margin_ms, hold_ms } = *self;
        if !(1..=MAX_MARGIN_MS).contains(&margin_ms) {
            let sentence = message!(
                "line-is-not-between-and",
                "{margin_ms} is not between 1 and {MAX_MARGIN_MS}"
            );
            return Err(InvalidField::new("fastest.margin_ms", sentence));
        }
        if hold_ms > MAX_HOLD_MS {
            let sentence =
                message!("line-more-than-day", "{hold_ms} is more than {MAX_HOLD_MS}, a day");
            return Err(InvalidField::new("fastest.hold_ms", sentence));
        }
        Ok(())
    }
}
