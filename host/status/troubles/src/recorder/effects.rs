//! Describes an incident's impact on users, by domain and database name. Alerts and pages use this as their headline.

use std::collections::BTreeSet;

use portolan_lines::{Service, Target};
use portolan_steering_store::SteeringSnapshot;
use portolan_timeline::{Case, Effect, OpenTrouble};
use portolan_types::TroubleKind::{self, ResourceDown, ServiceDown, ShardUnwritable, WritesLost};
use portolan_types::{Joined as _, Message, Severity, message};

use super::services::{Services, Victims};

/// DNS providers take up to a minute or so to serve a change. A domain name that has not failed over after this many
/// milliseconds counts as down.
pub(super) const MOVES_WITHIN_MS: u64 = 120_000;
/// The maximum number of names listed in a headline.
const NAMED: usize = 3;

/// The domain name of a service.
pub(super) fn known_as(service: &Service) -> Message {
    service.domain().map_or_else(|_| Message::verbatim(&service.name), Message::verbatim)
}

pub(super) fn listed(names: &[Message]) -> Message {
    names.first_few(NAMED, ", ")
}

/// An open incident with its present failures.
pub(super) struct Situation<'a> {
    pub(super) case: &'a Case,
    pub(super) faults: &'a [&'a OpenTrouble],
    /// The clusters and plugin-managed databases that cannot accept writes now. This includes those that are affected
    /// by another incident.
    pub(super) unwritable: &'a BTreeSet<String>,
    pub(super) services: &'a Services,
    pub(super) snapshot: &'a SteeringSnapshot,
    pub(super) now_ms: u64,
}

