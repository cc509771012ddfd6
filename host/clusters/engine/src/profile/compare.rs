//! Finds the differences that would make a promoted replica serve clients differently from its master. Does no I/O.

use std::collections::{BTreeMap, HashSet};

use portolan_types::{Joined as _, Message, message};

use super::Profile;
use super::harmless::is_harmless;

/// A replica counts as too small to be promoted if the data would fill more than this percentage of its size limit,
/// such as `maxmemory`. The rest is needed for client and replica buffers.
const FULL_PERCENT: u64 = 90;
/// Settings whose text values are known not to be secrets, and so may be shown.
const WORDS: [&str; 16] = [
    "acl-pubsub-default",
    "appendfsync",
    "client-output-buffer-limit",
    "cluster-announce-hostname",
    "cluster-announce-ip",
    "cluster-preferred-endpoint-type",
    "enable-debug-command",
    "enable-module-command",
    "enable-protected-configs",
    "locale-collate",
    "maxmemory-policy",
    "notify-keyspace-events",
    "propagation-error-behavior",
    "repl-diskless-load",
    "replica-announce-ip",
    "tls-auth-clients",
];

/// A difference between the configuration of a replica and that of its master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    /// The name by which an operator accepts the difference: the name of a setting, or `users`, `modules`, `commands`,
    /// `version` or `settings`.
    pub name: String,
    /// The description, worded as the end of a sentence about the replica. It contains no secret.
    pub text: Message,
    pub severity: Severity,
}

/// How serious a difference between a replica and its master is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// The nodes cannot be compared, because one of them does not show this part of its configuration.
    Unknown,
    /// Clients may notice the difference after a failover.
    Differs,
    /// The replica has too little room for its master's data: once promoted, it would evict data or refuse writes. An
    /// operator cannot mark this finding as accepted.
    NoRoom,
}

impl Difference {
    fn new(severity: Severity, name: &str, text: Message) -> Self {
        Self { name: name.to_owned(), text, severity }
    }

    fn of(name: &str, text: Message) -> Self {
        Self::new(Severity::Differs, name, text)
    }
}

impl Profile {
    /// All differences between this replica and its master that are not known to be harmless, the worst first.
    pub fn differences_from(&self, master: &Self) -> Vec<Difference> {
        let mut found = Vec::from_iter(self.lack_of_room(master));
        if self.version != master.version {
            let text = message!(
                "node-runs-and-its-master",
                "runs {version}, and its master {master_version}",
                version = self.version,
                master_version = master.version
            );
            found.push(Difference::of("version", text));
        }
        if self.is_paused {
            let text = message!("node-paused-send", "is paused: send it CLIENT UNPAUSE");
            found.push(Difference::of("pause", text));
        }
        let hidden = |name: &str, right: &str| {
            let text = message!(
                "node-cannot-compared-allow-both-nodes",
                "cannot be compared in its {name}: allow `{right}` at both nodes"
            );
            Vec::from([Difference::new(Severity::Unknown, name, text)])
        };
        let parts = [
            both(&self.settings, &master.settings, settings)
                .unwrap_or_else(|| hidden("settings", "+config|get")),
            both(&self.users, &master.users, |ours, theirs| {
                users(ours, theirs, self.version.starts_with("kvrocks"))
            })
            .unwrap_or_else(|| hidden("users", "+acl|list")),
            both(&self.modules, &master.modules, modules)
                .unwrap_or_else(|| hidden("modules", "+module|list")),
            // Compare the two servers' lists of commands only if they run the same release, because different releases
            // have different commands anyway.
            both(&self.commands, &master.commands, |ours, theirs| {
                match self.version == master.version {
                    true => commands(ours, theirs),
                    false => vec![],
                }
            })
            .unwrap_or_else(|| hidden("commands", "+command")),
        ];
        found.extend(parts.concat());
        found.sort_by_key(|it| std::cmp::Reverse(it.severity));
        found
    }

    /// Lists the users, modules and commands that the node `source` has and this node lacks. The two nodes belong to
    /// different shards. Each item is one of the three categories, with its missing names.
    pub fn lacks_of(&self, source: &Self) -> Vec<(&'static str, Message)> {
        let is_same_release = self.version == source.version;
        let missing = |ours: &Option<Named>, theirs: &Option<Named>| {
            let ours = ours.as_ref()?;
            listed(theirs.as_ref()?.keys().filter(|it| !ours.contains_key(*it)).map(String::as_str))
        };
        // Compare users' rules and command lists only within one release: different releases print the same rights
        // differently, and have different commands.
        let (users, commands) = match is_same_release {
            true => (
                self.users.as_ref().zip(source.users.as_ref()).and_then(|it| unlike(it.0, it.1)),
                self.commands
                    .as_ref()
                    .zip(source.commands.as_ref())
                    .and_then(|it| lacking(it.0, it.1)),
            ),
            false => (missing(&self.users, &source.users), None),
        };
        let modules = missing(&self.modules, &source.modules);
        let all = [("users", users), ("modules", modules), ("commands", commands)];
        all.into_iter().filter_map(|(part, names)| Some((part, names?))).collect()
    }

