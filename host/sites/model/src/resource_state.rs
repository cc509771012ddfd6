//! What is known of a site resource, and how an observation changes that. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use portolan_types::{Document, Joined as _, Message, age_ms, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::names::is_same_site;
use crate::resource::LossRule;

/// A resource is down once no instance has been active for so long. A switchover by its own manager takes some seconds.
const DOWN_AFTER_MS: u64 = 5_000;
/// The same after Portolan has asked for a move.
const MOVE_TAKES_MS: u64 = 30_000;

/// What an instance is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteResourceRole")]
pub enum InstanceRole {
    /// It serves.
    Active,
    /// It answers, and does not serve.
    Standby,
    /// It does not answer, or is neither of the two.
    #[default]
    Unknown,
}

/// One copy of a resource.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteResourceInstance")]
pub struct Instance {
    /// Its name, as the plugin has it.
    pub name: String,
    /// Its site, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The address that records may hold: that in the resource's `placement`, or else the plugin's if it is that of a site
    /// or of a granted host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
    /// What it is.
    pub role: InstanceRole,
    /// Whether it does what its role asks.
    pub is_healthy: bool,
    /// How far it was behind, in bytes. It is stored at most twice a minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<u64>,
    /// What is wrong with it, in the plugin's words.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub note: String,
}

impl Instance {
    /// How far the instance was behind, for the report of a move that may have lost data.
    pub fn last_lag(&self) -> Message {
        let instance = self.label();
        match self.lag {
            Some(bytes) => message!(
                "site-instance-lag",
                "{instance} lacked {bytes} bytes of what was last seen"
            ),
            None => message!("site-instance-lag-unknown", "the lag of {instance} was not known"),
        }
    }

    /// Whether it stands at this site.
    pub fn is_at(&self, site: &str) -> bool {
        self.site.as_deref().is_some_and(|it| is_same_site(it, site))
    }

    /// Its name, with its site if that is known.
    pub fn label(&self) -> Message {
        match &self.site {
            Some(site) => message!("site-instance-at", "{name} at {site}", name = self.name),
            None => Message::verbatim(&self.name),
        }
    }
}

/// An instance at a site, with its resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SiteInstance {
    /// The name of the resource.
    pub resource: String,
    /// The instance.
    pub instance: Instance,
}

/// What the leader has last observed of a resource, and what it has to do.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "SiteResourceState")]
pub struct ResourceState {
    /// Its instances. Empty until it was observed.
    pub instances: Vec<Instance>,
    /// The instance that was last seen as the only active one. Records point to it, even while none is active.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub active: Option<String>,
    /// Since when no instance is active. Milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inactive_since_ms: Option<u64>,
    /// Why the plugin cannot observe it. All else is older then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Message>,
    /// When an observation was last stored. Milliseconds since 1970.
    pub observed_ms: u64,
    /// The move that an operator or its rule has ordered, until that has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<MoveOrder>,
    /// Why the last such move has failed, or why its rule orders none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<Message>,
    /// Set if the last such move may have lost data: how far its target was behind.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss: Option<Message>,
    /// When the plugin was last asked to move it. Milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub moved_ms: Option<u64>,
    /// When another instance was last seen to become active. Milliseconds since 1970. From feature level 4.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub switched_ms: Option<u64>,
    /// Where the return of an evacuated site takes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<Home>,
}

impl Document for ResourceState {}

/// A move that is not part of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteResourceOrder")]
pub struct MoveOrder {
    /// The name of an instance or of a site. If left out, the rule `automatic` has ordered it, and any instance will do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// Whether it goes on in spite of all that the plugin has found.
    pub force: bool,
    /// When it was given. Milliseconds since 1970.
    pub at_ms: u64,
}

/// The instance that was active when its site was evacuated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteResourceHome")]
pub struct Home {
    /// The site.
    pub site: String,
    /// The instance.
    pub instance: String,
}

