//! Checks backward compatibility with every release: its commands and flags, options and variables, routes and fields,
//! and WIT.
//!
//! `tests/fixtures/<version>-<commit>` has the interfaces of each release. `make fixtures` adds the current release.
//! Existing fixtures never change.

mod api;
mod commands;
mod options;
mod wit;

use std::path::{Path, PathBuf};
use std::{env, fs};

use portolan::cli::COMMIT;
use portolan::config::EXAMPLE;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const VERSION: &str = env!("CARGO_PKG_VERSION");

const COMMANDS: &str = "commands.txt";
const OPTIONS: &str = "portolan.toml";
const OPENAPI: &str = "openapi.json";
const WIT: &str = "wit.txt";

fn fixtures() -> PathBuf {
    Path::new(ROOT).join("tests/fixtures")
}

/// The path and the text of the fixture `name`, for each release that has it.
fn of_releases(name: &str) -> Vec<(PathBuf, String)> {
    let releases = fs::read_dir(fixtures()).unwrap();
    let files = releases.map(|release| release.unwrap().path().join(name));
    let files: Vec<PathBuf> = files.filter(|file| file.exists()).collect();
    assert!(!files.is_empty(), "no release has {name}");
    let with_text = |file: PathBuf| {
        let text = fs::read_to_string(&file).unwrap();
        (file, text)
    };
    files.into_iter().map(with_text).collect()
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
        fs::create_dir(&release).unwrap();
        for (name, text) in &files {
            fs::write(release.join(name), text).unwrap();
        }
    }
    for (name, _) in files {
        let is_ours = |(file, _): &(PathBuf, String)| {
            let release = file.parent().and_then(Path::file_name).unwrap();
            release.to_string_lossy().starts_with(&prefix)
        };
        let is_there = of_releases(name).iter().any(is_ours);
        assert!(is_there || !is_released, "{VERSION} has no {name}: run `make fixtures`");
    }
}
