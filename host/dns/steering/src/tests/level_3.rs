//! What steering stores from feature level 3. Every later release must read it without a loss.

use portolan_lines::{Service, Site};
use portolan_steering_store::History;

use super::level_2::assert_kept_in;

#[test]
fn every_field_is_read_and_written_again() {
    let fixture = include_str!("level_3.json");
    assert_kept_in::<Site>(fixture, "site/sh");
    assert_kept_in::<Service>(fixture, "service/shop");
    assert_kept_in::<History>(fixture, "history/example.com");
}
