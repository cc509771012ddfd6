//! Fixtures for the answers of the cluster API. They have the fields that 0.1.0 sends, and one unknown field.

use portolan_api_types::clusters::{self as api, FailoverBody, MigrateBody, NumberOrText};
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
fn a_request_has_no_field_that_the_first_release_refuses_unless_it_is_set() {
    let cluster = "a/b".parse().unwrap();
    let migrate = |force| {
        let body = MigrateBody {
            target: 1,
            slot: NumberOrText::Number(5),
            slot_only: Default::default(),
            slot_only_of_kvctl: Default::default(),
            force,
            accept: Default::default(),
            max_bytes_per_s: None,
        };
        api::migrate(&cluster, &body)
    };
    let plain = migrate(false);
    assert_eq!(plain.path, "/api/v1/namespaces/a/clusters/b/migrate");
    let body = json!({"target": 1, "slot": 5, "slot_only": false});
    assert_eq!(plain.body, Some(body));
    assert_eq!(migrate(true).body.unwrap()["force"], true);
    let failover = api::failover(&cluster, 0, &FailoverBody::default());
    let body = json!({"preferred_node_id": "", "force": false});
    assert_eq!(failover.body, Some(body));

    fn is_sent_as<T: DeserializeOwned + serde::Serialize>(body: Value) {
        assert_eq!(json!(from_value::<T>(body.clone()).unwrap()), body);
    }
    let nodes = json!({"nodes": ["h:1"], "username": "", "password": ""});
    is_sent_as::<api::NodesBody>(nodes.clone());
    is_sent_as::<api::ImportBody>(nodes);
    is_sent_as::<api::ClusterBody>(json!({
        "name": "b", "nodes": [], "replicas": 1, "username": "", "password": "", "engine": null
    }));
    is_sent_as::<api::NodeBody>(
        json!({"addr": "h:1", "role": "slave", "username": "", "password": ""}),
    );
    is_sent_as::<api::NodeChangeBody>(json!({"addr": "h:1"}));
    is_sent_as::<api::NodeChangeBody>(json!({"site": null, "priority": 0}));
}
