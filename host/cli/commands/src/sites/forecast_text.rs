//! Formats as text the predicted effects of losing or evacuating a site.

use std::cmp::Reverse;

use portolan_site_model::{
    Dependency, Forecast, Grounds, LineMove, MasterMove, Proof, QuorumForecast, Risk, STALL,
    SiteChange,
};
use portolan_types::{Joined as _, Message};

use crate::session::table::{count, labelled_table, or_empty, time};
use crate::sites::layout::{Layout, joined, paragraphs, span};

/// How many of the things that a site's recovery depends on are listed without `--all`.
const DEPENDENCIES: usize = 40;

/// Formats the predicted effects of losing one site.
pub(crate) fn loss(forecast: &Forecast, layout: Layout) -> String {
    let outcome = match forecast.risks.len() {
        0 => "everything would recover",
        risks if risks == forecast.unproven().count() => "its recovery is NOT PROVEN",
        _ => "NOT everything would recover",
    };
    let evacuated = match forecast.last_evacuated_ms {
        Some(at_ms) => format!("It was last evacuated at {}.", time(at_ms)),
        None => "No evacuation is on record, and only an evacuation tests the whole recovery."
            .to_owned(),
    };
    paragraphs([
        format!("If {} died now, {outcome}.\n{evacuated}", forecast.scenario.site),
        effects(forecast, layout),
        unknowable(&forecast.unknowable),
    ])
}

/// Formats the predicted effects of losing each site, one row per site, followed by the risks.
pub(crate) fn losses(forecasts: &[Forecast], layout: Layout) -> String {
    let rows = forecasts.iter().map(|it| {
        let QuorumForecast { is_kept, voters, left, .. } = &it.quorum;
        let quorum = if *is_kept { "kept" } else { "LOST" };
        [
            ("SITE", it.scenario.site.clone()),
            (
                "CAN BE LOST",
                match (failed(it).len(), it.risks.len()) {
                    (0, 1..) => "NOT PROVEN".to_owned(),
                    (risks, _) => verdict(risks),
                },
            ),
            ("LINES MOVE", it.lines.len().to_string()),
            ("OLD ANSWER", or_empty(old_answer_ms(it).map(span))),
            ("FAILOVERS", (it.masters.len() + it.resources.len()).to_string()),
            ("QUORUM", format!("{quorum}, {} of {voters}", left.len())),
            ("LAST EVACUATED", or_empty(it.last_evacuated_ms.map(time))),
        ]
    });
    let at_risk = forecasts.iter().flat_map(|it| {
        let site = &it.scenario.site;
        let stated = it
            .dependencies
            .iter()
            .filter(|it| it.state == Proof::Proven && it.rests_on == Some(Grounds::Stated));
        [
            risks(&format!("Would not recover without {site}:"), failed(it), layout),
            dependencies(&format!("Not proven without {site}:"), it, it.unproven(), layout),
            dependencies(&format!("Writes would wait without {site}:"), it, stalls(it), layout),
            dependencies(&format!("Only stated for {site}:"), it, stated, layout),
        ]
    });
    let mut beyond = Vec::new();
    for text in forecasts.iter().flat_map(|it| &it.unknowable) {
        if !beyond.contains(text) {
            beyond.push(text.clone());
        }
    }
    paragraphs(
        [labelled_table(rows, layout.width)]
            .into_iter()
            .chain(at_risk)
            .chain([unknowable(&beyond)]),
    )
}

/// The cell of the column `CAN BE LOST`: `yes` if losing the site has no risks, and otherwise `NO` with their number.
pub(crate) fn verdict(risks: usize) -> String {
    match risks {
        0 => "yes".to_owned(),
        _ => format!("NO, {}", count(risks, "risk")),
    }
}

