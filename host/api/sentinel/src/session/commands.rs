//! `COMMAND`, by which libraries and `redis-cli` learn what a server takes.

use super::keyword;
use crate::reply::Reply;

/// Each command with its arity as Redis defines it: the count includes the command name, and a negative number is a
/// minimum.
const COMMANDS: [(&str, i64); 13] = [
    ("auth", -2),
    ("client", -2),
    ("command", -1),
    ("hello", -1),
    ("info", -1),
    ("ping", -1),
    ("psubscribe", -2),
    ("punsubscribe", -1),
    ("quit", -1),
    ("role", 1),
    ("sentinel", -2),
    ("subscribe", -2),
    ("unsubscribe", -1),
];

pub(super) fn execute(arguments: &[&[u8]], reply: &mut Reply) -> Result<(), String> {
    let (subcommand, names) = arguments
        .split_first()
        .map_or(("info".into(), arguments), |(first, rest)| (keyword(first), rest));
    match (subcommand.as_str(), names) {
        ("count", []) => reply.integer(COMMANDS.len() as u64),
        ("list", []) => reply.strings(&COMMANDS.map(|(name, _)| name)),
        // An empty reply to `COMMAND DOCS` makes `redis-cli` use its built-in help.
        ("docs", _) => reply.map(0),
        ("info", []) => COMMANDS.iter().fold(reply.array(COMMANDS.len()), describe),
        ("info", names) => {
            names.iter().fold(reply.array(names.len()), |reply, name| {
                match COMMANDS.iter().find(|(known, _)| *known == keyword(name)) {
                    Some(command) => describe(reply, command),
                    None => reply.optional(None),
                }
            })
        }
        _ => {
            return Err(format!(
                "ERR unknown subcommand '{subcommand}'. Try COUNT, DOCS, INFO or LIST."
            ));
        }
    };
    Ok(())
}

/// Writes the ten fields of a `COMMAND INFO` entry, as in Redis 7. No command has keys, or flags that a client needs.
fn describe<'a>(reply: &'a mut Reply, (name, arity): &(&str, i64)) -> &'a mut Reply {
    reply.array(10).string(name).integer(*arity).array(0);
    reply.integer(0).integer(0).integer(0);
    reply.array(0).array(0).array(0).array(0)
}
