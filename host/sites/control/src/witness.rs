//! Runs live tests, on this member and on others, of whether failover would work if a site were lost or evacuated.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_site_model::{
    Data, Dependency, Effort, Finding, Hook, HookCall, Need, Occasion, Proof, Traffic, Trial,
};
use portolan_types::{MemberId, Message, ToMessage as _, message, now_ms};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use crate::caller::{Attempt, HookCaller};
use crate::catalogue::{Credentials, NamedDocument as _};
use crate::listeners::{self, Listeners};
use crate::progress::millis;
use crate::resources::Fleet;
use crate::store::SiteStore;

pub(crate) const TOPIC: &str = "sites.trials";
/// The topic on which one member tests that it reaches another. The request is empty.
pub(crate) const PING: &str = "sites.ping";
/// How long another member may take to run the failover readiness tests that are requested from it, and to answer. It
/// is longer than any such test takes.
const ANSWER_WITHIN: Duration = Duration::from_secs(9);
const PING_WITHIN: Duration = Duration::from_secs(2);
/// The timeout for calling outside code during a test of whether a site could fail over. That code is an operator's
/// check hook, or the plugin for a resource such as a database.
const FOREIGN_WITHIN: Duration = Duration::from_secs(7);
/// The minimum time between two tests of the same DNS provider or hook. Within it, even an explicit request gets the
/// cached result.
const REUSED_IF_ASKED: Duration = Duration::from_secs(2);
/// How long the periodic failover readiness check reuses a failed test of an external server, such as a DNS provider.
/// `REUSED_IF_PROVEN` is the same for a passed test.
const REUSED_IF_FAILED: Duration = Duration::from_secs(15);
const REUSED_IF_PROVEN: Duration = Duration::from_secs(600);

/// A category of failover readiness tests. The tests of one category are run together.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Batch {
    Members,
    /// Readiness tests that contact an external server, such as a DNS provider or a hook's URL.
    Foreign,
    Checks,
    Visits,
    Nodes,
}

impl Batch {
    const ALL: [Self; 5] = [Self::Members, Self::Foreign, Self::Checks, Self::Visits, Self::Nodes];

