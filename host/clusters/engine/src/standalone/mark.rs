//! The identity and the version of a node outside cluster mode.
//!
//! A server outside cluster mode has no id that survives a restart, and a key with an id would be replicated and seen
//! by clients. So Portolan keeps a random *tag* and the topology version in settings that do not change what the server
//! does: a word in the process title of Redis and Valkey, and numbers that Kvrocks uses only to migrate slots and to profile.
//!
//! A node's id consists of its random tag and a hash of its data directory's path. Nodes are matched by the tag,
//! because an operator may move the directory. A server without a tag matches only if it has the same directory. In
//! containers all servers have the same path, so the caller needs more evidence before it changes an untagged server.

use std::collections::HashMap;

use portolan_types::message;
use redis::{Cmd, Pipeline};
use sha2::{Digest, Sha256};

use crate::kind::EngineKind;
use crate::link::command;
use crate::names::{NodeId, SetTag, random_bits};
use crate::node::{ClusterState, NodeError, Probe};
use crate::settings::OWN_NUMBERS as BASE;

/// How many digits at the start of a node id are the random tag that identifies the server.
const TAG_DIGITS: usize = 8;

const TITLE: &str = "proc-title-template";
const TITLE_PREFIX: &str = "portolan:";
/// The word in the process title that marks a paused node, because `INFO` does not show a pause before Redis 8.
const TITLE_FENCED: &str = "portolan:fenced";
/// Begins the word with which an operator names the replica set in a generated configuration.
const TITLE_SET: &str = "portolan-set:";
/// Portolan reuses Kvrocks settings to store its own values on a node. Each is given by its name and its default value.
///
/// `TAGS` hold a random number that identifies the node. Kvrocks 2.17 lacks the first, so the tag is written to all that a
/// server has, and survives an upgrade. `VERSION` holds the topology version. The other `migrate-*` settings are of no use:
/// changing them outside cluster mode crashes the server.
const TAGS: [(&str, u64); 2] =
    [("migrate-pipeline-size", 16), ("profiling-sample-record-threshold-ms", 100)];
const VERSION: (&str, u64) = ("migrate-sequence-gap", 10_000);

pub(crate) const KVROCKS_MARK: [&str; 3] = [TAGS[0].0, TAGS[1].0, VERSION.0];

/// The mark that Portolan keeps in a standalone node's settings: a tag, a topology version, and whether the node is
/// paused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Mark {
    /// The random number that identifies the node, and its topology version. Portolan stores both in the node's
    /// settings. `None` if the settings do not have them.
    stamp: Option<(u64, u64)>,
    pub(super) is_paused: bool,
    /// The replica set that the operator has named in the settings.
    pub(super) set_tag: Option<SetTag>,
    directory: String,
    /// The setting `proc-title-template` without the words that Portolan adds to it. `None` for Kvrocks.
    title: Option<String>,
    /// Those of [`TAGS`] that a Kvrocks server has.
    tags: Vec<(&'static str, u64)>,
}

impl Mark {
    /// Appends the `CONFIG GET` commands that read a node's identity and topology version. [`Mark::read`] parses the
    /// answers.
    pub(super) fn ask(kind: EngineKind, commands: &mut Pipeline) {
        let names: &[&str] = match kind {
            EngineKind::Kvrocks => &["dir", TAGS[0].0, TAGS[1].0, VERSION.0],
            EngineKind::Redis => &["dir", TITLE],
        };
        for name in names {
            commands.cmd("CONFIG").arg("GET").arg(name);
        }
    }

