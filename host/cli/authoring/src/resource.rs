//! `portolan plugin run` and `test` for site resource plugins, which move a database or the like between sites.

use std::sync::Arc;
use std::time::Duration;

use portolan_sandbox::resource::{
    Instance, Order, Proof, ResourceError, ResourcePlugin, Role, Scenario,
};
use portolan_sandbox::{Plugin, Sandbox, Tape, user_cache_dir};
use portolan_site_model::SiteResource;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::account::{AccountFlags, TapeFlags, sandbox};
use crate::error::{AuthorError, BINDING, with_flags};
use crate::notifier::{broken, reply, webhook};
use crate::run::Items;

/// How long a database's manager, such as Patroni, may take to switch over or to make a standby ready.
const PATIENCE: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(250);
/// The HTTP statuses with which the test simulates a failing proxy in front of a database's manager, such as Patroni.
const FAULTS: [u16; 2] = [502, 401];
/// How many canned HTTP replies to prepare for a simulated failure: more than one plugin call can request.
const REPLIES: usize = 512;
const NOBODY: &str = "no-such-instance";

/// Sets up a site resource plugin as the daemon would, for the database or other resource that the flags describe.
fn bind(plugin: &Plugin, document: &Value) -> Result<ResourcePlugin, AuthorError> {
    let unfit = |error: String| {
        AuthorError::Argument(format!("{error}; see --setting, --credential-file and --host"))
    };
    let mut document = document.clone();
    document["name"] = BINDING.into();
    let resource: SiteResource =
        serde_json::from_value(document).map_err(|it| unfit(it.to_string()))?;
    plugin.resource(Arc::new(resource.grants())).map_err(|it| unfit(it.to_string()))
}

fn role(instance: &Instance) -> &'static str {
    match instance.role {
        Role::Active => "active",
        Role::Standby => "standby",
        Role::Unknown => "unknown",
    }
}

/// Lists the instances of a site resource, such as the servers of a database.
pub(crate) async fn observe(
    account: AccountFlags,
    sandbox: &Arc<Sandbox>,
    tape: TapeFlags,
) -> Result<Items, AuthorError> {
    let work = async |plugin: &Plugin, account| {
        let all = bind(plugin, &webhook(account))?
            .observe()
            .await
            .map_err(|it| AuthorError::Argument(with_flags(&it)))?;
        let items = all.iter().map(|it| {
            let Instance { name, address, site, healthy, lag, note, .. } = it;
            let json = json!({"name": name, "address": address, "site": site, "role": role(it), "healthy": healthy, "lag": lag, "note": note});
            let health = if *healthy { "healthy".to_owned() } else { format!("not healthy: {note}") };
            (format!("{name}: {}, {health}", role(it)), json)
        });
        Ok(items.collect())
    };
    account.with_account(sandbox, tape, work).await
}

/// Asks a site resource plugin whether each standby instance, such as a database replica, is ready for a planned
/// switchover, and lists the results.
pub(crate) async fn readiness(
    account: AccountFlags,
    sandbox: &Arc<Sandbox>,
    tape: TapeFlags,
) -> Result<Items, AuthorError> {
    let work = async |plugin: &Plugin, account| {
        let (resource, mut items) = (bind(plugin, &webhook(account))?, Items::new());
        let failed = |error| AuthorError::Argument(with_flags(&error));
        for target in
            resource.observe().await.map_err(failed)?.iter().filter(|it| it.role == Role::Standby)
        {
            for finding in resource.readiness(planned(&target.name)).await.map_err(failed)?.findings
            {
                let (target, topic, reason) = (&target.name, finding.topic, finding.reason);
                let state = match finding.state {
                    Proof::Proven => "proven",
                    Proof::Failed => "failed",
                    Proof::Unproven => "unproven",
                };
                let json =
                    json!({"target": target, "topic": topic, "state": state, "reason": reason});
                items.push((format!("{target}: {topic} is {state}: {reason}"), json));
            }
        }
        Ok(items)
    };
    account.with_account(sandbox, tape, work).await
}

fn planned(target: &str) -> Scenario {
    Scenario { target: target.to_owned(), lost_site: None, lost: Vec::new() }
}

/// One run of the conformance suite on a site resource plugin, which moves a database or the like between sites.
struct Trial {
    resource: ResourcePlugin,
    fence: u64,
}

impl Trial {
    fn order(&mut self, target: &str, may_lose_data: bool) -> Order {
        self.fence += 1;
        Order { fence: self.fence, target: target.to_owned(), may_lose_data }
    }

    /// The names of the site resource's active instances, such as a database's primary.
    async fn active(&self, step: &'static str) -> Result<Vec<String>, AuthorError> {
        let all = self.resource.observe().await.map_err(|it| broken(step, it.to_string()))?;
        Ok(all.into_iter().filter(|it| it.role == Role::Active).map(|it| it.name).collect())
    }

    async fn is_still(&self, step: &'static str, name: &str) -> Result<(), AuthorError> {
        match self.active(step).await? {
            active if active == [name] => Ok(()),
            active => Err(broken(
                step,
                format!("{name} stays the only active instance, but those are {active:?}"),
            )),
        }
    }

    /// Asks the plugin whether its resource is ready for the move in `scenario`. Returns false if the call fails, or if
    /// any of the plugin's check results is an obstacle. `is_in_the_way` decides which results are obstacles.
    async fn approves(&self, scenario: Scenario, is_in_the_way: fn(Proof) -> bool) -> bool {
        let assessment = self.resource.readiness(scenario).await;
        assessment.is_ok_and(|it| !it.findings.iter().any(|it| is_in_the_way(it.state)))
    }

