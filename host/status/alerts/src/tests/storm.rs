//! A storm of alarms, against the limits of the chat services.

use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;

use crate::pace::{Pace, RateLimiter};
use crate::{AlarmOptions, Alarms, Condition, Delivery, Digest, MessageState, Webhook};

/// The problems that exist at this second of a simulated alarm storm. For ten minutes 500 zones fail, and during the
/// first minute one more problem of each of four kinds begins every two seconds.
fn open_at(second: u64) -> Vec<Condition> {
    let condition = |kind: &str, number: u64, since: u64| Condition {
        kind: kind.to_owned(),
        subject: format!("subject-{number}"),
        summary: format!("subject-{number} is in trouble"),
        since_ms: since * 1_000,
    };
    let zones = (0..500).map(|number| condition("zone-failing", number, 0));
    let others = (0..=second.min(60) / 2)
        .flat_map(|it| ["a", "b", "c", "d"].map(|kind| condition(kind, it, it * 2)));
    zones.chain(others).filter(|_| second < 600).collect()
}

#[test]
fn every_alarm_of_a_storm_is_sent_within_the_rate_limit() {
    let limits: [(&str, &[(usize, u64)]); 3] =
        [("dingtalk", &[(20, 60)]), ("feishu", &[(5, 1), (100, 60)]), ("slack", &[(1, 1)])];
    for (format, limits) in limits {
        let webhook = json!({"url": "https://chat.example.com/hook", "format": format});
        let robot = Pace::of(&Webhook::parse("ops", webhook, None).unwrap());
        let (pace, start, mut alarms) = (RateLimiter::default(), Instant::now(), Alarms::default());
        let (mut sent, mut firing, mut resolved) = (Vec::new(), 0, 0);
        for second in (0..120).chain(600..660).step_by(2) {
            let now = start + Duration::from_secs(second);
            let due = alarms.step(&open_at(second), &AlarmOptions::default(), second * 1_000);
            for digest in Digest::of(due, pace.room(&robot, now)) {
                assert_eq!(pace.take(&robot, now), Duration::ZERO);
                assert!(digest.message.condition.summary.len() < 3_500);
                sent.push(second);
                match digest.message.state {
                    MessageState::Firing => firing += digest.covers.len(),
                    MessageState::Resolved => resolved += digest.covers.len(),
                }
                for message in &digest.covers {
                    alarms.record(message, Delivery::Delivered, second * 1_000);
                }
            }
        }
        let all = open_at(60).len();
        assert_eq!((firing, resolved), (all, all), "{format}");
        for (most, seconds) in limits {
            let is_kept = sent.windows(most + 1).all(|it| it[*most] - it[0] >= *seconds);
            assert!(is_kept, "{format}: {sent:?}");
        }
    }
}
