//! `portolan dns health`.

use clap::Args;
use portolan_api_types::dns::{self, LineBasis, LineHealthView, LineOutage, LineSiteView};

use super::joined;
use crate::table::{labelled_table, or_empty, time, word};
use crate::{ClientError, Run, Session};

/// The flags of `portolan dns health`, which shows how well the clients of each ISP line reach each site.
#[derive(Debug, Args)]
pub struct LineHealth {
    /// List the outages of the last day instead, oldest first
    #[arg(long)]
    outages: bool,
}

impl Run for LineHealth {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let reply = session.api.call(dns::health()).await?;
        let text = if self.outages { outages_text } else { matrix_text };
        session.print(&reply, |list| text(&list.lines, session.width()))
    }
}

fn cells(lines: &[LineHealthView]) -> impl Iterator<Item = (&LineHealthView, &LineSiteView)> {
    lines.iter().flat_map(|row| row.sites.iter().map(move |cell| (row, cell)))
}

fn matrix_text(lines: &[LineHealthView], width: Option<u16>) -> String {
    let rows = cells(lines).map(|(row, cell)| {
        let decided_by = match cell.basis {
            LineBasis::Observers => "observers",
            LineBasis::Voters => "voters",
            LineBasis::Disputed => "voters: the observers disagree",
            LineBasis::Isolated => "voters: the observers reach no site",
        };
        let day = cell.latencies.iter().map(|step| step.latency_ms);
        let day = day.clone().min().zip(day.max());
        let unless_zero = |count: usize| or_empty((count > 0).then_some(count));
        [
            ("LINE", row.line.to_string()),
            ("OBSERVERS", joined(&row.observers)),
            ("SITE", cell.site.to_string()),
            ("STATE", word(&cell.state)),
            ("DECIDED BY", decided_by.to_owned()),
            ("SERVICES", unless_zero(cell.services)),
            ("LATENCY", or_empty(cell.latency_ms.map(|ms| format!("{ms} ms")))),
            ("LAST DAY", or_empty(day.map(|(low, high)| format!("{low}-{high} ms")))),
            ("OUTAGES", unless_zero(cell.outages.len())),
            ("FAILING", joined(&cell.failing)),
        ]
    });
    labelled_table(rows, width)
}

fn outages_text(lines: &[LineHealthView], width: Option<u16>) -> String {
    let all =
        cells(lines).flat_map(|(row, cell)| cell.outages.iter().map(move |it| (it, row, cell)));
    let mut all: Vec<(&LineOutage, _, _)> = all.collect();
    all.sort_by_key(|(outage, ..)| outage.from_ms);
    let rows = all.into_iter().map(|(outage, row, cell)| {
        let state = if outage.partial { "partial" } else { "down" };
        [
            ("FROM", time(outage.from_ms)),
            ("UNTIL", outage.until_ms.map_or("now".to_owned(), time)),
            ("LINE", row.line.to_string()),
            ("SITE", cell.site.to_string()),
            ("STATE", state.to_owned()),
        ]
    });
    labelled_table(rows, width)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn each_line_and_site_is_a_row_and_so_is_each_outage() {
        let lines: Vec<LineHealthView> = from_value(json!([{"line": "CT", "observers": [4], "sites": [
            {"site": "bj", "state": "up", "basis": "observers", "latency_ms": 31, "failing": [], "services": 2,
             "latencies": [{"from_ms": 0, "latency_ms": 40}, {"from_ms": 600_000, "latency_ms": 28}],
             "outages": [{"from_ms": 5_000, "until_ms": 9_000, "partial": true}]},
            {"site": "sh", "state": "down", "basis": "observers", "failing": ["icmp at 192.0.2.1"], "services": 0,
             "latencies": [], "outages": [{"from_ms": 1_000, "partial": false}]},
        ]}]))
        .unwrap();
        let matrix = "\
LINE  OBSERVERS  SITE  STATE  DECIDED BY  SERVICES  LATENCY  LAST DAY  OUTAGES  FAILING
CT    4          bj    up     observers   2         31 ms    28-40 ms  1
CT    4          sh    down   observers                                1        icmp at 192.0.2.1";
        assert_eq!(matrix_text(&lines, None), matrix);
        let outages = "\
FROM                      UNTIL                     LINE  SITE  STATE
1970-01-01T00:00:01.000Z  now                       CT    sh    down
1970-01-01T00:00:05.000Z  1970-01-01T00:00:09.000Z  CT    bj    partial";
        assert_eq!(outages_text(&lines, None), outages);
    }
}
