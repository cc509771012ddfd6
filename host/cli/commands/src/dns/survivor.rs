//! `portolan dns survivor`.

use portolan_api_types::dns::{self, SurvivorView};

use crate::table::{table, word};
use crate::{ClientError, Session};

/// Prints the answering member's state of survivor mode, in which sites fail over DNS records without a Raft quorum.
pub(super) async fn show(session: &Session) -> Result<(), ClientError> {
    let reply = session.api.call(dns::survivor()).await?;
    session.print(&reply, |list| survivor_text(&list.zones, session.width()))
}

/// Formats the state of survivor mode (DNS failover without a Raft quorum): a table row for each zone, followed by
/// errors and notes.
fn survivor_text(zones: &[SurvivorView], width: Option<u16>) -> String {
    let rows = zones.iter().map(|zone| {
        [
            zone.zone.to_string(),
            zone.site.clone(),
            word(&zone.quorum),
            zone.live.join(", "),
            zone.held.join(", "),
            zone.wanted.join(", "),
        ]
    });
    let header = ["ZONE", "SITE", "QUORUM", "OTHERS SEEN", "HOLDS", "WANTS"];
    let mut lines = vec![table(header, rows, width)];
    for zone in zones {
        let notes =
            zone.error.as_deref().into_iter().chain(zone.left_out.iter().map(String::as_str));
        lines.extend(notes.map(|note| format!("{}: {note}", zone.zone)));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_zone_is_a_row_and_its_troubles_follow() {
        let zones: Vec<SurvivorView> = from_value(json!([
            {"zone": "a.example", "site": "sh", "quorum": "lost", "live": [],
             "held": ["shop: CT (ipv4)"], "wanted": [], "interval_ms": 1, "shows_itself": true,
             "error": "no answer", "left_out": ["shop: CU (ipv4): nobody"]}
        ]))
        .unwrap();
        let expected = "\
ZONE       SITE  QUORUM  HOLDS
a.example  sh    lost    shop: CT (ipv4)
a.example: no answer
a.example: shop: CU (ipv4): nobody";
        assert_eq!(survivor_text(&zones, None), expected);
    }
}
