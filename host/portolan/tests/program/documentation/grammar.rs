//! Every command that help shows follows the grammar that `docs/command-line.md` describes.

use std::ffi::OsString;

use clap::{Arg, Command};
use portolan::cli::{parse, tree};

/// Words that end in s and are no plurals.
const SINGULAR: [&str; 5] = ["dns", "external-dns", "set-tls", "status", "tls"];
/// Verbs that commands must not use, because they are synonyms of `list`, `show`, `set` and `delete`.
const SYNONYMS: &str = "ls get describe view put update edit change remove rm del revoke destroy";
/// Commands with a second name, `get` or `put`, which users of etcd and Consul type.
const TWO_NAMES: [&str; 2] = ["kv show", "kv set"];

/// The subcommands that the help shows, each with its full name, such as `dns zone list`.
fn shown<'a>(command: &'a Command, above: &str) -> Vec<(String, &'a Command)> {
    let visible = command.get_subcommands().filter(|it| !it.is_hide_set());
    let each = visible.flat_map(|below| {
        let path = format!("{above}{}", below.get_name());
        let mut all = shown(below, &format!("{path} "));
        all.push((path, below));
        all
    });
    each.collect()
}

fn is_zone(argument: &&Arg) -> bool {
    let names = argument.get_value_names().unwrap_or_default();
    names.iter().any(|name| name.as_str() == "ZONE")
}

/// Lists the style rules for command names and arguments that this command violates.
fn broken(path: &str, command: &Command) -> Vec<&'static str> {
    let name = command.get_name();
    let verbs = command.get_subcommands().filter(|it| !it.is_hide_set());
    let verbs = Vec::from_iter(verbs.map(Command::get_name));
    let required = || command.get_arguments().filter(|it| it.is_required_set());
    let is_single_flag =
        |it: &Arg| !it.is_positional() && !matches!(it.get_action(), clap::ArgAction::Append);
    let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let example = help.split_once("Example:").unwrap_or_default().1;
    let rules = [
        (!name.ends_with('s') || SINGULAR.contains(&name), "a noun is singular"),
        (
            !name.split('-').any(|word| SYNONYMS.split(' ').any(|it| it == word)),
            "the verbs are list, show, set and delete",
        ),
        (
            command.get_all_aliases().next().is_none() || TWO_NAMES.contains(&path),
            "a command has one name",
        ),
        (!verbs.contains(&"list") || verbs.contains(&"show"), "what is listed can be shown"),
        (
            verbs.is_empty() || command.get_positionals().next().is_none(),
            "a verb follows its noun at once",
        ),
        (
            name != "list" || required().all(|it| path == "dns record list" && is_zone(&it)),
            "a list needs no parent",
        ),
        (
            !command.get_positionals().skip(1).any(|it| is_zone(&it)),
            "the zone is the first argument",
        ),
        (
            !path.starts_with("dns ") || !required().filter(is_zone).any(is_single_flag),
            "the zone is an argument, and no flag",
        ),
        (example.contains(&format!("portolan {path}")), "its help ends in an example of it"),
    ];
    let broken = rules.into_iter().filter(|(holds, _)| !holds);
    broken.map(|(_, rule)| rule).collect()
}

#[test]
fn every_command_follows_the_grammar() {
    let root = tree();
    let all = shown(&root, "");
    assert!(all.len() > 150, "only {} commands were found", all.len());
    let broken = all.iter().map(|(path, command)| (path, broken(path, command)));
    let broken = Vec::from_iter(broken.filter(|(_, rules)| !rules.is_empty()));
    assert!(broken.is_empty(), "{broken:#?}");
    root.debug_assert();
}

#[test]
fn commands_that_break_the_grammar_are_detected() {
    let zone = || Arg::new("zone").value_name("ZONE").required(true);
    let name = || Arg::new("name").required(true);
    for (command, rule) in [
        (Command::new("sites"), "singular"),
        (Command::new("site").alias("place"), "one name"),
        (Command::new("remove-zone"), "the verbs"),
        (Command::new("site").subcommand(Command::new("list")), "can be shown"),
        (Command::new("list").arg(name()), "no parent"),
        (Command::new("bind").args([name(), zone()]), "first argument"),
        (Command::new("export").arg(zone().long("zone")), "no flag"),
        (Command::new("bare"), "example"),
    ] {
        let broken = broken("dns it", &command);
        assert!(broken.iter().any(|it| it.contains(rule)), "{rule}: {broken:?}");
    }
}

#[test]
fn global_flags_mean_the_same_anywhere_in_the_line() {
    for line in [
        "site show sh",
        "plugin list",
        "migration list a/b",
        "migrate a/b 1 --to=0",
        "dns zone export a.example",
        "webhook list",
        "cluster balancing delete a/b",
    ] {
        let words = Vec::from_iter(line.split(' '));
        let meanings = Vec::from_iter((0..=words.len()).map(|place| {
            let (before, after) = words.split_at(place);
            let line = [&["portolan"][..], before, &["--json", "--server", "a:1"], after].concat();
            let cli = parse(&Vec::from_iter(line.iter().map(OsString::from))).unwrap();
            assert!(cli.connection.json(), "{line:?}");
            format!("{cli:?}")
        }));
        assert!(meanings.iter().all(|it| *it == meanings[0]), "{meanings:#?}");
    }
}
