//! Sets up failover between addresses for a name: creates its zone, its sites, and a service with a health check. All
//! validation happens before anything is stored.

mod default_check;
mod spec;
mod takeover;
mod zone;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use portolan_consensus::documents::until_settled;
use portolan_consensus::{Revision, Txn};
use portolan_dns::{BindingName, Family, LineCode, ZoneName};
use portolan_health::ProbeFailure;
use portolan_lines::{Owners, Service, targets};
use portolan_steering::changes::Recorder;
use portolan_steering::{EditOptions, Services, Verification, ZoneDraft};
use portolan_steering_store::{Scope, SetEdit, SteeringError, SteeringSnapshot};
use portolan_types::mode::Mode;
use portolan_types::{message, now_ms};
use portolan_verify::Verdict;
use serde_json::{Value, json};

use self::default_check::WebChecks;
pub use self::spec::{CheckedServer, FailoverServer, NameFailover, NameFailoverSpec};
use self::takeover::{Takeover, check_families, replaced};
use self::zone::{Home, LOCAL};
use crate::conversion::{check_other_services, fixed_records, preview, with_sites};
use crate::proposals::{ProposedSite, ServiceProposal, SitePool, service_name};
use crate::{Adoption, AdoptionError, ClientRight};

const MAX_SERVERS: usize = 16;
/// The pauses between attempts to verify the new records, in milliseconds. Each attempt queries the name servers and
/// reads the provider.
const PAUSES: [u64; 6] = [100, 200, 500, 1_000, 2_000, 4_000];

/// A DNS failover service that a user has requested and that is not stored yet. It comes with the result of one health
/// check of each of its servers.
struct Candidate {
    service: Service,
    servers: Vec<CheckedServer>,
}

impl Candidate {
    fn healthy(&self) -> impl Iterator<Item = &CheckedServer> {
        self.servers.iter().filter(|it| it.failure.is_none())
    }

    /// Returns an error for the first server that failed the health check, if any did.
    fn check_servers(&self, spec: &NameFailoverSpec) -> Result<(), SteeringError> {
        for (place, FailoverServer { address, .. }) in spec.servers.iter().enumerate() {
            let failure = self
                .servers
                .iter()
                .find(|it| it.address == *address)
                .and_then(|it| it.failure.as_ref());
            if let Some((failure, check)) = failure.zip(self.service.check.as_ref()) {
                let reason = message!(
                    "adopt-server-fails",
                    "{address} fails the check ({check}: {failure}), so nothing was saved"
                );
                return Err(SteeringError::invalid(format!("servers[{place}].address"), reason));
            }
        }
        Ok(())
    }

    /// Plans how the service replaces the name's current records at each provider. Also returns the edits that delete
    /// the operator-defined records it replaces.
    async fn propose(
        &self,
        spec: &NameFailoverSpec,
        drafts: &mut [ZoneDraft],
        sites: &[ProposedSite],
        snapshot: &Arc<SteeringSnapshot>,
    ) -> Result<(ServiceProposal, Vec<SetEdit>, Takeover), SteeringError> {
        let proposal = ServiceProposal {
            name: spec.name.clone(),
            service: Service {
                attributes: self.service.attributes.over(None),
                ..self.service.clone()
            },
            check: None,
            sites: sites.to_vec(),
            replaces: replaced(spec, drafts)?,
            notes: Vec::new(),
            owners: self.owners(),
        };
        let fixed = fixed_records(drafts, &proposal);
        let mut planned = preview(drafts, snapshot, proposal).await?;
        let mut takeover = Takeover::of(&self.service, drafts, &planned.plans)?;
        takeover.notes.append(&mut planned.proposal.notes);
        Ok((planned.proposal, fixed, takeover))
    }

