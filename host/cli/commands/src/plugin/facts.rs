//! Formats the facts that an operator needs to assess a plugin, for `show`, `install` and `search`.

use portolan_plugins::{BrokenUser, VersionDiff};
use portolan_sandbox::{Asks, CredentialAsk, HostGrant, Provenance, Setting};
use serde_json::{Value, json};

use crate::terminal::one_line;

/// Formats a heading with indented lines below it. The texts are untrusted, so each is reduced to a single line.
pub(super) fn block(head: &str, lines: impl IntoIterator<Item = String>) -> String {
    let lines = lines.into_iter().map(|it| format!("\n  {}", one_line(&it)));
    one_line(head) + &String::from_iter(lines)
}

/// Formats a labelled list, such as `hosts: a, b` or `hosts: none`.
pub(super) fn listed(label: &str, items: impl IntoIterator<Item = impl ToString>) -> String {
    let items = Vec::from_iter(items.into_iter().map(|it| it.to_string()));
    match items.is_empty() {
        true => format!("{label}: none"),
        false => format!("{label}: {}", items.join(", ")),
    }
}

/// A label, and each item on a line below it.
pub(super) fn section(label: &str, items: impl IntoIterator<Item = String>) -> Vec<String> {
    let items = Vec::from_iter(items.into_iter().map(|item| format!("  {item}")));
    match items.is_empty() {
        true => vec![format!("{label}: none")],
        false => [vec![format!("{label}:")], items].concat(),
    }
}

/// The author's description, links and licence of a plugin. Each line has a label, so that a description cannot pass
/// for another fact.
pub(super) fn about(description: &str, provenance: &Provenance) -> Vec<String> {
    let description = ("description", Some(description).filter(|it| !it.is_empty()));
    let fields = [description].into_iter().chain(provenance.fields());
    Vec::from_iter(fields.filter_map(|(name, value)| Some(format!("{name}: {}", value?))))
}

/// Describes the manifest's links and licence where they differ between two versions of a plugin.
pub(super) fn moved(old: &Provenance, new: &Provenance) -> Vec<String> {
    let pairs = old.fields().into_iter().zip(new.fields());
    let changed = pairs.filter(|(old, new)| old != new);
    Vec::from_iter(changed.map(|((name, old), (_, new))| {
        let [old, new] = [old, new].map(|it| it.unwrap_or("not stated"));
        format!("{name}: {new}, was {old}")
    }))
}

/// The hosts, credentials and settings that a plugin requests, as lines of text.
pub(super) fn asks(asks: &Asks) -> Vec<String> {
    let credential = |ask: &CredentialAsk| match ask.required || ask.token.is_some() {
        true => described(ask.to_string(), &ask.description),
        false => described(format!("{ask}, optional"), &ask.description),
    };
    let settings = Setting::all(&asks.settings).into_iter().map(|setting| {
        let description = setting.keyword("description").and_then(Value::as_str);
        described(setting.to_string(), description.unwrap_or_default())
    });
    [
        vec![listed("requested hosts", asks.hosts.iter().map(host))],
        section("credentials", asks.credentials.iter().map(credential)),
        section("settings", settings),
    ]
    .concat()
}

fn host(grant: &HostGrant) -> String {
    match json!(grant)["private"] == true {
        true => format!("{grant} (private)"),
        false => grant.to_string(),
    }
}

fn described(name: String, description: &str) -> String {
    match description {
        "" => name,
        _ => format!("{name}: {description}"),
    }
}

/// Describes what a new version of a plugin changes: added permissions, changed settings, and the accounts, webhooks or
/// other users of the plugin that it would break.
pub(super) fn changes(diff: &VersionDiff) -> Vec<String> {
    let credentials = diff.credentials.iter().map(ToString::to_string);
    let named: [(&str, Vec<String>); 5] = [
        ("new hosts", diff.hosts.iter().map(host).collect()),
        ("new credentials", credentials.collect()),
        ("tokens that it could see", diff.uncovered_tokens.clone()),
        ("changed settings", diff.settings.clone()),
        ("new imports", diff.imports.clone()),
    ];
    let named = named.into_iter().filter(|(_, names)| !names.is_empty());
    let named = named.map(|(what, names)| listed(what, names));
    let broken = diff.breaks.iter();
    let broken = broken.map(|BrokenUser { user, reason }| format!("would break {user}: {reason}"));
    named.chain(broken).collect()
}
