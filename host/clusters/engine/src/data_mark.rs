//! The mark by which a replica set's data is recognised when its server has lost the tag in its settings.
//!
//! The mark is a function library. Unlike a key, a library is in every snapshot and append-only file, outlasts
//! `FLUSHALL` and eviction, and does not show in `DBSIZE`, `SCAN` or keyspace events.

use redis::Value;

use crate::functions;
use crate::link::{NodeConnections, command};
use crate::names::SetTag;
use crate::node::{NodeAccess, NodeError};

/// The name of the library.
pub const MARK_LIBRARY: &str = "portolan";
/// A write waits while the master is paused, so it gets a connection of its own.
const CLIENT_NAME: &str = "portolan-mark";
const COMMENT: &str = "-- Portolan recognises this data by: ";

/// The contents of the mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DataMark {
    pub set: SetTag,
    /// Counts from 1, and rises while the data changes. A backup or a clone therefore falls behind.
    pub generation: u64,
}

impl DataMark {
    fn code(self) -> String {
        let Self { set, generation } = self;
        // Servers refuse a library without a function.
        format!(
            "#!lua name={MARK_LIBRARY}\n{COMMENT}{set} {generation}\n\
             redis.register_function('portolan_mark', function() return 1 end)\n"
        )
    }

    /// Reads the code of a library. `None` if it is not a mark.
    pub(crate) fn parse(code: &str) -> Option<Self> {
        let mut words = code.lines().find_map(|it| it.strip_prefix(COMMENT))?.split(' ');
        Some(Self { set: SetTag::parse(words.next()?)?, generation: words.next()?.parse().ok()? })
    }
}

/// Returns a server's mark, and whether one could be written.
pub(crate) async fn read(
    links: &NodeConnections,
    node: &NodeAccess,
) -> Result<(Option<DataMark>, bool), NodeError> {
    let libraries = functions::named(links, node, Some(MARK_LIBRARY)).await?;
    Ok(match libraries.as_ref().map(|it| it.get(MARK_LIBRARY)) {
        None => (None, false),
        Some(None) => (None, true),
        Some(Some(code)) => DataMark::parse(code).map_or((None, false), |it| (Some(it), true)),
    })
}

/// Implements [`EngineCommands::mark_data`](crate::EngineCommands::mark_data).
pub(crate) async fn write(node: &NodeAccess, mark: Option<DataMark>) -> Result<(), NodeError> {
    let link = NodeConnections::single(CLIENT_NAME, node).await?;
    let (before, can_be_marked) = read(&link, node).await?;
    let change = match mark {
        _ if !can_be_marked || before == mark => return Ok(()),
        Some(mark) => command(&["FUNCTION", "LOAD", "REPLACE", &mark.code()]),
        None => command(&["FUNCTION", "DELETE", MARK_LIBRARY]),
    };
    link.ask::<Value>(node, &change).await.map(drop)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::names::NodeId;

    proptest! {
        #[test]
        fn a_mark_is_read_as_written(generation: u64) {
            let mark = DataMark { set: SetTag::of(&NodeId::random()), generation };
            prop_assert_eq!(DataMark::parse(&mark.code()), Some(mark));
        }

        #[test]
        fn a_library_of_the_user_is_no_mark(code in "(#!lua name=portolan\n)?(-- )?[ -~\n]{0,80}") {
            prop_assert_eq!(DataMark::parse(&code), None);
        }
    }
}