    /// Assigns the ISP line `default` to the first healthy server of each address family, so that the name has records
    /// before the regular health checks have results.
    fn owners(&self) -> Owners {
        let mut owners = Owners::default();
        for family in Family::ALL {
            let first =
                self.healthy().chain(&self.servers).find(|it| Family::of(it.address) == family);
            if let Some(server) = first {
                let line = owners.lines_mut().entry(LineCode::default_line()).or_default();
                let owner = line.entry(family).or_default();
                (owner.sites, owner.since_ms) = (vec![server.site.clone()], now_ms());
                owner.why = message!(
                    "adopt-first-of-the-servers",
                    "it was chosen when the failover was set up"
                );
            }
        }
        owners
    }
}

impl Adoption {
    /// Makes a name point to the first healthy server of a list. If the name already fails over, the list replaces its
    /// current servers.
    pub async fn fail_over(&self, spec: &NameFailoverSpec) -> Result<NameFailover, AdoptionError> {
        let before = self.snapshot().await?;
        let sites = sites_for(spec, &before)?;
        check_families(spec)?;
        let (after, home) = (Arc::new(with_sites(&before, &sites)), self.home_of(spec).await?);
        check_other_services(&before, &after)?;
        let mut services = before.services.values();
        let present = services.find(|it| it.document.domain().is_ok_and(|it| it == spec.name));
        let fields = match present {
            Some(stored) if stored.document.primary.is_some() => json!(stored.document),
            Some(stored) => {
                let reason = message!(
                    "adopt-name-steered-otherwise",
                    "the service {service} steers this name in another way; change it with `portolan dns service set {service}`, \
                     or delete it first",
                    service = stored.document.name
                );
                return Err(SteeringError::Conflict(reason).into());
            }
            None => {
                let name = service_name(&spec.name, &|it| before.services.contains_key(it));
                let name = name.map_err(|why| SteeringError::invalid("name", why))?;
                json!({"name": name, "zone": home.zone, "record": spec.name, "lines": ["default"]})
            }
        };
        let zone = present.map_or(&home.zone, |it| &it.document.zone);
        self.check_mode(spec, zone, &before).await?;
        let candidate = self.best_candidate(spec, fields, &sites, &after).await?;
        if spec.only_if_healthy {
            candidate.check_servers(spec)?;
        }
        let (provider, Takeover { ttl, is_proxied, mut notes }) = match present {
            None => self.create(spec, &home, &candidate, sites, &after).await?,
            Some(stored) => {
                self.update(spec, (&candidate, stored.modified), &sites, &after).await?
            }
        };
        self.set_mode_if(spec, zone, Mode::Manage).await?;
        let watched = spec.mode.map_or(before.is_watched(zone), |it| it == Mode::Watch);
        if candidate.healthy().next().is_none() {
            notes.push(message!(
                "adopt-no-server-passes",
                "no server passes the check, so the name cannot fail over; if the check is wrong, repeat this with \
                 another, such as `--check-tcp 8080`"
            ));
        }
        let Candidate { service, servers } = candidate;
        let former = present.into_iter().flat_map(|it| before.sites_of(&it.document));
        notes.extend(former.filter(|it| !service.runs_at(&it.code)).map(|it| {
            message!(
                "adopt-site-left-behind",
                "the site {site} is no longer a server of this name, but still exists; if nothing else needs it, \
                 remove it with `portolan site delete {site}`",
                site = it.code
            )
        }));
        if let Some(check) = service.check.as_ref().filter(|_| spec.check.is_none()) {
            notes.extend(default_check::weakness(check));
            notes.extend(default_check::shallowness(check, &spec.name));
        }
        Ok(NameFailover {
            answers: self.answers(&service, watched).await?,
            watched,
            name: spec.name.clone(),
            check: service.check.as_ref().map(ToString::to_string),
            zone: service.zone,
            service: service.name,
            ttl,
            proxied: is_proxied,
            provider,
            servers,
            notes,
        })
    }

