//! Three members with more and more keys, and then with more and more watchers.

use std::path::Path;
use std::time::Duration;

use portolan_tests::Load;
use tokio::task::block_in_place;
use tokio::time::sleep;

use super::plot::Plot;
use crate::report::MEBIBYTE;
use crate::steal::undisturbed;
use crate::system::{Operation, System};
use crate::verdict::{Verdict, at_most};
use crate::watch::{group_for_watchers, watch};
use crate::{SETTLE, progress};

const SIZES: [u64; 3] = [10_000, 100_000, 1_000_000];
/// Keys beyond the last size, which show what one more costs.
const MORE: u64 = 500_000;
const BYTES: f64 = 20.0 + 256.0;
const WATCHERS: [u64; 3] = [100, 1_000, 10_000];
/// A thousand keys.
const WATCHED: &str = "key-0000000000000";

pub(super) async fn measure(directory: &Path, verdicts: &mut Vec<Verdict>) -> [Plot; 3] {
    let system = group_for_watchers(directory).await;
    let mut loaded = 0;
    let mut grow = async |keys| {
        progress(&format!("growing to {keys} keys"));
        system.load(std::mem::replace(&mut loaded, keys)..keys).await;
        sleep(SETTLE).await;
        system.resident_bytes() as f64 / 3.0
    };
    let of = "keys of 20 + 256 bytes";
    let mut memory = Plot::new("Memory of a member, MiB", of, &SIZES);
    let mut speed = Plot::new("64 clients, thousands per second", of, &SIZES);
    let (most, mut resident) = (SIZES[2], 0.0);
    for keys in SIZES {
        resident = grow(keys).await;
        memory.add("resident", resident / MEBIBYTE);
        memory.add("the data", keys as f64 * BYTES / MEBIBYTE);
        speed.add("reads", rate(&system, Operation::Read, keys).await);
        speed.add("writes", rate(&system, Operation::Write, keys).await);
    }
    let each = (grow(most + MORE).await - resident) / MORE as f64;
    verdicts.push(at_most(format!("memory of a key beyond {most} ÷ its data"), 1.6, each / BYTES));

    let of = "watchers that get 0.1 % of the writes";
    let mut watched = Plot::new("Writes beside watchers, thousands per second", of, &WATCHERS);
    for count in WATCHERS {
        let (mut readers, _) = watch(&system, WATCHED, count as usize).await;
        watched.add("64 clients", rate(&system, Operation::Write, most).await);
        assert!(readers.try_join_next().is_none(), "a watcher was cut off");
        readers.shutdown().await;
    }
    [memory, speed, watched]
}

/// Thousands per second.
async fn rate(system: &System, operation: Operation, keys: u64) -> f64 {
    let leader = system.endpoint(system.leader().await).multiplexed();
    let make = system.requests(operation, &leader);
    let load = Load::new(&leader, 64, move |rng| make(rng.below(keys)));
    let [warm_up, time] = [500, 3_000].map(Duration::from_millis);
    let measured = block_in_place(|| undisturbed(|| load.measure(warm_up, time, || 0.0)));
    measured.per_second() / 1e3
}
