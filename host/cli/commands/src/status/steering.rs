//! The sections of `portolan status` for sites, zones and events.

use portolan_lines::SiteState;
use portolan_steering::{SiteView, SteeringEvent, ZoneState, ZoneStatus};

use super::section::{count_by_state, section};
use crate::table::{or_empty, table, time, word};

/// Counts the sites by state, with a row for each that is not up.
pub(super) fn sites(sites: &[SiteView], width: Option<u16>) -> String {
    let states = count_by_state(sites.iter().map(|site| site.state_word().to_owned()));
    if states.is_empty() {
        return String::new();
    }
    let odd = sites.iter().filter(|site| site.state != SiteState::Up);
    let rows = odd.map(|site| {
        [
            site.code().to_string(),
            word(&site.state),
            or_empty(site.since_ms.map(time)),
            site.reason.to_string(),
        ]
    });
    let odd = table(["SITE", "STATE", "SINCE", "REASON"], rows, width);
    section(format!("Sites: {states}"), &odd)
}

/// Counts the zones by state, with a row for each that is not in sync.
pub(super) fn zones(zones: &[ZoneStatus], width: Option<u16>) -> String {
    let states = count_by_state(zones.iter().map(|zone| word(&zone.state)));
    if states.is_empty() {
        return String::new();
    }
    let calm = |zone: &&ZoneStatus| zone.state == ZoneState::InSync && zone.troubles.is_empty();
    let odd = zones.iter().filter(|zone| !calm(zone));
    let rows = odd.map(|zone| {
        [
            zone.zone.to_string(),
            word(&zone.state),
            or_empty((zone.pending > 0).then_some(zone.pending)),
            or_empty((zone.refused > 0).then_some(zone.refused)),
            or_empty(zone.last_good_ms.map(time)),
            reasons(zone).join("; "),
        ]
    });
    let header = ["ZONE", "STATE", "PENDING", "REFUSED", "LAST GOOD", "WHY"];
    let slowest = zones.iter().filter_map(|zone| zone.read_interval_ms).max();
    let pace = slowest.filter(|ms| *ms >= 60_000).map(|ms| {
        let interval = humantime::format_duration(std::time::Duration::from_secs(ms / 1_000));
        format!("; read at intervals of up to {interval}")
    });
    let headline = format!("Zones: {states}{}", pace.unwrap_or_default());
    section(headline, &table(header, rows, width))
}

/// Why a zone is not in its desired state: the zone's own error, or else the problems of up to three of its record
/// sets.
fn reasons(zone: &ZoneStatus) -> Vec<String> {
    const SHOWN: usize = 3;
    if let Some(error) = &zone.error {
        return vec![error.to_string()];
    }
    let troubles = zone.troubles.iter();
    let mut reasons: Vec<String> = troubles
        .take(SHOWN)
        .map(|it| format!("{} {}: {}", it.key, word(&it.kind), it.reason))
        .collect();
    if zone.troubles.len() > SHOWN {
        reasons.push(format!("{} more", zone.troubles.len() - SHOWN));
    }
    reasons
}

/// Formats the latest events of sites and ISP lines for `portolan status`.
pub(super) fn events(events: &[SteeringEvent]) -> String {
    let lines =
        events.iter().map(|it| format!("\n{} {:<17} {}", time(it.at_ms), word(&it.kind), it.text));
    or_empty((!events.is_empty()).then(|| format!("Last events{}", String::from_iter(lines))))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    /// Deserializes each JSON object in `list`. The object `usual` supplies default values for missing fields.
    fn with<T: serde::de::DeserializeOwned>(list: Value, usual: Value) -> Vec<T> {
        let items = list.as_array().unwrap().iter().map(|item| {
            let mut fields = usual.as_object().unwrap().clone();
            fields.extend(item.as_object().unwrap().clone());
            from_value(fields.into()).unwrap()
        });
        items.collect()
    }

    #[test]
    fn only_sites_that_are_not_up_have_a_row() {
        let given = json!([
            {"code": "sh", "state": "up", "reason": "", "unchecked": false},
            {"code": "old", "state": "up", "reason": ""},
            {"code": "bj", "state": "down", "since_ms": 1000, "reason": "no answer"},
            {"code": "gz", "state": "draining", "reason": "an operator drains it"}
        ]);
        let views: Vec<SiteView> = with(given, json!({"known_addresses": []}));
        let expected = "\
Sites: 1 up, 1 unchecked, 1 down, 1 draining
SITE  STATE     SINCE                     REASON
bj    down      1970-01-01T00:00:01.000Z  no answer
gz    draining                            an operator drains it";
        assert_eq!(sites(&views, None), expected);
    }

    #[test]
    fn a_zone_that_is_out_of_sync_shows_the_reason() {
        let key = json!({"name": "www.a.example", "type": "A", "line": "CT", "set_id": ""});
        let trouble = json!({"key": key, "kind": "refused", "reason": "not ours"});
        let given = json!([
            {"zone": "a.example", "state": "in-sync"},
            {"zone": "b.example", "state": "pending", "pending": 2},
            {"zone": "c.example", "state": "in-sync", "refused": 1, "troubles": [trouble]},
            {"zone": "d.example", "state": "failing", "error": "no answer"}
        ]);
        let usual = json!({"pending": 0, "refused": 0, "unmanaged": 0, "troubles": [], "drift_repaired": 0});
        let views: Vec<ZoneStatus> = with(given, usual);
        let expected = "\
Zones: 2 in-sync, 1 pending, 1 failing
ZONE       STATE    PENDING  REFUSED  WHY
b.example  pending  2
c.example  in-sync           1        www.a.example A line CT refused: not ours
d.example  failing                    no answer";
        assert_eq!(zones(&views, None), expected);
    }
}
