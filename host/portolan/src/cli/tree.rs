//! The command tree as the help shows it, and the parsing of a command line.

use std::ffi::OsString;
use std::iter::successors;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command, CommandFactory as _, Error, FromArgMatches as _};
use portolan_commands::session::{EXIT_CODES, SERVER_HEADING};

use super::{Cli, LOCAL, examples, overview};

/// All commands, each with an example at the end of its help.
pub fn tree() -> Command {
    let root = Cli::command();
    let hidden = Vec::from_iter(server_flags(&root).map(|flag| flag.clone().hide(true)));
    let examples = examples::all();
    let help = overview::help(&root.get_about().map(ToString::to_string).unwrap_or_default());
    root.override_help(help).mut_subcommands(|command| complete(command, "", &hidden, &examples))
}

/// A copy of `command` without its hidden subcommands, for shell completions, whose generator would offer them.
pub fn without_hidden(command: &Command) -> Command {
    // clap only takes static names. Leaking is harmless, because the program exits after printing the script.
    let name: &'static str = command.get_name().to_owned().leak();
    Command::new(name)
        .about(command.get_about().cloned().unwrap_or_default())
        .args(command.get_arguments())
        .groups(command.get_groups())
        .subcommands(shown(command).map(without_hidden))
}

fn shown(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|it| !it.is_hide_set())
}

fn server_flags(root: &Command) -> impl Iterator<Item = &Arg> {
    let flags = root.get_arguments();
    flags.filter(|flag| flag.get_help_heading() == Some(SERVER_HEADING))
}

/// Adds exit codes and examples to the help of a command and its subcommands. `above` is the path of the command's
/// parents.
fn complete(
    mut command: Command,
    above: &str,
    hidden: &[Arg],
    examples: &[(&str, &str)],
) -> Command {
    let path = format!("{above}{}", command.get_name());
    let prefix = format!("{path} ");
    let mut parts = Vec::from_iter(command.get_after_help().map(ToString::to_string));
    if LOCAL.contains(&path.as_str()) {
        // This command needs no server, so hide the global flags for connecting to one by shadowing them with hidden
        // copies.
        command = command.args(hidden);
    } else if above.is_empty() && parts.is_empty() {
        parts.push(EXIT_CODES.to_owned());
    }
    // A command group shows the example of its first subcommand.
    let first = successors(Some(&command), |it| shown(it).next());
    let first = Vec::from_iter(first.map(Command::get_name)).join(" ");
    let example = examples.iter().find(|(of, _)| of.strip_prefix(above) == Some(first.as_str()));
    parts.extend(example.map(|(_, example)| examples::help(example)));
    if !parts.is_empty() {
        command = command.after_help(parts.join("\n\n"));
    }
    command.mut_subcommands(|below| complete(below, &prefix, hidden, examples))
}

/// Reads a command line, whose first word is the program.
///
/// # Errors
/// If the command line is invalid or asks for help. The error has the text to print.
pub fn parse(line: &[OsString]) -> Result<Cli, Error> {
    let mut root = tree();
    let matches = match root.try_get_matches_from_mut(line) {
        // Build our own error for a missing subcommand. Depending on the environment, clap would list hidden commands,
        // or print help without saying what is wrong.
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::MissingSubcommand | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
            ) =>
        {
            let asking = line.iter().cloned().chain(["--help".into()]);
            let help = root.try_get_matches_from_mut(asking).err().unwrap_or(error);
            let text = format!("a command is missing\n\n{}", help.render());
            return Err(Error::raw(ErrorKind::MissingSubcommand, text));
        }
        matches => matches?,
    };
    if let Some(command) = local_command(&matches) {
        let is_given = |flag: &&Arg| {
            matches.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine)
        };
        if let Some(flag) = server_flags(&root).find(is_given) {
            let text = format!(
                "`portolan {command}` asks no server, and has no use for --{}\n",
                flag.get_id()
            );
            return Err(Error::raw(ErrorKind::UnknownArgument, text));
        }
    }
    Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut root))
}

/// The name of the parsed command, if it does not contact a server.
fn local_command(matches: &ArgMatches) -> Option<&'static str> {
    let words = successors(matches.subcommand(), |(_, below)| below.subcommand());
    let path: String = words.flat_map(|(word, _)| [word, " "]).collect();
    LOCAL.iter().copied().find(|it| path.starts_with(&format!("{it} ")))
}
