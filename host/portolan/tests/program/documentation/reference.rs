//! Makes the pages in `docs/reference` from the command line's definition and from `examples/portolan.toml`.

use std::{env, fs};

use clap::{Arg, Command};
use portolan::cli::tree;
use portolan::env_name;

use super::root;

const GENERATED: &str = "<!-- Do not edit: `make openapi` writes this page. -->";

/// Whether a generated page in `docs/reference` equals `text`. If `PORTOLAN_OPENAPI` is set, the page is rewritten
/// first.
fn is_current(page: &str, text: &str) -> bool {
    let page = root().join("docs/reference").join(page);
    if env::var_os("PORTOLAN_OPENAPI").is_some() {
        fs::write(&page, text).unwrap();
    }
    fs::read_to_string(page).unwrap() == text
}

#[test]
fn the_reference_of_commands_is_current() {
    assert!(is_current("commands.md", &commands()), "run `make openapi`");
}

#[test]
fn the_reference_of_options_is_current() {
    let example = fs::read_to_string(root().join("examples/portolan.toml")).unwrap();
    let text = options(&example);
    assert!(is_current("options.md", &text), "run `make openapi`");
}

/// A help text or a comment as one line of Markdown that ends with a full stop.
fn prose(text: &str) -> String {
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    let parts = text.split('`').enumerate();
    let parts = parts.map(|(index, part)| match index % 2 {
        0 => part.replace('<', "\\<").replace('*', "\\*"),
        _ => part.to_owned(),
    });
    let text = Vec::from_iter(parts).join("`");
    let is_open = !text.is_empty() && !text.ends_with('.');
    text + if is_open { "." } else { "" }
}

fn commands() -> String {
    let program = tree();
    let serve = program.find_subcommand("serve").unwrap().get_arguments();
    // Several commands share the daemon's flags, so they are listed only once.
    let shared = Vec::from_iter(serve.filter(|it| !it.is_hide_set()).map(item));
    let mut page = format!(
        "# Commands\n\n{GENERATED}\n\nEvery command takes `--help`. {}\n\n\
         ## Global flags\n\nThey may stand anywhere in the line. [The command line](../command-line.md) explains them.\n\n\
         {}\n## Daemon flags\n\n{}",
        prose(&program.get_after_help().unwrap().to_string()),
        String::from_iter(program.get_arguments().map(item)),
        shared.concat(),
    );
    for command in program.get_subcommands() {
        page += &section(command, "", &shared);
    }
    page
}

/// The Markdown section for a command and its subcommands. `above` is the path of the command's parents.
fn section(command: &Command, above: &str, shared: &[String]) -> String {
    if command.is_hide_set() {
        return String::new();
    }
    let name = format!("{above}{}", command.get_name());
    let level = if above.is_empty() { "##" } else { "###" };
    let about = command.get_long_about().or(command.get_about());
    let mut about = prose(&about.map(ToString::to_string).unwrap_or_default());
    for alias in command.get_visible_aliases() {
        about += &format!(" Also called `{alias}`.");
    }
    let mut arguments = Vec::from_iter(command.get_arguments().filter(|it| !it.is_hide_set()));
    arguments.sort_by_key(|it| !it.is_positional());
    let mut items = Vec::from_iter(arguments.into_iter().map(item));
    if shared.iter().all(|it| items.contains(it)) {
        items.retain(|it| !shared.contains(it));
        items.push("- The [daemon flags](#daemon-flags).\n".to_owned());
    }
    let gap = if items.is_empty() { "" } else { "\n" };
    let mut text = format!("\n{level} {name}\n\n{about}\n{gap}{}", items.concat());
    let after = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let is_noun = command.get_subcommands().any(|it| !it.is_hide_set());
    if let Some((_, example)) = after.split_once("Example:").filter(|_| !is_noun) {
        text += &format!("\n```bash{}\n```\n", example.replace("\n  ", "\n"));
    }
    for below in command.get_subcommands() {
        text += &section(below, &format!("{name} "), shared);
    }
    text
}

