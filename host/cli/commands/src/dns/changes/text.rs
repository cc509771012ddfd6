//! The history of a zone and the preview of a revert, for a terminal.

use portolan_api_types::changes::{
    ChangeAction, ChangeCounts, ChangeDiff, ChangeList, ChangeSummary, DeltaView, RevertOutcome,
    RevertPreview,
};

use crate::table::{labelled_table, or_empty, time, word};

/// Formats a DNS zone's change history as a table with a row for each entry, the newest first.
pub(super) fn entries(list: &ChangeList, width: Option<u16>) -> String {
    let rows = list.entries.iter().map(|entry| {
        let changes = match entry.changes.as_slice() {
            // Show the full change if the history entry changes exactly one record set and nothing else. A change to a
            // service's definition is too long for a table row.
            [only] if entry.counts.total == 1 && only.key.is_some() => change(only),
            all if entry.counts.total == all.len() => {
                let subjects = Vec::from_iter(all.iter().map(subject)).join(", ");
                format!("{}: {subjects}", counts(entry.counts))
            }
            _ => counts(entry.counts),
        };
        [
            ("ID", entry.id.to_string()),
            ("TIME", time(entry.at_ms)),
            ("AUTHOR", entry.author.clone()),
            ("THROUGH", through(entry)),
            ("CHANGES", changes),
            ("NOTE", note(entry).to_owned()),
        ]
    });
    let older = list.next.map(|next| format!("\nolder entries: --before {next}"));
    labelled_table(rows, width) + &or_empty(older)
}

/// Formats one entry of a DNS zone's change history, with its changes from `offset` on.
pub(super) fn entry(diff: &ChangeDiff, offset: usize) -> String {
    let entry = &diff.entry;
    let (id, at, author, how) = (entry.id, time(entry.at_ms), &entry.author, through(entry));
    let mut lines = vec![format!("entry {id} of {}: {how} by {author} at {at}", diff.zone)];
    if entry.revertible {
        lines.extend(page(&diff.changes, offset, entry.counts, "--offset"));
    }
    lines.extend([counts(entry.counts), note(entry).to_owned()]);
    lines.join("\n")
}

pub(super) fn preview(preview: &RevertPreview, offset: usize, is_dry_run: bool) -> String {
    let zone = &preview.zone;
    let what = match &preview.as_of {
        Some(time) => format!("{zone} to {time}"),
        None => format!("entry {} of {zone}", or_empty(preview.entry)),
    };
    if preview.counts.total == 0 {
        return format!("reverting {what} changes nothing");
    }
    let mut lines = vec![format!("reverting {what}:")];
    lines.extend(page(&preview.changes, offset, preview.counts, "--dry-run --offset"));
    lines.push(counts(preview.counts));
    if preview.conflicts > 0 {
        lines.push(format!("{} changed since, which only --force overwrites", preview.conflicts));
    }
    if is_dry_run {
        lines.push(match &preview.obstacle {
            Some(obstacle) => format!("not possible now: {obstacle}"),
            None => format!("for exactly these changes: --expect {}", preview.preview),
        });
    }
    lines.join("\n")
}

pub(super) fn outcome(outcome: &RevertOutcome) -> String {
    let zone = &outcome.zone;
    match outcome.id {
        Some(id) => format!("reverted; `portolan dns zone revert {zone} {id}` undoes that"),
        None => "nothing was left to revert".to_owned(),
    }
}

/// Formats the counts of changes, such as `2 added, 1 deleted`.
pub(super) fn counts(counts: ChangeCounts) -> String {
    let all = [
        (counts.created, "added"),
        (counts.updated, "changed"),
        (counts.deleted, "deleted"),
        (counts.adopted, "adopted"),
        (counts.released, "left at the provider"),
    ];
    let some = all.iter().filter(|(number, _)| *number > 0);
    Vec::from_iter(some.map(|(number, what)| format!("{number} {what}"))).join(", ")
}

fn page(changes: &[DeltaView], offset: usize, all: ChangeCounts, option: &str) -> Vec<String> {
    let next = offset.saturating_add(changes.len());
    let more = (next < all.total).then(|| format!("… {} more: {option} {next}", all.total - next));
    changes.iter().map(change).chain(more).collect()
}

fn subject(delta: &DeltaView) -> String {
    match (&delta.key, &delta.unicode_name) {
        (Some(key), Some(name)) => key.to_string().replacen(key.name.as_str(), name, 1),
        (Some(key), None) => key.to_string(),
        (None, _) => format!("service {}", or_empty(delta.service.as_ref())),
    }
}

fn change(delta: &DeltaView) -> String {
    let what = subject(delta);
    let [before, after] = [&delta.before_text, &delta.after_text].map(|it| or_empty(it.as_ref()));
    let line = match delta.action {
        ChangeAction::Create => format!("+ {what}: {after}"),
        ChangeAction::Adopt => format!("+ {what}: {after} (takes over what the provider has)"),
        ChangeAction::Update => format!("~ {what}: {before} -> {after}"),
        ChangeAction::Delete => format!("- {what}: {before}"),
        ChangeAction::Release => format!("- {what}: {before} (stays at the provider, unmanaged)"),
    };
    line + if delta.conflict { " [changed since]" } else { "" }
}

fn through(entry: &ChangeSummary) -> String {
    match (entry.reverts, entry.reverts_to_ms) {
        (Some(id), _) => format!("revert of {id}"),
        (_, Some(at_ms)) => format!("revert to {}", time(at_ms)),
        _ => word(&entry.kind),
    }
}

fn note(entry: &ChangeSummary) -> &'static str {
    match (entry.revertible, entry.complete) {
        (false, _) => "cannot be reverted: its changes are not kept",
        (true, false) => "interrupted, or still running",
        (true, true) => "",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_preview_marks_conflicts_and_says_what_it_leaves_out() {
        let key = json!({"name": "www.a.example", "type": "A", "line": "CT", "set_id": ""});
        let shown = from_value(json!({
            "zone": "a.example", "entry": 7, "preview": "ab12", "conflicts": 1,
            "counts": {"created": 3, "updated": 1, "deleted": 0, "adopted": 0, "released": 1, "total": 5},
            "changes": [
                {"action": "update", "key": key, "before_text": "60s 192.0.2.2", "after_text": "60s 192.0.2.1",
                 "conflict": true},
                {"action": "release", "service": "shop", "before_text": "ttl=60"},
            ],
        }));
        let expected = "\
reverting entry 7 of a.example:
~ www.a.example A line CT: 60s 192.0.2.2 -> 60s 192.0.2.1 [changed since]
- service shop: ttl=60 (stays at the provider, unmanaged)
… 3 more: --dry-run --offset 2
3 added, 1 changed, 1 left at the provider
1 changed since, which only --force overwrites
for exactly these changes: --expect ab12";
        assert_eq!(preview(&shown.unwrap(), 0, true), expected);
    }
}
