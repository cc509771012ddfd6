//! `portolan rebalance`.

use clap::Args;
use portolan_api_types::clusters::{self as api, PlanTrigger, RebalanceBody};
use portolan_shards::{ClusterRef, PlanState};
use serde_json::{Map, Value};

use super::budget::{Budget, Consent, Rate};
use super::output::print;
use super::plan::apply;
use super::plan_text::plan_text;
use super::words::one_of;
use crate::settings::{schema_of, typed_settings};
use crate::{ClientError, Run, Session, key_value};

/// The flags of `portolan rebalance`.
#[derive(Debug, Args)]
pub struct Rebalance {
    /// The cluster
    #[arg(value_name = "NS/NAME")]
    cluster: ClusterRef,
    /// The policy that proposes the moves
    #[arg(long, value_name = "NAME", default_value = "even-slots")]
    policy: String,
    /// All of the policy's settings, as a JSON object
    #[arg(long, value_name = "JSON", value_parser = object, conflicts_with = "setting")]
    settings: Option<Map<String, Value>>,
    /// One of the policy's settings; may be given several times
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value::label)]
    setting: Vec<(String, String)>,
    /// The reason for the rebalancing, which is passed to the policy [default: manual]
    #[arg(
        long,
        value_name = "manual|scale-out|drain|periodic|hot",
        value_parser = one_of::<PlanTrigger>(&["manual", "scale-out", "drain", "periodic", "hot"]),
        hide_possible_values = true
    )]
    trigger: Option<PlanTrigger>,
    #[command(flatten)]
    budget: Budget,
    #[command(flatten)]
    rate: Rate,
    #[command(flatten)]
    consent: Consent,
    /// Apply the plan, instead of only showing it
    #[arg(long)]
    apply: bool,
    /// Wait until the migrations have ended
    #[arg(long, requires = "apply")]
    wait: bool,
}

impl Run for Rebalance {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let (cluster, usual) = (&self.cluster, RebalanceBody::default());
        let schema = schema_of(session, &self.policy, &self.setting).await?;
        let one_by_one = typed_settings(&schema, &self.setting);
        let body = RebalanceBody {
            policy: self.policy,
            settings: self.settings.unwrap_or(one_by_one).into(),
            dry_run: !self.apply,
            trigger: self.trigger.unwrap_or(usual.trigger),
            max_moves: self.budget.max_moves.unwrap_or(usual.max_moves),
            max_slots: self.budget.max_slots.unwrap_or(usual.max_slots),
            max_bytes: self.budget.max_bytes,
            accept: self.consent.accept.into_iter().collect(),
            max_bytes_per_s: self.rate.max_bytes_per_s,
        };
        let call = api::rebalance(cluster, &body);
        if self.apply {
            return apply(session, cluster, call, self.wait).await;
        }
        print(session, &session.api.call(call).await?, |reply| {
            let plan = reply.read()?.data.plan;
            let (id, mut text) = (plan.id, plan_text(&plan, session.width()));
            if plan.state == PlanState::Proposed {
                text += &format!(
                    "\n\nNothing was moved. To do it: portolan slot-plan run {cluster} {id}"
                );
            }
            Ok(text)
        })
    }
}

fn object(text: &str) -> Result<Map<String, Value>, String> {
    serde_json::from_str(text).map_err(|error| format!("not a JSON object: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_settings_flag_takes_only_a_json_object() {
        assert!(object("[1]").is_err() && object(r#"{"a": 1}"#).is_ok());
    }
}
