//! Conformance checks of a set's values: adding, removing, changing the TTL, disabling and weighting.

use super::{Checked, Suite, broken, did, ensure};
use crate::{
    AttributeType, AttributeValue, Attributes, Details, Outcome, ProviderError, RecordSet,
};

/// The two TTLs that the suite switches between. Both exceed the minimum TTL of any provider.
const TTLS: [u32; 2] = [3_600, 7_200];
/// A substitute for the conformance suite's test TTL of two hours. It is used at providers whose fixed list of allowed
/// TTLs lacks two hours.
const SIX_HOURS: u32 = 21_600;

impl Suite<'_> {
    pub(super) async fn adds_and_removes_values(&self) -> Checked {
        const STEP: &str = "adds and removes values";
        const NAME: &str = "suite-values";
        if self.caps.max_values < 3 {
            return Ok(());
        }
        self.create(STEP, &self.a(NAME, &["192.0.2.1"])?).await?;
        for addresses in [
            &["192.0.2.1", "192.0.2.2"][..],
            &["192.0.2.1", "192.0.2.2", "192.0.2.3"],
            &["192.0.2.3", "192.0.2.4"],
            &["192.0.2.4"],
        ] {
            self.replace(STEP, &self.a(NAME, addresses)?).await?;
        }
        let last = self.a(NAME, &["192.0.2.4"])?;
        self.clear(STEP, &last.key).await
    }

    pub(super) async fn changes_the_ttl_alone(&self) -> Checked {
        const STEP: &str = "changes the TTL alone";
        let mut set = self.a("suite-ttl", &["192.0.2.1"])?;
        set.data.ttl = TTLS[0];
        let first = self.create(STEP, &set).await?;
        set.data.ttl = TTLS[1];
        if let [Err(ProviderError::Unsupported(_))] =
            self.try_normal(STEP, std::slice::from_ref(&set)).await?[..]
        {
            set.data.ttl = SIX_HOURS;
        }
        let wanted = [TTLS[0], set.data.ttl];
        let second = self.replace(STEP, &set).await?;
        ensure(STEP, first.data.values == second.data.values, || {
            format!("{} became {}", first.data, second.data)
        })?;
        let is_kept = [first.data.ttl, second.data.ttl] == wanted;
        ensure(STEP, is_kept, || {
            format!(
                "The TTLs {} and {} were written, and the zone had {} and {}.",
                wanted[0], wanted[1], first.data.ttl, second.data.ttl
            )
        })?;
        // A TTL of 0 must either be kept, or be raised to the TTL that the provider's `normalize` reports.
        set.data.ttl = 0;
        self.replace(STEP, &set).await?;
        self.clear(STEP, &set.key).await
    }

    /// Checks that the text attributes which the provider declares can be written. Boolean and list attributes are not
    /// tried, because a DNS service may refuse them for the test addresses, or on a free plan.
    pub(super) async fn writes_the_attributes_that_it_declares(&self) -> Checked {
        const STEP: &str = "writes the attributes that it declares";
        let texts = self
            .caps
            .attributes
            .iter()
            .filter(|(_, it)| it.kind == AttributeType::String && it.record_types.is_empty());
        for (name, schema) in Vec::from_iter(texts) {
            let one = schema.examples.first().map_or("one", String::as_str);
            let two = schema.examples.last().map_or("two", String::as_str);
            let with = |text: &str| {
                Attributes::from_iter([(name.clone(), AttributeValue::Text(text.to_owned()))])
            };
            let mut standing = None;
            for (address, written, expected) in [
                ("192.0.2.1", Some(one), one),
                ("192.0.2.1", Some(two), two),
                ("192.0.2.2", None, two),
                ("192.0.2.2", Some(""), ""),
            ] {
                let attributes = written.iter().map(|it| (address.to_owned(), with(it))).collect();
                let set = self
                    .a("suite-attributes", &[address])?
                    .with(Details { attributes, ..Details::default() });
                match standing {
                    None => self.create(STEP, &set).await?,
                    Some(_) => self.replace(STEP, &set).await?,
                };
                let mut read = self.existing(STEP, &set.key).await?;
                if !with(expected).are_met_by(read.attributes(address)) {
                    tokio::time::sleep(self.caps.settle).await;
                    read = self.existing(STEP, &set.key).await?;
                }
                ensure(STEP, with(expected).are_met_by(read.attributes(address)), || {
                    format!(
                        "`{name}` should be \"{expected}\", and the record has [{}]",
                        read.attributes(address)
                    )
                })?;
                standing = Some(set.key);
            }
            if let Some(key) = standing {
                self.clear(STEP, &key).await?;
            }
        }
        Ok(())
    }

    pub(super) async fn switches_values_off_if_it_says_so(&self) -> Checked {
        const STEP: &str = "switches values off if it says so";
        let mut set = self.a("suite-off", &["192.0.2.1", "192.0.2.2"])?;
        set.data.values[1].enabled = false;
        if !self.caps.features.disable {
            return self.refuses(STEP, &set).await;
        }
        self.create(STEP, &set).await?;
        for (first, second) in [(true, true), (false, true), (true, false)] {
            set.data.values[0].enabled = first;
            set.data.values[1].enabled = second;
            self.replace(STEP, &set).await?;
        }
        self.clear(STEP, &set.key).await
    }

    pub(super) async fn weighs_values_if_it_says_so(&self) -> Checked {
        const STEP: &str = "weighs values if it says so";
        let mut set = self.a("suite-weight", &["192.0.2.1", "192.0.2.2"])?;
        for (value, weight) in set.data.values.iter_mut().zip([1, 3]) {
            value.weight = Some(weight);
        }
        if !self.caps.features.weights {
            return self.refuses(STEP, &set).await;
        }
        let normal = self.try_normal(STEP, std::slice::from_ref(&set)).await?;
        if normal.iter().flatten().any(|it| it.data.values.iter().any(|it| it.weight.is_none())) {
            return Err(broken(
                STEP,
                format!(
                    "The provider declares weights, but drops those of {} when it normalizes the set.",
                    set.key
                ),
            ));
        }
        self.create(STEP, &set).await?;
        set.data.values[0].weight = Some(5);
        self.replace(STEP, &set).await?;
        // Remove a weighted value and add it again, as happens when a site is drained and returns.
        let returning = set.data.values.remove(0);
        self.replace(STEP, &set).await?;
        set.data.values.push(returning);
        self.replace(STEP, &set).await?;
        self.clear(STEP, &set.key).await
    }

    /// A provider must refuse a set that uses a feature missing from `features`.
    async fn refuses(&self, step: &'static str, set: &RecordSet) -> Checked {
        let answers = self.try_normal(step, std::slice::from_ref(set)).await?;
        match answers.as_slice() {
            [Err(ProviderError::Unsupported(_) | ProviderError::Invalid(_))] => Ok(()),
            other => {
                let answer =
                    other.iter().find_map(|it| it.clone().err()).map_or(Ok(Outcome::Applied), Err);
                let text = format!(
                    "{} needs a feature that the provider does not declare, and the provider {}. It must report `unsupported`.",
                    set.key,
                    did(&answer)
                );
                Err(broken(step, text))
            }
        }
    }
}
