//! `portolan site`: what an operator reads while a plan runs, and what the audit keeps of it.

use std::process::Stdio;

use portolan_tests::{Cluster, PATIENCE, eventually};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::time::timeout;

use super::ran::{Ran, command, ran, with_input};

async fn portolan(group: &Cluster, line: &str) -> Ran {
    ran(&mut command(group, line)).await
}

/// Runs the command that an output suggests for a purpose.
async fn as_suggested(group: &Cluster, output: &str, purpose: &str) -> Ran {
    let line = output.lines().find_map(|it| it.strip_prefix(purpose));
    let line = line.unwrap_or_else(|| panic!("no {purpose:?} in {output}"));
    portolan(group, line.trim().trim_start_matches("portolan")).await
}

#[tokio::test]
async fn a_plan_is_followed_past_a_dead_leader_and_each_suggested_command_works() {
    let mut group = Cluster::start().await;
    group.all_ready().await;
    for line in [
        "site set sh --line CT --ipv4 127.0.0.1",
        "site set bj --line CU --ipv4 127.0.0.2",
        "site hook set warm --before traffic --on evacuate --url http://127.0.0.1:1/ --allow-private",
        "site hook set warm --approval Warm?",
    ] {
        portolan(&group, line).await.done();
    }
    eventually("a plan", async || {
        let planned = portolan(&group, "site evacuate sh --to bj").await;
        planned
            .stdout
            .contains("To carry it out:")
            .then_some(())
            .ok_or(planned.stdout + &planned.stderr)
    })
    .await;

    // The command asks the leader, which dies while the plan waits.
    let leader = group.leader().await;
    let addresses = [0, 1, 2].map(|it| group.members[(leader + it) % 3].address()).join(",");
    let mut following =
        command(&group, &format!("site evacuate sh --to bj --apply --server {addresses}"));
    let mut following = following.stdout(Stdio::piped()).spawn().unwrap();
    let (mut stdout, mut output) =
        (BufReader::new(following.stdout.take().unwrap()), String::new());
    while !output.contains("To reject:") {
        let read = timeout(PATIENCE, stdout.read_line(&mut output)).await;
        assert!(matches!(read, Ok(Ok(1..))), "{output}");
    }
    assert!(output.contains("waits for an approval: Warm?"), "{output}");
    group.members[leader].kill9();
    group.leader().await;

    as_suggested(&group, &output, "To reject:").await.done();
    timeout(PATIENCE, stdout.read_to_string(&mut output)).await.unwrap().unwrap();
    assert_eq!(following.wait().await.unwrap().code(), Some(1), "{output}");
    assert!(output.contains("has failed at step 1 (approval: warm)"), "{output}");
    let rest = as_suggested(&group, &output, "To go on without it:").await.done();
    assert!(rest.contains("has taken sh out of service"), "{rest}");
    as_suggested(&group, &output, "To approve:").await.failed(4);
    let back = as_suggested(&group, &rest, "To bring it back:").await.done();
    assert!(back.contains("has brought sh back"), "{back}");

    let set =
        command(&group, "site credential set db --origin https://db.test --value-file - --json");
    assert!(!with_input(set, "Bearer s3cret\r\n").await.done().contains("s3cret"));
    let audit = eventually("the audit", async || {
        let audit = portolan(&group, "audit --json").await.done();
        if audit.contains("credential/db origin") { Ok(audit) } else { Err(audit) }
    })
    .await;
    for part in
        ["step warm of plan", "(evacuation of sh to bj, traffic-first): failed", "(return of sh"]
    {
        assert!(audit.contains(part), "{part}: {audit}");
    }
    assert!(!audit.contains("s3cret"));

    portolan(&group, "site set sh --other-member 1,2,3").await.done();
    let check = portolan(&group, "site check sh").await;
    assert_eq!(check.code, Some(1));
    assert!(check.stdout.contains("LOSES its quorum"), "{}", check.stdout);
}
