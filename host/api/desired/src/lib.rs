//! The whole desired state as one document: it is exported, compared with what a client gives, and applied.
//!
//! * `section`, `sections`: the kinds of entries, such as sites. `managed`: those that are also resources of the
//!   API, whose routes follow from the same file.
//!   `records`: the record sets of zones. `gateways`: those that a gateway keeps. `schema`: the JSON Schema of it all.
//! * `wanted` → `plan` → `steps`: what a request says, how that differs from the store, and in which order it is
//!   changed. These are pure.
//! * `rehearsal`: takes the steps on a draft of the store. So the domains check everything with their own rules, and
//!   nothing changes. `trial`: how providers are reached meanwhile.
//! * `commit`: takes the steps in the store. `export`: the way back.
//! * `state`: [`DesiredState`], the entry point.

#![forbid(unsafe_code)]

mod attributes;
mod commit;
mod error;
mod export;
mod fields;
mod gateways;
mod managed;
mod plan;
mod records;
mod rehearsal;
mod schema;
mod section;
mod sections;
mod state;
mod steps;
mod trial;
mod wanted;

pub use error::DesiredError;
pub use managed::{Managed, Patchable, Visitor};
pub use schema::schema;
pub use sections::{section_names, visit_site_documents};
pub use state::DesiredState;

#[cfg(test)]
mod tests;
