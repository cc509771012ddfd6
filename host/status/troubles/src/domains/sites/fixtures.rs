//! A site evacuation plan for tests.

use portolan_site_model::{Plan, PlanState};
use serde_json::{from_value, json};

/// A test plan with id 7, started at 1 s by the maintenance window `sunday`. It evacuates the site `sh`, and its only
/// step is an approval named `dba`.
pub(crate) fn plan(state: PlanState) -> Plan {
    let hook = json!({"name": "dba", "when": "before", "phase": "data", "approval": "Ready?"});
    from_value(json!({
        "id": 7, "site": "sh", "change": "evacuation", "order": "traffic-first", "force": false,
        "step_timeout_ms": 1_000, "state": state, "created_ms": 0, "window": "sunday", "is_drill": false,
        "steps": [{"kind": "approval", "hook": hook, "state": "running", "attempts": 1, "started_ms": 1_000}],
        "report": {"timeline": [], "differences": []},
    }))
    .unwrap()
}
