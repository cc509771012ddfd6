//! Plans, as operators see them: the record changes that reconciling a zone would make now.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_dns::{
    Action, ActionKind, Attributes, BindingName, Plan, RecordData, RecordKey, RecordSet, Refusal,
    ZoneName,
};
use portolan_steering_store::{ActiveCopy, RecordTroubleKind, Scope, SteeringError, zone_name};
use portolan_types::{Message, ToMessage as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio_util::task::AbortOnDropHandle;
use tracing::{Instrument as _, Span};

use super::Reconciler;
use super::in_progress::Question;
use crate::catalogue::RefusalView;
use crate::planner::ended_abnormally;

/// How many zones are planned ahead of the caller that reads the plans.
const AHEAD: usize = 128;

/// The planned record changes of one zone at one provider, as `GET /api/v1/dns/plan` shows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ZonePlan")]
pub struct PlanView {
    /// The zone.
    pub zone: ZoneName,
    /// The provider at which the record changes would be made.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub provider: Option<BindingName>,
    /// Why the zone's record changes could not be planned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Message>,
    /// The changes in order, and then the record sets that would stay as they are.
    pub actions: Vec<ActionView>,
    /// The record sets whose change is refused.
    pub refused: Vec<RefusalView>,
    /// Warnings about record sets that would differ from what was requested.
    pub warnings: Vec<RefusalView>,
    /// The number of unmanaged record sets in the zone.
    pub unmanaged: usize,
    /// Whether the leader is still at work on what was desired before the last request to sync. That work may add to
    /// the changes, so even a plan without changes is not final.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub provisional: bool,
}

/// One planned action on a record set, in a [`PlanView`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ActionView {
    /// The kind of action.
    pub action: ActionKind,
    /// The record set.
    pub key: RecordKey,
    /// The record set's current data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<RecordData>,
    /// The record set's data after the action.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<RecordData>,
    /// The attributes, such as `proxied`, that the set has before the action and loses or changes through it.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes_before: Attributes,
    /// The attributes that the action sets or changes.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes_after: Attributes,
    /// Why the action is planned.
    pub reason: Message,
    /// Why the leader's last attempt at this change failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Box<ChangeError>>,
}

/// Why a change has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ChangeError {
    /// The provider's error message.
    pub message: Message,
    /// When the provider rejected the change. Absent for a temporary error. Milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rejected_ms: Option<u64>,
}