    /// Refuses to change the zone's mode (watch or manage) if Portolan has other records or services in the zone,
    /// because the mode applies to the whole zone.
    async fn check_mode(
        &self,
        spec: &NameFailoverSpec,
        zone: &ZoneName,
        snapshot: &SteeringSnapshot,
    ) -> Result<(), SteeringError> {
        let Some(mode) = spec.mode.filter(|it| *it != Mode::of(snapshot.is_watched(zone))) else {
            return Ok(());
        };
        let is_other =
            |it: &Service| it.zone == *zone && it.domain().is_ok_and(|it| it != spec.name);
        if snapshot.services.values().any(|it| is_other(&it.document))
            || self.store().count_sets(zone).await? > 0
        {
            return Err(SteeringError::invalid(
                "mode",
                message!(
                    "adopt-mode-of-other-names",
                    "this would change the mode of all records in {zone}; if you want that, run `portolan dns zone set {zone} --mode {mode}`"
                ),
            ));
        }
        Ok(())
    }

    /// Puts the zone into `mode` (watch or manage) if the request asks for that mode. Callers switch to `watch` before
    /// they store the service, and to `manage` after.
    async fn set_mode_if(
        &self,
        spec: &NameFailoverSpec,
        zone: &ZoneName,
        mode: Mode,
    ) -> Result<(), SteeringError> {
        match spec.mode == Some(mode) {
            true => self.store().set_mode(zone, mode).await,
            false => Ok(()),
        }
    }

    /// Builds a DNS failover service from `fields`, and tries its health check on the servers. By default it prefers
    /// HTTPS, then HTTP, then TCP. It picks the first of these checks that the first live server passes.
    async fn best_candidate(
        &self,
        spec: &NameFailoverSpec,
        mut fields: Value,
        sites: &[ProposedSite],
        snapshot: &SteeringSnapshot,
    ) -> Result<Candidate, SteeringError> {
        let codes = Vec::from_iter(sites.iter().map(|it| &it.code));
        let types = spec.servers.iter().map(|it| Family::of(it.address).record_type());
        fields["types"] = json!(BTreeSet::from_iter(types));
        fields["target"] = json!({"sites": codes});
        (fields["primary"], fields["spares"]) = (json!(codes[0]), json!(codes[1..]));
        if let Some(ttl) = spec.ttl {
            fields["ttl"] = json!(ttl);
        }
        for (name, value) in &spec.attributes.0 {
            fields["attributes"][name] = json!(value);
        }
        let kept = fields["check"].take();
        let with_check = |check: Value| {
            let mut fields = fields.clone();
            async move {
                fields["check"] = check;
                let name = fields["name"].as_str().unwrap_or_default();
                let service = Services::parse(name, &fields, None)?.with_named_check(None);
                let servers = self.try_check(&service, sites, snapshot).await?;
                Ok::<_, SteeringError>(Candidate { service, servers })
            }
        };
        if spec.check.is_some() || spec.no_default_check {
            return with_check(json!(spec.check)).await;
        } else if !kept.is_null() {
            return with_check(kept).await;
        }
        let dialled = sites.iter().flat_map(|site| {
            let own = snapshot.site(site.code.as_str()).and_then(|it| it.check_address);
            site.addresses.iter().map(move |it| own.unwrap_or(*it))
        });
        let (addresses, visitor) = (Vec::from_iter(dialled), self.steering.health.visitor());
        let web = match default_check::web_checks(visitor, &spec.name, &addresses).await {
            WebChecks::Passed(checks) => checks,
            WebChecks::Busy(check) => return with_check(check).await,
        };
        let tcp = |port: u16| with_check(json!({"type": "tcp", "port": port}));
        let (web, https, http) =
            tokio::try_join!(try_join_all(web.into_iter().map(with_check)), tcp(443), tcp(80))?;
        let first_up =
            |it: &Candidate| it.servers.iter().take_while(|it| it.failure.is_some()).count();
        let rank = |it: &Candidate| (first_up(it), Reverse(it.healthy().count()));
        let port = if rank(&http) < rank(&https) { http } else { https };
        Ok(web
            .into_iter()
            .find(|it| it.healthy().count() > 0 && first_up(it) <= first_up(&port))
            .unwrap_or(port))
    }

