//! Sites, as operators configure and see them.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use portolan_consensus::Consistency::{Linearizable, Stale};
use portolan_consensus::Space;
use portolan_consensus::documents::{Stored, until_settled};
use portolan_dns::{Family, LineCode, SiteCode, ZoneName};
use portolan_lines::{EvacuatedSite, HealthView as _, Intent, Site, SiteState, uplinks};
use portolan_steering_store::{
    EventKind, SnapshotHealth, SteeringError, SteeringSnapshot, SteeringStore, delete_if, keys,
    put_if, revision_of,
};
use portolan_types::{Message, Revision, message, now_ms};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::conflicts::check_host;
use super::input;
use super::lines::check_lines;
use crate::HealthMonitor;
use crate::connections::Connections;

/// A site, as responses show it. Its JSON can be sent back unchanged.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SiteView {
    /// The site's configuration.
    #[serde(flatten)]
    pub site: Site,
    /// The site's state.
    pub state: SiteState,
    /// Why the site is in this state.
    pub reason: Message,
    /// Whether the site is evacuated. It then counts as draining, whatever its `intent` is.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub evacuated: bool,
    /// True if no health check has a result for the site, including the checks of its services. The state `up` is then
    /// only assumed. Absent if the site has a check of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unchecked: Option<bool>,
    /// Since when the site's check has had its current verdict. Milliseconds since 1970.
    pub since_ms: Option<u64>,
    /// The site's addresses, whether configured, detected or resolved.
    pub known_addresses: Vec<IpAddr>,
    /// The site's addresses at which its own check fails.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub down_addresses: Vec<IpAddr>,
    /// When the site's router last reported its public addresses. While they stay the same, this is updated only
    /// hourly. Milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pushed_ms: Option<u64>,
    /// The document's revision, for `ETag` and `If-Match`.
    #[serde(skip)]
    pub revision: Revision,
}

impl SiteView {
    /// The site's code.
    pub fn code(&self) -> &SiteCode {
        &self.site.code
    }

    /// The site's state as a word for display. A site that is only assumed to be up is shown as `unchecked`.
    pub fn state_word(&self) -> &'static str {
        if self.unchecked.unwrap_or(!self.site.is_checked()) && self.state == SiteState::Up {
            "unchecked"
        } else {
            self.state.as_str()
        }
    }
}

/// A site, as a request gives it. Fields that appear only in responses are ignored.
#[derive(Deserialize, JsonSchema)]
#[schemars(transform = input::named_by_path("code"))]
pub struct SiteSpec {
    #[serde(default)]
    code: Option<SiteCode>,
    #[serde(default, rename = "state")]
    _state: Option<SiteState>,
    #[serde(default, rename = "reason")]
    _reason: Option<String>,
    #[serde(default, rename = "evacuated")]
    _evacuated: bool,
    #[serde(default, rename = "unchecked")]
    _unchecked: Option<bool>,
    #[serde(default, rename = "since_ms")]
    _since_ms: Option<u64>,
    #[serde(default, rename = "known_addresses")]
    _known_addresses: Vec<IpAddr>,
    #[serde(default, rename = "down_addresses")]
    _down_addresses: Vec<IpAddr>,
    #[serde(default, rename = "pushed_ms")]
    _pushed_ms: Option<u64>,
    #[serde(flatten)]
    #[schemars(with = "Site")]
    rest: serde_json::Map<String, Value>,
}

/// An operator's command for a site, from `POST sites/{code}/…`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SiteOrder {
    /// Moves the clients of the site's ISP lines to other sites.
    Drain,
    /// Ends a drain or a forced state, so that the site's health decides again.
    Resume,
    /// Treats the site as up or down, whatever its checks say.
    Force {
        /// True for up, false for down.
        up: bool,
    },
}

impl SiteOrder {
    fn intent(self) -> Intent {
        match self {
            Self::Drain => Intent::Draining,
            Self::Resume => Intent::Auto,
            Self::Force { up: true } => Intent::ForcedUp,
            Self::Force { up: false } => Intent::ForcedDown,
        }
    }
}

