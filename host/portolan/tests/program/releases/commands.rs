//! Lists the commands, flags and values of the command line, one per line, so that two releases can be compared. `<1>`
//! stands for a command's first positional argument.

use std::collections::BTreeSet;

use clap::{Arg, ArgAction, Command};
use portolan::cli::tree;

use super::{COMMANDS, released};
use crate::changelog::{is_within, removed};

const REQUIRED: &str = " is required";

pub(crate) fn of_today() -> BTreeSet<String> {
    facts("portolan", &tree())
}

/// Describes each argument of a command and its subcommands, as lines to compare between releases. Hidden ones are
/// internal, and are left out.
fn facts(path: &str, command: &Command) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for (place, argument) in (1..).zip(command.get_positionals()) {
        all.extend(of_argument(&format!("{path} <{place}>"), argument));
    }
    for flag in command.get_arguments().filter(|it| !it.is_hide_set()) {
        let long = flag.get_long().into_iter().chain(flag.get_all_aliases().unwrap_or_default());
        let short =
            flag.get_short().into_iter().chain(flag.get_all_short_aliases().unwrap_or_default());
        let names =
            long.map(|name| format!("--{name}")).chain(short.map(|name| format!("-{name}")));
        for name in names {
            all.extend(of_argument(&format!("{path} {name}"), flag));
        }
    }
    for below in command.get_subcommands().filter(|it| !it.is_hide_set()) {
        for name in [below.get_name()].into_iter().chain(below.get_all_aliases()) {
            let path = format!("{path} {name}");
            all.extend(facts(&path, below));
            all.insert(path);
        }
    }
    all
}

fn of_argument(name: &str, argument: &Arg) -> Vec<String> {
    let takes_value = argument.get_action().takes_values();
    let may_be_bare = argument.get_num_args().is_some_and(|it| it.min_values() == 0);
    let mut ends = vec![match takes_value && !may_be_bare && !argument.is_positional() {
        true => " VALUE".to_owned(),
        false => String::new(),
    }];
    // A flag whose value is optional still accepts `--flag VALUE`, so list that form too. A release that required the
    // value then compares as compatible.
    if may_be_bare && takes_value && !argument.is_positional() && !argument.is_require_equals_set()
    {
        ends.push(" VALUE".to_owned());
    }
    for value in argument.get_possible_values().iter().filter(|_| takes_value) {
        ends.extend(value.get_name_and_aliases().map(|value| format!("={value}")));
    }
    ends.extend(argument.get_env().map(|variable| format!(" ${}", variable.display())));
    for (is_so, end) in [
        (matches!(argument.get_action(), ArgAction::Append), " ..."),
        (argument.is_global_set(), " is global"),
        (argument.is_required_set(), REQUIRED),
    ] {
        ends.extend(is_so.then(|| end.to_owned()));
    }
    ends.iter().map(|end| format!("{name}{end}")).collect()
}

/// Lists the breaking changes between two releases' command lines. These are removed commands, flags and values, and
/// new required arguments of existing commands.
fn broken(old: &BTreeSet<String>, new: &BTreeSet<String>) -> Vec<String> {
    let is_of_root = |fact: &str| {
        let flag = fact.split_once(" --").map_or("", |(_, flag)| flag);
        let name = flag.split([' ', '=']).next().unwrap_or_default();
        [format!("{name} is global"), flag.to_owned()]
            .iter()
            .all(|it| new.contains(&format!("portolan --{it}")))
    };
    let gone = old.difference(new).filter(|fact| !fact.ends_with(REQUIRED) && !is_of_root(fact));
    let demanded = new.difference(old).filter(|fact| {
        let argument = fact.strip_suffix(REQUIRED).and_then(|it| it.rsplit_once(' '));
        argument.is_some_and(|(command, _)| old.contains(command))
    });
    gone.chain(demanded).cloned().collect()
}

/// Whether a line describes this command or flag, which is named without `portolan`.
pub(super) fn is_about(fact: &str, name: &str) -> bool {
    is_within(fact, &format!("portolan {name}"))
}

#[test]
fn the_commands_and_flags_of_the_last_release_are_accepted() {
    let (today, removed) = (of_today(), removed());
    let is_removed = |fact: &String| removed.iter().any(|name| is_about(fact, name));
    let kept = released(COMMANDS).lines().map(str::to_owned).filter(|it| !is_removed(it)).collect();
    assert_eq!(broken(&kept, &today), [""; 0]);
    assert_eq!(today.into_iter().find(is_removed), None, "it is listed as removed");
}

#[test]
fn a_flag_may_be_added_or_renamed_with_an_alias_and_no_more() {
    let with =
        |flags: Vec<Arg>| facts("p", &Command::new("p").subcommand(Command::new("c").args(flags)));
    let flag = |name: &'static str| Arg::new(name).long(name).value_parser(["x"]);
    let old = with(vec![flag("a")]);
    for (flags, expected) in [
        (vec![flag("a"), flag("b")], &[][..]),
        (vec![flag("b").alias("a")], &[]),
        (vec![flag("a").num_args(0..=1)], &[]),
        (vec![flag("a").num_args(0..=1).require_equals(true)], &["p c --a VALUE"]),
        (vec![flag("b")], &["p c --a VALUE", "p c --a=x"]),
        (vec![flag("a").value_parser(["y"])], &["p c --a=x"]),
        (vec![flag("a").required(true)], &["p c --a is required"]),
    ] {
        assert_eq!(broken(&old, &with(flags)), expected);
    }
    assert!(broken(&old, &BTreeSet::new()).contains(&"p c".to_owned()));
}