    /// Parses the identity and topology version that Portolan keeps in a node's settings; `None` if the server does not
    /// have those settings.
    pub(super) fn read(settings: &HashMap<String, String>) -> Option<Self> {
        let directory = settings.get("dir")?.trim_end_matches('/').to_owned();
        let Some(title) = settings.get(TITLE) else {
            let number = |name: &str| settings.get(name)?.parse::<u64>().ok();
            let tags = Vec::from_iter(TAGS.into_iter().filter(|it| number(it.0).is_some()));
            let values = || tags.iter().filter_map(|it| number(it.0));
            let tag = values().find(|it| *it >= BASE).or(values().next())?;
            let version = number(VERSION.0)?;
            let stamp = Some(tag).filter(|tag| *tag >= BASE).zip(version.checked_sub(BASE));
            let set_tag =
                u32::try_from(tag).ok().filter(|_| tag >= BASE && stamp.is_none()).map(SetTag);
            return Some(Self { stamp, is_paused: false, set_tag, directory, title: None, tags });
        };
        let (ours, theirs): (Vec<_>, Vec<_>) =
            title.split(' ').partition(|word| word.starts_with(TITLE_PREFIX));
        let stamp = ours.iter().find_map(|word| {
            let (tag, version) = word.strip_prefix(TITLE_PREFIX)?.split_once(':')?;
            Some((u32::from_str_radix(tag, 16).ok()?.into(), version.parse().ok()?))
        });
        Some(Self {
            stamp,
            is_paused: ours.contains(&TITLE_FENCED),
            set_tag: theirs.iter().find_map(|it| SetTag::parse(it.strip_prefix(TITLE_SET)?)),
            directory,
            title: Some(theirs.join(" ")),
            tags: vec![],
        })
    }

    /// The commands that store this identity and topology version in a node's settings.
    pub(super) fn commands(&self) -> Vec<Cmd> {
        let set = |name, value: String| command(&["CONFIG", "SET", name, &value]);
        let Some(title) = &self.title else {
            let tags =
                self.tags.iter().map(|(name, usual)| (*name, self.stamp.map_or(*usual, |it| it.0)));
            let version = (VERSION.0, self.stamp.map_or(VERSION.1, |it| BASE + it.1));
            return tags
                .chain([version])
                .map(|(name, value)| set(name, value.to_string()))
                .collect();
        };
        let mut words = vec![title.clone()];
        words.extend(self.stamp.map(|(tag, version)| format!("{TITLE_PREFIX}{tag:08x}:{version}")));
        words.extend(self.is_paused.then(|| TITLE_FENCED.to_owned()));
        vec![set(TITLE, words.join(" "))]
    }

    pub(super) fn set(&mut self, id: &NodeId, version: u64) {
        self.stamp = u64::from_str_radix(&id.as_str()[..TAG_DIGITS], 16).ok().zip(Some(version));
    }

    pub(super) fn clear(&mut self) {
        self.stamp = None;
    }

    /// The node's id, in hexadecimal. It begins with the random number that Portolan stored on the server, or 0 if
    /// there is none. A hash of the data directory's path follows.
    pub(super) fn id(&self) -> String {
        let tag = self.stamp.map_or(0, |(tag, _)| tag);
        format!("{tag:08x}{}", hex::encode(&Sha256::digest(&self.directory)[..16]))
    }

    pub(super) fn state(&self) -> ClusterState {
        self.stamp.map_or(ClusterState::Outside, |(_, version)| ClusterState::At(version))
    }
}

/// Creates the node id for a server that joins a replica set. `probed` is the id read from the server. Its leading
/// digits are replaced with a new random number, the tag. Portolan later recognises the server by that tag.
pub fn tagged_anew(probed: &NodeId) -> NodeId {
    let tag = BASE + u64::from(random_bits()) % BASE;
    let id = format!("{tag:08x}{}", &probed.as_str()[TAG_DIGITS..]);
    id.parse().unwrap_or_else(|_| probed.clone())
}

/// The line of a configuration file by which a server belongs to a replica set from its start.
pub fn tag_line(kind: EngineKind, set: SetTag) -> String {
    match kind {
        EngineKind::Kvrocks => format!("{} {}", TAGS[1].0, set.0),
        EngineKind::Redis => {
            format!("{TITLE} \"{{title}} {{listen-addr}} {{server-mode}} {TITLE_SET}{set}\"")
        }
    }
}

