//! Compatibility with CocoaSyncer, an earlier DNS failover daemon. Reads and writes its API `/v1`, called "the
//! contract" here.
//!
//! | contract | here |
//! |---|---|
//! | node (`otherCocoaSyncer`) | a site: `nodeCode` is its code, `nodeName` its name, `ISPs` its lines |
//! | `ISPs: ["None"]` | no lines, and it never takes one over |
//! | `networkType` | the families of its addresses; the contract itself has no addresses |
//! | service (`cocoaManagedService`) | a service; the nodes that list it are the sites at which it runs |
//! | platform (`cloudPlatformInfo`) | a provider binding: `Ali` is the plugin `alidns` |
//!
//! * [`wire`]: the format of CocoaSyncer's API, field by field.
//! * `vocabulary`: platforms, lines and network types.
//! * `contract_data`: data from CocoaSyncer for which a site has no field, stored beside the site as it was received.
//! * `snapshot` → `convert` → `act`: reads the current state, computes the result of a configuration that CocoaSyncer
//!   has pushed (pure), and applies it. `convert` also computes what `portolan dns import` creates.
//! * `role`: whether this member accepts configurations from CocoaSyncer.
//! * `show`: Portolan's documents in CocoaSyncer's format (pure). `overview`: a summary for people. Both show the state
//!   of sites as this member sees it (`liveness`).

#![forbid(unsafe_code)]

mod act;
mod contract_data;
mod convert;
mod liveness;
mod overview;
mod role;
mod show;
mod snapshot;
mod vocabulary;
pub mod wire;

pub use act::{PushOutcome, apply_push, cluster_info};
pub use contract_data::SEALED;
pub use convert::import::{Conversion, ImportedResource, ResourceKind, import};
pub use overview::{PublicOverview, ServedLine, ServiceOverview, SiteOverview, overview};
pub use role::{DeploymentRole, role};

#[cfg(test)]
mod tests;
