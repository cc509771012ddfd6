//! Checks that a program which follows the manual of the last release keeps working: its commands and flags, options
//! and variables, routes and fields, and WIT are still there, unless the changelog lists them as removed.
//!
//! `tests/fixtures/<version>-<commit>` has the interfaces of the last release. `make fixtures` replaces it.

mod api;
mod commands;
mod options;
mod wit;

use std::path::{Path, PathBuf};
use std::{env, fs};

use portolan::cli::COMMIT;
use portolan::config::EXAMPLE;

use crate::changelog;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const VERSION: &str = env!("CARGO_PKG_VERSION");

const COMMANDS: &str = "commands.txt";
const OPTIONS: &str = "portolan.toml";
const OPENAPI: &str = "openapi.json";
const WIT: &str = "wit.txt";

fn fixtures() -> PathBuf {
    Path::new(ROOT).join("tests/fixtures")
}

/// The folder with the interfaces of the last release.
fn snapshot() -> PathBuf {
    let folders = fs::read_dir(fixtures()).unwrap().map(|it| it.unwrap().path());
    let snapshots = Vec::from_iter(folders.filter(|it| it.join(COMMANDS).exists()));
    let [snapshot] = snapshots.try_into().expect("only the last release has a snapshot");
    snapshot
}

/// The text of a file of the last release's snapshot.
fn released(name: &str) -> String {
    fs::read_to_string(snapshot().join(name)).unwrap()
}

/// The current OpenAPI description of the API. A test of `portolan-api` compares it with the table of routes.
fn description() -> String {
    fs::read_to_string(Path::new(ROOT).join("docs").join(OPENAPI)).unwrap()
}

#[test]
fn this_release_has_fixtures_of_its_interfaces() {
    let commands = Vec::from_iter(commands::of_today()).join("\n") + "\n";
    let files = [
        (COMMANDS, commands),
        (OPTIONS, EXAMPLE.to_owned()),
        (OPENAPI, description()),
        (WIT, Vec::from_iter(wit::of_today()).join("\n") + "\n"),
    ];
    let prefix = format!("{VERSION}-");
    let is_released = !VERSION.ends_with("-dev");
    if env::var_os("PORTOLAN_FIXTURES").is_some() {
        assert!(is_released, "a new release needs a version without -dev");
        let release = fixtures().join(format!("{prefix}{COMMIT}"));
        assert!(!release.exists(), "{} is frozen", release.display());
        fs::remove_dir_all(snapshot()).unwrap();
        fs::create_dir(&release).unwrap();
        for (name, text) in &files {
            fs::write(release.join(name), text).unwrap();
        }
    }
    let is_ours = snapshot().file_name().unwrap().to_string_lossy().starts_with(&prefix);
    assert!(is_ours || !is_released, "{VERSION} has no snapshot: run `make fixtures`");
}

#[test]
fn what_the_changelog_lists_as_removed_was_released() {
    let (commands, wit, routes) = (released(COMMANDS), released(WIT), api::released_facts());
    let example = released(OPTIONS);
    for name in changelog::removed() {
        let was_there = commands.lines().any(|it| commands::is_about(it, &name))
            || routes.iter().any(|it| api::is_about(it, &name))
            || wit.lines().any(|it| changelog::is_within(it, &name))
            || options::options(&example).iter().any(|(path, _)| *path == name);
        assert!(was_there, "the last release has no `{name}`");
    }
}
