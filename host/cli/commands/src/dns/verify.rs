//! `portolan dns verify`.

use std::net::IpAddr;

use clap::Args;
use portolan_api_types::dns::{self, ServiceFilter, Verification};
use portolan_dns::BindingName;
use portolan_types::Message;
use portolan_verify::{Answer, LineReport, NameReport, Verdict};

use super::joined;
use crate::table::{count, labelled_table, or_empty};
use crate::{ClientError, Run, Session};

/// Which services to verify.
#[derive(Debug, Args)]
pub struct Verify {
    /// A service, its domain name, or a zone [default: all services]
    name: Option<String>,
    /// Only at this provider [default: at all providers]
    #[arg(long, value_name = "NAME", value_parser = BindingName::parse)]
    provider: Option<BindingName>,
}

impl Run for Verify {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let (zone, name) = (None, self.name);
        let provider = self.provider.map(|it| it.to_string());
        let verify = dns::verify(&ServiceFilter { zone, name, provider });
        let reply = session.api.call(verify).await?;
        session.print(&reply, |all| text(&all.zones, session.width()))?;
        let zones = reply.read()?.zones;
        let names = zones.iter().flat_map(|zone| &zone.names);
        let wrong = names.filter(|name| name.verdict == Verdict::Wrong).count();
        let unread = zones.iter().filter(|zone| zone.error.is_some()).count();
        let failure = match (wrong, unread) {
            (0, 0) => return Ok(()),
            (0, unread) => format!("{} could not be read", count(unread, "zone")),
            (wrong, _) => format!("wrong answers for {}", count(wrong, "name")),
        };
        Err(ClientError::Failed(failure))
    }
}

/// Formats the comparison of the name servers' answers with the desired records: a table with a row for each ISP line,
/// followed by errors and the reasons for the verdicts.
pub(super) fn text(zones: &[Verification], width: Option<u16>) -> String {
    // Providers are named only if a zone has several.
    let is_mirrored = zones.windows(2).any(|pair| pair[0].zone == pair[1].zone);
    let provider = |zone: &Verification| zone.provider.clone().filter(|_| is_mirrored);
    let names = zones.iter().flat_map(|zone| zone.names.iter().map(move |name| (zone, name)));
    let rows = names.flat_map(|(zone, name)| {
        let provider = provider(zone);
        name.lines.iter().map(move |line| row(name, provider.as_ref(), line))
    });
    let mut parts = vec![labelled_table(rows, width)];
    for report in zones {
        let at = provider(report).map_or_else(String::new, |it| format!(" at {it}"));
        let zone = format!("{}{at}", report.zone);
        parts.extend(report.error.iter().map(|error| format!("{zone}: {error}")));
        if !report.enabled {
            parts.push(format!("{zone}: verification is switched off in its provider"));
        }
        let names = report.names.iter();
        let reasons = names.filter_map(|it| Some((&it.name, it.reason.as_ref()?)));
        parts.extend(reasons.map(|(name, reason)| format!("{name}{at}: {reason}")));
    }
    parts.retain(|part| !part.is_empty());
    match parts.is_empty() {
        true => "no service has records yet".to_owned(),
        false => parts.join("\n"),
    }
}

fn row(
    name: &NameReport,
    provider: Option<&BindingName>,
    line: &LineReport,
) -> [(&'static str, String); 8] {
    let verdict = match line.verdict {
        Verdict::Right => "right",
        Verdict::NotVerified => "not verified",
        Verdict::Wrong => "wrong",
    };
    let at_provider = line.at_provider.as_deref().map_or("?".to_owned(), list);
    let cname = |target: &Option<String>| target.as_ref().map(|it| format!("a CNAME to {it}"));
    let at_provider = cname(&line.cname_at_provider).unwrap_or(at_provider);
    let desired = cname(&line.desired_cname).unwrap_or_else(|| list(&line.desired));
    [
        ("NAME", name.name.to_string()),
        ("PROVIDER", or_empty(provider)),
        ("TYPE", line.family.record_type().to_owned()),
        ("LINE", line.line.to_string()),
        ("DESIRED", desired),
        ("AT THE PROVIDER", at_provider),
        ("ANSWERED", answered(&line.answered)),
        ("VERDICT", verdict.to_owned()),
    ]
}

/// Formats what the name servers answered. The servers are named only if they disagree.
fn answered(answers: &[Answer]) -> String {
    let text =
        |it: &Answer| it.error.as_ref().map_or_else(|| list(&it.addresses), Message::to_string);
    match answers {
        [] => "not asked".to_owned(),
        [first, others @ ..] if others.iter().all(|it| text(it) == text(first)) => text(first),
        answers => {
            let named = |it: &Answer| format!("{}: {}", it.server, text(it));
            Vec::from_iter(answers.iter().map(named)).join("; ")
        }
    }
}

fn list(addresses: &[IpAddr]) -> String {
    match addresses {
        [] => "none".to_owned(),
        addresses => joined(addresses),
    }
}
