//! Fixtures for the answers of the cluster API. They have the required fields, and one unknown field.

use portolan_api_types::clusters::NodeChangeBody;
use portolan_engine::SlotRange;
use portolan_shards::{JobView, NodeStatus, PlanView, ShardView};
use portolan_types::Message;
use serde::de::DeserializeOwned;
use serde_json::{Value, from_value, json};

fn with<T: DeserializeOwned>(mut value: Value, fields: Value) -> T {
    let object = value.as_object_mut().unwrap();
    object.extend(fields.as_object().unwrap().clone());
    object.insert("of_a_later_version".to_owned(), json!({}));
    from_value(value).unwrap()
}

pub(crate) fn node(fields: Value) -> Value {
    let node = json!({
        "id": "a".repeat(40), "addr": "h:1", "role": "master", "password": "", "master_auth": "",
        "created_at": 1, "needs_resync": false, "version_ahead": null
    });
    with(node, fields)
}

pub(crate) fn shard<T: DeserializeOwned>(fields: Value) -> T {
    let shard = json!({
        "nodes": [], "slot_ranges": null, "target_shard_index": -1, "migrating_slot": -1,
        "import_slot": -1, "id": 0, "weight": 100, "zone": null, "labels": {}, "draining": false
    });
    with(shard, fields)
}

pub(super) fn migration(state: &str, fields: Value) -> JobView {
    let migration = json!({
        "id": 3, "slots": "0-9", "target": 1, "slot_only": false, "state": state, "attempts": 0,
        "slots_done": 0, "created_at_ms": 1, "not_before_ms": 0, "slots_total": 10
    });
    with(migration, fields)
}

pub(super) fn plan(fields: Value) -> PlanView {
    let plan = json!({
        "id": 4, "state": "proposed", "policy": "even-slots", "settings": {}, "trigger": "manual",
        "version": 7, "created_at_ms": 1, "moves": [], "score_before": 0.5, "score_after": 0.0,
        "nothing_to_do": [], "rejected": []
    });
    with(plan, fields)
}

#[test]
fn a_shard_is_read_as_the_contract_shows_it() {
    let status = json!({"state": "down", "reason": "no answer", "new": 1});
    let busy: ShardView = shard(json!({
        "nodes": [node(json!({"status": status}))],
        "slot_ranges": ["0-99", "200"], "migrating_slot": 5
    }));
    assert_eq!(busy.slot_count(), 101);
    assert_eq!(busy.migrating_slot.0, SlotRange::single(5));
    assert_eq!(busy.import_slot.0, None);
    let reason = "no answer".to_owned();
    assert_eq!(busy.nodes[0].status, Some(NodeStatus::Down { reason: Message::verbatim(reason) }));

    let empty: ShardView = shard(json!({"import_slot": "7-9", "migrating_slot": {"a": 1}}));
    assert_eq!((empty.slot_count(), empty.migrating_slot.0), (0, None));
    assert_eq!(empty.import_slot.0, SlotRange::new(7, 9));
}

#[test]
fn a_change_of_a_node_tells_an_omitted_field_from_a_cleared_one() {
    let sent = |body: Value| json!(from_value::<NodeChangeBody>(body).unwrap());
    assert_eq!(sent(json!({"addr": "h:1"})), json!({"addr": "h:1"}));
    let cleared = json!({"addr": null, "site": null, "priority": 0});
    assert_eq!(sent(cleared.clone()), cleared);
}