/// Formats the predicted effects of a site's loss or evacuation on ISP lines, shards and the Raft quorum, followed by
/// the risks.
pub(crate) fn effects(forecast: &Forecast, layout: Layout) -> String {
    let (group, heading) = match forecast.scenario.change {
        SiteChange::Loss => (quorum(&forecast.quorum), "Would not recover:"),
        SiteChange::Evacuation if !forecast.quorum.is_kept => {
            let warning = "Group: has no quorum without the site, so keep its members running";
            (warning.to_owned(), "Risks:")
        }
        _ => (String::new(), "Risks:"),
    };
    paragraphs([
        lines(forecast, layout),
        shards(forecast, layout),
        resources(forecast, layout),
        group,
        match forecast.scenario.change {
            SiteChange::Loss => {
                dependencies("Depends on:", forecast, forecast.dependencies.iter(), layout)
            }
            _ => paragraphs([
                dependencies("Writes may wait:", forecast, stalls(forecast), layout),
                dependencies("Not proven, and relied on:", forecast, forecast.unproven(), layout),
            ]),
        },
        risks(heading, failed(forecast), layout),
    ])
}

/// The findings which say that a resource takes no writes for a while, although its active instance stays.
fn stalls(forecast: &Forecast) -> impl Iterator<Item = &Dependency> {
    let is_stall = |it: &&Dependency| it.subject.rsplit_once(": ").is_some_and(|it| it.1 == STALL);
    forecast.dependencies.iter().filter(is_stall)
}

/// The risks that are known to break a site's recovery, without those that merely could not be checked. Relies on the
/// unchecked ones (kind `unknown`) being last in the list.
fn failed(forecast: &Forecast) -> &[Risk] {
    let unproven = forecast.unproven().filter(|_| forecast.scenario.change == SiteChange::Loss);
    &forecast.risks[..forecast.risks.len().saturating_sub(unproven.count())]
}

fn dependencies<'a>(
    heading: &str,
    forecast: &Forecast,
    all: impl Iterator<Item = &'a Dependency>,
    layout: Layout,
) -> String {
    let rows = all.map(|it| {
        let age_ms = it.checked_ms.map(|at_ms| forecast.at_ms.saturating_sub(at_ms));
        let when = age_ms
            .map(|ms| if ms < 1_000 { "now".to_owned() } else { format!("{} ago", span(ms)) });
        [
            ("STATE", it.state.to_string()),
            ("DEPENDENCY", it.kind.to_string()),
            ("OF", it.subject.to_string()),
            ("RESTS ON", or_empty(it.rests_on)),
            ("CHECKED BY", joined(it.checked_by.iter().map(|id| format!("#{id}")))),
            ("WHEN", or_empty(when)),
            ("FINDING", it.message.to_string()),
        ]
    });
    layout.section_of(DEPENDENCIES, heading, rows)
}

fn unknowable(all: &[Message]) -> String {
    match all {
        [] => String::new(),
        _ => format!("Portolan cannot know:\n  {}", all.joined("\n  ")),
    }
}

pub(crate) fn risks(heading: &str, risks: &[Risk], layout: Layout) -> String {
    let rows = risks.iter().map(|it| {
        [
            ("RISK", it.kind.to_string()),
            ("OF", it.subject.to_string()),
            ("WHY", it.message.to_string()),
        ]
    });
    layout.section(heading, rows)
}

fn old_answer_ms(forecast: &Forecast) -> Option<u64> {
    forecast.lines.iter().map(LineMove::old_answer_ms).max()
}