/// Checks that a probe of a server outside cluster mode comes from the node `id`.
pub fn check_identity(id: &NodeId, probe: &Probe) -> Result<(), NodeError> {
    let (tag, directory) = id.as_str().split_at(TAG_DIGITS);
    let theirs = probe.id.as_ref().map(NodeId::as_str).unwrap_or_default();
    let difference = match probe.cluster_state {
        ClusterState::Outside if theirs.ends_with(directory) => return Ok(()),
        ClusterState::Outside => {
            message!("node-server-another-data-directory", "a server with another data directory")
        }
        _ if theirs.starts_with(tag) => return Ok(()),
        _ => message!("node-server-tag-another", "a server with the tag of another node"),
    };
    Err(NodeError::stranger(message!(
        "node-answers-address",
        "{difference} answers at its address; remove it here, and add what runs there now as a new node"
    )))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::topology::Role;

    fn read(settings: &[(&str, &str)]) -> Mark {
        Mark::read(
            &settings.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
        )
        .unwrap()
    }

    fn written(mark: &Mark) -> Mark {
        let mut settings = HashMap::from([("dir".to_owned(), mark.directory.clone())]);
        for command in mark.commands() {
            let words = redis::parse_redis_value(&command.get_packed_command()).unwrap();
            let [_, _, name, value]: [String; 4] = redis::from_redis_value(words).unwrap();
            settings.insert(name, value);
        }
        Mark::read(&settings).unwrap()
    }

    proptest! {
        #[test]
        fn a_mark_is_read_as_written_and_leaves_nothing_behind(title in "[ -~]{0,40}", version in 0..BASE) {
            let redis = read(&[("dir", "/data"), (TITLE, &title)]);
            let usual = [(TAGS[0].0, "16"), (TAGS[1].0, "100")];
            let kvrocks = [&usual[..1], &usual[1..], &usual[..]]
                .map(|tags| read(&[tags, &[("dir", "/data"), (VERSION.0, "500")]].concat()));
            for plain in kvrocks.into_iter().chain([redis]) {
                let (id, mut mark) = (tagged_anew(&plain.id().parse().unwrap()), plain.clone());
                mark.set(&id, version);
                mark = written(&mark);
                prop_assert_eq!((mark.id(), mark.state()), (id.to_string(), ClusterState::At(version)));
                mark.clear();
                prop_assert_eq!(written(&mark), plain);
            }
        }
    }

    #[test]
    fn the_printed_line_names_the_set_and_no_node() {
        let set = SetTag::of(&tagged_anew(&NodeId::random()));
        for kind in [EngineKind::Kvrocks, EngineKind::Redis] {
            let line = tag_line(kind, set).replace('"', "");
            let setting = line.split_once(' ').unwrap();
            let mark = read(&[("dir", "/data"), (VERSION.0, "10000"), setting]);
            assert_eq!((mark.set_tag, mark.state()), (Some(set), ClusterState::Outside), "{line}");
        }
    }

    #[test]
    fn a_node_is_known_by_its_tag_and_without_one_by_its_directory() {
        let probe = |dir, title| {
            let mark = read(&[("dir", dir), (TITLE, title)]);
            Probe { id: mark.id().parse().ok(), ..Probe::new(mark.state(), Role::Master, 0) }
        };
        let id = probe("/data", "{title} portolan:4000000a:1").id.unwrap();
        let is_itself = |dir, title| check_identity(&id, &probe(dir, title)).is_ok();
        assert!(is_itself("/data", "{title} portolan:4000000a:7 portolan:fenced"));
        assert!(is_itself("/data", "{title}"));
        assert!(!is_itself("/data", "{title} portolan:4000000b:1"));
        assert!(!is_itself("/other", "{title}"));
        assert!(is_itself("/other", "{title} portolan:4000000a:1"));
        assert!(!is_itself("/other", "{title} portolan:4000000b:1"));
    }
}