impl Reconciler {
    /// Streams the plans of one zone or all zones, at one provider or at each, sorted by zone. It changes nothing, and
    /// works on any member. Zones are read in parallel, at each provider's rate, and only a little ahead of the caller.
    pub async fn plans(
        self: &Arc<Self>,
        zone: Option<&str>,
        provider: Option<&str>,
    ) -> Result<BoxStream<'static, PlanView>, SteeringError> {
        self.plans_for(zone, provider, false).await
    }

    /// The [`plans`](Self::plans) for a preview, or for a request to sync.
    pub(super) async fn plans_for(
        self: &Arc<Self>,
        zone: Option<&str>,
        provider: Option<&str>,
        is_sync: bool,
    ) -> Result<BoxStream<'static, PlanView>, SteeringError> {
        let zone = zone.map(zone_name).transpose()?;
        let copies = self.store.copies(Linearizable).await?;
        let provider = copies.provider(provider, zone.as_ref())?;
        let copies = match &zone {
            Some(zone) => copies.select([zone], provider.as_ref()),
            None => copies.select(&self.store.desired_zones(Stale).await?, provider.as_ref()),
        };
        // Ask before any zone is read: a round that has ended by now cannot outdate the plan.
        let question = Question { zone: zone.clone(), is_sync };
        let earlier = self.in_progress.earlier(&self.store.member, &question).await?;
        match (&zone, &copies[..]) {
            // If the planned changes of only one zone at one provider are requested, an error there fails the whole
            // request.
            (Some(_), [only]) => {
                let survey = self.planner.survey(&only.copy, Scope::Zone, Stale);
                let plan = self.with_errors(only, survey.await?.plan).await?;
                let provisional = earlier.contains(&only.copy);
                return Ok(stream::iter([PlanView { provisional, ..plan }]).boxed());
            }
            (Some(zone), _) => self.planner.check_desired(zone).await?,
            (None, _) => {}
        }
        let (reconciler, span) = (Arc::clone(self), Span::current());
        let plans = stream::iter(copies).map(move |active| {
            // Spawn a task, so that planning uses another core and frees its slot however slowly the caller reads.
            let plan = Arc::clone(&reconciler).plan_of(active.clone());
            let task = AbortOnDropHandle::new(tokio::spawn(plan.instrument(span.clone())));
            let provisional = earlier.contains(&active.copy);
            // A problem in one zone, or at one provider, does not hide the planned changes of the others.
            task.map(move |ended| {
                let plan = ended.unwrap_or_else(|error| Err(ended_abnormally(&error)));
                let plan = plan.unwrap_or_else(|error| PlanView::failed(active, &error));
                PlanView { provisional, ..plan }
            })
        });
        Ok(plans.buffered(AHEAD).boxed())
    }

    /// Collects the [`plans`](Self::plans) of one zone or all zones, at all providers.
    pub async fn plan(
        self: &Arc<Self>,
        zone: Option<&str>,
    ) -> Result<Vec<PlanView>, SteeringError> {
        Ok(self.plans(zone, None).await?.collect().await)
    }

    /// Waits for a concurrency slot in the provider's queue, and then plans a zone's record changes.
    async fn plan_of(self: Arc<Self>, active: ActiveCopy) -> Result<PlanView, SteeringError> {
        let (binding, _) = self.connections.queue_of(&active.copy).await?;
        let queue = self.connections.queue(&binding);
        let _room = queue.enter_for_plan().await;
        let survey = self.planner.survey(&active.copy, Scope::Zone, Stale);
        let plan = survey.await?.plan;
        self.with_errors(&active, plan).await
    }

    /// Builds the API response for a zone's planned record changes, and adds the last error to each change that has
    /// failed.
    async fn with_errors(
        &self,
        active: &ActiveCopy,
        plan: Plan,
    ) -> Result<PlanView, SteeringError> {
        let mut view = PlanView::from(plan);
        let troubles = self.statuses.troubles_of(active).await?.into_iter();
        for trouble in troubles.filter(|it| it.kind == RecordTroubleKind::Failing) {
            let mut changes =
                view.actions.iter_mut().take_while(|it| it.action != ActionKind::None);
            if let Some(change) = changes.find(|it| it.key == trouble.key) {
                change.error = Some(Box::new(ChangeError {
                    message: trouble.reason,
                    rejected_ms: trouble.rejected_ms,
                }));
            }
        }
        Ok(view)
    }
}

impl PlanView {
    fn failed(active: ActiveCopy, error: &SteeringError) -> Self {
        Self {
            zone: active.copy.zone,
            provider: active.binding.filter(|_| active.is_mirrored),
            error: Some(error.to_message()),
            actions: Vec::new(),
            refused: Vec::new(),
            warnings: Vec::new(),
            unmanaged: 0,
            provisional: false,
        }
    }
}

impl From<Action> for ActionView {
    fn from(action: Action) -> Self {
        let had = action.before.as_ref().map(RecordSet::shared_attributes).unwrap_or_default();
        // An attribute that a change does not name stays as it is.
        let has = match &action.after {
            _ if action.kind == ActionKind::None => had.clone(),
            Some(after) => after.shared_attributes().over(Some(&had)),
            None => Attributes::default(),
        };
        let (had, has) = (had.that_are_set(), has.that_are_set());
        let beyond = |one: &Attributes, other: &Attributes| {
            one.0.clone().into_iter().filter(|(name, it)| other.0.get(name) != Some(it)).collect()
        };
        Self {
            action: action.kind,
            key: action.key,
            before: action.before.map(|set| set.data),
            after: action.after.map(|set| set.data),
            attributes_before: beyond(&had, &has),
            attributes_after: beyond(&has, &had),
            reason: action.reason,
            error: None,
        }
    }
}

impl From<Plan> for PlanView {
    fn from(plan: Plan) -> Self {
        let actions = plan.actions.into_iter().map(ActionView::from);
        let view = |refusal: Refusal| RefusalView { key: refusal.key, reason: refusal.reason };
        // `collect` reuses the allocation of the much larger `Action`s, so shrink it.
        let mut actions: Vec<ActionView> = actions.collect();
        actions.shrink_to_fit();
        Self {
            zone: plan.zone,
            provider: Some(plan.binding),
            error: None,
            actions,
            refused: plan.refused.into_iter().map(view).collect(),
            warnings: plan.warnings.into_iter().chain(plan.refused_texts).map(view).collect(),
            unmanaged: plan.unmanaged,
            provisional: false,
        }
    }
}
