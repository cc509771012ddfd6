//! The evacuated site, and the sites that served each ISP line before the evacuation, which get the lines back when it
//! ends.

use std::collections::BTreeSet;

use portolan_dns::SiteCode;
use portolan_types::Document;
use serde::{Deserialize, Serialize};

use crate::policy::Steered;
use crate::site::{Intent, Site};

/// The site that was evacuated last. This is stored apart from the site's document, which only operators change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EvacuatedSite {
    pub site: SiteCode,
    /// The site named to take over the evacuated site's lines, where it can serve them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<SiteCode>,
    /// Whether the evacuated site is back in service. A return sets this flag instead of deleting the document, because
    /// the document's store revision goes into the version number of the configuration for failover without a quorum.
    /// Deleting the document could make that version number decrease.
    pub has_returned: bool,
}

impl Document for EvacuatedSite {}

impl EvacuatedSite {
    /// The operator's setting (automatic, draining or forced) that is in effect for a site: the evacuated site counts
    /// as draining, unless it is forced down.
    pub fn intent(&self, site: &Site) -> Intent {
        match self.site == site.code && site.intent != Intent::ForcedDown {
            true => Intent::Draining,
            false => site.intent,
        }
    }

    /// Removes the evacuated site from the order in which sites are preferred for an ISP line. If it came first, the
    /// site named to take over comes first instead.
    pub fn reorder(&self, order: &mut Vec<&Site>) {
        if order.first().is_some_and(|first| first.code == self.site) {
            order.sort_by_key(|site| Some(&site.code) != self.to.as_ref());
        }
        order.retain(|site| site.code != self.site);
    }
}

/// The sites that served an ISP line before one of them was evacuated. All fields but `site` mean the same as in
/// [`crate::Owner`].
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
