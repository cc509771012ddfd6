//! Reads snapshots that were saved as JSON.

use serde_json::{Value, json};

use super::Snapshot;

impl Snapshot {
    /// Reads a snapshot. The fields that version 0.3.0 has added may be missing, as they are in older files.
    ///
    /// # Errors
    /// The field that is missing or has the wrong type.
    pub fn from_json(mut saved: Value) -> Result<Self, serde_json::Error> {
        fill(&mut saved, &json!({"past_plans": []}));
        let node = json!({"host": "", "priority": 100, "drained": false, "in_sync": false});
        for (list, defaults) in [("shards", json!({"figures": []})), ("nodes", node)] {
            let items = saved.get_mut(list).and_then(Value::as_array_mut);
            items.into_iter().flatten().for_each(|item| fill(item, &defaults));
        }
        serde_json::from_value(saved)
    }
}

fn fill(object: &mut Value, defaults: &Value) {
    if let (Value::Object(object), Value::Object(defaults)) = (object, defaults) {
        for (name, default) in defaults {
            object.entry(name).or_insert_with(|| default.clone());
        }
    }
}
