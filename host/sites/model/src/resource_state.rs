//! The observed state of a site resource, and how an observation changes it. This module does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use portolan_types::{Document, Joined as _, Message, age_ms, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::names::is_same_site;
use crate::resource::LossRule;

/// A site resource (such as a database) counts as down once no instance has been active for this many milliseconds. The
/// delay allows for a switchover by the database's own failover manager, which takes some seconds.
const DOWN_AFTER_MS: u64 = 5_000;
/// The grace period, in milliseconds, after Portolan has asked to move a site resource (such as a database). The
/// resource counts as down only after having no active instance for this long.
const MOVE_TAKES_MS: u64 = 30_000;

/// The role of an instance of a site resource, such as a database.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "SiteResourceRole")]
pub enum InstanceRole {
    /// The instance serves clients.
    Active,
    /// The instance answers, but does not serve clients.
    Standby,
    /// The instance does not answer, or is neither active nor a standby.
    #[default]
    Unknown,
}

/// One running copy of a site resource, such as one server of a replicated database.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteResourceInstance")]
pub struct Instance {
    /// The name of this server of the resource (such as a database), as the resource's plugin reports it.
    pub name: String,
    /// The site of the instance, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The IP address to publish in DNS for this server. An address that the operator has set in `placement` takes
    /// precedence. An address reported by the plugin is used only if it belongs to a site or to one of the resource's
    /// allowed `hosts`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<IpAddr>,
    /// Whether the instance is active or a standby.
    pub role: InstanceRole,
    /// Whether the instance works as its role requires.
    pub is_healthy: bool,
    /// How far the instance was behind, in bytes. The value is stored at most twice a minute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<u64>,
    /// What is wrong with the instance, in the plugin's words.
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

    /// Whether the instance is at this site.
    pub fn is_at(&self, site: &str) -> bool {
        self.site.as_deref().is_some_and(|it| is_same_site(it, site))
    }

    /// The instance's name, with its site if that is known.
    pub fn label(&self) -> Message {
        match &self.site {
            Some(site) => message!("site-instance-at", "{name} at {site}", name = self.name),
            None => Message::verbatim(&self.name),
        }
    }
}

/// An instance at a site, with the name of the site resource (such as a database) that it is a copy of.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SiteInstance {
    /// The name of the site resource that the instance is a copy of.
    pub resource: String,
    /// The state of the instance.
    pub instance: Instance,
}

/// What the leader has last observed of a site resource (such as a database), and any move that is ordered.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(rename = "SiteResourceState")]
pub struct ResourceState {
    /// The site resource's instances. Empty until the resource has been observed.
    pub instances: Vec<Instance>,
    /// The instance that was last seen as the only active one. DNS records point to it, even while none is active.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub active: Option<String>,
    /// Since when no instance is active, or the active one takes no writes. Milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub inactive_since_ms: Option<u64>,
    /// Why the plugin cannot observe the site resource. The other fields then show an earlier observation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<Message>,
    /// When an observation was last stored. Milliseconds since 1970.
    pub observed_ms: u64,
    /// The pending order to make another instance of this resource (such as a database) active. It comes from an
    /// operator or from the `on_loss` rule, and is cleared when the move ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<MoveOrder>,
    /// Why the last ordered move of the site resource has failed, or why the `on_loss` rule orders none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<Message>,
    /// Set if the last requested move of the resource (such as a database) may have lost data. It says how far behind
    /// the instance that took over was.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss: Option<Message>,
    /// When the plugin was last asked to move the site resource, in milliseconds since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub moved_ms: Option<u64>,
    /// When the resource (such as a database) was last seen to switch to another primary server, in milliseconds
    /// since 1970.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub switched_ms: Option<u64>,
    /// While no instance is active, the standbys that no other is ahead of. Their `lag` is not known, because the lost
    /// instance may have written more.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub furthest: Vec<String>,
    /// The instance to which the site resource moves back when its evacuated site returns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<Home>,
}

impl Document for ResourceState {}

