//! Tests the format of the documents that DNS steering stores at feature level 3. Every later release must read them
//! without losing a field.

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
