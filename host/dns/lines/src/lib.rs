//! Which site serves which ISP line, and the DNS records that follow from that. Pure.
//!
//! * `site`, `service`: what operators configure, as stored.
//! * `fail_back`, `fastest`: when lines return to a site, and when they follow latency.
//! * `evacuation`, `follow`: a site that is out of service, and services that follow the masters of a cluster.
//! * `policy`, `figures`: the plugin that proposes the owners of a service's lines, and the load figures that it gets.
//! * [`uplinks`]: the rules for several sites of one member, and for addresses that routers push.
//! * [`targets`]: the targets that are health-checked for sites and services.
//! * `site_health`, `health`, `state`: the health of a site and of its addresses, for decisions and for operators.
//! * `observed`, `line_history`: the results of the observers of lines, now and during the last day.
//! * `assign` → `owners`: which sites serve the lines of a service. `left_out`: which of their addresses are left out.
//!   `unserved`: which clients get no healthy address.
//! * `compose`: the desired record sets of a zone, from the operator's records and the owners of lines. `fit`: adapts
//!   them to the records that the zone already has.
//! * `host`: sites that are host names. `cnames`: which of their lines get a CNAME.
//! * `wildcards`: names that a wildcard service stops covering because records exist below them.

#![forbid(unsafe_code)]

mod assign;
mod cnames;
mod compose;
mod evacuation;
mod fail_back;
mod fastest;
mod figures;
mod fit;
mod follow;
mod health;
mod host;
mod left_out;
mod line_history;
pub mod mirror_limits;
mod observed;
mod owners;
mod policy;
mod reach;
mod service;
mod site;
mod site_health;
mod state;
pub mod targets;
mod unserved;
pub mod uplinks;
mod wildcards;

pub use assign::{
    Offer, OfferedSite, Shares, assign, assign_with, in_order, offers, service_lines,
};
pub use cnames::{CnameTarget, use_cnames};
pub use compose::{Composed, Served, compose, record_key};
pub use evacuation::{EvacuatedSite, FormerOwner};
pub use fail_back::FailBack;
pub use fastest::Fastest;
pub use figures::{Amount, Figure, FigureReport, Figures};
pub use fit::{ZoneContext, fit};
pub use follow::{FollowedCluster, MasterSites, why_away};
pub use health::{Health, HealthView};
pub use host::{SiteHost, host_conflict, host_for, names_no_host};
pub use line_history::{LineHistory, LineOutage, Reachability};
pub use observed::{LineVerdicts, checks_at};
pub use owners::{Move, Owner, Owners, line_news, moves};
pub use policy::{Advice, PolicyStatus, Proposed, ServicePolicy, Steered};
pub use reach::{Surroundings, beyond_its_zone};
pub use service::{
    AddressType, All, ClusterTarget, NodeRole, ResourceTarget, Service, SiteChoice, SiteOverride,
    SitesTarget, SurvivorMode, Target, Tier, WithoutLines,
};
pub use site::{Addresses, Detected, Intent, STANDARD_PRIORITY, Site, SiteAddresses, SiteLine};
pub use site_health::SiteHealth;
pub use state::SiteState;
pub use unserved::why_unserved;
pub use wildcards::{spare_unmanaged_names, wildcard_cnames, wildcards_above};