/// An order to make another instance of a site resource active, outside of a site's evacuation or return.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteResourceOrder")]
pub struct MoveOrder {
    /// The name of the target instance or site. If absent, any instance will do. That is the case when Portolan orders
    /// the move itself, after the active instance is lost (`on_loss` is `automatic`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// Whether the move goes ahead in spite of any problem that the plugin has found.
    pub force: bool,
    /// When the order was given, in milliseconds since 1970.
    pub at_ms: u64,
}

/// Remembers which instance of a site resource, such as a database, was active before its site was evacuated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SiteResourceHome")]
pub struct Home {
    /// The evacuated site.
    pub site: String,
    /// The name of the resource's instance (such as a database server) that was active before its site was evacuated.
    pub instance: String,
}

/// The kind of an event about a site resource, or about the hooks after a site's loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SiteEvent {
    /// Another instance of the site resource is active, after a move that Portolan has asked for.
    Moved,
    /// Another instance of the site resource is active, although Portolan has not asked for a move.
    Failover,
    /// An instance has failed or recovered.
    Health,
    /// An event about a request to switch a resource (such as a database) to another server: the request was made, or
    /// it failed.
    Order,
    /// A hook was called.
    Hook,
    /// What Portolan would have done with a site resource that it only watches.
    WhatIf,
}

impl std::fmt::Display for SiteEvent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.serialize(f)
    }
}

/// Tracks one outage of a site: when it began, and which of the operator's hooks have been called for it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LossRecord {
    /// Since when the site is down, in milliseconds since 1970.
    pub since_ms: u64,
    /// The names of the hooks that must not be called again for this outage of the site.
    pub called: BTreeSet<String>,
    /// Why hooks have failed, by hook name.
    pub failed: BTreeMap<String, Message>,
}

impl Document for LossRecord {}

/// Something that is wrong with a site resource, such as a database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Alarm {
    pub text: Message,
    /// Since when the problem exists, in milliseconds since 1970, if that is stored.
    pub since_ms: Option<u64>,
}

impl ResourceState {
    /// The instance with this name.
    pub fn instance(&self, name: &str) -> Option<&Instance> {
        self.instances.iter().find(|it| it.name == name)
    }

    /// The instance of this site resource (such as a database) that was last seen as the only active one. DNS records
    /// point to it.
    pub fn last_active(&self) -> Option<&Instance> {
        self.instance(self.active.as_deref()?)
    }

    /// The instances of this site resource that report their own role as active.
    pub fn claimants(&self) -> impl Iterator<Item = &Instance> {
        self.instances.iter().filter(|it| it.role == InstanceRole::Active)
    }

    /// The active instance, if there is exactly one.
    pub fn sole_active(&self) -> Option<&Instance> {
        self.claimants().next().filter(|_| self.claimants().count() == 1)
    }

    /// The site resource's standby instances, the best successor first.
    pub fn standbys(&self) -> Vec<&Instance> {
        let mut all =
            Vec::from_iter(self.instances.iter().filter(|it| it.role == InstanceRole::Standby));
        let lag = |it: &Instance| {
            if self.furthest.contains(&it.name) { 0 } else { it.lag.unwrap_or(u64::MAX) }
        };
        all.sort_by_key(|it| (!it.is_healthy, lag(it)));
        all
    }

    /// Whether Portolan has recently asked to move this site resource to another instance, and the active instance has
    /// not changed since.
    pub fn is_moving(&self, now_ms: u64) -> bool {
        self.moved_ms
            .is_some_and(|it| age_ms(it, now_ms) < MOVE_TAKES_MS && self.switched_ms < Some(it))
    }

    /// Whether a move explains an unhealthy instance. The former active one restarts as a standby, and is often ready only after
    /// its successor serves.
    pub fn is_settling(&self, now_ms: u64) -> bool {
        let has_just_moved = self.moved_ms.is_some_and(|it| age_ms(it, now_ms) < MOVE_TAKES_MS);
        self.is_moving(now_ms) || has_just_moved && self.claimants().count() == 1
    }

