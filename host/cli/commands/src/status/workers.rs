//! The section of `portolan status` for the leader's background tasks that are failing.

use portolan_troubles::WorkerStatus;

use super::section::section;
use crate::table::{table, time};

/// A table with a row for each failing background task.
pub(super) fn text(workers: &[WorkerStatus], width: Option<u16>) -> String {
    let failing = workers.iter().filter_map(|worker| {
        let error = worker.view.error.as_ref()?;
        Some([
            worker.view.name.clone(),
            worker.member.to_string(),
            time(error.since_ms),
            error.reason.to_string(),
        ])
    });
    let rows: Vec<_> = failing.collect();
    if rows.is_empty() {
        return String::new();
    }
    let headline = format!("Workers: {} of {} failing", rows.len(), workers.len());
    let header = ["WORKER", "MEMBER", "SINCE", "REASON"];
    section(headline, &table(header, rows, width))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn only_workers_that_fail_are_shown() {
        let worker = |name: &str, error: Value| json!({"name": name, "member": 1, "since_ms": 0, "error": error});
        let calm = worker("steering/health", Value::Null);
        let error = json!({"reason": "no answer", "since_ms": 1000});
        let failing = worker("steering/zones", error);
        let workers: Vec<WorkerStatus> = from_value(json!([calm, failing])).unwrap();
        let expected = "\
Workers: 1 of 2 failing
WORKER          MEMBER  SINCE                     REASON
steering/zones  1       1970-01-01T00:00:01.000Z  no answer";
        assert_eq!(text(&workers, None), expected);
        assert_eq!(text(&workers[..1], None), "");
    }
}
