//! The DNS provider for Huawei Cloud.

use std::sync::LazyLock;

use portolan_plugin::{
    Each, Endpoint, Host, Level, Provider,
    dns::{self, Caps, Change, DnsLine, Error, Features, Outcome, RecordPage, RecordSet, ZonePage},
    pages,
    sets::{self, MAX_TTL},
};
use serde::Deserialize;

use crate::{account::Account, apply, client::Client, set, zones};

/// The host of the public API in the region Beijing 4.
const HOST: &str = "dns.cn-north-4.myhuaweicloud.com";
/// The most values of one set, according to the vendor's rules for each type.
const MAX_VALUES: u32 = 50;
/// How long a set may stay in a pending state after a write. Reads show the new values at once, but
/// another write is refused.
const SETTLE_MS: u32 = 2_000;

/// The settings of one configured Huawei Cloud DNS account.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Settings {
    /// The address of the API.
    pub endpoint: Option<String>,
    /// The IAM project, if the account has several in the endpoint's region.
    pub project_id: Option<String>,
    /// The enterprise project of the zones. Needed only if the zones are not found without it.
    pub enterprise_project_id: Option<String>,
}

/// An account of Huawei Cloud DNS.
pub struct HuaweiCloud {
    client: Client,
}

/// The provider's capabilities, built once rather than for each record set.
static CAPS: LazyLock<Caps> = LazyLock::new(HuaweiCloud::describe);

impl Provider for HuaweiCloud {
    type Settings = Settings;

    fn describe() -> Caps {
        Caps {
            // The features `disable`, `weights` and `comment` are omitted, because the service has these for whole
            // sets, not for single values.
            features: Features::LINES | Features::ATOMIC_RRSET,
            max_values: MAX_VALUES,
            changes_per_call: 100,
            settle_ms: SETTLE_MS,
            ..Caps::of(set::RECORD_TYPES)
        }
    }

    fn new(settings: Settings) -> Result<Self, Error> {
        Ok(Self {
            client: Client {
                endpoint: Endpoint::of(settings.endpoint, HOST)?,
                project_id: settings.project_id,
                enterprise_project_id: settings.enterprise_project_id,
            },
        })
    }

    fn zones(&self, host: &dyn Host, cursor: Option<&str>) -> Result<ZonePage, Error> {
        let offset = pages::start(cursor, 0)?;
        let page = zones::list(self.account(host), offset)?;
        let zones =
            page.zones.iter().map(|zone| dns::Zone { name: zones::name_of(zone), min_ttl: None });
        Ok(ZonePage { zones: zones.collect(), next: page.next.map(|offset| offset.to_string()) })
    }

    fn find_zone(&self, host: &dyn Host, zone: &str) -> Result<String, Error> {
        Ok(zones::find(self.account(host), zone)?.id)
    }

    fn lines(&self, host: &dyn Host, _: &str) -> Result<Vec<DnsLine>, Error> {
        let account = self.account(host);
        let query = vec![("locale", "en-us".to_owned())];
        let mut lines = account.lines("system-lines", query, "listing the lines")?;
        let query = vec![("show_detail", "false".to_owned())];
        match account.lines("customlines", query, "listing the account's own lines") {
            Ok(own) => lines.extend(own),
            // Tolerate a failure to list custom lines: not every account has them, and not every user may see them.
            Err(Error::Auth(text) | Error::NotFound(text) | Error::Invalid(text)) => {
                host.log(Level::Warn, "own lines left out", &[("reason", &text)]);
            }
            Err(error) => return Err(error),
        }
        Ok(lines)
    }

    fn read(
        &self,
        host: &dyn Host,
        zone: &str,
        name: Option<&str>,
        _: Option<&str>,
    ) -> Result<RecordPage, Error> {
        let account = self.account(host);
        let found = account.zone(zone)?;
        // Fail for a paused zone only when the whole zone is read. Reads of a single name must keep working, so that
        // its records can be kept up to date for when the zone is resumed.
        if name.is_none() {
            zones::check_status(account, zone)?;
        }
        let sets = account.sets(&found, name)?;
        Ok(RecordPage::whole(set::record_sets(zone, &sets)))
    }

    fn normal(&self, zone: &str, wanted: RecordSet) -> Result<RecordSet, Error> {
        let wanted = wanted.with_ttl_in(1..=MAX_TTL);
        let set = sets::normalize(zone, wanted, &CAPS)?;
        set::check_values(&set)?;
        set::weight(&set)?;
        set::tags(&set)
            .ok_or_else(|| Error::Invalid("each entry of `tags` is key=value".into()))?;
        Ok(set)
    }

    fn apply(&self, host: &dyn Host, zone: &str, changes: Vec<Change>) -> Each<Outcome> {
        apply::apply(self, host, zone, changes)
    }
}

impl HuaweiCloud {
    pub(crate) fn account<'a>(&'a self, host: &'a dyn Host) -> Account<'a> {
        Account { client: &self.client, host }
    }
}
