//! The data types of whole sites, as the API shows them and the store keeps them. Nothing here does I/O.
//!
//! * `forecast`: what happens if a site dies, is evacuated, or returns.
//! * `evidence`, `trial`: what a forecast depends on, and how that is proven. `addresses`: which site an address
//!   or a member belongs to.
//! * `plan`, `step`: an evacuation or a return, and how far it has come.
//! * `hook`, `credential`: steps that an operator adds to plans, and their secrets. `window`: schedules.
//! * `resource`, `resource_state`: something that a plugin moves with its site, and its observed state.
//! * `ports`: what `portolan-sites` needs from DNS steering ([`Traffic`]) and from the clusters ([`Data`]).
//!
//! Names of sites are compared without regard to case, with [`is_same_site`].

#![forbid(unsafe_code)]

mod addresses;
mod credential;
mod error;
mod evidence;
mod forecast;
mod hook;
mod names;
mod plan;
mod ports;
mod resource;
mod resource_state;
mod step;
mod trial;
mod view;
mod window;
mod words;

pub use addresses::{AddressBook, Layout, SiteMembers, address_in};
pub use credential::{Credential, CredentialView};
pub use error::SitesError;
pub use evidence::{Dependency, DependencyKind, Evidence, Grounds, Need, Proof};
pub use forecast::{
    Forecast, LineMove, MasterMove, QuorumForecast, ResourceMove, Risk, RiskKind, Scenario,
    SiteChange,
};
pub use hook::{Hook, HookCall, Moment, Occasion};
pub use names::{check_name, is_same_site};
pub use plan::{
    Direction, Order, Plan, PlanAction, PlanRequest, PlanState, Report, Stall, TimelineEntry,
};
pub use ports::{
    ClusterName, Data, DataForecast, DataSites, Followers, Handovers, Services, Traffic,
    TrafficForecast, TrafficSite,
};
pub use resource::{
    InstancePlace, LossRule, MoveRequest, ResourceView, SET, STALL, SiteResource, in_order,
};
pub use resource_state::{
    Alarm, Home, Instance, InstanceRole, LossRecord, MoveOrder, ResourceState, SiteEvent,
    SiteInstance,
};
pub use step::{Phase, Step, StepKind, StepState, steps};
pub use trial::{Effort, Finding, ServerPair, Trial};
pub use view::{
    Evacuation, PlanView, Readiness, ServedLine, SiteNode, SiteView, SitesStatus, WindowView,
};
pub use window::{Window, WindowAction};