impl Situation<'_> {
    pub(super) fn effect(&self) -> Effect {
        let (incident, nobody) = (&self.case.incident, Victims::default());
        let victims = self.services.victims.get(&incident.number).unwrap_or(&nobody);
        let cause = self.case.brief.as_ref().unwrap_or(&incident.cause);
        let (severity, headline) = match self.outage(victims) {
            Some(outage) => (Severity::Critical, outage),
            None => (Severity::Warning, self.disturbance(victims, cause)),
        };
        let all_clear = self.all_clear().unwrap_or_else(|| cause.clone());
        let (stranded, moving) = (victims.stranded.len(), victims.moving.len());
        let wrong = [
            (stranded > 0).then(|| {
                message!("incident-stranded", "services without a healthy site: {stranded}")
            }),
            (moving > 0).then(|| {
                message!(
                    "incident-moving",
                    "services whose name servers still give the old answer: {moving}"
                )
            }),
        ];
        Effect { severity, headline, all_clear, wrong: wrong.into_iter().flatten().collect() }
    }

    /// The headline of the "resolved" notification to send if the incident ends now. `None` if no client was affected.
    fn all_clear(&self) -> Option<Message> {
        let (down, served): (Vec<_>, Vec<_>) =
            self.case.incident.service_names.iter().partition(|it| self.services.is_stranded(it));
        let (mut down, mut served) = (self.domains(down.iter()), self.domains(served.iter()));
        for database in self.case.databases() {
            if self.unwritable.contains(database) { &mut down } else { &mut served }
                .push(Message::verbatim(database));
        }
        let down = (!down.is_empty()).then(|| {
            message!(
                "incident-still-down",
                "still DOWN for another reason: {names}",
                names = listed(&down)
            )
        });
        let served = (!served.is_empty()).then(|| {
            message!(
                "incident-back-to-normal",
                "back to normal: {names}",
                names = listed(&self.with_unnamed(served))
            )
        });
        let parts = Vec::from_iter(down.into_iter().chain(served));
        (!parts.is_empty()).then(|| parts.joined("; "))
    }

    fn service(&self, name: &str) -> Option<&Service> {
        self.snapshot.services.get(name).map(|it| &it.document)
    }

    fn is_of_sites(&self, name: &str) -> bool {
        self.service(name).is_some_and(|it| matches!(it.target, Target::Sites(_)))
    }

    fn domains(&self, names: impl Iterator<Item = impl AsRef<str>>) -> Vec<Message> {
        names.filter_map(|it| self.service(it.as_ref()).map(known_as)).collect()
    }

    /// An incident stores only some names of its affected services. This appends an empty placeholder to `names` for
    /// each of the others. A message that lists the first names and counts the rest then has the right count.
    fn with_unnamed(&self, mut names: Vec<Message>) -> Vec<Message> {
        if names.len() >= NAMED {
            let incident = &self.case.incident;
            names.resize(
                names.len() + incident.services.saturating_sub(incident.service_names.len()),
                Message::default(),
            );
        }
        names
    }

    fn subjects(&self, kind: TroubleKind) -> impl Iterator<Item = &str> {
        self.faults
            .iter()
            .filter(move |it| it.kind == kind)
            .filter_map(|it| it.subject.split(' ').next())
    }

    /// The headline for an incident while clients are not being served. `None` if they are.
    fn outage(&self, victims: &Victims) -> Option<Message> {
        let is_watched =
            |name: &str| self.service(name).is_some_and(|it| self.snapshot.is_watched(&it.zone));
        let (of_sites, of_databases): (Vec<_>, Vec<_>) =
            victims.stranded.iter().partition(|it| self.is_of_sites(it));
        let (unmoved, of_sites): (Vec<_>, Vec<_>) =
            of_sites.into_iter().partition(|it| is_watched(it));
        let mut unwritable = self.domains(of_databases.iter());
        unwritable.extend(
            BTreeSet::from_iter(self.subjects(ShardUnwritable).chain(self.subjects(ResourceDown)))
                .iter()
                .map(Message::verbatim),
        );
        let (watched, sent): (Vec<_>, Vec<_>) =
            victims.moving.iter().partition(|it| is_watched(&it.0));
        let (refused, sent): (Vec<_>, Vec<_>) =
            sent.into_iter().partition(|it| self.services.refusal(&it.0).is_some());
        let refusal = refused.first().and_then(|it| self.services.refusal(&it.0));
        let stuck = sent.iter().filter(|it| it.1 + MOVES_WITHIN_MS <= self.now_ms);
        let no_server = match victims.is_total {
            true => message!("incident-no-server", "no healthy server"),
            false => message!("incident-no-server-for-some", "no healthy server for some clients"),
        };
        let all = [
            (self.domains(of_sites.iter()), no_server),
            (
                self.domains(watched.iter().map(|it| &it.0).chain(unmoved)),
                message!(
                    "incident-only-watched",
                    "the server is dead, and Portolan only watches the zone"
                ),
            ),
            (
                self.domains(refused.iter().map(|it| &it.0)),
                message!(
                    "incident-provider-refuses",
                    "the provider does not take the new record ({reason})",
                    reason = refusal.cloned().unwrap_or_default()
                ),
            ),
            (
                self.domains(stuck.map(|it| &it.0)),
                message!("incident-not-moved", "the name servers still give a dead server"),
            ),
            (unwritable, message!("incident-writes-fail", "writes fail")),
        ];
        let down = all.iter().filter(|it| !it.0.is_empty()).map(|(names, why)| match names.len() {
            1 => message!("incident-is-down", "{names} is DOWN: {why}", names = listed(names)),
            _ => message!("incident-are-down", "{names} are DOWN: {why}", names = listed(names)),
        });
        let lost = self.faults.iter().find(|it| it.kind == WritesLost).map(|it| it.message.clone());
        Some(Vec::from_iter(down.chain(lost))).filter(|it| !it.is_empty()).map(|it| it.joined("; "))
    }

    /// The sites that serve a service now, if it has moved away from the site of the incident.
    fn refuge(&self, name: &str) -> Option<BTreeSet<&str>> {
        let owners = self.services.sites_of(name)?.each();
        let sites = BTreeSet::from_iter(owners.flat_map(|it| &it.2.sites).map(|it| it.as_str()));
        (!sites.is_empty() && !sites.iter().any(|it| it.eq_ignore_ascii_case(&self.case.place)))
            .then_some(sites)
    }

    /// The headline for an incident whose clients are served again, or were never cut off.
    fn disturbance(&self, victims: &Victims, cause: &Message) -> Message {
        let incident = &self.case.incident;
        let failed_over = BTreeSet::from_iter(incident.failed_over.iter().map(String::as_str));
        let (mut sites, [mut moved, mut switched, mut interrupted]) =
            (BTreeSet::new(), <[Vec<Message>; 3]>::default());
        // Skip the services that are still down. They appear in the headline of another incident.
        let served = incident.service_names.iter().filter(|it| !self.services.is_stranded(it));
        for service in served.filter_map(|it| self.service(it)) {
            let name = service.name.as_str();
            if let Some(refuge) = self.refuge(name).filter(|_| self.is_of_sites(name)) {
                sites.extend(refuge);
                moved.push(known_as(service));
            } else if !self.is_of_sites(name) && !failed_over.is_empty() {
                switched.push(known_as(service));
            } else {
                interrupted.push(known_as(service));
            }
        }
        switched.extend(failed_over.iter().map(Message::verbatim));
        interrupted.extend(self.case.databases().difference(&failed_over).map(Message::verbatim));
        let mut parts = Vec::new();
        if !moved.is_empty() {
            let (names, to) = (
                listed(&self.with_unnamed(moved)),
                listed(&Vec::from_iter(sites.iter().map(Message::verbatim))),
            );
            let is_sent = !incident.service_names.iter().any(|it| self.services.is_undelivered(it));
            parts.push(match is_sent && victims.moving.is_empty() {
                true => message!("incident-moved", "{names} moved to {to}"),
                false => message!("incident-began-to-move", "{names} began to move to {to}"),
            });
        }
        parts.extend((!switched.is_empty()).then(|| {
            message!("incident-failed-over", "{names} failed over", names = listed(&switched))
        }));
        parts.extend((!interrupted.is_empty()).then(|| {
            message!(
                "incident-interrupted",
                "{names} had an interruption",
                names = listed(&interrupted)
            )
        }));
        if parts.is_empty() {
            let served =
                self.domains(self.subjects(ServiceDown).filter(|it| self.services.is_healthy(it)));
            parts.extend((!served.is_empty()).then(|| {
                message!(
                    "incident-spare-lost",
                    "{names} lost a spare server",
                    names = listed(&served)
                )
            }));
        }
        match parts.is_empty() {
            true => cause.clone(),
            false => message!("{effects}: {cause}", effects = parts.joined("; ")),
        }
    }
}
