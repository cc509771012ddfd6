//! The provider connection settings of feature level 2. Every later release must read them without loss.

use portolan_steering_store::Binding;

use super::level_2::assert_kept_in;

#[test]
fn every_field_is_read_and_written_again() {
    assert_kept_in::<Binding>(include_str!("level_2_access.json"), "provider/aws");
}