/// Formats the ISP lines whose clients would move to another site. The slowest to move come first, so that a truncated
/// table still shows them.
fn lines(forecast: &Forecast, layout: Layout) -> String {
    let Some(longest_ms) = old_answer_ms(forecast) else {
        return "Lines: none moves".to_owned();
    };
    let mut moves = Vec::from_iter(&forecast.lines);
    moves.sort_by_key(|it| Reverse(it.old_answer_ms()));
    let mut heading = format!("Lines: clients keep the old answer for up to {}", span(longest_ms));
    if moves.iter().any(|it| it.provider_ms.is_none()) {
        heading.push_str(", plus a delay that is not measured yet (?)");
    }
    let types_differ = moves.iter().any(|it| it.types != moves[0].types);
    let sites = |sites: &[String]| match sites {
        [] => "none".to_owned(),
        sites => sites.join("+"),
    };
    let rows = moves.iter().map(|it| {
        let provider = it.provider_ms.map_or_else(|| "?".to_owned(), span);
        let delay = format!("{provider} + {}", span(it.ttl_ms));
        [
            ("ZONE", it.zone.clone()),
            ("LINE", it.line.clone()),
            ("TYPES", or_empty(types_differ.then(|| joined(&it.types)))),
            ("SERVICES", layout.names(&it.services, it.count)),
            ("MOVES", format!("{} -> {}", sites(&it.from), sites(&it.to))),
            match forecast.scenario.change {
                SiteChange::Loss => {
                    ("DETECTION + PROVIDER + TTL", format!("{} + {delay}", span(it.detection_ms)))
                }
                _ => ("PROVIDER + TTL", delay),
            },
        ]
    });
    layout.section(&heading, rows)
}

/// Formats the shards whose master would move, with the largest lag first.
fn shards(forecast: &Forecast, layout: Layout) -> String {
    let mut moves = Vec::from_iter(&forecast.masters);
    moves.sort_by_key(|it| Reverse(it.lag));
    let Some(longest_ms) = moves.iter().map(|it| it.detection_ms).max() else {
        return "Shards: no master moves".to_owned();
    };
    let (heading, lag_header) = match forecast.scenario.change {
        SiteChange::Loss => {
            let failovers = count(moves.len(), "failover");
            (format!("Shards: {failovers} within {}", span(longest_ms)), "LAG (WOULD BE LOST)")
        }
        _ => {
            let handovers = count(moves.len(), "handover");
            (format!("Shards: {handovers} without loss"), "LAG (IS WAITED FOR)")
        }
    };
    let rows = moves.iter().map(|it| {
        let site = or_empty(it.to_site.as_ref().map(|site| format!(" at {site}")));
        [
            ("CLUSTER", it.cluster.clone()),
            ("SHARD", it.shard.to_string()),
            ("MASTER", format!("{} -> {}{site}", it.from, it.to)),
            (lag_header, lag(it)),
        ]
    });
    layout.section(&heading, rows)
}

fn resources(forecast: &Forecast, layout: Layout) -> String {
    let rows = forecast.resources.iter().map(|it| {
        [
            ("RESOURCE", it.resource.clone()),
            ("ACTIVE", format!("{} -> {}", it.from.name, it.to.label())),
            ("WITHIN", or_empty((it.detection_ms > 0).then(|| span(it.detection_ms)))),
            (
                "DATA",
                if it.may_lose_data { "the last writes may be lost" } else { "nothing is lost" }
                    .to_owned(),
            ),
        ]
    });
    layout.section("Resources:", rows)
}

fn lag(master: &MasterMove) -> String {
    match master.lag {
        1 => format!("1 {}", master.lag_unit.trim_end_matches('s')),
        lag => format!("{lag} {}", master.lag_unit),
    }
}

