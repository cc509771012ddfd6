//! Decides which write each record change needs at Huawei Cloud. Pure.

use portolan_plugin::{
    dns::{Change, Error, Outcome},
    sets::{same, standing},
};

use crate::set::{Place, Set, State, place};

/// The write that one record set change needs, if any.
#[derive(Debug)]
pub(crate) enum Plan<'a> {
    /// Nothing has to be written.
    Settled(Outcome),
    /// Add a set.
    Create,
    /// Update an existing set: write its new values and TTL, enable it, or both. The write comes first, so that
    /// enabling a paused set does not serve its old values.
    Update { set: &'a Set, write: bool, enable: bool },
    /// Delete this set.
    Delete(&'a Set),
}

/// Decides how to carry out one change of a record set, given the record sets that exist in the zone.
pub(crate) fn plan<'a>(change: &Change, sets: &'a [Set]) -> Result<Plan<'a>, Error> {
    let conflict = |reason: String| Error::Conflict(format!("{}: {reason}", change.show()));
    let current = match place(&change.key, sets) {
        Place::Free => None,
        Place::One(set) => Some((set, set.record_set())),
        Place::Closed(reason) => {
            return Err(conflict(format!(
                "{reason}, which is not managed from here; look at it in the Huawei Cloud console"
            )));
        }
    };
    let told = current.as_ref().map(|(_, told)| told);
    if let Some(outcome) = standing(change, told).settled() {
        return Ok(Plan::Settled(outcome));
    }
    let Some((set, mut told)) = current else {
        return Ok(Plan::Create);
    };
    if set.state() == State::Frozen {
        return Err(conflict(format!(
            "the service has frozen the set {}; ask its support why",
            set.id
        )));
    }
    let Some(after) = &change.after else {
        return Ok(Plan::Delete(set));
    };
    if !set.has_tags_of(after) {
        let reason = "the tags of an existing set can be changed only in the Huawei Cloud console";
        return Err(Error::Unsupported(reason.into()));
    }
    let enable = set.state() == State::Paused;
    for value in &mut told.values {
        value.enabled = true;
    }
    Ok(Plan::Update {
        set,
        // A set whose last change failed is written again, even if it looks right.
        write: !(enable && same(&told, after) && told.has_attributes_of(after)),
        enable,
    })
}

#[cfg(test)]
mod tests {
    use portolan_plugin::testing::{create, delete, set, update};

    use super::*;

    fn standing_set(status: &str, address: &str) -> Set {
        serde_json::from_value(serde_json::json!({
            "id": "1", "name": "www.example.com.", "type": "A", "ttl": 600, "records": [address],
            "line": "default_view", "status": status,
        }))
        .unwrap()
    }

    #[test]
    fn paused_set_is_written_before_it_is_enabled() {
        let paused = [standing_set("DISABLE", "192.0.2.1")];
        let before = paused[0].record_set();
        let steps = |address: &str| {
            let wanted = set("www.example.com", "A", &[address]);
            match plan(&update(before.clone(), wanted), &paused).unwrap() {
                Plan::Update { write, enable, .. } => (write, enable),
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(steps("192.0.2.1"), (false, true));
        assert_eq!(steps("192.0.2.2"), (true, true));
    }

    #[test]
    fn a_set_whose_change_failed_is_written_again() {
        let failed = [standing_set("ERROR", "192.0.2.1")];
        let wanted = set("www.example.com", "A", &["192.0.2.1"]);
        let change = update(failed[0].record_set(), wanted);
        assert!(matches!(
            plan(&change, &failed),
            Ok(Plan::Update { write: true, enable: false, .. })
        ));
    }

    #[test]
    fn a_frozen_set_is_left_alone() {
        let frozen = [standing_set("FREEZE", "192.0.2.1")];
        let change = delete(frozen[0].record_set());
        assert!(
            matches!(plan(&change, &frozen), Err(Error::Conflict(text)) if text.contains("frozen"))
        );
    }

    #[test]
    fn set_being_deleted_counts_as_absent() {
        let leaving = [standing_set("PENDING_DELETE", "192.0.2.1")];
        let change = delete(leaving[0].record_set());
        assert!(matches!(plan(&change, &leaving), Ok(Plan::Settled(Outcome::Already))));
        let change = create(set("www.example.com", "A", &["192.0.2.1"]));
        assert!(matches!(plan(&change, &leaving), Ok(Plan::Create)));
    }
}
