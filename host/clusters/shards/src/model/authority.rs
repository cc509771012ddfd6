//! Whether another controller is in charge of a cluster. The elections that Redis and Valkey nodes hold among
//! themselves do not count as one: Portolan follows their results.

use portolan_engine::NodeAddr;
use portolan_types::{Message, message};
use serde::{Deserialize, Serialize};

use super::Cluster;
use crate::error::ShardsError;

/// Something other than Portolan that also controls the database cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rival {
    /// Redis Sentinels watch the replica set, and have the quorum to fail it over themselves.
    Sentinels,
    /// An unknown controller that has given most nodes a later topology version than the stored one.
    Controller,
    /// The controller or operator that already runs the cluster, while Portolan only watches the cluster and does not
    /// manage it.
    Incumbent,
}

impl Rival {
    /// The message that says why Portolan does not act by itself while this other controller is in charge, and how an
    /// operator can change that.
    pub(crate) fn objection(self) -> Message {
        match self {
            Self::Incumbent => message!(
                "cluster-is-only-watched",
                "Portolan only watches this cluster; take it over with `portolan cluster set NS/NAME --mode manage`"
            ),
            Self::Sentinels => message!(
                "cluster-sentinels-decide",
                "Sentinels with a quorum watch its nodes, so Portolan leaves failovers to them and follows them; stop the \
                 Sentinels once the clients ask Portolan"
            ),
            Self::Controller => message!(
                "cluster-another-controller-decides",
                "another controller has given most nodes a later topology; stop that controller, and run \
                 `portolan cluster sync NS/NAME --adopt`"
            ),
        }
    }
}

/// The credentials for one Sentinel. They are sent to no other address, because any client of a node can announce a
/// Sentinel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentinelLogin {
    pub addr: NodeAddr,
    /// The user to log in as, or `None` for the default user.
    pub username: Option<String>,
    /// The password, encrypted with the cluster key, in base64.
    pub sealed_password: String,
}

impl Cluster {
    /// Fails if Portolan only watches the cluster. Requests call this first, so that they store no change that could
    /// not be sent to the nodes.
    pub(crate) fn check_managed(&self) -> Result<(), ShardsError> {
        match self.is_watched {
            true => Err(ShardsError::Conflict(Rival::Incumbent.objection())),
            false => Ok(()),
        }
    }

    pub(crate) fn rival(&self) -> Option<Rival> {
        let ahead = self.nodes().filter(|(_, node)| node.is_ahead_of(self.version)).count();
        // One node is enough to show that a backup is out of date. The others may have left since.
        let is_outdated = ahead * 2 > self.nodes().count() || self.is_restored && ahead > 0;
        if self.is_watched {
            Some(Rival::Incumbent)
        } else if self.is_left_to_sentinels {
            Some(Rival::Sentinels)
        } else {
            is_outdated.then_some(Rival::Controller)
        }
    }
}
