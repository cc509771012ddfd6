//! The DNS provider for PowerDNS.

use std::{collections::BTreeMap, sync::OnceLock};

use portolan_plugin::{
    Each, Host, Level, Provider,
    content::all::canonical,
    dns::{self, Caps, Change, DnsLine, Error, Features, Outcome, RecordPage, RecordSet, ZonePage},
    names::without_dot,
    sets::{MAX_TTL, names_of, normalize_with, standing},
};
use serde::Deserialize;

use crate::{
    api::{Api, PatchError, RrSet},
    comments, imported,
    lines::Lines,
    names::{read_names, read_zone},
    plan::{self, Portion, exclude_each_other, in_order, portions},
    rrset,
    zone::Zone,
};

/// The settings of one configured PowerDNS server.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    /// The base URL of the PowerDNS API, such as `http://127.0.0.1:8081`.
    pub url: String,
    /// The server's id in the API.
    #[serde(default = "localhost")]
    pub server: String,
    /// Lines by code, each with its networks.
    #[serde(default)]
    pub lines: BTreeMap<String, Vec<String>>,
    /// The ISP lines whose client networks come from imported data. The daemon writes those networks into each PowerDNS
    /// zone.
    #[serde(default)]
    pub imported_lines: Vec<String>,
}

fn localhost() -> String {
    "localhost".to_owned()
}

/// A PowerDNS authoritative server.
pub struct PowerDns {
    api: Api,
    lines: Lines,
    /// The provider's capabilities, built once rather than for each record set.
    caps: OnceLock<Caps>,
}

/// The features that the PowerDNS provider supports when its settings define no ISP lines.
fn plain() -> Features {
    Features::DISABLE | Features::COMMENT | Features::ATOMIC_RRSET
}

impl Provider for PowerDns {
    type Settings = Settings;

    fn describe() -> Caps {
        Caps {
            // The feature `atomic-zone` is omitted. The changes are sent in one atomic PATCH, but if the server refuses
            // it, the valid changes are still applied without the invalid ones.
            features: plain() | Features::LINES,
            changes_per_call: 1_000,
            ..Caps::of(rrset::record_types())
        }
    }

    fn new(settings: Settings) -> Result<Self, Error> {
        let rest = settings
            .url
            .strip_prefix("http://")
            .or_else(|| settings.url.strip_prefix("https://"))
            .unwrap_or_default();
        if rest.is_empty() || rest.contains(['?', '#', ' ']) {
            return Err(Error::Invalid(format!(
                "`url` is `{}`: write the address of the server's API, as `http://127.0.0.1:8081`",
                settings.url
            )));
        }
        if rest.contains("/api/v1") {
            return Err(Error::Invalid(format!(
                "`url` is `{}`: leave out `/api/v1` and what follows it",
                settings.url
            )));
        }
        Ok(Self {
            api: Api::new(&settings.url, &settings.server),
            lines: Lines::new(settings.lines)?.with_imported(settings.imported_lines)?,
            caps: OnceLock::new(),
        })
    }

    fn caps(&self) -> Caps {
        match self.lines.is_empty() {
            true => Caps { features: plain(), ..Self::describe() },
            false => Self::describe(),
        }
    }

    fn zones(&self, host: &dyn Host, _: Option<&str>) -> Result<ZonePage, Error> {
        let zones = self.api.zones(host)?;
        let writable = zones.iter().filter(|zone| zone.is_writable());
        let zones = writable
            .map(|zone| dns::Zone { name: without_dot(&zone.name), min_ttl: None })
            .collect();
        Ok(ZonePage { zones, next: None })
    }

    fn lines(&self, _: &dyn Host, _: &str) -> Result<Vec<DnsLine>, Error> {
        Ok(self.lines.list())
    }

    fn read(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
        _: Option<&str>,
    ) -> Result<RecordPage, Error> {
        // A request for the name `imported::name(zone)` asks for the imported data that maps networks to ISP lines.
        // That data is spread over many names, so read the whole zone.
        let rrsets = match name.filter(|name| *name != imported::name(zone)) {
            Some(name) => read_names(&self.api, host, zone, &[name])?,
            None => read_zone(&self.api, host, zone)?,
        };
        let sets = Zone::new(&rrsets, &self.lines).into_sets();
        let sets = sets.filter(|set| name.is_none_or(|name| set.key.name == name));
        let networks = name.filter(|name| *name == imported::name(zone));
        let networks = networks.and_then(|_| imported::read(&rrsets, zone));
        Ok(RecordPage::whole(sets.chain(networks).collect()))
    }

    fn normal(&self, zone: &str, wanted: RecordSet) -> Result<RecordSet, Error> {
        let wanted = wanted.with_ttl_in(0..=MAX_TTL);
        let mut set =
            normalize_with(zone, wanted, self.caps.get_or_init(|| self.caps()), canonical)?;
        self.lines.check(&set)?;
        comments::check(&set)?;
        // The server stores comments by name and type, not by line, so only the set on the default line has them.
        if plan::on_a_line(&set) {
            set.attributes.clear();
        }
        Ok(set)
    }