    /// Runs the service's health check once at each address. Fails if this member is unable to run the check.
    async fn try_check(
        &self,
        service: &Service,
        sites: &[ProposedSite],
        snapshot: &SteeringSnapshot,
    ) -> Result<Vec<CheckedServer>, SteeringError> {
        let servers = sites
            .iter()
            .flat_map(|site| site.addresses.iter().map(|address| (site.code.clone(), *address)));
        let tried = servers.map(|(site, address)| async move {
            let target = snapshot
                .site(site.as_str())
                .and_then(|it| targets::of_service_at(service, it, address));
            let result = match &target {
                Some(target) => self.steering.health.try_now(target).await.err(),
                None => None,
            };
            match result {
                Some(ProbeFailure::Unable(why)) => Err(SteeringError::invalid("servers", why)),
                Some(ProbeFailure::Down(why) | ProbeFailure::Silent(why)) => {
                    Ok(CheckedServer { site, address, failure: Some(why) })
                }
                None => Ok(CheckedServer { site, address, failure: None }),
            }
        });
        join_all(tried).await.into_iter().collect()
    }

    /// Creates the failover service for a name, and assigns the name's zone to a DNS provider if necessary. Returns the
    /// provider's name, and a `Takeover` with the effective TTL, proxy status and warnings.
    async fn create(
        &self,
        spec: &NameFailoverSpec,
        home: &Home,
        candidate: &Candidate,
        sites: Vec<ProposedSite>,
        snapshot: &Arc<SteeringSnapshot>,
    ) -> Result<(BindingName, Takeover), AdoptionError> {
        let (bindings, zone) = (&self.steering.catalogue.bindings, &home.zone);
        if home.is_new {
            bindings.put(LOCAL, json!({"plugin": LOCAL}), Some(Revision::ZERO), false).await?;
        }
        let (scope, recorder) =
            (Scope::Names([spec.name.clone()].into()), Recorder::new(self.store()));
        until_settled(|| async {
            let named = home.provider.as_ref().map(BindingName::as_str);
            let holders = self.holders(zone, named, ClientRight::AllZones).await?;
            let (provider, is_served) = (holders.all[0].1.name.clone(), holders.is_served);
            let mut drafts = self.drafts(holders.all, &scope).await?;
            let (proposal, fixed, takeover) =
                candidate.propose(spec, &mut drafts, &sites, snapshot).await?;
            if !is_served {
                self.check_unused(zone).await?;
            }
            self.set_mode_if(spec, zone, Mode::Watch).await?;
            if !is_served {
                bindings.add_zone(&provider, zone).await?;
            }
            let current = with_sites(&self.snapshot().await?, &sites);
            self.store_service(&drafts, &current, (&proposal, &fixed), &recorder).await?;
            tracing::info!(name = %spec.name, service = %proposal.service.name, "name fails over");
            Ok((provider, takeover))
        })
        .await
    }

    /// Updates the existing failover service of a domain name, in one transaction. It stores the service and any new
    /// sites that it needs. It also takes over the DNS records that were added at the name since the service was
    /// created.
    async fn update(
        &self,
        spec: &NameFailoverSpec,
        (candidate, read): (&Candidate, Revision),
        sites: &[ProposedSite],
        snapshot: &Arc<SteeringSnapshot>,
    ) -> Result<(BindingName, Takeover), AdoptionError> {
        let service = &candidate.service;
        if spec.zone.as_ref().is_some_and(|zone| *zone != service.zone) {
            let reason = message!(
                "adopt-name-in-other-zone",
                "{name} is already steered in the zone {zone}",
                name = spec.name,
                zone = service.zone
            );
            return Err(SteeringError::invalid("zone", reason).into());
        }
        let named = spec.provider.as_ref().map(BindingName::as_str);
        until_settled(|| async {
            let holders = self.holders(&service.zone, named, ClientRight::AllZones).await?;
            let provider = holders.all[0].1.name.clone();
            let mut drafts =
                self.drafts(holders.all, &Scope::Names([spec.name.clone()].into())).await?;
            let (proposal, fixed, takeover) =
                candidate.propose(spec, &mut drafts, sites, snapshot).await?;
            let draft = self.store().member.draft().await.map_err(SteeringError::from)?;
            let drafted = self.steering.through(&draft.member());
            for site in sites.iter().filter_map(|it| it.new.clone()) {
                drafted.catalogue.sites.replace(None, site).await?;
            }
            if !proposal.replaces.is_empty() {
                let take = |txn, it: &ZoneDraft| {
                    it.store_ownership(txn, &spec.name, &it.owning(proposal.replaces.iter()))
                };
                let beside =
                    BTreeMap::from([(spec.name.clone(), drafts.iter().fold(Txn::new(), take))]);
                let (options, recorder) = (EditOptions::default(), Recorder::new(&drafted.store));
                drafted
                    .catalogue
                    .records
                    .edit_with(&service.zone, &fixed, options, &beside, &recorder)
                    .await?;
            }
            let name = service.name.as_str();
            drafted.catalogue.services.put(name, json!(service), Some(read)).await?;
            if spec.mode == Some(Mode::Watch) {
                drafted.store.set_mode(&service.zone, Mode::Watch).await?;
            }
            let txn = draft.transaction().map_err(SteeringError::from)?;
            self.store().commit(txn).await.map_err(SteeringError::from)?;
            tracing::info!(name = %spec.name, service = %service.name, "name fails over");
            Ok((provider, takeover))
        })
        .await
    }

