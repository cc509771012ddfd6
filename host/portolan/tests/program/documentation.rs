//! The commands that the documentation shows exist, and so do the pages and headings that it links to, and the tests
//! that it names. The generated pages are current.

mod grammar;
mod messages;
mod reference;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use clap::error::ErrorKind;
use clap::{CommandFactory as _, Parser as _};
use portolan::Cli;

use crate::changelog;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The Markdown files of a directory.
fn pages_in(directory: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(directory).unwrap();
    let files = files.map(|entry| entry.unwrap().path());
    files.filter(|file| file.extension().is_some_and(|extension| extension == "md")).collect()
}

/// The paths of the documentation's pages under `docs/`, including its table of contents.
fn book() -> Vec<PathBuf> {
    let folders = ["docs", "docs/guides", "docs/reference", "docs/zh/guides"];
    folders.map(|it| pages_in(&root().join(it))).concat()
}

/// Every page of the documentation: the README and the pages beside it, the book, and the pages for contributors and on plugins.
fn pages() -> Vec<PathBuf> {
    let root = root();
    let plugins = root.join("plugins");
    let mut pages = [pages_in(&root), book()].concat();
    pages.extend(
        ["host/README.md", "tests/README.md", "tests/tools/gate/README.md"].map(|it| root.join(it)),
    );
    for folder in ["plugins", "wit", "examples/plugins"] {
        pages.extend(pages_in(&root.join(folder)));
    }
    for entry in fs::read_dir(&plugins).unwrap() {
        let plugin = entry.unwrap().path();
        if plugin.is_dir() {
            pages.extend(pages_in(&plugin));
        }
    }
    pages
}

/// The parts of a Markdown text that are outside its code blocks.
fn outside_blocks(text: &str) -> impl Iterator<Item = &str> {
    text.split("```").step_by(2)
}

/// Where the links of a text lead.
fn links(text: &str) -> Vec<String> {
    // Drop inline code first, because brackets in it are not links. Losing code inside a link's text does no harm.
    let prose: String = outside_blocks(text).flat_map(|part| part.split('`').step_by(2)).collect();
    let targets = prose.split("](").skip(1);
    targets.filter_map(|rest| Some(rest.split_once(')')?.0.to_owned())).collect()
}

/// The anchors of a page's headings, as GitHub and mdbook make them.
fn anchors(text: &str) -> BTreeSet<String> {
    let lines = outside_blocks(text).flat_map(str::lines);
    let headings = lines.filter(|line| line.starts_with('#'));
    let anchor = |heading: &str| {
        let words = heading.trim_start_matches('#').trim().to_lowercase();
        let words = words.replace(' ', "-");
        let is_kept = |letter: &char| letter.is_alphanumeric() || matches!(letter, '-' | '_');
        words.chars().filter(is_kept).collect::<String>()
    };
    headings.map(anchor).collect()
}

/// The arguments of each command in a text, and whether it is a complete command to run.
fn commands(text: &str) -> Vec<(Vec<String>, bool)> {
    let mut commands = Vec::new();
    for (index, part) in text.split("```").enumerate() {
        if index % 2 == 0 {
            let spans = part.split('`').skip(1).step_by(2);
            commands.extend(spans.filter_map(mentioned).flatten().map(|it| (it, false)));
        } else if let Some(script) = part.strip_prefix("sh\n") {
            let script = script.replace("\\\n", " ");
            commands.extend(script.lines().filter_map(run).map(|it| (it, true)));
        }
    }
    commands
}

/// The tree of commands. Building it takes longer than parsing a line.
static COMMAND: LazyLock<clap::Command> = LazyLock::new(Cli::command);

/// The arguments of a script line, if that line runs `portolan`.
fn run(line: &str) -> Option<Vec<String>> {
    let mut words = line.split_whitespace();
    let program = words.next()?;
    let is_path = !program.contains('=') && program.rsplit('/').next() == Some("portolan");
    let is_ours = is_path || program == "$P";
    let ends = |word: &&str| word.starts_with(['#', '&', '|', '>', ';']);
    let arguments = words.take_while(|word| !ends(word)).map(str::to_owned);
    is_ours.then(|| arguments.collect())
}

/// The commands that an inline code span mentions, as in `portolan node list`, `node|shard list` or `cluster set`.
fn mentioned(span: &str) -> Option<Vec<Vec<String>>> {
    let words: Vec<&str> = span.split_whitespace().collect();
    let known = &*COMMAND;
    let is_command =
        |word: &&str| word.split('|').all(|name| known.find_subcommand(name).is_some());
    let words = match words.split_first()? {
        (&"portolan", rest) => rest,
        (first, rest) if is_command(first) && !rest.is_empty() => &words[..],
        _ => return None,
    };
    let (first, rest) = words.split_first()?;
    let command = |name: &str| {
        let words = std::iter::once(name).chain(rest.iter().copied());
        words.map(str::to_owned).collect()
    };
    Some(first.split('|').map(command).collect())
}

