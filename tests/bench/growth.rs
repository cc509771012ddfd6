//! How costs grow: everything at sizes ten times apart.

mod clusters;
mod keys;
mod plans;
mod plot;
mod sites;
mod zones;

use std::fs;
use std::path::Path;
use std::process;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use portolan_tests::cpu_seconds;
use serde::Serialize;
use tokio::time::sleep;

use self::plot::Plot;
use crate::Arguments;
use crate::verdict::Verdict;

/// What grows.
#[derive(Debug, Clone, Copy, ValueEnum)]
pub(crate) enum Part {
    Keys,
    Zones,
    Plans,
    Clusters,
    Sites,
}

#[derive(Debug, Serialize)]
pub(crate) struct Growth {
    plots: Vec<Plot>,
    #[serde(skip)]
    pub(crate) verdicts: Vec<Verdict>,
}

/// Also draws `growth.svg` into the directory.
pub(crate) async fn measure(directory: &Path, arguments: &Arguments) -> Growth {
    let parts = match &arguments.growth[..] {
        [] => Part::value_variants(),
        some => some,
    };
    let (mut plots, mut verdicts) = (vec![], vec![]);
    for part in parts {
        match part {
            Part::Keys => plots.extend(keys::measure(directory, &mut verdicts).await),
            Part::Zones => plots.push(zones::measure(directory, &mut verdicts).await),
            Part::Plans => plots.extend(plans::measure(directory, &mut verdicts).await),
            Part::Clusters => plots.extend(clusters::measure(directory).await),
            Part::Sites => plots.extend(sites::measure(directory).await),
        }
    }
    fs::write(directory.join("growth.svg"), plot::draw(&plots)).expect("write the plots");
    Growth { plots, verdicts }
}

impl Growth {
    pub(crate) fn print(&self) {
        self.plots.iter().for_each(Plot::print);
    }
}

/// What this process uses during ten rounds of probes, of which one does more than the others.
async fn percent_of_a_core() -> f64 {
    let (began, before) = (Instant::now(), cpu_seconds(process::id()));
    sleep(Duration::from_secs(10)).await;
    100.0 * (cpu_seconds(process::id()) - before) / began.elapsed().as_secs_f64()
}