/// An argument or a flag, as an item of a list.
fn item(argument: &Arg) -> String {
    let takes_values = argument.get_action().takes_values();
    let names = argument.get_value_names().filter(|_| takes_values);
    let mut value = names.unwrap_or_default().join(" ");
    if takes_values && matches!(argument.get_action(), clap::ArgAction::Append) {
        value += "...";
    }
    let short = argument.get_short().map(|it| format!("-{it}"));
    let long = argument.get_long_and_visible_aliases().unwrap_or_default();
    let flags = short.into_iter().chain(long.iter().map(|it| format!("--{it}")));
    let flags = Vec::from_iter(flags).join(", ");
    let (usage, required) = match (argument.is_positional(), argument.is_required_set()) {
        (true, true) => (value, ""),
        (true, false) => (format!("[{value}]"), ""),
        (false, true) => (format!("{flags} {value}"), " Required."),
        (false, false) => (format!("{flags} {value}"), ""),
    };
    let help = argument.get_long_help().or(argument.get_help());
    let help = prose(&help.map(ToString::to_string).unwrap_or_default());
    let mut text = format!("- `{}`: {help}{required}", usage.trim_end());
    let mut list = |label: &str, values: Vec<String>| {
        if !values.is_empty() {
            text += &format!(" {label}: `{}`.", values.join("`, `"));
        }
    };
    if takes_values {
        let choices = argument.get_possible_values();
        let choices = choices.iter().filter(|it| !it.is_hide_set());
        list("Values", choices.map(|it| it.get_name().into()).collect());
        let defaults = argument.get_default_values().iter();
        list("Default", defaults.map(|it| it.display().to_string()).collect());
    }
    let variable = argument.get_env().map(|it| it.display().to_string());
    list("Variable", Vec::from_iter(variable));
    text.trim_end_matches([':', ' ']).to_owned() + "\n"
}

/// A row of the options reference: a comment from the example configuration file, and the options that it describes.
#[derive(Default)]
struct Row {
    comment: String,
    names: Vec<String>,
    defaults: Vec<String>,
}

const HEAD: &str = "| Key and variable | Default | Meaning |\n|---|---|---|\n";

fn options(example: &str) -> String {
    let mut page = format!(
        "# Options\n\n{GENERATED}\n\nAll options of the configuration file. \
         [Configuration](../configuration.md) explains how to set them.\n\n## Top level\n\n{HEAD}"
    );
    let (mut prefix, mut row) = (String::new(), Row::default());
    // Append an empty line to the example configuration, so that the loop also emits the last row of the options table.
    for line in example.lines().chain([""]) {
        let text = line.trim_start_matches(['#', ' ']);
        let is_key = |key: &str| key.chars().all(|it| it.is_ascii_alphanumeric() || it == '_');
        if let Some((key, value)) = text.split_once(" = ").filter(|it| is_key(it.0)) {
            let variable = env_name(&format!("{prefix}{key}"));
            row.names.push(format!("`{key}`<br>`{variable}`"));
            let unset = if line.starts_with('#') { "not set; for example " } else { "" };
            row.defaults.push(format!("{unset}`{value}`"));
            continue;
        }
        if !row.names.is_empty() {
            let Row { comment, names, defaults } = std::mem::take(&mut row);
            let cells = [names.join("<br>"), defaults.join("<br><br>"), prose(&comment)];
            page += &format!("| {} |\n", cells.map(|it| it.replace('|', "\\|")).join(" | "));
        }
        if line.starts_with('#') {
            row.comment += &format!("{text} ");
            continue;
        }
        let comment = prose(&std::mem::take(&mut row.comment));
        if line.starts_with('[') {
            prefix = format!("{}.", line.trim_matches(['[', ']']));
            let gap = if comment.is_empty() { "" } else { "\n\n" };
            page += &format!("\n## `{line}`\n\n{comment}{gap}{HEAD}");
        }
    }
    page
}

#[test]
fn a_row_has_the_options_below_one_comment() {
    let example = "# About the file.\n\n# About a.\n[a.b]\n# Two of\n# them.\nx = 1\n# y = \"z\"\n# One.\nw = []\n";
    let expected = format!(
        "\n## `[a.b]`\n\nAbout a.\n\n{HEAD}\
         | `x`<br>`PORTOLAN_A_B_X`<br>`y`<br>`PORTOLAN_A_B_Y` | `1`<br><br>not set; for example `\"z\"` | Two of them. |\n\
         | `w`<br>`PORTOLAN_A_B_W` | `[]` | One. |\n"
    );
    assert_eq!(options(example).split_once(HEAD).unwrap().1, expected);
}
