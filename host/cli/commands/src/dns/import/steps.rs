//! Computes what an import creates, changes and leaves unchanged, without I/O.

use console::{Color, Style};
use portolan_api_types::Precondition;
use portolan_cocoa::{ImportedResource, ResourceKind};
use serde_json::{Value, json};

use crate::resource::{Fields, apply};
use crate::table::json_text;
use crate::terminal::Inert;

/// A provider account, site or service, and how the import from CocoaSyncer changes it.
pub(super) struct ImportStep {
    pub(super) resource: ImportedResource,
    /// The new JSON definition of the provider account, site or service, with the secrets that it is created with.
    pub(super) document: Value,
    /// The fields that change, each with its old and its new value. No secret is among them.
    changes: Vec<(String, Value, Value)>,
    is_new: bool,
    /// The HTTP precondition that the provider account, site or service has not changed since the import read it.
    pub(super) precondition: Option<Precondition>,
}

impl ImportStep {
    /// Computes how the import changes a provider account, site or service. `existing` is its current JSON definition,
    /// or none if it is new.
    pub(super) fn new(
        resource: ImportedResource,
        existing: Option<Fields>,
        precondition: Option<Precondition>,
    ) -> Self {
        let is_new = existing.is_none();
        let before = existing.unwrap_or_default();
        let mut fields = resource.fields.clone();
        match resource.kind {
            // Keep the account's existing zones: it may serve zones outside this import.
            ResourceKind::Provider => keep_zones(&before, &mut fields),
            // Keep the site's existing priorities for its ISP lines. The imported configuration comes from CocoaSyncer,
            // an earlier DNS failover tool, and has no priorities.
            ResourceKind::Site => keep_priorities(&before, &mut fields),
            ResourceKind::Service => {}
        }
        if is_new {
            fields.extend(resource.initial.clone());
        }
        let mut after = before.clone();
        apply(&mut after, fields.clone());
        let changes = changed(&before, &after, &fields);
        if is_new && !resource.secrets.is_empty() {
            after.insert("credentials".to_owned(), resource.secrets.clone().into());
        }
        Self { resource, document: after.into(), changes, is_new, precondition }
    }

    pub(super) fn changes(&self) -> bool {
        self.is_new || !self.changes.is_empty()
    }

    pub(super) fn as_json(&self) -> Value {
        let changes = self.changes.iter();
        let changes: Fields = changes
            .map(|(field, before, after)| {
                (field.clone(), json!({"before": before, "after": after}))
            })
            .collect();
        json!({"kind": self.resource.kind.word(), "name": self.resource.name, "action": self.word(),
               "changes": changes})
    }

    /// A note for the operator if the imported site still needs an address.
    pub(super) fn note(&self) -> Option<String> {
        let addresses = self.document["addresses"].as_object();
        let has_address = addresses.is_some_and(|families| !families.is_empty());
        let note = self.resource.without_address.clone()?;
        (!has_address).then_some(note)
    }

    fn word(&self) -> &'static str {
        match (self.is_new, self.changes.is_empty()) {
            (true, _) => "create",
            (false, false) => "update",
            (false, true) => "none",
        }
    }
}

fn keep_zones(before: &Fields, fields: &mut Fields) {
    let (Some(Value::Array(existing)), Some(Value::Array(zones))) =
        (before.get("zones"), fields.get_mut("zones"))
    else {
        return;
    };
    zones.retain(|zone| !existing.contains(zone));
    *zones = [existing.as_slice(), zones.as_slice()].concat();
}

fn keep_priorities(before: &Fields, fields: &mut Fields) {
    let (Some(Value::Array(existing)), Some(Value::Array(lines))) =
        (before.get("lines"), fields.get_mut("lines"))
    else {
        return;
    };
    let mut codes: Vec<&str> = lines.iter().map(line_code).collect();
    let mut existing_codes: Vec<&str> = existing.iter().map(line_code).collect();
    codes.sort_unstable();
    existing_codes.sort_unstable();
    if codes == existing_codes {
        lines.clone_from(existing);
        return;
    }
    for line in lines {
        if let Some(own) = existing.iter().find(|it| line_code(it) == line_code(line)) {
            *line = own.clone();
        }
    }
}

/// The code of an ISP line that is written as `"CT"` or as `{"line": "CT", "priority": 10}`.
fn line_code(line: &Value) -> &str {
    line.as_str().or(line["line"].as_str()).unwrap_or_default()
}

fn changed(before: &Fields, after: &Fields, given: &Fields) -> Vec<(String, Value, Value)> {
    let changes = given.keys().filter_map(|field| {
        let before = before.get(field).cloned().unwrap_or_default();
        let after = after.get(field).cloned().unwrap_or_default();
        (before != after).then(|| (field.clone(), before, after))
    });
    changes.collect()
}

