//! Reads what `CHANGELOG.md` says about the changes since the last release.

use std::fs;

/// The text of the section `Unreleased`. It is empty in the commit of a release.
pub(crate) fn unreleased() -> String {
    let text = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../CHANGELOG.md"));
    section(&text.unwrap(), "##", "Unreleased").to_owned()
}

/// What is removed on purpose: the code spans in the first column of the table under `Removed`. Each is a command
/// without `portolan`, a route, a field, an option or a folder of `wit/`.
pub(crate) fn removed() -> Vec<String> {
    removed_in(&unreleased())
}

fn removed_in(text: &str) -> Vec<String> {
    let rows = section(text, "###", "Removed").lines().filter_map(|it| it.strip_prefix('|'));
    let cells = rows.filter_map(|row| row.split('|').next());
    cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).map(str::to_owned).collect()
}

fn section<'a>(text: &'a str, level: &str, heading: &str) -> &'a str {
    let rest = text.split_once(&format!("\n{level} {heading}\n")).unwrap_or_default().1;
    rest.split(&format!("\n{level} ")).next().unwrap_or_default()
}

/// Whether `text` is `name`, or something below it, such as a flag of a command or a path below a route.
pub(crate) fn is_within(text: &str, name: &str) -> bool {
    let rest = text.strip_prefix(name);
    rest.is_some_and(|rest| {
        rest.is_empty() || rest.starts_with([' ', '/', '.', ',', ':', '=', '['])
    })
}

#[test]
fn only_the_first_column_under_removed_counts() {
    let text =
        "\n### Removed\n`a`\n| Gone | Use |\n|---|---|\n| `b c`, `d` | `e` |\n\n### Fixed\n| `f` |";
    assert_eq!(removed_in(text), ["b c", "d"]);
    assert!(is_within("dns site show", "dns site") && !is_within("dns sites", "dns site"));
}
