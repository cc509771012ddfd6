//! Forecasts what a site's loss, evacuation or return does to each site resource (such as a database), and what that
//! depends on.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use portolan_sandbox::resource::{self as wit, Assessment};
use portolan_site_model::{
    AddressBook, DataForecast, Dependency, DependencyKind, Effort, Evidence, Grounds, Instance,
    LossRule, MasterMove, Need, Proof, QuorumForecast, ResourceMove, ResourceState, ResourceView,
    STALL, Scenario, SiteChange, SitesError, Trial, is_same_site,
};
use portolan_types::{Message, ToMessage as _, message};
use tokio::time::{Instant, timeout_at};

use super::controller::AUTOMATIC_AFTER;
use super::states::{self, node_address};
use super::{Fleet, Handle};
use crate::progress::millis;
use crate::store::SiteStore;

/// The time limit for all plugin calls made while predicting the effects of a site's loss or move, so that a hanging
/// plugin cannot block the prediction.
const WITHIN: Duration = Duration::from_secs(12);
const AT_ONCE: usize = 8;
/// The maximum number of standby servers to examine when looking for one that can take over a plugin-managed resource,
/// such as a database.
const CANDIDATES: usize = 4;

/// The assumptions for predicting what a site's loss or move does to databases and the like.
#[derive(Clone, Copy)]
pub(crate) struct Assumed<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) quorum: &'a QuorumForecast,
    pub(crate) book: &'a AddressBook,
    pub(crate) effort: Effort,
}

/// The forecast of what a site's loss or move does to one site resource, such as a database.
#[derive(Default)]
struct Outlook {
    evidence: Evidence,
    moved: Option<ResourceMove>,
    /// The site at which the resource (such as a database) is predicted to be active after a site's loss or move.
    site: Option<String>,
    /// The active instance, if it stays and takes no writes for this many milliseconds.
    stall: Option<(Instance, u64)>,
}

/// Adds the site resources (such as external databases) to `data`, the predicted effects of a site's loss or move on
/// database clusters. DNS steering treats each resource as a cluster with one shard.
pub(crate) async fn add(
    fleet: &Fleet,
    store: &SiteStore,
    assumed: Assumed<'_>,
    data: &mut DataForecast,
) -> Result<Vec<ResourceMove>, SitesError> {
    let (all, deadline) = (states::all(&store.member).await?, Instant::now() + WITHIN);
    let each = all.iter().map(|view| async move {
        let (name, mut outlook) = (&view.resource.name, Outlook::default());
        outlook.site = view.state.last_active().and_then(|it| it.site.clone());
        let late = |_| {
            Err(SitesError::Unavailable(message!(
                "site-plugin-late",
                "its plugin has not answered in time"
            )))
        };
        let made = timeout_at(deadline, outlook.make(fleet, store, view, assumed))
            .await
            .unwrap_or_else(late);
        if let Err(error) = made {
            let state = if error.is_transient() { Proof::Unproven } else { Proof::Failed };
            outlook.note(name, state, error.to_message());
        }
        (name, outlook)
    });
    let outlooks: Vec<_> = stream::iter(Vec::from_iter(each)).buffered(AT_ONCE).collect().await;
    let mut moves = Vec::new();
    for (name, Outlook { evidence, moved, site, stall }) in outlooks {
        data.evidence.decided.extend(evidence.decided);
        data.evidence.needs.extend(evidence.needs);
        data.evidence.unknowable.extend(evidence.unknowable);
        data.sites.extend(site.map(|site| (name.clone(), [site].into())));
        data.masters.extend(moved.iter().map(|it| MasterMove {
            cluster: name.clone(),
            shard: 0,
            from: node_address(&it.from),
            to: node_address(&it.to),
            to_site: it.to.site.clone(),
            // A move that may lose data counts as a lag of at least 1, so that it cannot satisfy a service's recovery
            // objective of no data loss.
            lag: if it.may_lose_data { it.to.lag.unwrap_or(0).max(1) } else { 0 },
            lag_unit: "bytes".to_owned(),
            detection_ms: it.detection_ms,
        }));
        // A stall counts against the recovery objectives of services, as a failover to the same instance.
        data.masters.extend(stall.map(|(active, detection_ms)| MasterMove {
            cluster: name.clone(),
            from: node_address(&active),
            to: node_address(&active),
            to_site: active.site,
            lag_unit: "bytes".to_owned(),
            detection_ms,
            ..MasterMove::default()
        }));
        moves.extend(moved);
    }
    Ok(moves)
}

