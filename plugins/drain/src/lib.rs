//! Portolan migration policy that empties shards, so that they can be removed.

mod by_room;
mod drain;

pub use drain::{Drain, Settings};

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_policy!(Drain);
