//! Whether another controller decides for a cluster. The elections that the nodes of Redis and Valkey hold among themselves
//! are no rival: Portolan follows them.

use portolan_engine::NodeAddr;
use portolan_types::{Message, message};
use serde::{Deserialize, Serialize};

use super::Cluster;
use crate::error::ShardsError;

/// A controller other than Portolan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rival {
    /// Sentinels with a quorum.
    Sentinels,
    /// Whatever has given most nodes a later version of the topology than the store has.
    Controller,
    /// Whoever runs a cluster that Portolan only watches.
    Incumbent,
}

impl Rival {
    /// Why Portolan does not act by itself, and how an operator changes that.
    pub(crate) fn objection(self) -> Message {
        match self {
            Self::Incumbent => message!(
                "cluster-is-only-watched",
                "Portolan only watches this cluster; take it over with `portolan cluster set --mode manage`"
            ),
            Self::Sentinels => message!(
                "cluster-sentinels-decide",
                "Sentinels with a quorum watch its nodes, so Portolan leaves failovers to them and follows them; stop the \
                 Sentinels once the clients ask Portolan"
            ),
            Self::Controller => message!(
                "cluster-another-controller-decides",
                "another controller has given most nodes a later topology; stop that controller, and run \
                 `portolan cluster sync --adopt`"
            ),
        }
    }
}

/// The credentials for one Sentinel. They go to no other address, because any client of a node can announce a Sentinel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentinelLogin {
    pub addr: NodeAddr,
    /// None for the default user.
    pub username: Option<String>,
    /// Sealed with the cluster key, in base64.
    pub sealed_password: String,
}

impl Cluster {
    /// An error if Portolan only watches the cluster. Requests ask this before they store what the door would not pass on.
    pub(crate) fn check_managed(&self) -> Result<(), ShardsError> {
        match self.is_watched {
            true => Err(ShardsError::Conflict(Rival::Incumbent.objection())),
            false => Ok(()),
        }
    }

    pub(crate) fn rival(&self) -> Option<Rival> {
        let ahead = self.nodes().filter(|(_, node)| node.version_ahead > Some(self.version));
        if self.is_watched {
            Some(Rival::Incumbent)
        } else if self.is_left_to_sentinels {
            Some(Rival::Sentinels)
        } else {
            (ahead.count() * 2 > self.nodes().count()).then_some(Rival::Controller)
        }
    }
}
