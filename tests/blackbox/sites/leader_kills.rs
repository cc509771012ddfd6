//! Kills the leader in each step of a plan, and starts it again.
//!
//! Some steps are over before an answer of the API has arrived, so the signal is a line in the leader's log. A kill has
//! hit its step if the member knew of no successor, and the plan says that the step was begun again.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{join_all, select_all};
use portolan_tests::{Database, PATIENCE, Site, TwoSites, eventually};
use serde_json::json;
use tokio::time::sleep;

use super::items;

const ASKS: &str = "a plugin is asked to move a site resource";

/// A direction, and the index of a step.
type StepKey = (&'static str, usize);

#[derive(Default)]
pub(crate) struct LeaderKills {
    /// These are spared in further plans.
    hit: BTreeSet<StepKey>,
    pub(crate) missed: BTreeSet<StepKey>,
    is_random: bool,
}

impl LeaderKills {
    /// An approval holds each evacuation until the leader is in the east: otherwise `move-leadership` has nothing to do.
    pub(crate) async fn new(sites: &TwoSites) -> Self {
        let hook = json!({"on": "evacuate", "when": "before", "phase": "leadership", "approval": "Go on?"});
        sites.put("site-hooks/hold", &hook).await;
        Self::default()
    }

    /// Kills up to a second after the beginning of each step.
    pub(crate) fn at_any_moment(self) -> Self {
        Self { is_random: true, ..self }
    }

    /// Applies a plan, and returns when it is done.
    pub(crate) async fn during(
        &mut self,
        sites: &mut TwoSites,
        databases: &[Database],
        direction: &'static str,
        id: u64,
    ) {
        let proposed = sites.plan(id).await;
        let before = join_all(databases.iter().map(Database::masters)).await;
        let (mut killed, to) =
            (vec![], if direction == "return" { Site::East } else { Site::West });
        act_unheard(sites, id, "apply").await;
        for (index, step) in items(&proposed["steps"]).enumerate() {
            if step["kind"] == "approval" {
                approve(sites, id).await;
                continue;
            }
            if self.hit.contains(&(direction, index)) {
                continue;
            }
            let line = format!("step begins plan={id} site=\"east\" step={index} ");
            let leader = member_that_logs(sites, id, &line).await;
            if self.is_random {
                sleep(Duration::from_secs_f64(rand::random())).await;
            } else if step["kind"] == "move-resource" {
                // Its manager is in the middle of the move then.
                member_that_logs(
                    sites,
                    id,
                    &format!("{ASKS} resource={} target=\"{}", step["resource"], sites.address(to)),
                )
                .await;
                sleep(Duration::from_millis(500)).await;
            } else if step["kind"] == "move-masters" {
                let changes = databases.iter().zip(&before);
                select_all(changes.map(|(it, before)| Box::pin(roles_change(it, before)))).await;
            }
            let member = &mut sites.portolan.group.members[leader];
            member.kill9();
            let log = member.log();
            member.start();
            let (_, since) = log.rsplit_once(&line).unwrap();
            killed.push((index, since.contains("the group has a leader")));
        }
        let done = sites.plan_is(id, "done").await;
        for (index, had_successor) in killed {
            self.missed.insert((direction, index));
            if !had_successor && done["steps"][index]["attempts"].as_u64() > Some(1) {
                self.hit.insert((direction, index));
            }
        }
        self.missed.retain(|it| !self.hit.contains(it));
    }
}

/// The leader may be killed before it has answered.
async fn act_unheard(sites: &TwoSites, id: u64, action: &str) {
    let group = &sites.portolan.group;
    let client = group.client(group.leader().await);
    let path = format!("/api/v1/site-plans/{id}/{action}");
    tokio::spawn(async move {
        if let Ok(reply) = client.send("POST", &path, &[], "").await {
            assert_eq!(reply.status, 200, "{}", reply.body);
        }
    });
}

async fn approve(sites: &mut TwoSites, id: u64) {
    sites.plan_is(id, "awaiting-approval").await;
    let leader = sites.portolan.group.leader().await;
    sites.portolan.group.members[leader].kill9();
    sites.portolan.group.restart_all().await;
    sites.lead_from(Site::East).await;
    act_unheard(sites, id, "approve").await;
}

/// Waits until a member logs a line about a plan, and returns its index.
async fn member_that_logs(sites: &TwoSites, id: u64, line: &str) -> usize {
    let members = sites.portolan.group.members.iter();
    tokio::select! {
        (_, member, _) = select_all(members.map(|it| Box::pin(it.logs(line)))) => member,
        () = sleep(PATIENCE) => panic!("no member has logged {line:?}: {}", sites.plan(id).await),
    }
}

/// Waits until the first handover shows at the nodes. Others are under way then.
async fn roles_change(database: &Database, before: &[(String, Site)]) {
    eventually("a node changes its role", async || {
        (database.masters().await != before).then_some(()).ok_or("none has")
    })
    .await;
}
