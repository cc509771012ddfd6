//! Tests of the change history that span several modules.

mod plans;
mod stored;

use portolan_consensus::documents::{decode, encode};
use portolan_types::Document;
use serde_json::Value;

use crate::changes::entry::{Part, Start, StoredChange};

fn assert_kept<D: Document>(key: &str) {
    let all: Value = serde_json::from_str(include_str!("level_2.json")).unwrap();
    let document: D = decode(key, all[key].to_string().as_bytes()).unwrap();
    let written: Value = serde_json::from_slice(&encode(&document)).unwrap();
    assert_eq!(written["document"], all[key]["document"], "{key}");
}

/// Every later release must read the documents of feature level 2 without a loss.
#[test]
fn every_field_is_read_and_written_again() {
    assert_kept::<StoredChange>("change");
    assert_kept::<Part>("change-part");
    assert_kept::<Start>("change-start");
}