fn quorum(quorum: &QuorumForecast) -> String {
    let verb = if quorum.is_kept { "keeps" } else { "LOSES" };
    let (left, voters) = (quorum.left.len(), count(quorum.voters, "voter"));
    let mut text = format!("Group: {verb} its quorum, with {left} of {voters} left");
    if quorum.is_kept && quorum.election_ms > 0 {
        text += &format!(", and elects a new leader within {}", span(quorum.election_ms));
    }
    for (label, members) in [
        ("at the site", &quorum.lost),
        ("without a site, so taken to be elsewhere", &quorum.unplaced),
    ] {
        if !members.is_empty() {
            text += &format!(
                "\n  {label}: {}",
                joined(members.iter().map(|id| format!("member {id}")))
            );
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn forecast() -> Forecast {
        let forecast = json!({
            "scenario": {"site": "sh", "change": "loss"}, "at_ms": 0,
            "risks": [{"kind": "no-copy", "subject": "shop/carts", "message": "add a replica"}],
            "lines": [{
                "zone": "a.test", "line": "CT", "types": ["A"], "from": ["sh"], "to": ["bj"], "count": 900,
                "services": ["a", "b", "c", "d"], "detection_ms": 6000, "provider_ms": 140, "ttl_ms": 60_000,
            }],
            "masters": [{
                "cluster": "shop/cache", "shard": 0, "from": "a:1", "to": "b:1", "to_site": "bj", "lag": 1,
                "lag_unit": "writes", "detection_ms": 3000,
            }],
            "quorum": {"is_kept": true, "voters": 3, "left": [2, 3], "lost": [1], "unplaced": [], "election_ms": 600},
        });
        serde_json::from_value(forecast).unwrap()
    }

    #[test]
    fn a_loss_says_what_moves_how_long_it_takes_and_what_stays_down() {
        let expected = "\
If sh died now, NOT everything would recover.
No evacuation is on record, and only an evacuation tests the whole recovery.

Lines: clients keep the old answer for up to 66.2s
  ZONE    LINE  SERVICES              MOVES     DETECTION + PROVIDER + TTL
  a.test  CT    a, b, c and 897 more  sh -> bj  6s + 140ms + 60s

Shards: 1 failover within 3s
  CLUSTER     SHARD  MASTER            LAG (WOULD BE LOST)
  shop/cache  0      a:1 -> b:1 at bj  1 write

Group: keeps its quorum, with 2 of 3 voters left, and elects a new leader within 600ms
  at the site: member 1

Would not recover:
  RISK     OF          WHY
  no-copy  shop/carts  add a replica";
        assert_eq!(loss(&forecast(), Layout::default()), expected);
    }

    #[test]
    fn unproven_recovery_is_not_called_safe_and_unknowns_are_listed() {
        let mut forecast = forecast();
        let dependencies = json!([
            {"kind": "spare", "subject": "bj", "state": "unproven", "message": "nothing checks it", "checked_by": []},
            {"kind": "commands", "subject": "shop/cache", "state": "proven", "message": "it obeys", "rests_on": "tried", "checked_by": [2, 3], "checked_ms": 1_000},
        ]);
        forecast.dependencies = serde_json::from_value(dependencies).unwrap();
        forecast.risks = Vec::from_iter(forecast.dependencies[0].risk());
        (forecast.at_ms, forecast.unknowable) = (5_000, vec!["the load".into()]);
        let text = loss(&forecast, Layout::default());
        assert!(text.starts_with("If sh died now, its recovery is NOT PROVEN."), "{text}");
        let end = "\
Depends on:
  STATE     DEPENDENCY  OF          RESTS ON  CHECKED BY  WHEN    FINDING
  unproven  spare       bj                                        nothing checks it
  proven    commands    shop/cache  tried     #2, #3      4s ago  it obeys

Portolan cannot know:
  the load";
        assert!(text.ends_with(end), "{text}");
        assert!(losses(&[forecast], Layout::default()).contains("NOT PROVEN"));
    }

    #[test]
    fn a_large_forecast_keeps_its_worst_rows_and_admits_what_is_not_measured() {
        let mut large = forecast();
        large.masters = vec![large.masters[0].clone(); 1_000];
        large.masters[700].lag = 77;
        large.lines[0].provider_ms = None;
        let text = loss(&large, Layout::default());
        for part in ["77 writes", "and 992 more", "66s, plus a delay", "6s + ? + 60s"] {
            assert!(text.contains(part), "{part}: {text}");
        }
        let all = Layout { shows_all: true, width: None };
        assert_eq!(loss(&large, all).matches("shop/cache").count(), 1_000);
    }
}