    /// Polls the name servers until they serve the service's records, for some seconds at most, and returns their last
    /// answers.
    async fn answers(
        &self,
        service: &Service,
        is_watched: bool,
    ) -> Result<Vec<Verification>, SteeringError> {
        let is_settled = |zone: &Verification| {
            // Wait until both the records at the DNS provider and the name servers' answers match the desired records.
            // The provider is read first, so its records may still be old when the answers are already right.
            let mut lines = zone.names.iter().flat_map(|name| &name.lines);
            zone.error.is_some()
                || lines.all(|it| {
                    it.at_provider.as_ref() == Some(&it.desired)
                        && (it.answered.is_empty() || it.verdict == Verdict::Right)
                })
        };
        let names = BTreeMap::from([(service.zone.clone(), BTreeSet::from_iter(service.domain()))]);
        let mut answers = Vec::new();
        for pause in PAUSES {
            tokio::time::sleep(Duration::from_millis(pause)).await;
            answers = self.steering.verifier.verify_names(&names, None).await?;
            if is_watched || answers.iter().all(is_settled) {
                break;
            }
        }
        Ok(answers)
    }
}

/// Finds or proposes the site of each requested server, in the order of the servers.
fn sites_for(
    spec: &NameFailoverSpec,
    snapshot: &SteeringSnapshot,
) -> Result<Vec<ProposedSite>, SteeringError> {
    let count = spec.servers.len();
    let addresses = BTreeSet::from_iter(spec.servers.iter().map(|it| it.address));
    if !(2..=MAX_SERVERS).contains(&count) || addresses.len() < count {
        let reason = message!(
            "adopt-servers-needed",
            "a failover needs from 2 to {MAX_SERVERS} different addresses"
        );
        return Err(SteeringError::invalid("servers", reason));
    }
    let (mut pool, mut found) =
        (SitePool::new(snapshot.all_sites(), (*snapshot.addresses()).clone()), Vec::new());
    for (place, server) in spec.servers.iter().enumerate() {
        let index = pool.with_address(server.address, server.site.as_ref());
        found.push(
            index.map_err(|why| SteeringError::invalid(format!("servers[{place}].site"), why))?,
        );
    }
    let firsts = found.iter().enumerate().filter(|(place, index)| !found[..*place].contains(index));
    let sites = firsts.map(|(_, &index)| {
        let site = &pool.sites[index];
        let own = spec.servers.iter().zip(&found).filter(|(_, its)| **its == index);
        let new =
            (index >= pool.existing).then(|| site.check().map(|()| site.clone())).transpose()?;
        Ok(ProposedSite {
            code: site.code.clone(),
            addresses: own.map(|it| it.0.address).collect(),
            lines: Vec::new(),
            new,
        })
    });
    sites.collect()
}
