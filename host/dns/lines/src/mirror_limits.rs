//! Simplifies record sets for a DNS provider that does not support ISP lines or weights. Used in zones with several
//! providers. Does no I/O.
//!
//! If a zone has only one provider, a record set with a line or weights that the provider does not support is an error
//! for the operator to fix. If it has several, the set is written in full to those that support it. The others get the
//! closest record set that they support, with a warning, so that their clients still get an answer.

use std::collections::{BTreeMap, BTreeSet};

use portolan_dns::{
    Caps, Desired, DomainName, Features, RecordKey, RecordType, RecordValue, Refusal,
};
use portolan_types::message;

use crate::Composed;

/// A provider's capabilities with ISP lines and record weights turned on. `None` if it already has both.
pub fn with_lines_and_weights(caps: &Caps) -> Option<Caps> {
    let mut full = caps.clone();
    (full.features.lines, full.features.weights) = (true, true);
    (full.features != caps.features).then_some(full)
}

/// Returns the services' record sets that this provider cannot store as intended, because it lacks ISP lines or
/// weights. `full` holds the sets as computed for a provider with both features. `composed` holds them as computed for
/// this provider.
pub fn unheld(full: Composed, composed: &Composed, features: &Features) -> Vec<Desired> {
    let refused: BTreeSet<&RecordKey> = composed.refused.iter().map(|it| &it.key).collect();
    let is_lost = |set: &Desired| {
        let found = composed.desired.binary_search_by(|it| it.key.cmp(&set.key));
        !found.is_ok_and(|at| composed.desired[at] == *set) && !refused.contains(&set.key)
    };
    let exceeds = |set: &Desired| lacks_line(set, features) || lacks_weights(set, features);
    let all = full.desired.into_iter();
    all.filter(|set| exceeds(set) && is_lost(set)).collect()
}

fn lacks_line(set: &Desired, features: &Features) -> bool {
    !features.lines && !set.key.line.is_default()
}

fn lacks_weights(set: &Desired, features: &Features) -> bool {
    !features.weights && set.values.iter().any(|value| value.weight.is_some())
}

/// The warning for a record set whose line or weights the provider lacks.
pub fn warning(set: &Desired, features: &Features) -> Refusal {
    let reason = match lacks_line(set, features) {
        true => message!(
            "line-provider-no-lines-clients-get",
            "this provider has no lines, so its clients get the record set of `default`"
        ),
        false => message!(
            "line-provider-no-weights-answers-all",
            "this provider has no weights, so it answers with all values alike"
        ),
    };
    Refusal { key: set.key.clone(), reason: reason.to_owned() }
}

/// Simplifies the desired record sets for a provider without ISP lines or weights. Weights are removed. A set on an ISP
/// line is removed only if a set on the line `default` can answer its clients. Otherwise the set stays, and causes an
/// error when the changes are planned. Returns a warning for each set whose clients get different answers.
pub fn reduce(desired: &mut Vec<Desired>, features: &Features) -> Vec<Refusal> {
    let on_lines = desired.iter().filter(|set| lacks_line(set, features));
    let needed: BTreeSet<&DomainName> = on_lines.map(|set| &set.key.name).collect();
    let mut defaults: BTreeMap<DomainName, Vec<RecordType>> = BTreeMap::new();
    for key in desired.iter().map(|set| &set.key) {
        if key.line.is_default() && needed.contains(&key.name) {
            let types = defaults.entry(key.name.clone()).or_default();
            types.push(key.rtype.clone());
        }
    }
    let mut warnings = Vec::new();
    desired.retain_mut(|set| {
        if lacks_line(set, features) {
            let mut types = defaults.get(&set.key.name).into_iter().flatten();
            let falls_back = types.any(|default| stands_in(default, &set.key.rtype));
            warnings.extend(falls_back.then(|| warning(set, features)));
            return !falls_back;
        }
        if lacks_weights(set, features) {
            warnings.push(warning(set, features));
            drop_weights(&mut set.values);
        }
        true
    });
    warnings
}

/// Whether a record on the default ISP line can substitute for a record on another line. `default` and `on_line` are
/// their types. It can if the types are equal, or if `default` is CNAME. An A or AAAA record can also substitute for a
/// CNAME.
fn stands_in(default: &RecordType, on_line: &RecordType) -> bool {
    let is_address = default.is("A") || default.is("AAAA");
    default == on_line || default.is("CNAME") || (on_line.is("CNAME") && is_address)
}

/// Removes the weights from a record set's values. A value with weight 0 is dropped altogether if another value gets
/// traffic, because without its weight it would start to get traffic too.
fn drop_weights(values: &mut Vec<RecordValue>) {
    let is_picked = |value: &RecordValue| value.weight != Some(0);
    if values.iter().any(|value| value.enabled && is_picked(value)) {
        values.retain(is_picked);
    }
    for value in values {
        value.weight = None;
    }
}

#[cfg(test)]
mod tests {
    use portolan_dns::fixtures::{desired, key};

    use super::*;

    #[test]
    fn reduce_drops_weights_and_lines_but_keeps_a_line_without_default() {
        let mut pool = desired("pool A", &["192.0.2.1", "192.0.2.2"]);
        for (value, weight) in pool.values.iter_mut().zip([5, 0]) {
            value.weight = Some(weight);
        }
        let only = desired("only A CT", &["192.0.2.4"]);
        let www = desired("www A", &["192.0.2.5"]);
        let on_line = desired("www A CT", &["192.0.2.6"]);
        let all = vec![only.clone(), pool, on_line, www.clone()];

        let mut held = all.clone();
        let warnings = reduce(&mut held, &Features::default());
        assert_eq!(held, [only, desired("pool A", &["192.0.2.1"]), www]);
        let warned: Vec<RecordKey> = warnings.into_iter().map(|it| it.key).collect();
        assert_eq!(warned, [key("pool A"), key("www A CT")]);

        let full = Features { lines: true, weights: true, ..Features::default() };
        let mut held = all.clone();
        assert_eq!(reduce(&mut held, &full), []);
        assert_eq!(held, all);
    }

    #[test]
    fn a_cname_on_a_line_falls_back_to_the_addresses_of_default_but_not_to_its_text() {
        let www = desired("www A", &["192.0.2.5"]);
        let text = desired("shop TXT", &["\"hello\""]);
        let shop = desired("shop CNAME CT", &["cdn.example.net."]);
        let on_line = desired("www CNAME CT", &["cdn.example.net."]);
        let mut held = vec![shop.clone(), text.clone(), www.clone(), on_line];
        reduce(&mut held, &Features::default());
        assert_eq!(held, [shop, text, www]);
    }
}
