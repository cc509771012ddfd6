//! The last step of planning: adapts the desired record sets to the provider and its existing records, and compares the
//! two.

use std::collections::BTreeMap;

use portolan_dns::{
    Caps, Desired, DnsProvider as _, LineCode, Observation, Ownership, Plan, PlanInput, RecordKey,
    ZoneName, decide, fit_attributes, leave_out_paused, leave_out_refused_texts, normalize,
};
use portolan_lines::{
    Composed, Served, Site, ZoneContext, fit, mirror_limits, spare_unmanaged_names, use_cnames,
};
use portolan_steering_store::{AttributesAt, NameWrite, SteeringError, SteeringSnapshot};
use portolan_types::{Message, now_ms};

use super::learnt::Learnt;
use crate::connections::{CopyBinding, ProviderCalls};
use crate::hosts::cname_targets;

/// The context for comparing a zone's desired records with those at the provider: the provider, its capabilities, the
/// services and the sites.
pub(super) struct Comparer<'a> {
    pub(super) zone: &'a ZoneName,
    pub(super) held: &'a CopyBinding,
    pub(super) provider: &'a ProviderCalls,
    pub(super) caps: &'a Caps,
    pub(super) services: &'a [Served],
    pub(super) snapshot: &'a SteeringSnapshot,
    pub(super) learnt: &'a Learnt,
    /// The record sets that must not change, because a site that is cut off from the group may have taken over their
    /// lines.
    pub(super) pinned: &'a BTreeMap<RecordKey, Message>,
}

/// A zone's planned record changes, and the record sets that they were computed from. All keys use the provider's own
/// line codes.
pub(super) struct Compared {
    pub(super) plan: Plan,
    pub(super) attributes: Vec<NameWrite<AttributesAt>>,
    pub(super) desired: Vec<Desired>,
    pub(super) kept: BTreeMap<RecordKey, Message>,
    /// Maps the provider's own ISP line codes to Portolan's codes for regional lines, such as `CT-gd` (China Telecom in
    /// Guangdong).
    pub(super) nested_lines: BTreeMap<LineCode, LineCode>,
}

impl Comparer<'_> {
    /// Plans the record changes that bring the zone to its desired state. `observed` is modified during the comparison,
    /// and restored afterwards.
    pub(super) async fn compare(
        self,
        mut composed: Composed,
        observed: &mut Observation,
        owned: &Ownership,
    ) -> Result<Compared, SteeringError> {
        let (zone, held, provider, caps) = (self.zone, self.held, self.provider, self.caps);
        let sites = self.snapshot.sites.values().map(|it| &it.document);
        let default = LineCode::default_line();
        let default_sites: Vec<&Site> =
            sites.filter(|it| it.priority(&default).is_some()).collect();
        let line_map = provider.line_map();
        line_map.add_aliases(&mut observed.sets);
        spare_unmanaged_names(&mut composed.desired, observed, owned);
        let context = ZoneContext {
            observed,
            owned,
            views: &held.stored.document.views(),
            default_sites: &default_sites,
        };
        let mut left_alone = fit(&mut composed, self.services, &context);
        let hosts = cname_targets(self.snapshot);
        left_alone.extend(use_cnames(&mut composed, self.services, &context, &hosts, caps));
        let Composed { mut desired, mut kept, refused } = composed;
        desired.retain(|desired| !self.pinned.contains_key(&desired.key));
        kept.extend(self.pinned.clone());
        let translation = line_map.translate(&mut desired, &mut kept, &mut observed.sets);
        left_alone.extend(fit_attributes(&mut desired, &caps.attributes));
        // Collect the names before paused records are left out, because a name whose records are paused is still in
        // use.
        let names = desired.iter().map(|it| &it.key).chain(kept.keys()).map(|it| it.name.clone());
        let in_use = (!caps.attributes.is_empty()).then(|| names.collect());
        leave_out_paused(&mut desired, &caps.features, observed);
        let attributes = in_use
            .map(|in_use| {
                self.learnt.carry(&mut desired, (observed, owned), &caps.attributes, &in_use)
            })
            .unwrap_or_default();
        let reduced = match held.is_mirrored {
            true => mirror_limits::reduce(&mut desired, &caps.features),
            false => Vec::new(),
        };
        let mut normalized = normalize(provider, zone, caps, &desired, observed)
            .await
            .map_err(|error| provider.failed("normalize", error))?;
        let refused_texts =
            leave_out_refused_texts(provider, zone, caps, &mut desired, &mut normalized).await;
        // Avoid a needless write by accepting the existing TTL in two cases. In one, it equals the desired TTL,
        // although the provider would raise that value on a write. In the other, the provider proxies the record set,
        // and so chooses the TTL itself.
        for desired in &desired {
            if let Some(Ok(normal)) = normalized.get_mut(&desired.key)
                && let Some(existing) = observed.sets.get(&desired.key)
                && (existing.data.ttl == desired.ttl.seconds() || existing.facts().is_proxied)
                && existing.data.values == normal.data.values
                && existing.has_attributes_of(normal)
            {
                normal.data.ttl = existing.data.ttl;
            }
        }
        let mut plan = decide(PlanInput {
            zone,
            binding: &held.name,
            caps,
            desired: &desired,
            normalized: &normalized,
            observed,
            owned,
            kept: &kept,
            now_ms: now_ms(),
        });
        plan.refused.extend(refused);
        plan.refused_texts = refused_texts;
        plan.refused.extend(translation.refused);
        plan.warnings.extend(left_alone);
        plan.warnings.extend(reduced);
        Ok(Compared { plan, attributes, desired, kept, nested_lines: translation.nested })
    }
}