    fn of(trial: &Trial) -> Self {
        match trial {
            Trial::Member(_) => Self::Members,
            Trial::Hook { .. }
            | Trial::Provider { .. }
            | Trial::Resource { .. }
            | Trial::Port { .. } => Self::Foreign,
            Trial::Check(_) | Trial::Unchecked { .. } => Self::Checks,
            Trial::Visit(_) => Self::Visits,
            Trial::Commands { .. }
            | Trial::Link { .. }
            | Trial::Disk { .. }
            | Trial::Equality { .. } => Self::Nodes,
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Question {
    trials: Vec<Trial>,
    effort: Effort,
}

/// A member's answer to a request to test the preconditions of a site failover.
#[derive(Default, Serialize, Deserialize)]
struct Testimony {
    /// The member's test results, in the order of the requested tests.
    findings: Vec<Finding>,
    #[serde(flatten)]
    listeners: Listeners,
}

/// The combined results from all members that were asked to test the preconditions for a site's failover or planned
/// move.
pub(crate) struct Hearing {
    pub(crate) dependencies: Vec<Dependency>,
    pub(crate) unknowable: Vec<Message>,
    /// Where each member listens for clients. Members that did not answer are missing.
    pub(crate) listeners: BTreeMap<MemberId, Listeners>,
}

/// The cached result of a test against a third party's server. Such tests help to predict what the loss or move of a
/// site would do.
struct Remembered {
    began: Instant,
    at: Instant,
    effort: Effort,
    finding: Finding,
}

/// Runs the tests that predict whether a site's loss or move would go well. It runs them on this member, and asks other
/// members to run them too.
pub(crate) struct Witness {
    pub(crate) store: SiteStore,
    pub(crate) traffic: Arc<dyn Traffic>,
    pub(crate) data: Arc<dyn Data>,
    pub(crate) caller: HookCaller,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) listeners: Listeners,
    pub(crate) remembered: Memory,
}

/// The cached results of the failover readiness tests that contact external servers. The cache is locked while such
/// tests run, so that concurrent requests share one run.
#[derive(Default)]
pub(crate) struct Memory(Mutex<HashMap<Trial, Remembered>>);

impl Witness {
    /// Runs the tests in `needs`, which show whether failover would work after a site's loss, and collects the results.
    /// `survivors` are the members that would outlive that loss. Most tests run on each of them, and some only on this
    /// member. The members in `others` only report their listening addresses.
    pub(crate) async fn hear(
        &self,
        needs: Vec<Need>,
        survivors: &BTreeSet<MemberId>,
        others: &BTreeSet<MemberId>,
        effort: Effort,
    ) -> Hearing {
        let own_id = self.store.member.id();
        let is_asked = |id: MemberId, trial: &Trial| match trial.is_for_leader() {
            true => id == own_id,
            false => survivors.contains(&id),
        };
        let asked = BTreeSet::from_iter(survivors.union(others).copied().chain([own_id]));
        let heard = asked.into_iter().map(|id| {
            let trials = needs.iter().map(|it| &it.trial).filter(|it| is_asked(id, it));
            let question = Question { trials: trials.cloned().collect(), effort };
            async move { (id, self.ask(id, question).await) }
        });
        let heard = join_all(Vec::from_iter(heard)).await;
        let silent = |id: &u64| {
            Finding::untried(message!(
                "site-member-not-said-whether-can",
                "member {id} has not said whether it can"
            ))
        };
        let mut each = Vec::from_iter(
            heard.iter().map(|(id, it)| (*id, it.iter().flat_map(|it| &it.findings), silent(id))),
        );
        let (now_ms, mut dependencies) = (now_ms(), Vec::with_capacity(needs.len()));
        let mut unknowable = Vec::new();
        for need in needs {
            let asked = each.iter_mut().filter(|it| is_asked(it.0, &need.trial));
            let findings = Vec::from_iter(
                asked.map(|(id, all, silent)| (*id, all.next().unwrap_or(&*silent))),
            );
            unknowable.extend(findings.iter().flat_map(|it| &it.1.untested).cloned());
            match need.judge(findings.into_iter(), now_ms) {
                Ok(dependency) => dependencies.push(dependency),
                Err(what) => unknowable.push(what),
            }
        }
        let ports = heard.iter().filter_map(|(id, it)| Some((*id, it.as_ref()?.listeners.clone())));
        Hearing { dependencies, unknowable, listeners: ports.collect() }
    }

    /// Runs one failover readiness test on every Raft voter. Returns whether it fails on a majority of them.
    pub(crate) async fn fails_for_most(&self, trial: Trial) -> bool {
        let voters = self.store.member.voters();
        let asked = voters.iter().map(|id| {
            self.ask(*id, Question { trials: vec![trial.clone()], effort: Effort::Afresh })
        });
        let heard = join_all(Vec::from_iter(asked)).await;
        let findings = heard.iter().flatten().flat_map(|it| &it.findings);
        2 * findings.filter(|it| it.state == Proof::Failed).count() > voters.len()
    }

    async fn ask(&self, id: MemberId, question: Question) -> Option<Testimony> {
        let member = &self.store.member;
        if id == member.id() {
            return Some(Box::pin(self.testify(question)).await);
        }
        let within = if question.trials.is_empty() { PING_WITHIN } else { ANSWER_WITHIN };
        let answer = member.ask(id, TOPIC, serde_json::to_vec(&question).ok()?, within);
        serde_json::from_slice(&answer.await.ok()?).ok()
    }

    /// Handles another member's request to run live tests of the preconditions for a site failover, and returns the
    /// encoded results.
    pub(crate) async fn answer(&self, question: &[u8]) -> Vec<u8> {
        let Ok(question) = serde_json::from_slice::<Question>(question) else {
            return Vec::new();
        };
        // Catch up with the leader first: the requested tests may refer to documents that the leader has only just
        // stored.
        if !question.trials.is_empty() && self.store.member.state(Linearizable).await.is_err() {
            return Vec::new();
        }
        portolan_types::messages::json::answer(&self.testify(question).await)
    }

    async fn testify(&self, Question { trials, effort }: Question) -> Testimony {
        let [members, foreign, checks, visits, nodes] = Batch::ALL
            .map(|batch| Vec::from_iter(trials.iter().filter(|it| Batch::of(it) == batch)));
        let parts = tokio::join!(
            join_all(Vec::from_iter(members.iter().map(|it| self.try_one(it, effort)))),
            self.try_sparingly(&foreign, effort),
            self.traffic.try_out(&checks, effort),
            self.traffic.try_out(&visits, effort),
            self.data.try_out(&nodes, effort),
        );
        let mut parts = <[Vec<Finding>; 5]>::from(parts).map(Vec::into_iter);
        Testimony {
            findings: trials.iter().map_while(|it| parts[Batch::of(it) as usize].next()).collect(),
            listeners: self.listeners.clone(),
        }
    }

    async fn try_sparingly(&self, trials: &[&Trial], effort: Effort) -> Vec<Finding> {
        if trials.is_empty() {
            return Vec::new();
        }
        let asked_at = Instant::now();
        let mut remembered = self.remembered.0.lock().await;
        let began = Instant::now();
        remembered.retain(|_, it| it.at.elapsed() < 2 * REUSED_IF_PROVEN);
        let due = trials.iter().filter_map(|trial| {
            let last = remembered.get(*trial);
            // A test that has begun since this request arrived is as fresh as a new one.
            if last.is_some_and(|it| it.began >= asked_at && it.effort >= effort) {
                return None;
            }
            let effort = effort_for(trial, effort, last)?;
            Some(async move { (*trial, effort, self.try_one(trial, effort).await) })
        });
        for (trial, effort, finding) in join_all(Vec::from_iter(due)).await {
            // A finding without an age means that the test was skipped to save the DNS provider's request quota. Keep
            // the last real result in that case.
            if finding.age_ms.is_some()
                || remembered.get(trial).is_none_or(|it| it.finding.age_ms.is_none())
            {
                remembered.insert(
                    trial.clone(),
                    Remembered { began, at: Instant::now(), effort, finding },
                );
            }
        }
        let last = trials.iter().filter_map(|it| remembered.get(*it));
        last.map(|it| it.finding.clone().aged(millis(it.at.elapsed()))).collect()
    }

    async fn try_one(&self, trial: &Trial, effort: Effort) -> Finding {
        let member = &self.store.member;
        let outcome = match trial {
            Trial::Member(id) if *id == member.id() => Ok(()),
            Trial::Member(id) => match member.ask(*id, PING, Vec::new(), PING_WITHIN).await {
                Ok(_) => Ok(()),
                Err(_) => Err(message!(
                    "site-member-cannot-reached-two-cannot",
                    "member {id} cannot be reached, so the two cannot elect a leader"
                )),
            },
            Trial::Hook { name, .. } => {
                match self.store.documents.load::<Hook>(&[Hook::KEYS, name].concat(), Stale).await {
                    Ok(Some(stored)) => self.try_hook(&stored.document).await,
                    _ => {
                        return Finding::untried(message!(
                            "site-changed-meanwhile",
                            "it has changed meanwhile: ask again"
                        ));
                    }
                }
            }
            Trial::Port { owner: Some(owner), address, zone } => {
                // Skip the connection test if the port is this member's own, or listens only on another machine's
                // loopback address.
                let is_hidden =
                    listeners::is_loopback(address) && !listeners::is_loopback(member.advertise());
                return match *owner == member.id() || is_hidden {
                    true => listeners::untriable(address),
                    false => Box::pin(listeners::try_port(address, zone.as_deref())).await,
                };
            }
            Trial::Resource { name, instance, .. } => {
                return self.try_resource(name, instance).await;
            }
            _ => return self.traffic.try_out(&[trial], effort).await.swap_remove(0),
        };
        outcome.map_or_else(|reason| Finding::new(Proof::Failed, reason), |()| Finding::proven())
    }

    /// Tests whether an instance of a site resource answers. The test fails only if the plugin works but does not reach
    /// the instance.
    async fn try_resource(&self, name: &str, instance: &str) -> Finding {
        let tried = async {
            self.fleet
                .existing(&self.store, name)
                .await
                .map_err(|it| it.to_message())?
                .silence_of(instance)
                .await
        };
        let late = |_| Err(message!("site-plugin-late", "its plugin has not answered in time"));
        match timeout(FOREIGN_WITHIN, tried).await.unwrap_or_else(late) {
            Ok(None) => Finding::proven(),
            Ok(Some(note)) => {
                let note = Message::verbatim(note);
                Finding::new(
                    Proof::Failed,
                    message!("site-instance-fails", "the instance {instance} fails: {note}"),
                )
            }
            Err(reason) => Finding::new(Proof::Unproven, reason),
        }
    }

    /// Tests that this member can connect to a hook's server or, for a check hook, that the check passes. The error
    /// says why not.
    pub(crate) async fn try_hook(&self, hook: &Hook) -> Result<(), Message> {
        let Some(call) = &hook.call else {
            return Ok(());
        };
        if hook.on == Some(Occasion::Check) {
            let checked = async {
                let attempt = Attempt {
                    key: format!("{}-{}", now_ms(), hook.name),
                    description: serde_json::Value::Null,
                    fence: self.store.member.state(Stale).await?.revision(),
                    timeout: hook.timeout().min(FOREIGN_WITHIN),
                    credential: Credentials(&self.store).of(call).await?,
                };
                self.caller
                    .send(&HookCall { method: Some("GET".to_owned()), ..call.clone() }, attempt)
                    .await
            };
            return checked.await.map_err(|error| {
                message!(
                    "site-check-fails",
                    "the check {target} fails: {reason}",
                    target = hook.name,
                    reason = error
                )
            });
        }
        let tried = async {
            hook.check_managed()?;
            Credentials(&self.store).of(call).await?;
            self.caller.connect(call).await
        };
        tried.await.map_err(|error| {
            message!(
                "site-hook-cannot-called",
                "the hook {name} cannot be called: {error}",
                name = hook.name
            )
        })
    }
}

/// How thoroughly a test must be run. `None` if its `last` result can be reused.
fn effort_for(trial: &Trial, asked: Effort, last: Option<&Remembered>) -> Option<Effort> {
    let Some(last) = last else {
        return Some(asked);
    };
    let (age, is_proven) = (last.at.elapsed(), last.finding.state == Proof::Proven);
    match (trial, asked) {
        (
            Trial::Hook { .. } | Trial::Resource { .. } | Trial::Port { .. },
            Effort::Afresh | Effort::Full,
        ) => Some(asked),
        (Trial::Hook { is_check: true, .. } | Trial::Resource { .. } | Trial::Port { .. }, _) => {
            (age >= REUSED_IF_FAILED).then_some(asked)
        }
        (_, Effort::Full) => {
            (age >= REUSED_IF_ASKED || last.effort < asked || !is_proven).then_some(asked)
        }
        _ if is_proven => (age >= REUSED_IF_PROVEN).then_some(asked),
        // Retry a failed test at least as thoroughly as it was last run. For example, if a DNS provider refused a test
        // write, a read-only test must not clear that failure.
        _ => (age >= REUSED_IF_FAILED).then_some(last.effort.max(asked)),
    }
}