/// The standby instances of a site resource that a planned move can make active, the best first. None if the resource
/// stays where it is.
pub(super) fn successors<'a>(
    state: &'a ResourceState,
    scenario: &Scenario,
) -> Option<Vec<&'a Instance>> {
    let (site, mut standbys) = (&scenario.site, state.standbys());
    let is_here = state.last_active().is_some_and(|it| it.is_at(site));
    if scenario.change == SiteChange::Return {
        let home = state.home.as_ref().filter(|it| is_same_site(&it.site, site) && !is_here)?;
        standbys.retain(|it| it.is_at(site));
        standbys.sort_by_key(|it| it.name != home.instance);
    } else {
        standbys.retain(|it| !it.is_at(site));
        standbys.sort_by_key(|it| !scenario.to.as_ref().is_some_and(|to| it.is_at(to)));
        is_here.then_some(())?;
    }
    Some(standbys)
}

/// Chooses the instance of a site resource (such as a database) that would take over. It is the first candidate for
/// which the plugin reports no failed check. If there is no such candidate, the first one is chosen. `None` if
/// `candidates` is empty.
pub(super) async fn choose<'a>(
    handle: &Handle,
    candidates: &[&'a Instance],
    lost: (Option<&str>, &[String]),
    effort: Effort,
) -> Result<Option<(&'a Instance, Assessment)>, SitesError> {
    let mut first = None;
    for candidate in candidates.iter().take(CANDIDATES) {
        let assessment = handle.assess(&candidate.name, lost, effort).await?;
        if assessment.findings.iter().all(|it| it.state != wit::Proof::Failed) {
            return Ok(Some((candidate, assessment)));
        }
        first.get_or_insert((*candidate, assessment));
    }
    Ok(first)
}

pub(super) fn no_successor() -> Message {
    message!("site-resource-no-successor", "no instance that could take over answers")
}

pub(super) fn may_lose_data(target: &Instance) -> Message {
    message!(
        "site-resource-may-lose-data",
        "its plugin says that a move to {target} may lose data",
        target = target.label()
    )
}

pub(super) fn has_own_manager() -> Message {
    message!(
        "site-resource-has-own-manager",
        "its own manager chooses the successor, so `automatic` means `follow`"
    )
}

pub(super) fn cannot_fence() -> Message {
    message!(
        "site-resource-cannot-fence",
        "its plugin cannot fence a lost instance, so it is not moved automatically"
    )
}

/// Splits the title of a plugin's check into the plain title and how the result was obtained. The suffix ` (stated)`
/// means that the operator declared it. The suffix ` (read)` means that it was read from a setting or status. No suffix
/// means that it was tested.
fn grounds_of(topic: &str) -> (&str, Grounds) {
    let mut marks = [(" (stated)", Grounds::Stated), (" (read)", Grounds::Read)].into_iter();
    marks
        .find_map(|(mark, grounds)| Some((topic.strip_suffix(mark)?, grounds)))
        .unwrap_or((topic, Grounds::Tried))
}

impl Outlook {
    fn note(&mut self, subject: &str, state: Proof, message: Message) {
        self.evidence.decided.push(Dependency::new(
            DependencyKind::Resource,
            Message::verbatim(subject),
            state,
            message,
        ));
    }

