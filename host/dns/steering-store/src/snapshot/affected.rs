//! Finds the services that new health check verdicts can affect, so that the leader need not decide all of them again.

use std::collections::BTreeSet;

use portolan_lines::targets::{Target, TargetId, Targets};

use super::{DocumentMap, SteeringSnapshot};

impl SteeringSnapshot {
    /// The names of the services for which an input of the assignment of lines differs from the `earlier` snapshot.
    /// `None` if that may be true of any service. `targets` are the [`Self::purposes`] of this snapshot.
    pub fn services_affected_since<'a>(
        &'a self,
        earlier: &Self,
        targets: &Targets,
    ) -> Option<BTreeSet<&'a str>> {
        if !self.has_same_targets(earlier)
            || !self.evacuation.ptr_eq(&earlier.evacuation)
            || !self.masters.ptr_eq(&earlier.masters)
        {
            return None;
        }
        let mut ids = changed(&self.verdicts, &earlier.verdicts)?;
        ids.extend(changed(&self.line_verdicts, &earlier.line_verdicts)?);
        let addresses = ids.into_iter().map(|id| match targets.get(&TargetId(id.to_owned()))? {
            (Target::Server { address, .. }, _) => Some(*address),
            (Target::Member(_), _) => None,
        });
        let addresses: BTreeSet<_> = addresses.collect::<Option<_>>()?;
        let mut names = BTreeSet::from_iter(changed(&self.owners, &earlier.owners)?);
        for code in self.sites_at(addresses) {
            names.extend(self.index.all_at(&code));
        }
        Some(names)
    }
}

/// The keys of the documents that have changed. `None` if one was created or deleted.
fn changed<'a, D: Clone>(
    now: &'a DocumentMap<D>,
    earlier: &DocumentMap<D>,
) -> Option<Vec<&'a str>> {
    let mut keys = Vec::new();
    if !now.ptr_eq(earlier) {
        for ((key, stored), (earlier_key, before)) in now.iter().zip(earlier) {
            if key != earlier_key {
                return None;
            }
            keys.extend((stored.modified != before.modified).then_some(key.as_str()));
        }
    }
    (now.len() == earlier.len()).then_some(keys)
}

#[cfg(test)]
mod tests {
    use portolan_health::Verdict;
    use portolan_types::Revision;
    use serde_json::json;

    use super::super::excerpt::tests::{add_service, add_site, put};
    use super::*;
    use crate::keys;

    /// Stores a verdict on each target whose description contains `text`, at a new revision.
    fn judge(snapshot: &mut SteeringSnapshot, text: &str) {
        snapshot.revision = Revision(snapshot.revision.0 + 1);
        for (id, (target, _)) in snapshot.purposes().iter() {
            if target.to_string().contains(text) {
                put(snapshot, keys::verdict(&id.0), json!(Verdict::presumed_up(0)));
            }
        }
    }

    #[test]
    fn a_verdict_affects_the_services_at_all_sites_with_its_address() {
        let mut earlier = SteeringSnapshot::default();
        for (code, last) in [("a", 1), ("b", 2), ("c", 3), ("twin", 1)] {
            add_site(&mut earlier, code, format!("192.0.2.{last}"));
        }
        for (name, sites) in [
            ("ab", json!(["a", "b"])),
            ("bc", json!(["b", "c"])),
            ("twin", json!(["twin"])),
            ("any", json!("all")),
        ] {
            add_service(&mut earlier, name, sites);
        }
        let affected = |earlier: &SteeringSnapshot, change: &dyn Fn(&mut SteeringSnapshot)| {
            let mut now = earlier.clone();
            change(&mut now);
            let names = now.services_affected_since(earlier, &now.purposes())?;
            Some(Vec::from_iter(names).join(" "))
        };
        assert_eq!(affected(&earlier, &|it| judge(it, "192.0.2.1")), None, "a first verdict");

        judge(&mut earlier, "");
        assert_eq!(affected(&earlier, &|_| {}).unwrap(), "");
        assert_eq!(affected(&earlier, &|it| judge(it, "192.0.2.1")).unwrap(), "ab any twin");
        assert_eq!(affected(&earlier, &|it| judge(it, "192.0.2.3")).unwrap(), "any bc");
        assert_eq!(affected(&earlier, &|it| add_site(it, "d", "192.0.2.4".into())), None);
    }
}