/// The operations that read and change the sites configured for DNS steering.
pub struct Sites {
    pub(super) store: SteeringStore,
    pub(super) connections: Arc<Connections>,
    pub(super) health: Arc<HealthMonitor>,
}

impl Sites {
    /// All sites, by code.
    pub async fn list(&self) -> Result<Vec<SiteView>, SteeringError> {
        let sites = self.store.load_sites(Linearizable).await?;
        Ok(self.views(sites, &self.store.snapshot()))
    }

    /// These sites, with their health as of one snapshot.
    pub(crate) fn views(
        &self,
        sites: Vec<Stored<Site>>,
        snapshot: &SteeringSnapshot,
    ) -> Vec<SiteView> {
        sites.into_iter().map(|it| self.view_in(it, snapshot)).collect()
    }

    /// Returns the site with this code.
    pub async fn get(&self, code: &str) -> Result<SiteView, SteeringError> {
        let code = site_code(code)?;
        let stored = self.load(&code).await?;
        let stored = stored.ok_or_else(|| no_site(&code))?;
        Ok(self.view(stored))
    }

    /// Creates or replaces a site. `revision` is the revision that the site must have ([`Revision::ZERO`]: it must not
    /// exist).
    pub async fn put(
        &self,
        code: &str,
        body: Value,
        revision: Option<Revision>,
    ) -> Result<SiteView, SteeringError> {
        let code = site_code(code)?;
        let site = parse(&code, body)?;
        self.change(&code, revision, |current| async { self.replace(current, site.clone()).await })
            .await
    }

    /// Changes a site by a JSON merge patch (RFC 7396).
    pub async fn patch(
        &self,
        code: &str,
        patch: Value,
        revision: Option<Revision>,
    ) -> Result<SiteView, SteeringError> {
        let code = site_code(code)?;
        input::check_patch(&patch)?;
        self.change(&code, revision, |current| async {
            let stored = current.clone().ok_or_else(|| no_site(&code))?;
            let mut document = input::patched(&stored.document, &patch)?;
            // In a JSON merge patch, `null` removes a field, which then gets its default. A site's `fallback` is an
            // exception: there `null` means "never take over other sites' ISP lines". So keep that `null`.
            if patch.get("fallback").is_some_and(Value::is_null) {
                document["fallback"] = Value::Null;
            }
            self.replace(current, parse(&code, document)?).await
        })
        .await
    }

    /// Deletes a site. Its lines move to other sites that can serve them. Needs `force` if a service names
    /// the site or runs at no other. Records that no other site can serve stay as they are.
    pub async fn delete(
        &self,
        code: &str,
        revision: Option<Revision>,
        force: bool,
    ) -> Result<(), SteeringError> {
        let code = site_code(code)?;
        self.change(&code, revision, |current| async {
            let stored = current.ok_or_else(|| no_site(&code))?;
            let evacuation = self.check_in_service(&stored.document.code).await?;
            if !force {
                self.check_unneeded(&stored.document.code).await?;
            }
            let key = keys::site(&code);
            let txn = delete_if(key, stored.modified)
                .guard(Space::Steering, keys::EVACUATION, evacuation)
                .delete(Space::Steering, keys::detected_addresses(&code));
            let text = message!("dns-site-was-deleted", "the site {code} was deleted");
            self.store.events().commit(txn, &[(EventKind::Site, text)]).await?;
            Ok(())
        })
        .await
    }

    /// Fails if the site is evacuated. If it is not, returns the revision of the stored evacuation state, so that the
    /// caller's transaction can require it to be unchanged.
    async fn check_in_service(&self, code: &SiteCode) -> Result<Revision, SteeringError> {
        let stored = self.store.load::<EvacuatedSite>(keys::EVACUATION, Stale).await?;
        match stored.as_ref().map(|it| &it.document) {
            Some(last) if last.site == *code && !last.has_returned => {
                Err(SteeringError::Conflict(message!(
                    "dns-site-evacuated",
                    "the site {code} is evacuated; end that first, with `portolan site return`"
                )))
            }
            _ => Ok(revision_of(&stored)),
        }
    }