/// What has happened to a resource, or after the loss of a site.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SiteEvent {
    /// Another instance is active, after a move that Portolan has asked for.
    Moved,
    /// Another instance is active, without one.
    Failover,
    /// An instance has failed or recovered.
    Health,
    /// A move was ordered, or has failed.
    Order,
    /// A hook was called.
    Hook,
    /// What Portolan would have done with a resource that it only watches. From feature level 4.
    WhatIf,
}

impl std::fmt::Display for SiteEvent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.serialize(f)
    }
}

/// The hooks that have run since a site is down.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LossRecord {
    /// Since when it is down. Milliseconds since 1970.
    pub since_ms: u64,
    /// The names of those that are not called again.
    pub called: BTreeSet<String>,
    /// Why some of them have failed.
    pub failed: BTreeMap<String, Message>,
}

impl Document for LossRecord {}

/// Something that is wrong with a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alarm {
    pub text: Message,
    /// Milliseconds since 1970, if that is stored.
    pub since_ms: Option<u64>,
}

impl ResourceState {
    /// The instance with this name.
    pub fn instance(&self, name: &str) -> Option<&Instance> {
        self.instances.iter().find(|it| it.name == name)
    }

    /// The instance that records point to.
    pub fn last_active(&self) -> Option<&Instance> {
        self.instance(self.active.as_deref()?)
    }

    /// The instances that say that they are active.
    pub fn claimants(&self) -> impl Iterator<Item = &Instance> {
        self.instances.iter().filter(|it| it.role == InstanceRole::Active)
    }

    /// The only instance that is active now.
    pub fn sole_active(&self) -> Option<&Instance> {
        self.claimants().next().filter(|_| self.claimants().count() == 1)
    }

    /// The standbys, the best successor first.
    pub fn standbys(&self) -> Vec<&Instance> {
        let mut all =
            Vec::from_iter(self.instances.iter().filter(|it| it.role == InstanceRole::Standby));
        all.sort_by_key(|it| (!it.is_healthy, it.lag.unwrap_or(u64::MAX)));
        all
    }

    /// Whether Portolan has asked for a move so lately that it explains what happens now. A move that has ended explains nothing.
    pub fn is_moving(&self, now_ms: u64) -> bool {
        self.moved_ms
            .is_some_and(|it| age_ms(it, now_ms) < MOVE_TAKES_MS && self.switched_ms < Some(it))
    }

    /// The same after an observation.
    #[must_use]
    pub fn observed(&self, observation: Result<Vec<Instance>, Message>, now_ms: u64) -> Self {
        let mut after = Self { observed_ms: now_ms, error: None, ..self.clone() };
        match observation {
            Ok(instances) => after.instances = instances,
            Err(error) => return Self { error: Some(error), ..after },
        }
        let is_inactive = after.claimants().next().is_none();
        // After the clock was set back, the wait before a promotion begins anew.
        after.inactive_since_ms =
            is_inactive.then(|| self.inactive_since_ms.unwrap_or(now_ms).min(now_ms));
        if let Some(active) = after.sole_active().map(|it| it.name.clone()) {
            if self.inactive_since_ms.is_some() || self.active.as_ref() != Some(&active) {
                after.failure = None;
            }
            if after.active.replace(active.clone()).is_some_and(|it| it != active) {
                after.switched_ms = Some(now_ms);
            }
        }
        after
    }

    /// Whether an observation differs from an earlier one in more than figures and wording.
    pub fn is_news_after(&self, before: &Self) -> bool {
        let facts = |it: &Self| {
            let plain = it.instances.iter().map(|it| Instance {
                lag: None,
                note: String::new(),
                ..it.clone()
            });
            (Vec::from_iter(plain), it.error.is_some(), it.inactive_since_ms)
        };
        facts(self) != facts(before)
    }

