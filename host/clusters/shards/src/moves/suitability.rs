//! Checks that a migration's target master would serve the keys just as the source master does. A migration moves only
//! keys, and no settings, users or functions.

use portolan_engine::NodeError;
use portolan_types::{Message, message};

use crate::error::ShardsError;
use crate::model::{Cluster, Node};
use crate::nodes::Nodes;

/// How the target master of a migration differs from its source master.
#[derive(Default)]
pub(crate) struct Suitability {
    /// Why the migration's target master is unsuitable: clients would fail there.
    pub(crate) refusal: Option<Message>,
    /// The settings in which the migration's target master differs from its source master, which may be on purpose.
    pub(crate) warning: Option<Message>,
    /// The code of the Redis function libraries that the migration's source master has and its target master lacks.
    missing_functions: Vec<String>,
}

impl Nodes {
    /// Checks whether a migration's target master can take the source's data, by comparing the two servers. Changes
    /// nothing. A property that either server does not report counts as equal.
    pub(crate) async fn suitability(
        &self,
        cluster: &Cluster,
        source: &Node,
        target: &Node,
    ) -> Result<Suitability, ShardsError> {
        let read = async |node: &Node| {
            let asked = async {
                let probe = self.probe(cluster, node).await?;
                let (engine, access) = self.reach(cluster, node)?;
                let profile = match engine.profile(&access).await {
                    Err(NodeError::Unsupported(_)) => Default::default(),
                    profile => profile?,
                };
                Ok((probe.release, profile, engine.functions(&access).await?))
            };
            asked.await.map_err(ShardsError::node(&node.addr))
        };
        let ((from, theirs, libraries), (to, ours, loaded)) =
            tokio::try_join!(read(source), read(target))?;
        let (source, target) = (&source.addr, &target.addr);
        let is_accepted = |name: &str| cluster.settings.accepted_differences.contains(name);

        let too_old = from.zip(to).filter(|(from, to)| !to.can_load(*from)).map(|(from, to)| {
            message!(
                "cluster-target-cannot-load-keys",
                "{target} runs {to} and cannot load the keys of {source}, which runs {from}: upgrade it first"
            )
        });
        let lack = ours.lacks_of(&theirs).into_iter().find(|(part, _)| !is_accepted(part));
        let lack = lack.map(|(part, names)| {
            message!(
                "cluster-target-lacks-what-source-has",
                "{target} does not have the same `{part}` as {source} ({names}): set it up alike, or accept that with \
                 `portolan cluster set NS/NAME --accept-differences {part}`"
            )
        });
        let conflict =
            libraries.iter().find(|(name, code)| loaded.get(*name).is_some_and(|it| it != *code));
        let conflict = conflict.filter(|_| !is_accepted("functions")).map(|(library, _)| {
            message!(
                "cluster-target-has-other-functions",
                "{target} has other code in the library {library:?} than {source}: load the same functions at both, or accept \
                 that with `portolan cluster set NS/NAME --accept-differences functions`"
            )
        });
        let mut settings = ours.settings_unlike(&theirs);
        settings.retain(|name| !is_accepted(name));
        let missing = libraries.into_iter().filter(|(name, _)| !loaded.contains_key(name));
        Ok(Suitability {
            refusal: too_old.or(lack).or(conflict),
            warning: (!settings.is_empty()).then(|| {
                message!(
                    "cluster-target-has-other-settings",
                    "{target} has other settings than {source}: {names}",
                    names = settings.join(", ")
                )
            }),
            missing_functions: missing.map(|(_, code)| code).collect(),
        })
    }

    /// Loads the function libraries of `source` into `target`, unless the target is unsuitable anyway. The target's
    /// replicas get them by replication.
    pub(crate) async fn prepare_target(
        &self,
        cluster: &Cluster,
        source: &Node,
        target: &Node,
    ) -> Result<Suitability, ShardsError> {
        let mut found = self.suitability(cluster, source, target).await?;
        for code in std::mem::take(&mut found.missing_functions) {
            if found.refusal.is_some() {
                break;
            }
            match self.door(cluster).load_functions(target, &code).await {
                Err(NodeError::Refused(reason)) => {
                    found.refusal = Some(message!(
                        "cluster-target-refuses-functions",
                        "{target} does not load the functions of {source}: {reason}",
                        target = target.addr,
                        source = source.addr
                    ));
                }
                loaded => loaded.map_err(ShardsError::node(&target.addr))?,
            }
        }
        Ok(found)
    }
}
