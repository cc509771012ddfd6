//! The stored fields for sites with several uplinks and for DynDNS updates, as feature level 2 writes them. Every later
//! release must read them without loss.

use portolan_lines::Site;
use portolan_steering_store::DetectedAddresses;

use super::level_2::assert_kept_in;

#[test]
fn every_field_is_read_and_written_again() {
    let fixture = include_str!("level_2_uplinks.json");
    assert_kept_in::<Site>(fixture, "site/ct");
    assert_kept_in::<DetectedAddresses>(fixture, "presence/ct");
}
