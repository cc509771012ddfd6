//! Stores whether Sentinels are in charge of a replica set's failovers, so that every member knows which commands it
//! may send to the nodes.

use portolan_types::message;

use super::{RoundInputs, RoundPlan};
use crate::events::EventKind;
use crate::model::Rival;

pub(super) fn decide(inputs: &RoundInputs<'_>, plan: &mut RoundPlan) {
    let have_quorum = inputs.observation.sentinels.have_quorum;
    let Some(have_quorum) = have_quorum.filter(|it| *it != plan.cluster.is_left_to_sentinels)
    else {
        return;
    };
    plan.cluster.is_left_to_sentinels = have_quorum;
    let text = match have_quorum {
        true => Rival::Sentinels.objection(),
        false => message!(
            "cluster-sentinels-have-no-quorum",
            "no Sentinels with a quorum watch its nodes any more, so Portolan decides on failovers"
        ),
    };
    plan.events.extend((!plan.cluster.is_watched).then_some((EventKind::Authority, text)));
}