    /// The names of the settings in which this node differs from another, except for differences that are known to be
    /// harmless.
    pub fn settings_unlike(&self, other: &Self) -> Vec<String> {
        let differences = both(&self.settings, &other.settings, settings).unwrap_or_default();
        differences.into_iter().map(|it| it.name).collect()
    }

    /// Reports a replica that has too little memory for the data. A replica ignores its memory limit until it becomes a
    /// master, so the problem would show only after a failover. A limit at least as high as the master's is not
    /// reported, because it is normal for a cache to be full.
    fn lack_of_room(&self, master: &Self) -> Option<Difference> {
        let needed = self.room.used.max(master.room.used);
        let is_lower = |limit: &u64| master.room.limit.is_none_or(|it| *limit < it);
        let is_full = |limit: &u64| needed > limit / 100 * FULL_PERCENT;
        let limit = self.room.limit.filter(is_lower).filter(is_full);
        let room = limit.or(self.room.machine.filter(|it| needed > *it))?;
        let text = message!(
            "node-room-bytes-needs-master-evict",
            "has room for {room} bytes and needs {needed}, so as a master it would evict keys or refuse writes: give it \
             as much room as its master has"
        );
        Some(Difference::new(Severity::NoRoom, "room", text))
    }
}

fn both<T>(
    ours: &Option<T>,
    theirs: &Option<T>,
    compare: impl Fn(&T, &T) -> Vec<Difference>,
) -> Option<Vec<Difference>> {
    Some(compare(ours.as_ref()?, theirs.as_ref()?))
}

type Named = BTreeMap<String, String>;

/// Finds the harmful differences between a replica's settings and its master's. A setting that only one node has is
/// skipped, because it comes with a release or a module.
fn settings(ours: &Named, master: &Named) -> Vec<Difference> {
    let is_alias =
        |name: &str| name.contains("slave") && ours.contains_key(&name.replace("slave", "replica"));
    let differing = ours.iter().filter_map(|(name, value)| {
        let theirs = master.get(name).filter(|it| *it != value)?;
        if is_alias(name) || is_harmless(name, theirs, value) {
            return None;
        }
        let text = match [value, theirs].iter().all(|it| can_be_shown(name, it)) {
            true => message!(
                "node-has-and-its-master",
                "has `{name} {value}`, and its master `{name} {theirs}`"
            ),
            false => message!("node-another-than-master", "has another `{name}` than its master"),
        };
        Some(Difference::of(name, text))
    });
    differing.collect()
}

/// Whether a setting's value may appear in a message. Modules add their own settings, so any unknown text may be a
/// secret.
fn can_be_shown(name: &str, value: &str) -> bool {
    let name = name.strip_prefix("rocksdb.").unwrap_or(name);
    let is_secret =
        ["pass", "auth", "secret", "token", "seed", "."].iter().any(|it| name.contains(it));
    WORDS.contains(&name)
        || matches!(value, "yes" | "no")
        || !is_secret
            && value.split_whitespace().all(|it| it.trim_end_matches('%').parse::<f64>().is_ok())
}

/// Lists the master's named items, such as settings or users, that are missing or different on the replica.
fn unlike(ours: &Named, master: &Named) -> Option<Message> {
    let unlike = master.iter().filter(|(name, it)| ours.get(*name) != Some(it));
    listed(unlike.map(|(name, _)| name.as_str()))
}

fn listed<'a>(names: impl Iterator<Item = &'a str>) -> Option<Message> {
    Some(Message::verbatim(Vec::from_iter(names.take(10)).join(", "))).filter(|it| !it.is_empty())
}

