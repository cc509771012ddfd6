//! Rate limits for chat services. DingTalk, for example, blocks a bot for ten minutes once it has sent too many
//! messages.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use secrecy::ExposeSecret as _;
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;

use crate::webhook::{Webhook, WebhookFormat};

/// The longest pause that a service can request. After it, sending is tried again.
const LONGEST_PAUSE: Duration = Duration::from_secs(3_600);

/// The rate limit for one chat bot.
#[derive(Clone, Copy)]
pub(crate) struct Pace {
    /// A hash of what identifies the bot, such as its URL. Several webhooks may share one bot.
    pub(crate) robot: [u8; 32],
    /// A token bucket: the burst size, and the time to regain one message. None if there is no limit.
    pub(crate) limit: Option<(u32, Duration)>,
}

impl Pace {
    /// The rate limit for a webhook with a URL. It is lower than the service's own limit, because a new leader does not
    /// know how many messages the previous leader has just sent.
    pub(crate) fn of(webhook: &Webhook) -> Self {
        let limit = match webhook.format {
            WebhookFormat::Generic | WebhookFormat::Heartbeat => None,
            // Limit the rate of emails too, because mail services block senders that send too much.
            WebhookFormat::Email => Some((5, Duration::from_secs(12))),
            // Slack allows one message a second.
            WebhookFormat::Slack => Some((1, Duration::from_secs(1))),
            // DingTalk allows 20 messages a minute.
            WebhookFormat::Dingtalk => Some((5, Duration::from_secs(6))),
            // Feishu allows 5 messages a second, and 100 a minute.
            WebhookFormat::Feishu => Some((3, Duration::from_secs(1))),
        };
        let robot = Sha256::digest(webhook.url().expose_secret()).into();
        Self { robot, limit }
    }
}

/// Maps each chat bot to a time for its rate limit, such as the end of a pause. Entries in the past are dropped.
type Moments = HashMap<[u8; 32], Instant>;

/// Tracks the recent messages to each chat bot, to enforce its rate limit.
#[derive(Default)]
pub(crate) struct RateLimiter {
    /// When each bot's token bucket is full again.
    rested: Mutex<Moments>,
    /// For each chat bot, the time until which its service has asked Portolan to stop sending messages.
    paused: Mutex<Moments>,
}

impl RateLimiter {
    /// How many messages may be sent now. None if there is no limit.
    pub(crate) fn room(&self, pace: &Pace, now: Instant) -> Option<usize> {
        if !self.pause_left(pace, now).is_zero() {
            return Some(0);
        }
        let (burst, spacing) = pace.limit?;
        let missing = left(&self.rested, pace, now);
        let free = (1..=burst).filter(|it| missing <= spacing * (burst - it));
        Some(free.count())
    }

    /// Reserves a message in the bot's rate limit, and returns how long to wait before sending it.
    pub(crate) fn take(&self, pace: &Pace, now: Instant) -> Duration {
        let Some((burst, spacing)) = pace.limit else {
            return Duration::ZERO;
        };
        let mut robots = coming(&self.rested, now);
        let rested = robots.entry(pace.robot).or_insert(now);
        *rested += spacing;
        (*rested - now).saturating_sub(spacing * burst)
    }

    /// Blocks all messages to a bot for `pause`, at most `LONGEST_PAUSE`.
    pub(crate) fn pause(&self, pace: &Pace, now: Instant, pause: Duration) {
        coming(&self.paused, now).insert(pace.robot, now + pause.min(LONGEST_PAUSE));
    }

    /// How much longer a chat bot must get no messages, after its service has asked for a pause.
    pub(crate) fn pause_left(&self, pace: &Pace, now: Instant) -> Duration {
        left(&self.paused, pace, now)
    }
}

fn coming(moments: &Mutex<Moments>, now: Instant) -> MutexGuard<'_, Moments> {
    let mut moments = moments.lock().unwrap_or_else(PoisonError::into_inner);
    moments.retain(|_, moment| *moment > now);
    moments
}

fn left(moments: &Mutex<Moments>, pace: &Pace, now: Instant) -> Duration {
    let moment = coming(moments, now).get(&pace.robot).copied();
    moment.unwrap_or(now) - now
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_robot_that_asks_for_a_pause_gets_nothing_until_it_is_over() {
        let [asking, other] = [1, 2].map(|byte| Pace { robot: [byte; 32], limit: None });
        let (limiter, now) = (RateLimiter::default(), Instant::now());
        limiter.pause(&asking, now, Duration::from_secs(60));
        let room = |pace, second| limiter.room(pace, now + Duration::from_secs(second));
        assert_eq!([room(&asking, 59), room(&other, 59)], [Some(0), None]);
        assert_eq!(room(&asking, 60), None);
    }
}