    /// What has happened since an earlier observation.
    pub fn events_after(&self, before: &Self) -> Vec<(SiteEvent, Message)> {
        let mut events = Vec::new();
        for now in &self.instances {
            let was_there = before.instance(&now.name).map(|it| it.role != InstanceRole::Unknown);
            let (instance, note) = (now.label(), Message::verbatim(&now.note));
            events.extend(
                match (was_there, now.role) {
                    (Some(true), InstanceRole::Unknown) => Some(message!(
                        "site-instance-fails",
                        "the instance {instance} fails: {note}"
                    )),
                    (Some(false), InstanceRole::Active | InstanceRole::Standby) => Some(message!(
                        "site-instance-answers",
                        "the instance {instance} answers again"
                    )),
                    _ => None,
                }
                .map(|text| (SiteEvent::Health, text)),
            );
        }
        if let (Some(from), Some(to)) = (before.last_active(), self.last_active())
            && from.name != to.name
        {
            let (from, to) = (from.label(), to.label());
            events.push(match before.is_moving(self.observed_ms) {
                true => (
                    SiteEvent::Moved,
                    message!("site-resource-moved", "it was moved from {from} to {to}"),
                ),
                false => (
                    SiteEvent::Failover,
                    message!(
                        "site-resource-failed-over",
                        "its own manager has replaced {from} with {to}"
                    ),
                ),
            });
        }
        events
    }

    /// That no instance is active, if that has lasted.
    pub fn outage(&self, name: &str, rule: LossRule, now_ms: u64) -> Option<Alarm> {
        let since_ms = self.inactive_since_ms?;
        let was_asked_for = self.is_moving(since_ms) && self.moved_ms <= Some(since_ms);
        if age_ms(since_ms, now_ms) < if was_asked_for { MOVE_TAKES_MS } else { DOWN_AFTER_MS } {
            return None;
        }
        let next = match (&self.failure, rule) {
            (Some(failure), _) => message!(
                "site-resource-not-moved",
                "it was not moved: {failure}; `portolan site resource move {name} --to SITE --force` overrides that"
            ),
            (None, LossRule::Follow) => message!(
                "site-resource-waits-for-manager",
                "Portolan waits for its own manager to replace it"
            ),
            (None, LossRule::Automatic) => message!(
                "site-resource-will-be-moved",
                "unless it has its own manager, Portolan moves it once a majority of the voters agrees"
            ),
            (None, LossRule::Ask) => message!(
                "site-resource-waits-for-person",
                "make sure that the former one has stopped, and run `portolan site resource move {name} --to SITE --force`"
            ),
        };
        Some(Alarm {
            text: message!(
                "site-resource-down",
                "the resource {name} has no active instance; {next}"
            ),
            since_ms: Some(since_ms),
        })
    }

    /// What else is wrong. The instances at an `evacuated` site may be switched off.
    pub fn defect(&self, name: &str, evacuated: Option<&str>) -> Option<Alarm> {
        let is_expected = |it: &Instance| evacuated.is_some_and(|site| it.is_at(site));
        let sick = self.instances.iter().find(|it| !it.is_healthy && !is_expected(it));
        let text = match (&self.error, sick) {
            (Some(error), _) => message!(
                "site-resource-unobserved",
                "the resource {name} cannot be observed: {error}"
            ),
            _ if self.claimants().count() > 1 => message!(
                "site-resource-split",
                "the resource {name} has several active instances, and its name stays where it was: {instances}",
                instances = Vec::from_iter(self.claimants().map(Instance::label)).joined(", ")
            ),
            (None, Some(it)) if self.inactive_since_ms.is_none() => message!(
                "site-resource-instance-sick",
                "the instance {instance} of the resource {name} is not healthy: {note}",
                instance = it.label(),
                note = Message::verbatim(&it.note)
            ),
            _ => return None,
        };
        Some(Alarm { text, since_ms: None })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_is_dated_again_after_the_clock_was_set_back() {
        let silent = || Ok(vec![Instance::default()]);
        let before = ResourceState::default().observed(silent(), 3_600_000);
        assert!(!before.observed(silent(), 3_601_000).is_news_after(&before));
        let after = before.observed(silent(), 1_000);
        assert_eq!(after.inactive_since_ms, Some(1_000));
        assert!(after.is_news_after(&before));
    }
}
