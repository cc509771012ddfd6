//! The documents of steering policies, which feature level 2 brings. Every later release must read them without a loss.

use portolan_lines::{Figures, Owners, PolicyStatus, Service};

use super::level_2::assert_kept_in;

#[test]
fn every_field_is_read_and_written_again() {
    let fixture = include_str!("level_2_policies.json");
    assert_kept_in::<Service>(fixture, "service/shop");
    assert_kept_in::<Owners>(fixture, "owners/shop");
    assert_kept_in::<Figures>(fixture, "figures/shop");
    assert_kept_in::<PolicyStatus>(fixture, "policy/shop");
    assert_kept_in::<PolicyStatus>(fixture, "policy/video");
}
