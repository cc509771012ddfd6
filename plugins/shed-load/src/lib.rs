//! Portolan steering policy that keeps sites within their capacity, and moves as few clients as it must for that.

mod placement;
mod shed_load;
#[cfg(test)]
mod tests;

pub use shed_load::{Settings, ShedLoad};

portolan_plugin::manifest!("manifest.json");
portolan_plugin::export_steering!(ShedLoad);