#[test]
fn every_command_in_the_documentation_parses() {
    let mut shown = 0;
    // Skip the generated reference, whose help texts name flags without their values.
    let is_written = |page: &PathBuf| !page.ends_with("reference/commands.md");
    let removed = changelog::removed();
    for file in pages().into_iter().filter(is_written) {
        // The changelog names the commands of earlier releases, too.
        let is_changelog = file.ends_with("CHANGELOG.md");
        let text = match is_changelog {
            true => changelog::unreleased(),
            false => fs::read_to_string(&file).unwrap(),
        };
        for (arguments, is_whole) in commands(&text) {
            shown += 1;
            if is_changelog && removed.contains(&arguments.join(" ")) {
                continue;
            }
            let program = std::iter::once("portolan".to_owned());
            let Err(error) = Cli::try_parse_from(program.chain(arguments.iter().cloned())) else {
                continue;
            };
            // A command that is mentioned in a sentence may omit required arguments or its subcommand.
            let is_part = matches!(
                error.kind(),
                ErrorKind::MissingRequiredArgument
                    | ErrorKind::MissingSubcommand
                    | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
            );
            let is_help =
                matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion);
            assert!(
                is_help || is_part && !is_whole,
                "{}: portolan {}: {error}",
                file.display(),
                arguments.join(" ")
            );
        }
    }
    assert!(shown > 25, "only {shown} commands were found");
}

#[test]
fn a_documented_command_that_does_not_exist_is_detected() {
    let found = commands(
        "Say `portolan node\nerase x` or `cluster set`.\n```sh\n$P node list a/b 0 # x\n```",
    );
    let words = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
    let expected = [
        (words("node erase x"), false),
        (words("cluster set"), false),
        (words("node list a/b 0"), true),
    ];
    assert_eq!(found, expected);
    let error = Cli::try_parse_from(["portolan", "node", "erase", "x"]).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::InvalidSubcommand);
}

#[test]
fn every_link_in_the_documentation_leads_somewhere() {
    let mut followed = 0;
    for page in pages() {
        let text = fs::read_to_string(&page).unwrap();
        let inside = links(&text).into_iter().filter(|it| !it.contains("://"));
        for link in inside {
            followed += 1;
            let (path, anchor) = link.split_once('#').unwrap_or((link.as_str(), ""));
            let target = match path {
                "" => page.clone(),
                path => page.parent().unwrap().join(path),
            };
            assert!(target.exists(), "{}: no file {link}", page.display());
            if !anchor.is_empty() {
                let headings = anchors(&fs::read_to_string(&target).unwrap());
                let is_there = headings.contains(anchor);
                assert!(is_there, "{}: no heading {link}", page.display());
            }
        }
    }
    assert!(followed > 50, "only {followed} links were found");
}

#[test]
fn the_summary_lists_every_page_of_the_book() {
    let docs = root().join("docs");
    let summary = docs.join("SUMMARY.md");
    let listed = links(&fs::read_to_string(&summary).unwrap());
    let listed: BTreeSet<PathBuf> = listed.iter().map(|link| docs.join(link)).collect();
    let mut pages: BTreeSet<PathBuf> = book().into_iter().collect();
    pages.remove(&summary);
    assert_eq!(listed, pages);
}

#[test]
fn links_and_headings_are_told_from_code() {
    let text = "# A `b`, and c\n[x `y`](a.md#b) `[no](link)`\n```sh\n# no heading\n[no](link)\n```\n\
                ## D\n[z](#d)\n";
    assert_eq!(links(text), ["a.md#b", "#d"]);
    let headings = ["a-b-and-c", "d"].map(str::to_owned);
    assert_eq!(anchors(text), BTreeSet::from(headings));
}

/// All files with code in Rust below a directory.
fn sources(directory: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(sources(&path));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
    found
}

#[test]
fn every_defence_has_a_test_that_shows_it() {
    has_tests_for_its_defences("docs/security.md");
    has_tests_for_its_defences("docs/threat-model.md");
}

fn has_tests_for_its_defences(page: &str) {
    let page = fs::read_to_string(root().join(page)).unwrap();
    let (_, section) = page.split_once("\n## Defences\n").unwrap();
    let rows = section.lines().take_while(|line| !line.starts_with('#'));
    // Skip the table's header and separator rows.
    let rows = rows.filter(|line| line.starts_with('|')).skip(2);
    let code = ["host", "tests"].map(|folder| sources(&root().join(folder)));
    let code = code.concat().into_iter();
    let code: String = code.map(|file| fs::read_to_string(file).unwrap()).collect();
    let mut defences = 0;
    for row in rows {
        defences += 1;
        let name = row.trim_end_matches([' ', '|', '`']);
        let (_, name) = name.rsplit_once('`').unwrap();
        assert!(code.contains(&format!("fn {name}(")), "no test {name}");
    }
    assert!(defences > 20, "only {defences} defences were found");
}

#[test]
fn each_release_begins_with_its_upgrade_steps() {
    let changelog = fs::read_to_string(root().join("CHANGELOG.md")).unwrap();
    let releases = Vec::from_iter(changelog.split("\n## ").skip(1));
    for release in &releases[..releases.len() - 1] {
        let name = release.lines().next().unwrap();
        let first = release.split("\n### ").nth(1).unwrap_or_default();
        assert!(first.starts_with("Upgrade from "), "{name} does not begin with its steps");
    }
}
