//! Handles paused (disabled) values at a provider that does not support them.

use crate::{Desired, Features, Observation};

/// Removes disabled records from the desired state if the DNS provider cannot store them. This does not change any DNS
/// answer. A record set with only disabled records is removed entirely. The exception is a set that the provider
/// already has in identical form, such as one that Portolan took over.
pub fn leave_out_paused(desired: &mut Vec<Desired>, features: &Features, observed: &Observation) {
    desired.retain_mut(|set| {
        if set.serves() {
            set.values.retain(|value| value.enabled || features.disable);
            return true;
        }
        let can_hold = features.disable && (features.lines || set.key.line.is_default());
        let existing = observed.sets.get(&set.key);
        can_hold || existing.is_some_and(|existing| set.is_met_by(existing))
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::desired;

    fn paused(key: &str, contents: &[&str]) -> Desired {
        let mut set = desired(key, contents);
        set.values[0].enabled = false;
        set
    }

    #[test]
    fn a_provider_gets_the_paused_values_that_it_can_hold_or_has() {
        let adopted = paused("adopted A", &["192.0.2.1"]);
        let all = vec![
            adopted.clone(),
            paused("off A", &["192.0.2.2"]),
            paused("pool A", &["192.0.2.3", "192.0.2.4"]),
            paused("www A CT", &["192.0.2.5"]),
        ];
        let observed = Observation {
            sets: [(adopted.key.clone(), adopted.to_set())].into(),
            ..Observation::default()
        };
        let held = |disable, lines| {
            let features = Features { disable, lines, ..Features::default() };
            let mut held = all.clone();
            leave_out_paused(&mut held, &features, &observed);
            held
        };
        assert_eq!(held(true, true), all);
        assert_eq!(held(true, false), all[..3]);
        let pool = desired("pool A", &["192.0.2.4"]);
        assert_eq!(held(false, true), [adopted.clone(), pool]);
    }
}
