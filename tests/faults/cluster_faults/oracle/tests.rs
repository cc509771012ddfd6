//! Planted losses, which the oracle must catch.

use std::ops::Range;

use super::*;

const MASTER: &str = "10.0.0.4:7000";
const FAILOVER: (&str, &str) = (
    "failover",
    "10.0.0.5:7000 takes over shard 1 from 10.0.0.4:7000, which 3 of 3 voters cannot reach",
);
const BACK: (&str, &str) = ("topology-pushed", "version 4 was given to 10.0.0.4:7000");

/// The master of shard 1 acknowledges the writes 0 to 119, ten a second. It is struck after write 99, when
/// its replica has those below 50. So its last instant has the writes 80 to 99.
struct Story {
    acks: Vec<Ack>,
    exposure: Option<Exposure>,
}

impl Story {
    fn new(remains: Remains) -> Self {
        let ack =
            |number| Ack { id: (0, number), node: MASTER.to_owned(), at_ms: 100 * number as u64 };
        let exposure = Exposure {
            shard: 1,
            master: MASTER.to_owned(),
            struck_ms: 9_950,
            copied: (0..50).map(|number| (0, number)).collect(),
            remains,
            migrating: None,
        };
        Self { acks: (0..120).map(ack).collect(), exposure: Some(exposure) }
    }

    /// Writes 0 to 9 are from before the incident. Events come after write 104.
    fn loses(&self, lost: Range<usize>, events: &[(&str, &str)]) -> Result<Verdict, String> {
        let events = events.iter().zip(0..).map(|((kind, text), number)| Event {
            number,
            at_ms: 10_450,
            kind: (*kind).to_owned(),
            text: (*text).to_owned(),
        });
        let found = Findings {
            acks: &self.acks[10..],
            unanswered: 0,
            events: &Vec::from_iter(events),
            missing: &self.acks[lost],
        };
        judge(found, self.exposure.as_ref())
    }

    #[track_caller]
    fn fails(&self, lost: Range<usize>, events: &[(&str, &str)], words: &str) {
        let complaint = self.loses(lost, events).expect_err("the loss was excused");
        assert!(complaint.contains(words), "{complaint}");
    }
}

fn lost(text: &str) -> (&str, &str) {
    ("writes-lost", text)
}

fn verdict(counted: usize, last_instant: usize) -> Result<Verdict, String> {
    Ok(Verdict { counted, last_instant })
}

#[test]
fn an_incident_that_hits_no_master_excuses_nothing() {
    let mut story = Story::new(Remains::Nothing);
    story.exposure = None;
    assert_eq!(story.loses(0..0, &[FAILOVER]), verdict(0, 0));
    story.fails(99..100, &[FAILOVER], "none at risk");
    let count = lost("shard 1 has lost up to 5 writes");
    story.fails(99..100, &[FAILOVER, count], "no write at risk");
}

#[test]
fn no_count_excuses_a_write_that_another_node_had() {
    let mut story = Story::new(Remains::Countable);
    let events = [FAILOVER, lost("shard 1 has lost up to 1000 writes")];
    assert_eq!(story.loses(50..120, &events), verdict(70, 0));
    story.fails(49..120, &events, "another copy of them was left");
    story.fails(9..10, &events, "had them before");
    story.acks[60].node = "10.0.0.6:7000".to_owned();
    story.fails(50..120, &events, "was not hit");
    story.exposure.as_mut().unwrap().migrating = Some(0);
    story.fails(100..101, &events, "took them anew");
}

#[test]
fn a_master_that_returns_with_its_writes_has_all_of_them_counted() {
    let story = Story::new(Remains::Countable);
    story.fails(99..100, &[FAILOVER], "count only 0");
    let at_least = lost("shard 1 has lost at least 40 writes");
    let up_to = lost("shard 1 has lost up to 49 writes");
    story.fails(50..100, &[FAILOVER, at_least, up_to], "count only 49");
    let elsewhere = lost("shard 2 has lost up to 50 writes");
    story.fails(50..100, &[FAILOVER, elsewhere], "shard 2");
}

#[test]
fn only_writes_lost_just_before_a_reported_failover_may_go_uncounted() {
    let story = Story::new(Remains::Nothing);
    assert_eq!(story.loses(80..100, &[FAILOVER]), verdict(0, 20));
    story.fails(79..100, &[FAILOVER], "count only 0");
    story.fails(80..101, &[FAILOVER], "count only 0");
    story.fails(99..100, &[], "count only 0");
    story.fails(99..100, &[BACK], "count only 0");
    let elsewhere = FAILOVER.1.replace("shard 1", "shard 2");
    story.fails(99..100, &[("failover", &elsewhere)], "count only 0");

    let bytes = |bytes| format!("shard 1 has lost at least {bytes} bytes: its replica was behind");
    let (enough, too_few) = (bytes(30 * WRITE_BYTES), bytes(30 * WRITE_BYTES - 1));
    let events = [FAILOVER, lost(&enough)];
    assert_eq!(story.loses(50..100, &events), verdict(30, 20));
    story.fails(50..100, &[FAILOVER, lost(&too_few)], "count only 29");
    story.fails(90..100, &events, "but at most 12 are");
}

#[test]
fn the_loss_of_a_rolled_back_shard_is_counted_unless_new_writes_hide_it() {
    let story = Story::new(Remains::NoReplica);
    story.fails(99..100, &[], "count only 0");
    let count = [lost("shard 1 has lost at least 20 keys")];
    assert_eq!(story.loses(55..100, &count), verdict(25, 20));
    story.fails(54..100, &count, "count only 25");
}

#[test]
fn a_reported_loss_must_have_happened() {
    let story = Story::new(Remains::Countable);
    story.fails(0..0, &[FAILOVER, lost("shard 1 has lost up to 3 writes")], "and none can be");
    let open = [FAILOVER, lost("shard 1 has lost an unknown number of writes, or none")];
    story.fails(50..100, &open, "could be counted");

    let story = Story::new(Remains::Fleeting);
    assert_eq!(story.loses(50..120, &open), verdict(70, 0));
    story.fails(99..100, &[FAILOVER], "count only 0");
    story.fails(49..120, &open, "another copy");
    story.fails(0..0, &open, "none can be");
}
