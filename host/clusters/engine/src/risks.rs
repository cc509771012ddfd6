//! Finds the settings of a node that risk data loss.
//!
//! The check takes a single request, because every status query runs it on all nodes. Nothing is cached, so a warning
//! disappears as soon as its cause does.

use std::collections::HashMap;

use portolan_types::{Message, message};
use redis::{Pipeline, Value, from_redis_value};

use crate::info::field;
use crate::kind::{ClusterMode, EngineKind};
use crate::link::NodeConnections;
use crate::node::{NodeAccess, NodeError};
use crate::release::Release;

const SAVE: &str = "save";
const IO_THREADS: &str = "io-threads";
const READ_ONLY: &str = "slave-read-only";
const RSID_PSYNC: &str = "use-rsid-psync";
const DISABLE_WAL: &str = "rocksdb.write_options.disable_wal";
const TLS_REPLICATION: &str = "tls-replication";
const TLS_PROTOCOLS: &str = "tls-protocols";

/// Returns one warning for each risky setting of a node.
pub(crate) async fn find(
    kind: EngineKind,
    mode: ClusterMode,
    links: &NodeConnections,
    node: &NodeAccess,
) -> Result<Vec<Message>, NodeError> {
    let (mut sections, mut names) = match kind {
        EngineKind::Kvrocks => {
            (vec![], vec![RSID_PSYNC, DISABLE_WAL, TLS_REPLICATION, TLS_PROTOCOLS])
        }
        EngineKind::Redis => (vec!["persistence"], vec![SAVE, IO_THREADS]),
    };
    if kind == EngineKind::Redis || !mode.is_sharded() {
        sections.push("server");
    }
    if !mode.is_sharded() {
        sections.push("commandstats");
        names.push(READ_ONLY);
    }
    let settings = NodeSettings::read(links, node, &sections, &names).await?;
    let mut risks = match kind {
        EngineKind::Kvrocks => settings.kvrocks_risks(),
        EngineKind::Redis => settings.redis_risks(mode),
    };
    if !mode.is_sharded() {
        risks.extend(settings.replica_set_risks());
    }
    Ok(risks)
}

/// Selected `INFO` sections and settings of a node. Anything that the node refuses to show is left out.
struct NodeSettings {
    info: String,
    config: HashMap<String, String>,
}

impl NodeSettings {
    async fn read(
        links: &NodeConnections,
        node: &NodeAccess,
        sections: &[&str],
        names: &[&str],
    ) -> Result<Self, NodeError> {
        let mut commands = Pipeline::new();
        // Kvrocks and Redis 6 take only one name in each command.
        for section in sections {
            commands.cmd("INFO").arg(section);
        }
        for name in names {
            commands.cmd("CONFIG").arg("GET").arg(name);
        }
        let answers: Vec<Value> = links.ask_all(node, commands.ignore_errors()).await?;
        let mut answers = answers.into_iter();
        let info = answers.by_ref().take(sections.len());
        Ok(Self {
            info: info.flat_map(from_redis_value::<String>).collect(),
            config: answers
                .flat_map(from_redis_value::<HashMap<String, String>>)
                .flatten()
                .collect(),
        })
    }

    fn is(&self, name: &str, value: &str) -> bool {
        self.config.get(name).is_some_and(|it| it.eq_ignore_ascii_case(value))
    }

    fn redis_risks(&self, mode: ClusterMode) -> Vec<Message> {
        let returns = match self.is(SAVE, "") {
            true => Message::word("empty"),
            false => message!("node-with-its-last-snapshot", "with its last snapshot"),
        };
        let release = Release::of(&self.info);
        applicable(&[
            (
                field(&self.info, "aof_enabled").is_some_and(|it| it != "1"),
                message!(
                    "node-appendonly-off-master-crashes-returns",
                    "`appendonly` is off, so a master that crashes returns {returns}, and its replicas copy that \
                 unless Portolan is quicker: switch it on"
                ),
            ),
            (
                release.is_some_and(Release::has_independent_threads)
                    && self.config.get(IO_THREADS).is_some_and(|it| it != "1"),
                message!(
                    "node-io-threads-pass-the-fence",
                    "`io-threads` is above 1, so a master that is replaced during a stall may acknowledge waiting writes \
                     before it reads its fence, and they are lost: set `io-threads 1` if that matters more than speed"
                ),
            ),
            (
                mode.is_sharded() && release.is_some_and(Release::is_before_7),
                message!(
                    "node-cluster-before-redis-7",
                    "Redis is older than 7.0, so Portolan cannot stop the writes of a replaced master or give slots to a \
                     new node: upgrade it"
                ),
            ),
        ])
    }

    /// Whether the node was told to rewrite its configuration file, and has failed each time. Redis 6.2 and Kvrocks do
    /// not count that.
    fn fails_to_rewrite(&self) -> bool {
        let counts = field(&self.info, "cmdstat_config|rewrite").unwrap_or_default();
        let count = |name| counts.split(',').find_map(|it| it.strip_prefix(name));
        count("calls=").is_some_and(|calls| calls != "0" && count("failed_calls=") == Some(calls))
    }

    fn kvrocks_risks(&self) -> Vec<Message> {
        applicable(&[
            (
                !self.is(RSID_PSYNC, "yes"),
                message!(
                    "node-use-rsid-psync-off-replica",
                    "`use-rsid-psync` is off, so a replica follows a master that has lost its last writes and keeps \
                 other contents: switch it on"
                ),
            ),
            (
                self.is(DISABLE_WAL, "yes"),
                message!(
                    "node-rocksdb-write-options-disable-wal",
                    "`rocksdb.write_options.disable_wal` is on, so a crash loses writes and replicas get none: switch \
                 it off"
                ),
            ),
            (
                self.is(TLS_REPLICATION, "yes") && !self.is(TLS_PROTOCOLS, "TLSv1.2"),
                message!(
                    "node-tls-replication-not-limited-tls",
                    "`tls-replication` is on and not limited to TLS 1.2, so a replica can hang: set `tls-protocols TLSv1.2`"
                ),
            ),
        ])
    }

    fn replica_set_risks(&self) -> Vec<Message> {
        applicable(&[
            (
                field(&self.info, "config_file") == Some(""),
                message!(
                    "node-no-configuration-file-server-restarts",
                    "there is no configuration file, so a server that restarts forgets its role, and may take writes \
                 until Portolan has noticed: start it with a file that it can rewrite"
                ),
            ),
            (
                field(&self.info, "config_file") != Some("") && self.fails_to_rewrite(),
                unwritable_file(),
            ),
            (
                self.is(READ_ONLY, "no"),
                message!(
                    "node-slave-read-only-off-former",
                    "`slave-read-only` is off, so a former master takes writes that nobody else gets: switch it on"
                ),
            ),
        ])
    }
}

/// The warning for a node of a replica set that cannot write its configuration file.
pub fn unwritable_file() -> Message {
    message!(
        "node-configuration-file-unwritable",
        "the configuration file cannot be rewritten, so a server that restarts forgets its role, and may take writes \
         until Portolan has noticed: make the file and its directory writable"
    )
}

fn applicable(risks: &[(bool, Message)]) -> Vec<Message> {
    let risks = risks.iter().filter(|(applies, _)| *applies);
    risks.map(|(_, text)| text.clone()).collect()
}
