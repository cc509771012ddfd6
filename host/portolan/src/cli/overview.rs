//! The top-level help, which groups the commands by task and fits on one screen.

/// The headings of the top-level help, each with its commands.
const JOBS: [(&str, &str); 10] = [
    ("Get started", "serve, demo, init, status"),
    ("DNS and sites", "dns, site"),
    ("Databases", "cluster, namespace, shard, node, failover"),
    ("Move slots", "migrate, migration, rebalance, slot-plan"),
    ("Keys and values", "kv"),
    ("History, alerts", "timeline, incident, availability, audit, search, webhook"),
    ("State in files", "export, diff, apply, schema"),
    ("Run the group", "group, member, config, backup, restore, recover, tls, key"),
    ("Access", "token, role, whoami, context"),
    ("Extras", "plugin, completion, man"),
];

const FIRST_STEPS: &str = "\
For example:
  portolan serve --dns-listen 127.0.0.1:5353
  portolan dns failover www.example.com 192.0.2.1 192.0.2.2
  portolan cluster import shop/cache --nodes 10.0.0.1:6379

`portolan COMMAND --help` explains a command, and how to choose the server.
";

pub(super) fn help(about: &str) -> String {
    let jobs = String::from_iter(JOBS.map(|(job, commands)| format!("  {job:<17}{commands}\n")));
    format!(
        "{about}\n\nUsage: portolan [--server URL] [--json] <COMMAND>, or portolan --version\n\nCommands:\n{jobs}\n{FIRST_STEPS}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::tree;

    #[test]
    fn the_overview_lists_each_command_once_and_fits_a_screen() {
        let mut listed = Vec::from_iter(JOBS.iter().flat_map(|it| it.1.split(", ")));
        let root = tree();
        let shown = root.get_subcommands().filter(|it| !it.is_hide_set());
        let mut shown = Vec::from_iter(shown.map(clap::Command::get_name));
        listed.sort_unstable();
        shown.sort_unstable();
        assert_eq!(listed, shown);

        let help = tree().render_long_help().to_string();
        assert!(help.contains("Get started") && help.lines().count() <= 24, "{help}");
        assert!(help.lines().all(|line| line.len() <= 80), "{help}");
    }
}