    async fn check_unneeded(&self, code: &SiteCode) -> Result<(), SteeringError> {
        let snapshot = self.store.current_snapshot().await?;
        let needs = snapshot.services_at(code)?.into_iter().filter(|service| {
            let mut others = snapshot.sites.values().map(|stored| &stored.document.code);
            service.names(code) || !others.any(|it| it != code && service.runs_at(it))
        });
        let needs: Vec<&str> = needs.map(|service| service.name.as_str()).collect();
        if needs.is_empty() {
            return Ok(());
        }
        Err(SteeringError::NeedsForce(message!(
            "dns-site-serves-name-run-nowhere",
            "the site {code} serves {needs}, which name it or run nowhere else: let them run at others first, or \
             repeat with `--force` (`?force=true`)",
            needs = needs.join(", ")
        )))
    }

    /// Drains, forces or resumes a site.
    pub async fn order(&self, code: &str, order: SiteOrder) -> Result<SiteView, SteeringError> {
        let code = site_code(code)?;
        until_settled(|| async {
            let stored = self.load(&code).await?;
            let stored = stored.ok_or_else(|| no_site(&code))?;
            let site = Site { intent: order.intent(), ..stored.document.clone() };
            if site == stored.document {
                return Ok(self.view(stored));
            }
            self.replace(Some(stored), site).await
        })
        .await
    }

    async fn load(&self, code: &SiteCode) -> Result<Option<Stored<Site>>, SteeringError> {
        let key = keys::site(code);
        Ok(self.store.load(&key, Linearizable).await?)
    }

    /// Runs a read-modify-write of a site's document through
    /// [`Documents::change`](portolan_consensus::documents::Documents::change).
    async fn change<T, A: Future<Output = Result<T, SteeringError>>>(
        &self,
        code: &SiteCode,
        expected: Option<Revision>,
        decide: impl Fn(Option<Stored<Site>>) -> A,
    ) -> Result<T, SteeringError> {
        self.store
            .change(&keys::site(code), &message!("line-site", "the site {code}"), expected, decide)
            .await
    }

    /// Stores a site in place of `current`, if there is one.
    ///
    /// # Errors
    /// If the site is invalid, or a concurrent write has changed the stored data first.
    pub async fn replace(
        &self,
        current: Option<Stored<Site>>,
        site: Site,
    ) -> Result<SiteView, SteeringError> {
        if let Some(other) = current.as_ref().map(|it| &it.document.code)
            && *other != site.code
        {
            return Err(SteeringError::Conflict(message!(
                "dns-site-codes-must-differ-more",
                "there is a site {other}, and codes must differ in more than their case"
            )));
        }
        self.check_member(&site).await?;
        let before = current.as_ref().map(|it| &it.document);
        let old_host = before.and_then(|it| it.host.as_ref());
        if site.host.is_some() && site.host.as_ref() != old_host {
            check_host(&self.store, &site).await?;
        }
        let lines = site.lines.iter().map(|own| &own.line);
        let is_new = |line: &&LineCode| before.is_none_or(|it| it.priority(line).is_none());
        self.check_site_lines(lines.filter(is_new).collect()).await?;
        let key = keys::site(&site.code);
        let mut txn = put_if(key, revision_of(&current), &site);
        if old_host.is_some() && site.host.is_none() {
            txn = txn.delete(Space::Steering, keys::detected_addresses(&site.code));
        }
        let text = event_text(current.as_ref().map(|it| &it.document), &site);
        let events = text.map(|text| (EventKind::Site, text));
        let modified = self.store.events().commit(txn, events.as_slice()).await?;
        Ok(self.view(Stored {
            document: site,
            created: current.map_or(modified, |it| it.created),
            modified,
        }))
    }

    fn view(&self, stored: Stored<Site>) -> SiteView {
        self.view_in(stored, &self.store.snapshot())
    }

