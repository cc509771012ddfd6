//! Portolan migration policy that spreads masters over hosts, and replicas over shards.

mod masters;
mod replicas;
mod spread;

pub use spread::{Settings, Spread};

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_policy!(Spread);
