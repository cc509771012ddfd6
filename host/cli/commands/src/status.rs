//! `portolan status`: everything that an operator needs first, on one screen. The server decides which problems are
//! reported.

mod clusters;
mod group;
mod section;
mod steering;
mod workers;

use clap::Args;
use portolan_api_types::client::{CallError, Reply};
use portolan_troubles::Status as StatusReport;
use portolan_types::{Joined as _, Message, Trouble};

use crate::table::time;
use crate::terminal::for_display;
use crate::{ClientError, Run, Session};

/// The help text that lists the exit codes of `portolan status`, which scripts rely on, and says what counts as a
/// problem.
pub(crate) const TROUBLE_CODES: &str = "\
Exit codes: 0 no troubles; 1 troubles, or the command failed; 2 the command line is wrong; 5 the server \
cannot be reached.

A trouble is something that needs an operator's attention: a group without a leader, or with members that are \
not ready, not heard or too far apart for their Raft profile; workers of the leader that keep failing; backups \
that fail; plugins that do not run or differ between members; sites and services that are down; zones that \
fail or have refused changes; clusters with nodes that are down, need a resync or have a newer topology, or with migrations that \
were given up; plans of sites that have failed or wait for an approval, and failed runs of windows. What an \
operator asked for (a drained, forced or evacuated site), sites that cannot be lost safely, work in progress (a zone with pending \
changes) and versions of plugins that wait to be accepted are shown, but do not count. `--json` has the kind \
of each trouble, as the metric portolan_trouble has.";

/// The flags of `portolan status`.
#[derive(Debug, Args)]
pub struct Status {}

impl Run for Status {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let status = portolan_api_types::group::status();
        let reply = session.api.call(status).await?;
        let (report, is_whole) = read(&reply.map(for_display))?;
        if !is_whole && !session.json() {
            session.note("the server is of a later release: only --json shows sites, zones, clusters and events");
        }
        session.confirm(&reply, &status_text(&report, session.width()))?;
        match report.troubles.iter().filter(|it| !it.kind.is_notice()).count() {
            _ if report.ok => Ok(()),
            0 | 1 => Err(ClientError::Failed("1 thing is in trouble".to_owned())),
            more => Err(ClientError::Failed(format!("{more} things are in trouble"))),
        }
    }
}

/// Parses the server's status, and says whether all of it could be read. If it has a state or event from a later
/// release, the details are dropped so that the reported problems can still be shown during an upgrade.
fn read(reply: &Reply<StatusReport>) -> Result<(StatusReport, bool), CallError> {
    match reply.read() {
        Err(error) if error.is_of_later_release() => {
            let mut json = reply.json().clone();
            for part in ["sites", "zones", "clusters", "events"] {
                json[part].take();
            }
            Ok((Reply::from(json).read()?, false))
        }
        report => Ok((report?, true)),
    }
}

/// Formats the status screen: the reported problems first, then a section for each subsystem.
fn status_text(report: &StatusReport, width: Option<u16>) -> String {
    let parts = [
        troubles_text(&report.troubles),
        warnings_text(&report.warnings),
        group::text(&report.group, width),
        workers::text(&report.workers, width),
        steering::sites(report.sites.as_deref().unwrap_or_default(), width),
        steering::zones(report.zones.as_deref().unwrap_or_default(), width),
        clusters::text(report.clusters.iter().flatten(), width),
        steering::events(report.events.as_deref().unwrap_or_default()),
    ];
    let parts: Vec<String> = parts.into_iter().filter(|text| !text.is_empty()).collect();
    parts.join("\n\n")
}

fn warnings_text(warnings: &[Message]) -> String {
    match warnings {
        [] => String::new(),
        warnings => format!("Warnings:\n  {}", warnings.joined("\n  ")),
    }
}

fn troubles_text(all: &[Trouble]) -> String {
    let lines = |are_notices: bool| {
        let troubles = all.iter().filter(|it| it.kind.is_notice() == are_notices);
        String::from_iter(troubles.map(|trouble| match trouble.since_ms {
            Some(since) => format!("\n  {} (since {})", trouble.message, time(since)),
            None => format!("\n  {}", trouble.message),
        }))
    };
    match (&*lines(false), &*lines(true)) {
        ("", "") => "Nothing is in trouble.".to_owned(),
        ("", notices) => format!("Nothing is in trouble. Notices:{notices}"),
        (troubles, "") => format!("In trouble:{troubles}"),
        (troubles, notices) => format!("In trouble:{troubles}\nNotices:{notices}"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn an_unknown_enum_value_does_not_hide_the_troubles() {
        let status = json!({
            "ok": false, "troubles": [{"kind": "new-kind", "subject": "sh", "message": "it is down"}],
            "group": {"asked": 1, "leader": 1, "term": 4, "features": 3, "members": []}, "workers": [],
            "events": [{"number": 1, "at_ms": 0, "kind": "new-kind", "text": ""}], "zones": [{"state": "new-state"}],
        });
        let (report, is_whole) = read(&status.into()).unwrap();
        assert_eq!((&*report.troubles[0].message, is_whole), ("it is down", false));
    }

    #[test]
    fn troubles_come_first_and_the_sections_follow() {
        let group = json!({"asked": 1, "leader": 1, "term": 4, "features": 2, "members": []});
        let calm: StatusReport =
            from_value(json!({"ok": true, "troubles": [], "group": group, "workers": []})).unwrap();
        let headline = "Group: member 1 answers, member 1 leads, 0 voters, term 4";
        let expected = format!("Nothing is in trouble.\n\n{headline}");
        assert_eq!(status_text(&calm, None), expected);
        let report = json!({
            "troubles": [{"kind": "site-down", "subject": "sh", "message": "site sh is down", "since_ms": 0},
                         {"kind": "unknown", "subject": "clusters", "message": "clusters are not known"}],
            "ok": false, "group": group, "workers": [], "clusters": null,
            "sites": [{"code": "sh", "state": "down", "reason": "", "known_addresses": []}]
        });
        let expected = format!(
            "In trouble:\n  site sh is down (since 1970-01-01T00:00:00.000Z)\n  clusters are not known\n\n\
             {headline}\n\nSites: 1 down\nSITE  STATE\nsh    down"
        );
        assert_eq!(status_text(&from_value(report).unwrap(), None), expected);

        let held = json!({"kind": "plugin-held", "subject": "alidns", "message": "a plugin waits"});
        let notice = json!({"ok": true, "troubles": [held], "group": group, "workers": []});
        let text = status_text(&from_value(notice).unwrap(), None);
        let expected = format!("Nothing is in trouble. Notices:\n  a plugin waits\n\n{headline}");
        assert_eq!(text, expected);

        let both: Vec<Trouble> =
            from_value(json!([held, {"kind": "disk", "subject": "", "message": "full"}])).unwrap();
        assert_eq!(troubles_text(&both), "In trouble:\n  full\nNotices:\n  a plugin waits");
    }
}