    fn apply(&self, host: &dyn Host, zone: &str, changes: Vec<Change>) -> Each<Outcome> {
        if let [change] = &changes[..]
            && change.key.rtype == imported::LINES
        {
            let rrsets = read_zone(&self.api, host, zone)?;
            return Ok(vec![self.write_networks(host, zone, change, &rrsets)]);
        }
        let names = names_of(&changes);
        let mut rrsets = read_names(&self.api, host, zone, &names)?;
        let is_concerned = |rrset: &RrSet| {
            let name = without_dot(&rrset.name);
            names.binary_search(&name.as_str()).is_ok()
        };
        rrsets.retain(is_concerned);
        let current = Zone::new(&rrsets, &self.lines);
        let mut results = Vec::with_capacity(changes.len());
        let mut due = Vec::new();
        for (index, change) in changes.into_iter().enumerate() {
            let change = change.normalized(|set| self.normal(zone, set));
            results.push(change.map(|change| {
                let settled = standing(&change, current.set(&change.key)).settled();
                settled.unwrap_or_else(|| {
                    due.push((index, change));
                    Outcome::Applied
                })
            }));
        }
        let (portions, mut failures) = portions(&due, &current, &self.lines);
        failures.extend(self.write(host, zone, &portions)?);
        for (index, error) in failures {
            results[index] = Err(error);
        }
        Ok(results)
    }
}

/// The changes that failed, by index.
type Failures = Vec<(usize, Error)>;

impl PowerDns {
    /// Replaces the imported line data in one request.
    fn write_networks(
        &self,
        host: &dyn Host,
        zone: &str,
        change: &Change,
        rrsets: &[RrSet],
    ) -> Result<Outcome, Error> {
        if let Some(outcome) = standing(change, imported::read(rrsets, zone).as_ref()).settled() {
            return Ok(outcome);
        }
        let portion =
            Portion { changes: Vec::new(), writes: imported::writes(change, rrsets, zone)? };
        self.write_one(host, zone, &portion).map(|()| Outcome::Applied)
    }

    /// Sends all record changes to PowerDNS in one request. If the server refuses it, sends one request for each domain
    /// name. Returns the changes that failed. An `Err` means that nothing was written.
    fn write(&self, host: &dyn Host, zone: &str, portions: &[Portion]) -> Result<Failures, Error> {
        if portions.is_empty() {
            return Ok(Failures::new());
        }
        let together: Vec<&Portion> = portions.iter().collect();
        match self.api.patch(host, zone, &in_order(&together)) {
            Ok(()) => Ok(Failures::new()),
            Err(PatchError::Refused(error)) if portions.len() == 1 => Ok(all(&together, &error)),
            Err(PatchError::Refused(error)) => {
                let count = portions.len().to_string();
                let fields = [("zone", zone), ("changes", &count), ("reason", error.text())];
                host.log(Level::Warn, "batch refused, writing name by name", &fields);
                let by_name = plan::by_name(portions);
                let failures =
                    by_name.iter().flat_map(|portions| self.write_name(host, zone, portions));
                Ok(failures.collect())
            }
            Err(PatchError::Failed(error @ Error::UnknownOutcome(_))) => Ok(all(&together, &error)),
            Err(PatchError::Failed(error)) => Err(error),
        }
    }

    /// Sends all writes for one name together, since they may depend on each other. If the server refuses that, sends
    /// each inseparable group of writes separately.
    fn write_name(&self, host: &dyn Host, zone: &str, portions: &[&Portion]) -> Failures {
        match self.api.patch(host, zone, &in_order(portions)) {
            Ok(()) => return Failures::new(),
            Err(PatchError::Failed(error)) => return all(portions, &error),
            Err(PatchError::Refused(error)) if portions.len() == 1 => return all(portions, &error),
            Err(PatchError::Refused(_)) => {}
        }
        let (replaces, deletes): (Vec<&Portion>, Vec<&Portion>) =
            portions.iter().partition(|portion| portion.replaces());
        let mut failures = Failures::new();
        let mut refused: Vec<&Portion> = Vec::new();
        for portion in replaces {
            if let Err(error) = self.write_one(host, zone, portion) {
                failures.extend(all(&[portion], &error));
                refused.push(portion);
            }
        }
        for portion in deletes {
            // Keep a set whose replacement could not be written: the old answer is better than none.
            let successor = refused.iter().find(|refused| exclude_each_other(refused, portion));
            let result = match successor {
                None => self.write_one(host, zone, portion),
                Some(successor) => Err(Error::Conflict(format!(
                    "{} was kept, because {}, which replaces it, could not be written",
                    portion.show(),
                    successor.show(),
                ))),
            };
            if let Err(error) = result {
                failures.extend(all(&[portion], &error));
            }
        }
        failures
    }

    fn write_one(&self, host: &dyn Host, zone: &str, portion: &Portion) -> Result<(), Error> {
        self.api.patch(host, zone, &in_order(&[portion])).map_err(|error| match error {
            PatchError::Refused(error) | PatchError::Failed(error) => error,
        })
    }
}

/// Assigns the same error to every change in these groups of writes.
fn all(portions: &[&Portion], error: &Error) -> Failures {
    let changes = portions.iter().flat_map(|portion| &portion.changes);
    changes.map(|index| (*index, error.clone())).collect()
}