    async fn make(
        &mut self,
        fleet: &Fleet,
        store: &SiteStore,
        view: &ResourceView,
        assumed: Assumed<'_>,
    ) -> Result<(), SitesError> {
        let (Assumed { scenario, book, effort, .. }, name) = (assumed, &view.resource.name);
        let (site, is_loss) = (scenario.site.as_str(), scenario.change == SiteChange::Loss);
        let is_untouched = scenario.change == SiteChange::Return && view.state.home.is_none();
        if is_untouched || scenario.change == SiteChange::Drain {
            return Ok(());
        }
        let handle = fleet.existing(store, name).await?;
        let state = &match (effort, &view.state.error) {
            (Effort::Routine, Some(error)) => return Err(SitesError::Unavailable(error.clone())),
            (Effort::Routine, None) => view.state.clone(),
            _ => handle.refreshed(&view.state, book).await?,
        };
        let Some(active) = state.sole_active() else {
            let count = state.claimants().count();
            let message = message!(
                "site-resource-active-count",
                "it has {count} active instances, and needs one"
            );
            self.note(name, Proof::Failed, message);
            return Ok(());
        };
        self.site.clone_from(&active.site);
        let lost = Vec::from_iter(
            state.instances.iter().filter(|it| is_loss && it.is_at(site)).map(|it| it.name.clone()),
        );
        let candidates = successors(state, scenario);
        let stays = candidates.is_none();
        self.check_place(name, active, (book, site), stays);
        if stays && !is_loss {
            return Ok(());
        }
        let chosen = choose(
            &handle,
            &candidates.unwrap_or(vec![active]),
            (is_loss.then_some(site), &lost),
            effort,
        )
        .await?;
        let Some((target, assessment)) = chosen else {
            self.note(name, Proof::Failed, no_successor());
            return Ok(());
        };
        for finding in &assessment.findings {
            let state = match finding.state {
                wit::Proof::Proven => Proof::Proven,
                wit::Proof::Failed => Proof::Failed,
                wit::Proof::Unproven => Proof::Unproven,
            };
            let (topic, grounds) = grounds_of(&finding.topic);
            let (subject, reason) = (
                Message::verbatim(format_args!("{name}: {topic}")),
                Message::verbatim(&finding.reason),
            );
            self.evidence.decided.push(
                Dependency::new(DependencyKind::Resource, subject, state, reason)
                    .resting_on(grounds),
            );
        }
        if stays {
            let stalls = assessment.findings.iter().any(|it| grounds_of(&it.topic).0 == STALL);
            self.stall =
                assessment.recovery_ms.filter(|_| stalls).map(|it| (active.clone(), it.into()));
            return Ok(());
        }
        if !is_loss || assessment.recovery_ms.is_none() {
            view.resource.check_managed()?;
        }
        self.check_place(name, target, (book, site), scenario.change != SiteChange::Return);
        self.evidence.unknowable.push(message!("site-resource-login", "whether applications can reach {name} at {target} and log in there, and whether its disk has room", target = target.label()));
        self.evidence.needs.push(Need {
            kind: DependencyKind::Resource,
            subject: Message::verbatim(name),
            claim: message!(
                "site-resource-reached",
                "the members that are left run its plugin, and reach {target}",
                target = target.label()
            ),
            trial: Trial::Resource {
                name: name.clone(),
                revision: handle.revision.0,
                instance: target.name.clone(),
            },
        });
        let detection_ms = match is_loss {
            true => self.recovery_ms(name, view.resource.on_loss, &assessment, assumed.quorum),
            false if assessment.may_lose_data => {
                self.note(name, Proof::Failed, may_lose_data(target));
                Some(0)
            }
            false => Some(0),
        };
        if let Some(detection_ms) = detection_ms {
            self.site.clone_from(&target.site);
            self.moved = Some(ResourceMove {
                resource: name.clone(),
                from: active.clone(),
                to: target.clone(),
                may_lose_data: assessment.may_lose_data,
                detection_ms,
            });
        }
        Ok(())
    }

    /// Warns if a database instance might be in the site whose loss or evacuation is being predicted. That is so if the
    /// instance's site is unknown, or if its address belongs to that site. Applies only if `must_be_elsewhere` is set.
    fn check_place(
        &mut self,
        name: &str,
        instance: &Instance,
        (book, site): (&AddressBook, &str),
        must_be_elsewhere: bool,
    ) {
        if !must_be_elsewhere || instance.is_at(site) {
            return;
        }
        if instance.site.is_none() {
            let message = message!(
                "site-instance-no-site",
                "the site of its instance {instance} is not known; name it with `portolan site resource set {name} --site INSTANCE=SITE`",
                instance = instance.name
            );
            return self.note(name, Proof::Unproven, message);
        }
        let doubt = instance
            .address
            .and_then(|it| book.contradiction(&Message::verbatim(name), &it.to_string(), site));
        self.evidence.decided.extend(doubt);
    }

    /// How many milliseconds it takes to replace a site resource's lost instance under its setting `on_loss`. `None` if
    /// nothing replaces it automatically.
    fn recovery_ms(
        &mut self,
        name: &str,
        rule: LossRule,
        assessment: &Assessment,
        quorum: &QuorumForecast,
    ) -> Option<u64> {
        let own_ms = assessment.recovery_ms.map(u64::from);
        let (state, message, takes_ms) = match (rule, own_ms) {
            (LossRule::Automatic, None) if !assessment.fences => {
                (Proof::Failed, cannot_fence(), None)
            }
            (LossRule::Automatic, None) => {
                let takes_ms = quorum.election_ms + millis(AUTOMATIC_AFTER + WITHIN);
                let seconds = takes_ms.div_ceil(1_000);
                let message = message!(
                    "site-resource-moved-within",
                    "Portolan would order a move within {seconds} s"
                );
                (Proof::Proven, message, quorum.is_kept.then_some(takes_ms))
            }
            (_, Some(ms)) => {
                let seconds = ms.div_ceil(1_000);
                (
                    Proof::Proven,
                    message!(
                        "site-resource-replaced-within",
                        "its own manager would replace the lost instance within {seconds} s"
                    ),
                    own_ms,
                )
            }
            (LossRule::Ask, None) => (
                Proof::Unproven,
                message!(
                    "site-resource-needs-person",
                    "it would wait until a person orders a move"
                ),
                None,
            ),
            (LossRule::Follow, None) => (
                Proof::Failed,
                message!(
                    "site-resource-nobody-replaces",
                    "nothing would replace the lost instance: its own manager does not, and its rule is `follow`"
                ),
                None,
            ),
        };
        self.note(name, state, message);
        if rule == LossRule::Automatic && own_ms.is_some() {
            self.note(&format!("{name}: on_loss"), Proof::Proven, has_own_manager());
        }
        takes_ms
    }
}
