//! `portolan incident`.

use clap::Subcommand;
use portolan_api_types::timeline::{self, Incident, IncidentPage, IncidentQuery, span};

use crate::table::{table, time, word};
use crate::{ClientError, Run, Session};

/// The subcommands of `portolan incident`.
#[derive(Debug, Subcommand)]
pub enum IncidentCommand {
    /// Show the last incidents with their causes, the newest first
    List {
        /// Only incidents that have not ended
        #[arg(long)]
        open: bool,
        /// Only incidents with a number below this one
        #[arg(long, value_name = "NUMBER")]
        before: Option<u64>,
        /// How many incidents to show, up to 1,000 [default: 100]
        #[arg(long, value_name = "N")]
        limit: Option<usize>,
    },
    /// Show when an incident began, what it affected, what was done, and when it ended
    Show {
        /// The incident's number
        number: u64,
        /// Print Markdown, for a post-mortem
        #[arg(long)]
        markdown: bool,
    },
}

impl Run for IncidentCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List { open, before, limit } => {
                let query =
                    IncidentQuery { open: open.then_some(true), before, limit, service: None };
                session
                    .query(timeline::incidents(&query), |page| list(&page, session.width()))
                    .await
            }
            Self::Show { number, markdown } => {
                let text = |incident: Incident| match markdown {
                    true => as_markdown(&incident),
                    false => as_text(&incident),
                };
                session.query(timeline::incident(number), text).await
            }
        }
    }
}

fn list(page: &IncidentPage, width: Option<u16>) -> String {
    let rows = page.incidents.iter().map(|it| {
        let lasted = it.ended_ms.map_or("open".to_owned(), |at_ms| after(it, at_ms));
        let [services, shards] = [it.services, it.shards].map(|it| it.to_string());
        [it.number.to_string(), time(it.began_ms), lasted, services, shards, it.title().to_string()]
    });
    let table =
        table(["NUMBER", "BEGAN", "LASTED", "SERVICES", "SHARDS", "WHAT HAPPENED"], rows, width);
    match page.earlier {
        Some(number) => format!("{table}\n\nThere are earlier ones: add --before {number}"),
        None => table,
    }
}

fn after(incident: &Incident, at_ms: u64) -> String {
    span(at_ms.saturating_sub(incident.began_ms)).to_string()
}

/// A table row for each milestone that the incident has reached, such as "Detected": its name, its time, and how long
/// after the incident's start it came.
fn moments(incident: &Incident) -> impl Iterator<Item = [String; 3]> {
    let moments = [
        ("Began", Some(incident.began_ms)),
        ("Detected", Some(incident.detected_ms)),
        ("New answers", incident.answered_ms),
        ("Old answers expired", incident.expired_ms),
        ("Writable again", incident.writable_ms),
        ("Ended", incident.ended_ms),
    ];
    moments
        .into_iter()
        .filter_map(|(name, at_ms)| Some([name.to_owned(), time(at_ms?), after(incident, at_ms?)]))
}

fn left_out(incident: &Incident) -> Option<String> {
    let count = incident.steps_left_out;
    (count > 0).then(|| format!("\nFurther steps, which the timeline has: {count}."))
}

fn as_text(incident: &Incident) -> String {
    let mut lines = vec![format!("Incident {}: {}\n", incident.number, incident.title())];
    lines.extend(incident.account().iter().map(ToString::to_string));
    lines.push(String::new());
    lines.extend(moments(incident).map(|[name, at, after]| format!("{name:<20} {at}  {after}")));
    lines.push(String::new());
    lines.extend(
        incident
            .steps
            .iter()
            .map(|it| format!("{} {:<8} {}", time(it.at_ms), word(&it.kind), it.text)),
    );
    lines.extend(left_out(incident));
    lines.join("\n")
}

fn as_markdown(incident: &Incident) -> String {
    let mut lines =
        vec![format!("# Incident {}: {}\n", incident.number, escaped(incident.title()))];
    lines.extend(incident.account().iter().map(|it| format!("- {}", escaped(it))));
    lines.push("\n## Times\n\n| Moment | Time | After |\n|---|---|---|".to_owned());
    lines.extend(moments(incident).map(|cells| format!("| {} |", cells.join(" | "))));
    lines.push("\n## Steps\n\n| Time | Kind | What happened |\n|---|---|---|".to_owned());
    let steps = incident.steps.iter();
    lines.extend(
        steps.map(|it| {
            format!("| {} | {} | {} |", time(it.at_ms), word(&it.kind), escaped(&it.text))
        }),
    );
    lines.extend(left_out(incident));
    lines.join("\n")
}

/// Escapes text for Markdown. It may quote a server's answer, which must not turn into a link, an image, a mention or a
/// table cell.
fn escaped(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        if "\\`*_[]<>|#&~$@".contains(character) {
            escaped.push('\\');
        }
        escaped.push(if character.is_control() { ' ' } else { character });
    }
    escaped.replace("://", "\\://").replace("www.", "www\\.")
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_post_mortem_has_the_times_and_escapes_untrusted_text() {
        let said = "it said | <img src=x>\n[a](http://b)";
        let incident = json!({
            "number": 7, "kind": "site-down", "subject": "sh", "cause": "the site sh is down", "began_ms": 1_000,
            "detected_ms": 4_200, "ended_ms": 71_000, "services": 0, "shards": 0, "steps_left_out": 0, "still_wrong": [],
            "steps": [{"at_ms": 4_200, "kind": "failure", "text": said}],
        });
        let expected = r"# Incident 7: the site sh is down

- It was over after 1 min 10 s.
- Nothing was moved.

## Times

| Moment | Time | After |
|---|---|---|
| Began | 1970-01-01T00:00:01.000Z | 0.0 s |
| Detected | 1970-01-01T00:00:04.200Z | 3.2 s |
| Ended | 1970-01-01T00:01:11.000Z | 1 min 10 s |

## Steps

| Time | Kind | What happened |
|---|---|---|
| 1970-01-01T00:00:04.200Z | failure | it said \| \<img src=x\> \[a\](http\://b) |";
        assert_eq!(as_markdown(&from_value(incident).unwrap()), expected);
    }
}
