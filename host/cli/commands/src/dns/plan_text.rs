//! Formats the pending changes of DNS zones as a diff, with the reason for each change.

use console::{Alignment, Style, measure_text_width, pad_str};
use portolan_api_types::dns::{ActionView, PlanView, RefusalView, is_settled};
use portolan_dns::ActionKind;

use crate::table::count;
use crate::terminal::Inert;

/// Formats the pending DNS changes of all zones, one zone below the other.
pub(crate) fn plans_text(plans: &[PlanView], colours: bool) -> Inert {
    Inert::join(plans.iter().map(|plan| plan_text(plan, colours)), "\n\n")
}

/// Formats a zone's pending DNS changes: a title line, then a line for each change, refusal and warning.
fn plan_text(plan: &PlanView, colours: bool) -> Inert {
    let pending = plan.actions.iter().filter(|it| !is_settled(it));
    let (waiting, changes): (Vec<_>, Vec<_>) =
        pending.partition(|it| it.action == ActionKind::None);
    let rows = changes.into_iter().chain(waiting).map(change);
    let refused = plan.refused.iter().map(|it| refusal(Sign::Refused, it));
    let warned = plan.warnings.iter().map(|it| refusal(Sign::Warned, it));
    let rows: Vec<Row> = rows.chain(refused).chain(warned).collect();
    let mut lines = vec![Inert::from(title(plan))];
    let key_width = widest(&rows, |row| &row.key);
    let what_width = widest(&rows, |row| &row.what);
    let line = |row: &Row| row.line(key_width, what_width, colours);
    lines.extend(rows.iter().map(line));
    Inert::join(lines, "\n")
}

/// The title above a zone's pending DNS changes, such as `example.com at ali: 1 to create, 2 to update`.
fn title(plan: &PlanView) -> String {
    let PlanView { zone, provider, .. } = plan;
    let zone = match provider {
        Some(provider) => format!("{zone} at {provider}"),
        None => zone.to_string(),
    };
    if let Some(error) = &plan.error {
        return format!("{zone}: no plan: {error}");
    }
    let mut parts = Vec::new();
    for kind in [ActionKind::Create, ActionKind::Update, ActionKind::Delete] {
        match plan.actions.iter().filter(|it| it.action == kind).count() {
            0 => {}
            number => parts.push(format!("{number} to {}", kind.as_str())),
        }
    }
    if parts.is_empty() {
        parts.push("nothing to change".to_owned());
    }
    match plan.actions.iter().filter(|it| it.error.is_some()).count() {
        0 => {}
        failed => parts.push(format!("{failed} failed")),
    }
    if !plan.refused.is_empty() {
        parts.push(format!("{} refused", plan.refused.len()));
    }
    if !plan.warnings.is_empty() {
        parts.push(count(plan.warnings.len(), "warning"));
    }
    if plan.unmanaged > 0 {
        parts.push(format!("{} unmanaged, left alone", plan.unmanaged));
    }
    format!("{zone}: {}", parts.join(", "))
}

/// The symbol at the start of a row, which shows the kind of change.
#[derive(Debug, Clone, Copy)]
enum Sign {
    Created,
    Updated,
    Deleted,
    Stays,
    Refused,
    Warned,
}

impl Sign {
    fn text_and_style(self) -> (&'static str, Style) {
        match self {
            Self::Created => ("+", Style::new().green()),
            Self::Updated => ("~", Style::new().yellow()),
            Self::Deleted => ("-", Style::new().red()),
            Self::Stays => ("=", Style::new().dim()),
            Self::Refused => ("!", Style::new().red().bold()),
            Self::Warned => ("?", Style::new().yellow()),
        }
    }
}

/// One row in the printed list of a zone's pending DNS changes: a change, a refusal or a warning.
struct Row {
    sign: Sign,
    key: String,
    what: String,
    why: String,
}

impl Row {
    fn line(&self, key_width: usize, what_width: usize, colours: bool) -> Inert {
        let (sign, style) = self.sign.text_and_style();
        let key = pad_str(&self.key, key_width, Alignment::Left, None);
        let what = pad_str(&self.what, what_width, Alignment::Left, None);
        let text = format!("  {sign} {key}  {what}  {}", self.why);
        Inert::styled(&style.force_styling(colours), text.trim_end())
    }
}