    /// Switches the site resource (a database or the like) over to the instance `target` as the daemon does: checks
    /// readiness, orders the move, and repeats both until `target` is the only active instance.
    async fn move_to(&mut self, step: &'static str, target: &str) -> Result<(), AuthorError> {
        let (deadline, mut last) = (Instant::now() + PATIENCE, String::new());
        while self.active(step).await? != [target] {
            if Instant::now() > deadline {
                return Err(broken(
                    step,
                    format!("{target} becomes the only active instance, but it has not: {last}"),
                ));
            }
            let assessment = self
                .resource
                .readiness(planned(target))
                .await
                .map_err(|it| broken(step, it.to_string()))?;
            if let Some(failed) = assessment.findings.iter().find(|it| it.state == Proof::Failed) {
                last.clone_from(&failed.reason);
            } else {
                let order = self.order(target, assessment.may_lose_data);
                last = match self.resource.move_to(order).await {
                    Ok(outcome) if outcome.may_lose_data && !assessment.may_lose_data => {
                        return Err(broken(step, "the order allows no loss of data, but the outcome says that there may be one".to_owned()));
                    }
                    Ok(_) => "`move-to` has succeeded".to_owned(),
                    Err(ResourceError::Transient(reason)) => reason.to_string(),
                    Err(error) => return Err(broken(step, error.to_string())),
                };
            }
            sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Runs the conformance tests that need the real software that manages the site resource, such as Patroni for
    /// PostgreSQL. Returns the name of the standby instance that the tests made active.
    async fn with_the_manager(&mut self) -> Result<String, AuthorError> {
        let all = self.resource.observe().await.map_err(|it| broken("observe", it.to_string()))?;
        let healthy =
            |role| all.iter().find(|it| it.role == role && it.healthy).map(|it| it.name.clone());
        let Some((first, second)) = healthy(Role::Active).zip(healthy(Role::Standby)) else {
            return Err(broken(
                "observe",
                format!(
                    "there is a healthy active instance and a healthy standby, but it lists {all:?}"
                ),
            ));
        };
        self.is_still("observe", &first).await?;
        let step = "the readiness for a loss";
        for target in [&first, &second] {
            let lost = Vec::from_iter((target == &second).then(|| first.clone()));
            let scenario =
                Scenario { lost_site: Some("somewhere".to_owned()), lost, ..planned(target) };
            self.resource.readiness(scenario).await.map_err(|it| broken(step, it.to_string()))?;
        }
        self.is_still(step, &first).await?;
        let (step, order) = ("an instance that does not exist", self.order(NOBODY, false));
        if self.approves(planned(NOBODY), |it| it == Proof::Failed).await
            || self.resource.move_to(order).await.is_ok()
        {
            return Err(broken(step, "it is not ready, and the move to it fails".to_owned()));
        }
        self.is_still(step, &first).await?;
        self.move_to("a move", &second).await?;
        let (step, order) = ("the same move again", self.order(&second, false));
        self.resource.move_to(order).await.map_err(|it| broken(step, it.to_string()))?;
        self.is_still(step, &second).await?;
        self.move_to("the move back", &first).await?;
        Ok(second)
    }

    /// Checks that the plugin reports no active instance, proven readiness or successful move while the manager that it
    /// talks to, such as Patroni, is unreachable.
    async fn without_the_manager(
        &mut self,
        step: &'static str,
        target: &str,
    ) -> Result<(), AuthorError> {
        let (observed, order) =
            (self.resource.observe().await.unwrap_or_default(), self.order(target, false));
        let wrong = if observed.iter().any(|it| it.role == Role::Active) {
            "`observe` finds an active instance"
        } else if self.approves(planned(target), |it| it != Proof::Proven).await {
            "`readiness` finds everything proven"
        } else if self.resource.move_to(order).await.is_ok() {
            "`move-to` succeeds"
        } else {
            return Ok(());
        };
        Err(broken(step, format!("no answer of the manager has arrived, but {wrong}")))
    }
}

/// Runs the conformance suite for a site resource plugin, which moves a database or the like to a standby and back.
/// Failures are simulated with canned replies.
pub(crate) async fn test(
    account: AccountFlags,
    live: &Arc<Sandbox>,
    tape: TapeFlags,
) -> Result<(), AuthorError> {
    // A sandbox replays only one list of canned replies, so each simulated HTTP status needs its own sandbox.
    let mut faulty = Vec::new();
    for status in FAULTS {
        let own = sandbox(user_cache_dir())?;
        own.use_tape(Arc::new(Tape::replaying(vec![reply(status); REPLIES])));
        faulty.push(account.load(&own).await?);
    }
    let work = async |plugin: &Plugin, account| {
        let mut document = webhook(account);
        let trial = |plugin, document: &Value| {
            bind(plugin, document).map(|resource| Trial { resource, fence: 0 })
        };
        let standby = trial(plugin, &document)?.with_the_manager().await?;
        for plugin in &faulty {
            trial(plugin, &document)?.without_the_manager("a proxy that fails", &standby).await?;
        }
        document["hosts"] = json!([]);
        let step = "a host that is not granted";
        match trial(plugin, &document)?.resource.observe().await {
            Err(ResourceError::Permanent(_)) => Ok(()),
            other => Err(broken(
                step,
                format!(
                    "the denial is passed on as `no-response`, but `observe` returns {other:?}"
                ),
            )),
        }
    };
    account.with_account(live, tape, work).await
}
