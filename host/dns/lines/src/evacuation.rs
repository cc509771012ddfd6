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
    /// The site chosen to take over the ISP lines of the evacuated site. It takes only the lines that it can serve.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<SiteCode>,
    /// Whether the evacuated site is back in service. A return sets this flag instead of deleting the document. The
    /// reason is survivor mode (DNS failover without a quorum): its configuration's version number depends on this
    /// document's store revision. Deleting the document could make that number decrease.
    pub has_returned: bool,
}

impl Document for EvacuatedSite {}

impl EvacuatedSite {
    /// The state in effect for `site` during this evacuation: automatic, draining or forced. Normally that is the
    /// operator's setting. The evacuated site counts as draining, unless the operator has forced it down.
    pub fn intent(&self, site: &Site) -> Intent {
        match self.site == site.code && site.intent != Intent::ForcedDown {
            true => Intent::Draining,
            false => site.intent,
        }
    }

    /// Removes the evacuated site from `order`, an ISP line's list of sites by preference. If it was first, the site
    /// that was named to take over (`to`) moves to the front.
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
