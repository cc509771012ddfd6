//! The program of the packages beside the one that `cargo install` builds, which all other parts measure.

use std::fs;
use std::path::Path;
use std::process::Command;

use portolan_tests::{Cluster, Setup, binary};
use tempfile::NamedTempFile;

use crate::Arguments;
use crate::report::MEBIBYTE;
use crate::rounds::{Contender, in_turns};
use crate::system::{Name, Operation, System};
use crate::verdict::{Verdict, at_least, at_most, ratios};

/// The installed program's rates, as a share of the packaged one's.
const RATE_GOAL: f64 = 0.9;
const SIZE_GOAL_MIB: f64 = 70.0;
const CLIENTS: [usize; 2] = [1, 256];

pub(crate) async fn measure(directory: &Path, arguments: &Arguments) -> Vec<Verdict> {
    let program = arguments.packaged.canonicalize().expect("`make packaged` has built the program");
    let size = at_most("packaged program, MiB".into(), SIZE_GOAL_MIB, stripped_mib(&program));
    let mut verdicts = vec![size.beside([("installed", stripped_mib(&binary()))])];

    let setup =
        Setup { program: Some(program), below: Some(directory.to_owned()), ..Setup::default() };
    let systems = [
        System::start(Name::Portolan, false, directory).await,
        System::Portolan(Cluster::start_with(setup).await),
    ];
    for system in &systems {
        system.load(0..arguments.keys).await;
    }
    let contenders = systems.each_ref().map(Contender::Multiplexed);
    for operation in [Operation::Write, Operation::Read] {
        for clients in CLIENTS {
            let row = in_turns(&contenders, operation, clients, arguments).await;
            let (installed, packaged) = (&row.systems[0], &row.systems[1]);
            let what = format!("{}: installed ÷ packaged", row.name());
            let rates = [("installed", installed.per_second), ("packaged", packaged.per_second)];
            let verdict = at_least(what, RATE_GOAL, installed.per_second / packaged.per_second);
            verdicts.push(
                verdict.of_rounds(&ratios(&installed.rounds, &packaged.rounds)).beside(rates),
            );
        }
    }
    verdicts
}

/// The size of a program without its symbols.
fn stripped_mib(program: &Path) -> f64 {
    let stripped = NamedTempFile::new().expect("create a temporary file");
    let status = Command::new("strip").arg("-o").arg(stripped.path()).arg(program).status();
    assert!(status.expect("run strip (package binutils)").success());
    fs::metadata(stripped.path()).expect("the stripped program").len() as f64 / MEBIBYTE
}