    fn view_in(&self, stored: Stored<Site>, snapshot: &SteeringSnapshot) -> SiteView {
        let site = stored.document;
        let addresses = snapshot.addresses_at([&site]);
        let health_view = SnapshotHealth::new(snapshot, &addresses, now_ms());
        let state = health_view.state(&site);
        let mut view = SiteView {
            evacuated: health_view.is_evacuated(&site.code),
            unchecked: (!site.is_checked()).then(|| health_view.observed(&site).is_none()),
            pushed_ms: snapshot.pushed_ms(&site),
            known_addresses: Family::ALL
                .into_iter()
                .filter_map(|family| addresses.get(&(site.code.clone(), family)))
                .flatten()
                .copied()
                .collect(),
            down_addresses: health_view.site_health(&site).down().collect(),
            since_ms: health_view.since_ms(&site),
            reason: state.reason(site.intent).to_owned(),
            site,
            state,
            revision: stored.modified,
        };
        if view.evacuated {
            view.reason = message!("dns-it-is-evacuated", "it is evacuated");
        } else if state == SiteState::Unknown
            && let Some(obstacle) = self.health.obstacle(&view.site, None)
        {
            view.reason = obstacle;
        } else if state == SiteState::Down && snapshot.dead_uplinks(&view.site).next().is_some() {
            view.reason = message!(
                "dns-uplink-down",
                "its uplink is down: the member finds no address through it"
            );
        } else if state == SiteState::Down && health_view.site(&view.site).is_alive() {
            view.reason =
                message!("dns-all-services-fail", "every service that is checked there fails");
        }
        view
    }

    /// Rejects those ISP lines of a site that no DNS provider lists.
    async fn check_site_lines(&self, lines: BTreeSet<&LineCode>) -> Result<(), SteeringError> {
        if lines.iter().all(|line| line.is_known()) {
            return Ok(());
        }
        let bindings = self.store.load_bindings(Linearizable).await?;
        let zones = bindings.values().filter_map(|it| it.document.zones.first());
        let zones: Vec<ZoneName> = zones.cloned().collect();
        check_lines(&self.connections, "lines", lines, &zones).await
    }

    /// Validates how the site's addresses are detected. If the site is one of several uplinks of a member, also checks
    /// it against the sites of the other uplinks.
    async fn check_member(&self, site: &Site) -> Result<(), SteeringError> {
        if site.member.is_none() && !uplinks::is_uplink(site, &[]) {
            return Ok(());
        }
        let snapshot = self.store.current_snapshot().await?;
        let sites = snapshot.sites_with_members();
        if !uplinks::is_uplink(site, &sites) {
            return Ok(());
        }
        let services = Vec::from_iter(snapshot.all_services()?.map(|it| &it.document));
        uplinks::check_uplinks(site, &sites, &services)?;
        Ok(())
    }
}

/// The text of the event for a change of a site. `None` for minor changes.
fn event_text(before: Option<&Site>, after: &Site) -> Option<Message> {
    let code = &after.code;
    match before {
        None => Some(message!("dns-site-was-added", "the site {code} was added")),
        Some(before) if before.intent != after.intent => Some(match after.intent {
            Intent::Auto => message!(
                "dns-site-resumed",
                "the site {code} was resumed: its health decides again"
            ),
            intent => {
                message!("dns-site-is-by-operator", "the site {code} is {intent} by an operator")
            }
        }),
        Some(before) if before.addresses != after.addresses => Some(message!(
            "dns-site-given-other-addresses",
            "the site {code} was given other addresses"
        )),
        Some(before) if before.host != after.host => {
            Some(message!("dns-host-site-changed", "the host of the site {code} was changed"))
        }
        Some(_) => None,
    }
}

fn parse(code: &SiteCode, body: Value) -> Result<Site, SteeringError> {
    let spec: SiteSpec = input::parse(body)?;
    input::check_name("code", spec.code.as_ref(), code)?;
    let mut document = spec.rest;
    document.insert("code".to_owned(), code.as_str().into());
    let site: Site = input::parse(Value::Object(document))?;
    site.check()?;
    Ok(site)
}

fn site_code(text: &str) -> Result<SiteCode, SteeringError> {
    SiteCode::parse(text).map_err(|message| SteeringError::invalid("code", message))
}

fn no_site(code: &SiteCode) -> SteeringError {
    SteeringError::NotFound(message!(
        "dns-no-site-code-get-api",
        "no site has the code {code}; `portolan site list` shows them"
    ))
}