/// Formats the changes of an import like a diff: a line for each provider account, site or service, followed by the
/// notes.
pub(super) fn steps_text(steps: &[ImportStep], notes: &[String], colours: bool) -> Inert {
    let mut lines: Vec<Inert> = steps.iter().map(|step| line(step, colours)).collect();
    lines.extend(notes.iter().map(|note| {
        let style = Style::new().fg(Color::Yellow).force_styling(colours);
        Inert::styled(&style, &format!("? {note}"))
    }));
    Inert::join(lines, "\n")
}

fn line(step: &ImportStep, colours: bool) -> Inert {
    let name = format!("{} {}", step.resource.kind.word(), step.resource.name);
    let (sign, style) = match step.word() {
        "create" => ("+", Style::new().fg(Color::Green)),
        "update" => ("~", Style::new().fg(Color::Yellow)),
        _ => ("=", Style::new().dim()),
    };
    let changes = step.changes.iter().map(|(field, before, after)| {
        match (step.is_new, json_text(before), json_text(after)) {
            (true, _, after) => format!("{field} {after}"),
            (false, before, after) => format!("{field} {before} -> {after}"),
        }
    });
    let mut changes: Vec<String> = changes.collect();
    if step.is_new && !step.resource.secrets.is_empty() {
        let names: Vec<&str> = step.resource.secrets.keys().map(String::as_str).collect();
        changes.push(format!("credentials {}", names.join(", ")));
    }
    if changes.is_empty() {
        changes.push("stays as it is".to_owned());
    }
    let style = style.force_styling(colours);
    let text = format!("{sign} {name}: {}", changes.join("; "));
    Inert::styled(&style, &text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(value: Value) -> Fields {
        match value {
            Value::Object(fields) => fields,
            other => panic!("{other}"),
        }
    }

    fn account() -> ImportedResource {
        ImportedResource {
            kind: ResourceKind::Provider,
            name: "ali".into(),
            fields: object(json!({"zones": ["a.example"]})),
            secrets: object(json!({"key": "hunter2"})),
            initial: object(json!({"plugin": "alidns"})),
            without_address: None,
        }
    }

    #[test]
    fn a_new_account_is_created_with_secrets_that_are_not_shown() {
        let step = ImportStep::new(account(), None, None);
        assert!(step.is_new && step.changes());
        let expected = json!({"plugin": "alidns", "zones": ["a.example"],
                              "credentials": {"key": "hunter2"}});
        assert_eq!(step.document, expected);
        let shown = steps_text(std::slice::from_ref(&step), &[], false).to_string()
            + &step.as_json().to_string();
        assert!(shown.contains("+ provider ali: "), "{shown}");
        assert!(shown.contains("credentials key"), "{shown}");
        assert!(!shown.contains("hunter2"), "{shown}");
    }

    #[test]
    fn an_existing_account_keeps_its_zones_secrets_and_settings() {
        let existing = object(json!({
            "name": "ali", "plugin": "alidns", "zones": ["b.example"],
            "settings": {"endpoint": "x"}, "credentials": {"key": "set"}
        }));
        let first = ImportStep::new(account(), Some(existing), None);
        let expected = json!({
            "name": "ali", "plugin": "alidns", "zones": ["b.example", "a.example"],
            "settings": {"endpoint": "x"}, "credentials": {"key": "set"}
        });
        assert_eq!(first.document, expected);
        let again = ImportStep::new(account(), Some(object(first.document.clone())), None);
        assert!(!again.changes(), "a second time there is nothing to do");
        let shown = steps_text(&[again], &["look out".into()], false).to_string();
        assert_eq!(shown, "= provider ali: stays as it is\n? look out");
    }

    #[test]
    fn a_line_keeps_its_priority_and_a_site_its_address() {
        let site = |lines: Value| ImportedResource {
            kind: ResourceKind::Site,
            name: "sh".into(),
            fields: object(json!({"name": "Shanghai", "lines": lines})),
            secrets: Fields::new(),
            initial: object(json!({"addresses": {"ipv4": ["192.0.2.1"]}})),
            without_address: Some("it has none".into()),
        };
        let first = json!({"line": "CT", "priority": 10});
        let existing = object(json!({"name": "Shanghai", "lines": [first, "CU"],
                                     "addresses": {"ipv4": ["192.0.2.2"]}}));
        let same = ImportStep::new(site(json!(["CU", "CT"])), Some(existing.clone()), None);
        assert!(!same.changes());
        let other = ImportStep::new(site(json!(["CMCC", "CT"])), Some(existing), None);
        assert!(other.changes());
        let document = &other.document;
        assert_eq!(document["lines"], json!(["CMCC", first]));
        assert_eq!(document["addresses"]["ipv4"], json!(["192.0.2.2"]));
        assert_eq!(other.note(), None);
        let mut unknown = site(json!(["CT"]));
        unknown.initial.clear();
        assert_eq!(ImportStep::new(unknown, None, None).note().unwrap(), "it has none");
    }
}
