//! Decides whether an ISP line goes to a site with lower latency than its preferred site. Pure.

use portolan_dns::InvalidField;
use portolan_types::message;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The largest `margin_ms`. No health check takes longer than this.
const MAX_MARGIN_MS: u32 = 60_000;
/// The upper limit (one day) of `hold_ms`, the minimum time between two latency-based moves of an ISP line.
const MAX_HOLD_MS: u64 = 86_400_000;

/// The settings for moving each line of a service to the site with the lowest latency, as measured by members inside
/// that line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Fastest {
    /// A line moves to another site only if that site is faster than the current one by more than this many
    /// milliseconds.
    pub margin_ms: u32,
    /// For this many milliseconds after an ISP line has moved to another site, latency does not move it again. A
    /// failure still does.
    pub hold_ms: u64,
}

impl Default for Fastest {
    fn default() -> Self {
        Self { margin_ms: 20, hold_ms: 300_000 }
    }
}

impl Fastest {
    /// The index of the site that should serve an ISP line, which the site at index `current` serves now.
    /// `latencies_ms` are the latencies of the healthy sites, in order of preference.
    ///
    /// The preferred site gets the ISP line back once its latency is as low as the current site's, so `margin_ms` acts
    /// as hysteresis. An unknown latency never moves the line.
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
