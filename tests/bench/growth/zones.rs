//! DNS queries for many zones, with and without a client subnet, beside Knot with a worker for each core.

use std::fs;
use std::path::Path;

use tempfile::TempDir;
use tokio::time::sleep;

use super::plot::Plot;
use crate::name_servers::{Zones, cores};
use crate::queries::{ask, embedded};
use crate::verdict::{Verdict, at_least};
use crate::{SETTLE, median, progress};

const SIZES: [u64; 4] = [1, 10, 100, 1_000];
const HOSTS: usize = 10;
const ROUNDS: usize = 3;
/// For dnsperf: the client subnet 10.1.2.0/24.
const SUBNET: &[&str] = &["-E", "8:000118000a0102"];

pub(super) async fn measure(directory: &Path, verdicts: &mut Vec<Verdict>) -> Plot {
    let mut plot = Plot::new("DNS queries, thousands per second", "zones of 10 names", &SIZES);
    for count in SIZES {
        progress(&format!("asking for {count} zones"));
        let home = TempDir::new_in(directory).expect("create the servers' home");
        let zones: Vec<String> = (0..count).map(|it| format!("zone-{it}.test")).collect();
        let plain = Zones { below: home.path(), names: &zones, hosts: HOSTS };
        let knot = plain.at_knot(cores()).await;
        let daemon = embedded(home.path(), &zones, HOSTS).await;
        let (ours, theirs) = (daemon.dns_address(), knot.address());
        sleep(SETTLE).await;
        let file = home.path().join("queries");
        let queries =
            zones.iter().flat_map(|zone| (0..HOSTS).map(move |it| format!("host-{it}.{zone} A\n")));
        fs::write(&file, queries.collect::<String>()).expect("write the queries");
        let cases = [
            ("Portolan", ours, &[][..]),
            ("Knot", theirs, &[]),
            ("Portolan, client subnet", ours, SUBNET),
            ("Knot, client subnet", theirs, SUBNET),
        ];
        let rounds =
            [(); ROUNDS].map(|()| cases.map(|(_, server, options)| ask(server, &file, options)));
        for (at, (name, ..)) in cases.iter().enumerate() {
            plot.add(name, median(rounds.map(|round| round[at]).into()) / 1e3);
        }
        for (at, with) in [(0, ""), (2, ", client subnet")] {
            let ratios = rounds.map(|round| round[at] / round[at + 1]);
            let what = format!("DNS queries ÷ Knot's, zones: {count}{with}");
            verdicts.push(at_least(what, 1.0, median(ratios.into())).of_rounds(&ratios));
        }
    }
    plot
}