/// Like [`unlike`], lists the entries in which a replica differs from its master, but also shows the replica's and the
/// master's value of each. Password digests are left out.
fn unlike_with_values(ours: &Named, master: &Named) -> Option<Message> {
    let shown = |value: &String| {
        Vec::from_iter(value.split(' ').map(|it| if it.starts_with('#') { "#…" } else { it }))
            .join(" ")
    };
    let unlike = master.iter().filter(|(name, it)| ours.get(*name) != Some(it));
    let each = Vec::from_iter(unlike.map(|(name, theirs)| {
        message!(
            "node-both-values",
            "{name} (`{value}`, at its master `{theirs}`)",
            value = ours.get(name).map_or_else(|| "-".to_owned(), shown),
            theirs = shown(theirs)
        )
    }));
    (!each.is_empty()).then(|| each.first_few(10, ", "))
}

/// Finds the differences between a replica's users and its master's. For Kvrocks, the users are namespaces whose values
/// are secret tokens (`are_tokens`), so the values are not shown.
fn users(ours: &Named, master: &Named, are_tokens: bool) -> Vec<Difference> {
    let text = |names| {
        message!(
            "node-lacks-users-master-gives-other",
            "lacks users of its master, or gives them other passwords or rights: {names}"
        )
    };
    let names = if are_tokens { unlike(ours, master) } else { unlike_with_values(ours, master) };
    Vec::from_iter(names.map(|names| Difference::of("users", text(names))))
}

fn modules(ours: &Named, master: &Named) -> Vec<Difference> {
    let text = |names| {
        message!(
            "node-lacks-modules-master-other-versions",
            "lacks modules of its master, or has other versions: {names}"
        )
    };
    Vec::from_iter(
        unlike_with_values(ours, master).map(|names| Difference::of("modules", text(names))),
    )
}

fn lacking(ours: &str, master: &str) -> Option<Message> {
    if ours == master {
        return None;
    }
    let ours = HashSet::<&str>::from_iter(ours.split(' '));
    listed(master.split(' ').filter(|it| !ours.contains(it)))
}

fn commands(ours: &str, master: &str) -> Vec<Difference> {
    let text =
        |names| message!("node-lacks-commands-master", "lacks commands of its master: {names}");
    Vec::from_iter(lacking(ours, master).map(|names| Difference::of("commands", text(names))))
}

#[cfg(test)]
mod tests {
    use super::super::Room;
    use super::*;

    fn with(settings: &[(&str, &str)]) -> Profile {
        let settings = settings.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        Profile {
            settings: Some(settings.collect()),
            users: Some(Named::new()),
            modules: Some(Named::new()),
            commands: Some("get set".into()),
            ..Profile::default()
        }
    }

    fn differs(name: &str, master: &str, successor: &str) -> Option<String> {
        let mut found = with(&[(name, successor)]).differences_from(&with(&[(name, master)]));
        found.pop().map(|it| it.text.to_string())
    }

    #[test]
    fn a_setting_must_be_equal_unless_it_is_known_to_be_harmless() {
        for (name, master, successor, is_reported) in [
            ("a-setting-of-next-year", "1", "2", true),
            ("port", "1", "2", false),
            ("maxmemory", "0", "100", true),
            ("maxmemory", "100", "0", false),
            ("maxclients", "100", "99", true),
            ("maxclients", "100", "101", false),
            ("cluster-announce-ip", "", "192.0.2.1", true),
            ("cluster-announce-ip", "192.0.2.2", "192.0.2.1", false),
            ("appendonly", "yes", "no", true),
            ("appendonly", "no", "yes", false),
            ("rocksdb.write_options.disable_wal", "no", "yes", true),
        ] {
            assert_eq!(
                differs(name, master, successor).is_some(),
                is_reported,
                "{name} {successor}"
            );
        }
    }

    #[test]
    fn no_difference_shows_a_secret() {
        for (name, secret) in
            [("requirepass", "123456"), ("search.login", "123456"), ("unknown", "hunter2")]
        {
            let text = differs(name, secret, "7").unwrap();
            assert!(!text.contains(secret), "{text}");
        }
    }

    #[test]
    fn a_replica_lacks_room_only_if_its_limit_is_lower_and_full() {
        let node = |used, limit| Profile { room: Room { used, limit, machine: None }, ..with(&[]) };
        let lacks =
            |master, successor| node(1_000, successor).lack_of_room(&node(1_000, master)).is_some();
        assert!(lacks(None, Some(500)) && lacks(Some(9_000), Some(1_000)));
        assert!(
            !lacks(Some(1_000), Some(1_000))
                && !lacks(None, Some(2_000))
                && !lacks(Some(1_000), None)
        );
    }

    #[test]
    fn a_hidden_part_of_a_profile_is_reported_as_unknown() {
        let silent = Profile { users: None, ..with(&[]) };
        assert_eq!(silent.differences_from(&with(&[]))[0].severity, Severity::Unknown);
    }
}
