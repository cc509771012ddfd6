//! Converts record attributes and read-only details of records to and from the plugin types. The two WIT interfaces for
//! providers define the same types under different names.

macro_rules! translations {
    ($module:ident, $($wit:ident)::+) => {
        pub(super) mod $module {
            use portolan_dns::{AttributeValue, Facts, Restriction};
            use $($wit)::+ as wit;

            pub(crate) fn from_value(value: wit::AttributeValue) -> AttributeValue {
                match value {
                    wit::AttributeValue::Boolean(is_on) => AttributeValue::Boolean(is_on),
                    wit::AttributeValue::Text(text) => AttributeValue::Text(text),
                    wit::AttributeValue::Texts(texts) => AttributeValue::Texts(texts.into_iter().collect()),
                }
            }

            pub(crate) fn to_value(value: &AttributeValue) -> Option<wit::AttributeValue> {
                Some(match value.clone() {
                    AttributeValue::Boolean(is_on) => wit::AttributeValue::Boolean(is_on),
                    AttributeValue::Text(text) => wit::AttributeValue::Text(text),
                    AttributeValue::Texts(texts) => wit::AttributeValue::Texts(texts.into_iter().collect()),
                    AttributeValue::Unmanaged => return None,
                })
            }

            pub(crate) fn from_facts(facts: wit::Facts) -> Facts {
                let restriction = facts.restriction.map(|it| {
                    let is_alias = matches!(it, wit::Restriction::Alias(_));
                    let (wit::Restriction::Alias(text) | wit::Restriction::Locked(text)) = it;
                    let shown = text.chars().filter(|it| !it.is_control()).take(super::LONGEST_REASON);
                    Restriction { is_alias, reason: shown.collect() }
                });
                Facts { is_proxied: facts.proxied, resolver_ttl: facts.resolver_ttl, restriction }
            }
        }
    };
}

/// The most characters that are kept of a plugin's reason for restricting a record set.
const LONGEST_REASON: usize = 300;

translations!(of_sets, portolan_sandbox);
translations!(of_records, portolan_sandbox::records);