fn change(action: &ActionView) -> Row {
    let changes = action.action != ActionKind::None;
    let before = action.before.as_ref().map(|it| action.attributes_before.after(it));
    let after = action.after.as_ref().map(|it| action.attributes_after.after(it));
    let (sign, what) = match (changes, before, after) {
        (true, None, Some(after)) => (Sign::Created, after),
        (true, Some(before), Some(after)) => (Sign::Updated, format!("{before} -> {after}")),
        (true, Some(before), None) => (Sign::Deleted, before),
        (true, None, None) => (Sign::Updated, action.action.as_str().to_owned()),
        (false, ..) => (Sign::Stays, "stays".to_owned()),
    };
    Row {
        sign,
        key: action.key.to_string(),
        what,
        why: match &action.error {
            Some(error) => format!("{}; FAILED: {}", action.reason, error.message),
            None => action.reason.to_string(),
        },
    }
}

fn refusal(sign: Sign, refusal: &RefusalView) -> Row {
    let what = match sign {
        Sign::Refused => "refused",
        _ => "warning",
    };
    Row {
        sign,
        key: refusal.key.to_string(),
        what: what.to_owned(),
        why: refusal.reason.to_string(),
    }
}

fn widest(rows: &[Row], cell: impl Fn(&Row) -> &String) -> usize {
    let widths = rows.iter().map(|row| measure_text_width(cell(row)));
    widths.max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn plan() -> PlanView {
        let key =
            |name: &str, line: &str| json!({"name": name, "type": "A", "line": line, "set_id": ""});
        let data =
            |address: &str| json!({"ttl": 60, "values": [{"content": address, "enabled": true}]});
        let action = |kind: &str, key: Value, before: Value, after: Value, reason: &str| {
            json!({"action": kind, "key": key, "before": before, "after": after,
                   "reason": reason})
        };
        let none = Value::Null;
        from_value(json!({
            "zone": "a.example", "provider": "ali", "unmanaged": 2,
            "actions": [
                action("create", key("www.a.example", "CT"), none.clone(), data("192.0.2.1"),
                       "sh serves it"),
                action("update", key("www.a.example", "default"), data("192.0.2.1"),
                       data("192.0.2.2"), "sh is down"),
                action("delete", key("old.a.example", "default"), data("192.0.2.9"), none.clone(),
                       "not wanted any more"),
                action("none", key("mx.a.example", "default"), none.clone(), none.clone(),
                       "as wanted"),
                action("none", key("late.a.example", "default"), none.clone(), none,
                       "waiting: the last change may not show yet"),
            ],
            "refused": [{"key": key("by-hand.a.example", "default"), "reason": "it is not ours"}],
            "warnings": [{"key": key("www.a.example", "CU"), "reason": "the TTL is raised to 600"}]
        }))
        .unwrap()
    }

    #[test]
    fn a_plan_reads_like_a_diff() {
        let expected = "\
a.example at ali: 1 to create, 1 to update, 1 to delete, 1 refused, 1 warning, 2 unmanaged, left alone
  + www.a.example A line CT  60s 192.0.2.1                   sh serves it
  ~ www.a.example A          60s 192.0.2.1 -> 60s 192.0.2.2  sh is down
  - old.a.example A          60s 192.0.2.9                   not wanted any more
  = late.a.example A         stays                           waiting: the last change may not show yet
  ! by-hand.a.example A      refused                         it is not ours
  ? www.a.example A line CU  warning                         the TTL is raised to 600";
        assert_eq!(plans_text(&[plan()], false).to_string(), expected);
    }

    #[test]
    fn colouring_a_plan_does_not_change_its_text() {
        let coloured = plans_text(&[plan()], true).to_string();
        let green = coloured.lines().nth(1).unwrap();
        assert!(green.starts_with("\u{1b}[32m  + www"), "{green:?}");
        let plain = console::strip_ansi_codes(&coloured).into_owned();
        assert_eq!(plain, plans_text(&[plan()], false).to_string());
    }

    #[test]
    fn a_zone_without_a_plan_or_without_changes_says_so() {
        let empty = |provider: Option<&str>, error: Option<&str>| -> PlanView {
            let plan = json!({"zone": "b.example", "provider": provider, "error": error,
                              "actions": [], "refused": [], "warnings": [], "unmanaged": 0});
            from_value(plan).unwrap()
        };
        let failed = empty(None, Some("no answer"));
        assert_eq!(plan_text(&failed, false).to_string(), "b.example: no plan: no answer");
        let done = empty(Some("ali"), None);
        assert_eq!(plan_text(&done, false).to_string(), "b.example at ali: nothing to change");
    }
}
