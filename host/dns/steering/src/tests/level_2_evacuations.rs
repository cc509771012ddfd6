//! The documents that feature level 2 stores for evacuations and for services that follow clusters. Every later release
//! must read them without loss.

use portolan_lines::{EvacuatedSite, MasterSites, Owners, Service, Site};
use portolan_steering_store::ProviderDelay;

use super::level_2::assert_kept_in;

#[test]
fn every_field_is_read_and_written_again() {
    let fixture = include_str!("level_2_evacuations.json");
    assert_kept_in::<Site>(fixture, "site/sh");
    assert_kept_in::<Service>(fixture, "service/shop");
    assert_kept_in::<Owners>(fixture, "owners/shop");
    assert_kept_in::<EvacuatedSite>(fixture, "evacuation");
    assert_kept_in::<MasterSites>(fixture, "masters/shop/cart");
    assert_kept_in::<ProviderDelay>(fixture, "delay/ali");
}
