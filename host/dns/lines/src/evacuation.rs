//! A site that is out of service, and what its lines remember for its return.

use std::collections::BTreeSet;

use portolan_dns::SiteCode;
use portolan_types::Document;
use serde::{Deserialize, Serialize};

use crate::policy::Steered;
use crate::site::{Intent, Site};

/// The site that was evacuated last. This is no part of the site's document, which belongs to operators.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EvacuatedSite {
    pub site: SiteCode,
    /// The site that gets its lines, where it can serve them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<SiteCode>,
    /// Whether it is back in service. The document stays, because the revision of survivor mode's plans must not fall.
    pub has_returned: bool,
}

impl Document for EvacuatedSite {}

impl EvacuatedSite {
    /// The intent that counts for a site: the evacuated one is draining, unless it is forced down.
    pub fn intent(&self, site: &Site) -> Intent {
        match self.site == site.code && site.intent != Intent::ForcedDown {
            true => Intent::Draining,
            false => site.intent,
        }
    }

    /// Takes the site out of the order of a line. If it came first, the site that takes over does now.
    pub fn reorder(&self, order: &mut Vec<&Site>) {
        if order.first().is_some_and(|first| first.code == self.site) {
            order.sort_by_key(|site| Some(&site.code) != self.to.as_ref());
        }
        order.retain(|site| site.code != self.site);
    }
}

/// The owner that a line had before one of its sites was evacuated. All but `site` is as in [`crate::Owner`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerOwner {
    /// The evacuated site.
    pub site: SiteCode,
    pub(crate) sites: Vec<SiteCode>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) held: BTreeSet<SiteCode>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) by_latency: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) steered: Option<Steered>,
}
