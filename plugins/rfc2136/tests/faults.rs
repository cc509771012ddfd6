//! How the provider handles lost answers.

#![allow(clippy::unwrap_used, clippy::panic, reason = "helpers of tests, in which it is allowed")]

use portolan_plugin::{
    Provider,
    dns::{Error, Outcome},
    testing::{create, set},
};
use portolan_vendors::{Trouble, Vendor, When};

use crate::bench::{self, Bench, ZONE, shown};

const AFTER_THE_ACT: [Trouble; 3] = [Trouble::Silence, Trouble::Cut, Trouble::Nonsense];

fn reads_can_be_made_again(bench: &Bench) {
    for trouble in AFTER_THE_ACT {
        for name in [None, Some("view.example.com")] {
            assert!(bench.vendor.trouble(When::Reads, trouble));
            let read = bench.provider.read(&bench.host, ZONE, name, None);
            assert!(matches!(read, Err(Error::Transient(_))), "{trouble:?}: {read:?}");
            assert_eq!(bench.vendor.clear_troubles(), 0);
        }
        bench.vendor.trouble(When::Reads, trouble);
        let change = create(set("unread.example.com", "A", &["192.0.2.1"]));
        let made = bench.provider.apply(&bench.host, ZONE, vec![change]);
        assert!(matches!(made, Err(Error::Transient(_))), "{trouble:?}: {made:?}");
    }
    assert_eq!(shown(bench, "unread"), [""; 0]);
}

fn a_write_may_have_been_made(bench: &Bench) {
    for (number, trouble) in AFTER_THE_ACT.into_iter().enumerate() {
        let name = format!("lost-{number}");
        let wanted = set(&format!("{name}.{ZONE}"), "A", &["192.0.2.1"]);
        bench.vendor.trouble(When::Writes, trouble);
        let [Err(Error::UnknownOutcome(_))] = &bench.apply(vec![create(wanted.clone())])[..] else {
            panic!("{trouble:?} is not unknown")
        };
        assert_eq!(shown(bench, &name), ["600 A 192.0.2.1"]);
        assert_eq!(bench.apply(vec![create(wanted)]), [Ok(Outcome::Already)]);
    }
}

/// Checks that the changes after a message with a lost answer are not sent, and are reported as not tried.
fn what_follows_a_lost_message_is_not_tried(bench: &Bench) {
    let name = |number: usize| format!("many-{number}.{ZONE}");
    let changes = (0..201).map(|number| create(set(&name(number), "A", &["192.0.2.1"])));
    bench.vendor.trouble(When::Writes, Trouble::Silence);
    let mut results = bench.apply(changes.collect());
    let last = results.pop().unwrap();
    assert!(
        matches!(&last, Err(Error::Transient(text)) if text.starts_with("not tried")),
        "{last:?}"
    );
    let unknown = |result: &Result<Outcome, Error>| matches!(result, Err(Error::UnknownOutcome(_)));
    assert!(results.iter().all(unknown));
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_answers_are_handled_on_bind() {
    let bench = bench::bind().await;
    reads_can_be_made_again(&bench);
    a_write_may_have_been_made(&bench);
    what_follows_a_lost_message_is_not_tried(&bench);
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_answers_are_handled_on_knot() {
    let bench = bench::knot().await;
    reads_can_be_made_again(&bench);
    a_write_may_have_been_made(&bench);
    what_follows_a_lost_message_is_not_tried(&bench);
}
