//! The parts `write` and `read`: the groups' memory, rates and failover, then a restart and a join with more keys.

use std::path::Path;

use portolan_tests::Process;
use tokio::time::sleep;

use crate::report::{Memory, Report};
use crate::system::System;
use crate::{Arguments, SETTLE, failover, joining, progress, restart, rounds};

pub(crate) async fn measure(directory: &Path, arguments: &Arguments, report: &mut Report) {
    let mut systems = vec![];
    for name in &arguments.systems {
        systems.push(System::start(*name, false, directory).await);
    }
    for system in &systems {
        load(system, 0, arguments.keys).await;
        sleep(SETTLE).await;
        report.memory.push(Memory {
            system: system.name(),
            loaded: system.resident_bytes(),
            loaded_anonymous: system.bytes(Process::anonymous_bytes),
            loaded_proportional: system.bytes(Process::proportional_bytes),
            after: 0,
        });
    }

    report.rows = rounds::run(&systems, arguments).await;
    for (memory, system) in report.memory.iter_mut().zip(&systems) {
        memory.after = system.resident_bytes();
    }
    for system in &mut systems {
        progress(&format!("killing the leader of {}", system.name()));
        let failover = failover::measure(system, arguments.failovers).await;
        report.failovers.push(failover);
    }

    // Etcd first: its join only serves the comparison.
    systems.sort_by_key(|it| matches!(it, System::Portolan(_)));
    if arguments.restart_keys == 0 || !matches!(systems.last(), Some(System::Portolan(_))) {
        return;
    }
    let (keys, mut at_etcd) = (arguments.restart_keys.max(arguments.keys), None);
    for mut system in systems {
        load(&system, arguments.keys, keys).await;
        if let System::Portolan(cluster) = &mut system {
            report.restart = Some(restart::measure(cluster, keys).await);
            let joined = joining::measure(&mut system, keys).await;
            report.others.push(joining::verdict(keys, joined, at_etcd));
        } else {
            at_etcd = Some(joining::measure(&mut system, keys).await);
        }
    }
}

/// Gives a group that has some of the keys all of them.
async fn load(system: &System, held: u64, keys: u64) {
    progress(&format!("loading {keys} keys into {}", system.name()));
    system.load(held..keys).await;
}
