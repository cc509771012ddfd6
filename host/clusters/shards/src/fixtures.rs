//! Tests with the fixtures `tests/level-N.json`, which hold the documents of each feature level with all fields that
//! the level added. Every later release must read them without losing a field.

use portolan_consensus::Journal;
use portolan_consensus::documents::{Document, decode, encode};
use serde_json::Value;

use crate::control::Readings;
use crate::events::EventKind;
use crate::model::Cluster;
use crate::moves::Migrations;
use crate::moves::plans::{Plans, SavedSnapshot};

const FIXTURE: &str = include_str!("../tests/level-2.json");

/// Whether `written` contains every field and value of `fixture`. It may have more, because later releases add fields.
fn has_all(written: &Value, fixture: &Value) -> bool {
    match (written, fixture) {
        (Value::Object(ours), Value::Object(theirs)) => theirs
            .iter()
            .all(|(key, theirs)| ours.get(key).is_some_and(|ours| has_all(ours, theirs))),
        (Value::Array(ours), Value::Array(theirs)) => {
            ours.len() == theirs.len() && ours.iter().zip(theirs).all(|(a, b)| has_all(a, b))
        }
        (ours, theirs) => ours == theirs,
    }
}

fn is_read_whole<D: Document>(key: &str) {
    is_read_whole_from::<D>(FIXTURE, key);
}

fn is_read_whole_from<D: Document>(all: &str, key: &str) {
    let fixture = &serde_json::from_str::<Value>(all).unwrap()[key];
    let document: D = decode(key, fixture.to_string().as_bytes()).unwrap();
    let written = serde_json::from_slice(&encode(&document)).unwrap();
    assert!(has_all(&written, fixture), "{key}: {written}");
}

#[test]
fn the_documents_of_level_2_are_read_whole() {
    is_read_whole::<Cluster>("cluster/ns/c");
    is_read_whole::<Cluster>("cluster/ns/set");
    is_read_whole::<Journal<EventKind>>("events/ns/set");
    is_read_whole::<Migrations>("migrations/ns/c");
    is_read_whole::<Readings>("reached/ns/c");
    is_read_whole::<Journal<EventKind>>("events/ns/c");
}

#[test]
fn the_documents_of_level_3_are_read_whole() {
    is_read_whole_from::<Cluster>(include_str!("../tests/level-3.json"), "cluster/ns/set");
}

#[test]
fn the_documents_of_level_4_are_read_whole() {
    let fixture = include_str!("../tests/level-4.json");
    is_read_whole_from::<Cluster>(fixture, "cluster/ns/set");
    is_read_whole_from::<Readings>(fixture, "reached/ns/set");
    is_read_whole_from::<Journal<EventKind>>(fixture, "events/ns/set");
}

#[test]
fn the_documents_of_level_5_are_read_whole() {
    let fixture = include_str!("../tests/level-5.json");
    is_read_whole_from::<Cluster>(fixture, "cluster/ns/c");
    is_read_whole_from::<Cluster>(fixture, "cluster/ns/set");
    is_read_whole_from::<Readings>(fixture, "reached/ns/set");
    is_read_whole_from::<Migrations>(fixture, "migrations/ns/c");
    is_read_whole_from::<Plans>(fixture, "plans/ns/c");
    is_read_whole_from::<SavedSnapshot>(fixture, "snapshot/ns/c/2");
}

#[test]
fn the_documents_of_level_6_are_read_whole() {
    let fixture = include_str!("../tests/level-6.json");
    is_read_whole_from::<Cluster>(fixture, "cluster/ns/set");
    is_read_whole_from::<Migrations>(fixture, "migrations/ns/c");
    is_read_whole_from::<Plans>(fixture, "plans/ns/c");
}
