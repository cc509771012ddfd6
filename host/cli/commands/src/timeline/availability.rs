//! `portolan availability`.

use clap::Args;
use portolan_api_types::timeline::{
    self, AvailabilityPage, AvailabilityQuery, Shares, SubjectKind, span,
};
use portolan_types::now_ms;

use crate::table::{table, word};
use crate::{ClientError, Run, Session};

/// The flags of `portolan availability`.
#[derive(Debug, Args)]
pub struct Availability {
    /// Show only subjects whose name contains this text
    find: Option<String>,
    /// Show only services, sites, ISP lines or shards
    #[arg(long, value_name = "service|site|line|shard", value_parser = kind)]
    kind: Option<SubjectKind>,
    /// How many subjects to show, the worst first, up to 1,000 [default: 100]
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
    /// How many services, sites, ISP lines or shards to skip
    #[arg(long, value_name = "N")]
    offset: Option<usize>,
}

fn kind(text: &str) -> Result<SubjectKind, &'static str> {
    SubjectKind::ALL
        .into_iter()
        .find(|it| it.name() == text)
        .ok_or("expected service, site, line or shard")
}

impl Run for Availability {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let Self { find, kind, limit, offset } = self;
        let query = AvailabilityQuery { kind, name: None, find, offset, limit };
        let text = |page: AvailabilityPage| text(&page, offset.unwrap_or(0), session.width());
        session.query(timeline::availability(&query), text).await
    }
}

fn text(page: &AvailabilityPage, offset: usize, width: Option<u16>) -> String {
    let rows = page.subjects.iter().map(|it| {
        let [day, week, month, quarter] = [it.day, it.week, it.month, it.quarter].map(percent);
        let [down, observed] =
            [it.quarter.down_ms, it.quarter.observed_ms()].map(|ms| span(ms).to_string());
        let state = match &it.recovery {
            Some(recovery) => {
                let to = if recovery.sites.is_empty() { "" } else { " to " };
                let left = recovery.expires_ms.saturating_sub(now_ms()).div_ceil(1_000);
                format!(
                    "failed over{to}{}; cached answers expire in {left} s",
                    recovery.sites.join(", ")
                )
            }
            None => word(&it.state),
        };
        [
            word(&it.kind),
            it.name.clone(),
            state + if it.watched { ", only watched" } else { "" },
            day,
            week,
            month,
            quarter,
            down,
            observed,
        ]
    });
    let table = table(
        ["KIND", "NAME", "NOW", "DAY", "WEEK", "30 DAYS", "90 DAYS", "DOWN", "OBSERVED"],
        rows,
        width,
    );
    match page.total.saturating_sub(offset.saturating_add(page.subjects.len())) {
        0 => table,
        more => format!("{table}\n\n{more} more: add --offset {}", page.total - more),
    }
}

fn percent(shares: Shares) -> String {
    match shares.percent {
        None => "unknown".to_owned(),
        Some(_) if shares.is_early => "too early".to_owned(),
        Some(percent) => format!("{percent}%"),
    }
}
