//! The members' list says which commit each member runs.

use portolan_tests::{Cluster, Setup, eventually};

use super::ran::{command, ran};

#[tokio::test]
async fn the_list_of_members_has_the_commit_of_each() {
    let setup = Setup { members: Some(2), ..Setup::default() };
    let group = Cluster::start_with(setup).await;
    let version = ran(&mut command(&group, "--version")).await.done();
    let commit = version.split(['(', ')']).nth(1).expect("a commit");
    eventually("both members are listed with it", async || {
        let listed = ran(&mut command(&group, "member list")).await.done();
        let has_it = |row: &&str| row.split(' ').any(|cell| cell == commit);
        let rows = listed.lines().filter(has_it).count();
        (rows == 2).then_some(()).ok_or(listed)
    })
    .await;
}
