//! Services whose DNS records follow a database: their lines go to the site that hosts a cluster's masters, or the
//! active instance of another replicated resource.

use std::collections::BTreeSet;
use std::fmt;

use portolan_dns::{InvalidField, SiteCode};
use portolan_types::{Document, Message, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::owners::{Owner, Owners};

/// The longest name of a namespace or a cluster.
const MAX_NAME: usize = 128;

/// The cluster whose masters a service follows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FollowedCluster {
    /// The namespace of the cluster.
    pub namespace: String,
    /// The name of the cluster.
    pub cluster: String,
}

impl fmt::Display for FollowedCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.cluster)
    }
}

impl FollowedCluster {
    pub(crate) fn check(&self) -> Result<(), InvalidField> {
        check_name("follow.namespace", &self.namespace)?;
        check_name("follow.cluster", &self.cluster)
    }
}

/// Validates the name of a namespace, a cluster or a site resource (a database or the like that moves with a site).
pub(crate) fn check_name(at: &str, name: &str) -> Result<(), InvalidField> {
    let is_plain = |it: char| it.is_ascii_alphanumeric() || "-_.".contains(it);
    if (1..=MAX_NAME).contains(&name.len()) && !name.starts_with('.') && name.chars().all(is_plain)
    {
        return Ok(());
    }
    let sentence = message!(
        "line-not-name",
        "is not a name; write 1 to {MAX_NAME} letters, digits, `-`, `_` and `.`, and no `.` first"
    );
    Err(InvalidField::new(at, sentence))
}

/// A service can follow a database cluster: its clients then go to the site with the cluster's masters. Returns a
/// message naming the service's ISP lines that are served elsewhere, or `None` if there are none.
pub fn why_away(cluster: &str, masters: Option<&MasterSites>, owners: &Owners) -> Option<Message> {
    let Some(masters) = masters.filter(|it| !it.sites.is_empty()) else {
        return Some(match cluster.contains('/') {
            true => message!(
                "line-no-master-known-site-usual",
                "no master of {cluster} has a known site, so the usual order decides; create the cluster, and give its nodes a site"
            ),
            false => message!(
                "line-resource-no-known-site",
                "the resource {cluster} is not active at a known site, so the usual order decides"
            ),
        });
    };
    let away = owners.each().filter(|(_, _, owner)| !masters.serve(owner));
    let mut lines = Vec::from_iter(away.map(|(line, ..)| line.as_str()));
    lines.dedup();
    let (lines, sites) = (lines.join(", "), masters.names());
    (!lines.is_empty()).then(|| message!("line-masters-out-service-not-serve", "the masters of {cluster} are at {sites}, which is out of service or does not serve {lines}, so the usual order decides"))
}

/// The sites that host the masters of a database cluster whose location a DNS service follows. Site codes are in lower
/// case.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MasterSites {
    /// The sites that host the largest number of the cluster's master nodes. There are several in case of a tie.
    pub sites: BTreeSet<String>,
    /// Since when the sites in `sites` have hosted the largest number of the cluster's master nodes. Milliseconds since
    /// 1970.
    pub since_ms: u64,
    /// The sites that used to host the most master nodes of this cluster, but no longer do.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub former: BTreeSet<String>,
}

impl Document for MasterSites {}

impl MasterSites {
    /// Builds the record that says that most of a cluster's masters are now at `sites`. Returns `None` if the previous
    /// record, `before`, already has these sites.
    pub fn moved(before: Option<&Self>, sites: &BTreeSet<String>, now_ms: u64) -> Option<Self> {
        let sites = BTreeSet::from_iter(sites.iter().map(|it| it.to_ascii_lowercase()));
        before.is_none_or(|it| it.sites != sites).then(|| Self {
            former: before.map(|it| &(&it.former | &it.sites) - &sites).unwrap_or_default(),
            sites,
            since_ms: now_ms,
        })
    }

    /// Whether this site hosts the most masters of the database cluster, alone or tied with other sites.
    pub fn has(&self, code: &SiteCode) -> bool {
        self.sites.iter().any(|it| it.eq_ignore_ascii_case(code.as_str()))
    }

    /// Whether an ISP line is served only from the sites that host the most masters of the cluster. `owner` holds the
    /// sites that serve the line.
    pub fn serve(&self, owner: &Owner) -> bool {
        owner.sites.iter().all(|code| self.has(code))
    }

    /// The site codes, separated by commas, for a message.
    pub fn names(&self) -> String {
        Vec::from_iter(self.sites.iter().map(String::as_str)).join(", ")
    }
}
