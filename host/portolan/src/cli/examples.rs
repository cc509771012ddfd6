//! The examples in the help of commands. They are paragraphs of the scripts in `help/`, which a test runs.

/// All scripts, as `build.rs` has joined them.
const SCRIPTS: &str = include_str!(concat!(env!("OUT_DIR"), "/help.txt"));

/// Parses the help scripts into pairs of a command and its example. An example is a paragraph that begins with
/// `## COMMAND`.
pub(super) fn all() -> Vec<(&'static str, &'static str)> {
    let paragraphs = SCRIPTS.split("\n\n");
    let examples = paragraphs.filter_map(|it| it.trim().strip_prefix("## ")?.split_once('\n'));
    examples.collect()
}

/// Formats an example for the end of a command's help, without its comment lines.
pub(super) fn help(example: &str) -> String {
    let lines = example.lines().filter(|line| !line.starts_with('#'));
    lines.fold("Example:".to_owned(), |help, line| help + "\n  " + line)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::cli::tree;

    #[test]
    fn each_example_belongs_to_a_distinct_visible_command() {
        let (root, mut seen) = (tree(), BTreeSet::new());
        for (path, _) in all() {
            let command = path.split(' ').try_fold(&root, |command, word| {
                let mut below = command.get_subcommands();
                below.find(|it| it.get_name() == word && !it.is_hide_set())
            });
            assert!(command.is_some(), "there is no command {path}");
            assert!(seen.insert(path), "{path} has two examples");
        }
    }
}