    /// This state of a site resource, updated with what its plugin has just reported.
    #[must_use]
    pub fn observed(&self, observation: Result<Vec<Instance>, Message>, now_ms: u64) -> Self {
        let mut after = Self { observed_ms: now_ms, error: None, ..self.clone() };
        match observation {
            Ok(instances) => after.instances = instances,
            Err(error) => return Self { error: Some(error), ..after },
        }
        after.furthest.clear();
        if after.claimants().next().is_none() {
            for instance in after.instances.iter_mut().filter(|it| it.lag == Some(0)) {
                instance.lag = None;
                after.furthest.push(instance.name.clone());
            }
        }
        let is_inactive = !after.claimants().any(|it| it.is_healthy);
        // A standby instance is promoted automatically after the resource has been inactive for a while. If the clock
        // was set back, restart that wait.
        after.inactive_since_ms =
            is_inactive.then(|| self.inactive_since_ms.unwrap_or(now_ms).min(now_ms));
        if let Some(active) = after.sole_active().map(|it| it.name.clone()) {
            if self.claimants().next().is_none() || self.active.as_ref() != Some(&active) {
                after.failure = None;
            }
            if after.active.replace(active.clone()).is_some_and(|it| it != active) {
                after.switched_ms = Some(now_ms);
            }
        }
        after
    }

    /// Whether an observation differs from an earlier one in more than its numbers and the wording of its messages.
    pub fn is_news_after(&self, before: &Self) -> bool {
        let facts = |it: &Self| {
            let plain = it.instances.iter().map(|it| Instance {
                lag: None,
                note: String::new(),
                ..it.clone()
            });
            (Vec::from_iter(plain), it.error.is_some(), it.inactive_since_ms, it.furthest.clone())
        };
        facts(self) != facts(before)
    }

    /// The events of a site resource, such as failovers and changes of health, since an earlier observation.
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

    /// The alarm that no instance of the site resource is active, once that has lasted long enough.
    pub fn outage(&self, name: &str, rule: LossRule, now_ms: u64) -> Option<Alarm> {
        let since_ms = self.inactive_since_ms?;
        let was_asked_for = self.is_moving(since_ms) && self.moved_ms <= Some(since_ms);
        if age_ms(since_ms, now_ms) < if was_asked_for { MOVE_TAKES_MS } else { DOWN_AFTER_MS } {
            return None;
        }
        if let Some(active) = self.claimants().next() {
            let text = message!(
                "site-resource-not-serving",
                "the active instance {instance} of the resource {name} does not serve: {note}",
                instance = active.label(),
                note = Message::verbatim(&active.note)
            );
            return Some(Alarm { text, since_ms: Some(since_ms) });
        }
        let next = match (&self.failure, rule) {
            (Some(failure), _) => message!(
                "site-resource-not-moved",
                "it was not moved: {failure}; `portolan site resource move {name} --to SITE --force` overrides that, and may lose data"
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
                "make sure that the former one has stopped, and run `portolan site resource move {name} --to SITE --force`, which may lose data"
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

    /// The alarm for any problem of a site resource (such as a database) other than an outage. Unhealthy instances at
    /// the `evacuated` site are ignored, because they may be switched off.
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
    fn without_an_active_instance_a_standby_of_unknown_lag_is_the_last_choice() {
        let standby = |(name, lag): (&str, _)| Instance {
            name: name.into(),
            role: InstanceRole::Standby,
            is_healthy: true,
            lag,
            ..Instance::default()
        };
        let seen = [("unknown", None), ("behind", Some(7)), ("furthest", Some(0))].map(standby);
        let state = ResourceState::default().observed(Ok(seen.into()), 1);
        assert_eq!(
            Vec::from_iter(state.standbys().iter().map(|it| (it.name.as_str(), it.lag))),
            [("furthest", None), ("behind", Some(7)), ("unknown", None)]
        );
        assert_eq!(state.instances[0].name, "unknown", "the plugin's order stays");
    }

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
