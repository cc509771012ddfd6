//! `portolan dns zone history --sent`.

use portolan_api_types::dns::{self, HistoryEntry};
use portolan_dns::ZoneName;

use super::zone_filter::ZoneFilter;
use crate::table::{labelled_table, or_empty, time};
use crate::{ClientError, Session};

/// Prints the last writes that were sent to DNS providers.
pub(super) async fn show(session: &Session, zone: &ZoneFilter) -> Result<(), ClientError> {
    let at = zone.at();
    let Some(zone) = &zone.zone else {
        return session.print(&session.api.call(dns::history(&at)).await?, |all| {
            let changes = all.changes.iter().map(|it| (Some(&it.zone), &it.change));
            changes_table(changes, session.width())
        });
    };
    session.print(&session.api.call(dns::zone_history(zone, &at)).await?, |one| {
        changes_table(one.changes.iter().map(|it| (None, it)), session.width())
    })
}

/// Formats DNS changes as a table, oldest first. `changes` is in the server's order, newest first.
fn changes_table<'a>(
    changes: impl DoubleEndedIterator<Item = (Option<&'a ZoneName>, &'a HistoryEntry)>,
    width: Option<u16>,
) -> String {
    let rows = changes.rev().map(|(zone, change)| {
        [
            ("TIME", time(change.at_ms)),
            ("ZONE", or_empty(zone)),
            ("PROVIDER", or_empty(change.provider.as_ref())),
            ("CHANGE", change.action.clone()),
            ("RECORDS", change.key.to_string()),
            ("BEFORE", or_empty(change.before.as_ref())),
            ("AFTER", or_empty(change.after.as_ref())),
            ("WHY", change.reason.to_string()),
            ("MEMBER", change.by.to_string()),
        ]
    });
    labelled_table(rows, width)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn changes_are_listed_oldest_first() {
        let key = json!({"name": "www.a.example", "type": "A", "line": "CT", "set_id": ""});
        let data =
            |address: &str| json!({"ttl": 60, "values": [{"content": address, "enabled": true}]});
        let changes: Vec<HistoryEntry> = from_value(json!([
            {"at_ms": 2000, "by": 1, "action": "update", "key": key, "before": data("192.0.2.1"),
             "after": data("192.0.2.2"), "reason": "sh is down"},
            {"at_ms": 1000, "by": 1, "action": "create", "key": key, "after": data("192.0.2.1"),
             "reason": "not in the zone"}
        ]))
        .unwrap();
        let expected = "\
TIME                      CHANGE  RECORDS                  BEFORE         AFTER          WHY              MEMBER
1970-01-01T00:00:01.000Z  create  www.a.example A line CT                 60s 192.0.2.1  not in the zone  1
1970-01-01T00:00:02.000Z  update  www.a.example A line CT  60s 192.0.2.1  60s 192.0.2.2  sh is down       1";
        let changes = changes.iter().map(|it| (None, it));
        assert_eq!(changes_table(changes, None), expected);
    }
}
