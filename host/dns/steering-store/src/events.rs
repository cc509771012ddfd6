//! The events of sites and ISP lines.

use std::fmt;

use futures_util::Stream;
use portolan_consensus::Consistency::{self, Linearizable};
use portolan_consensus::{JournalEvent, Txn};
use portolan_types::{Message, Revision};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{SteeringStore, keys};
use crate::error::SteeringError;

/// The kind of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "DnsEventKind")]
pub enum EventKind {
    /// A majority of the voters cannot reach the target of a health check.
    Down,
    /// A health check target that was down is up again. Its site gets its ISP lines back after it has been up for long
    /// enough.
    Up,
    /// An operator drained, forced or resumed a site.
    Site,
    /// A site's addresses changed.
    Address,
    /// The clients of an ISP line were moved to another site.
    Line,
    /// Part of a configuration that was sent to the CocoaSyncer-compatible API `/v1` could not be applied.
    Push,
    /// What Portolan would have done in a zone that it only watches.
    WhatIf,
    /// A kind that only a later release knows.
    #[serde(untagged)]
    #[schemars(skip)]
    Later(portolan_types::LaterWord),
}

impl fmt::Display for EventKind {
    /// Formats the kind as in JSON, such as `down`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// An event of a site or an ISP line.
pub type SteeringEvent = JournalEvent<EventKind>;

/// The stored log of events of sites and ISP lines.
#[derive(Clone, Copy)]
pub struct EventLog<'a>(pub(super) &'a SteeringStore);

impl EventLog<'_> {
    /// The events of sites and ISP lines, oldest first.
    pub async fn list(self) -> Result<Vec<SteeringEvent>, SteeringError> {
        self.load(Linearizable).await
    }

    /// Reads the stored events with the given consistency.
    pub async fn load(self, consistency: Consistency) -> Result<Vec<SteeringEvent>, SteeringError> {
        let journal = self.0.journal(keys::EVENTS, consistency).await?;
        Ok(journal.map_or_else(Vec::new, |stored| stored.document.entries.into()))
    }

    /// Streams the stored events with numbers above `after` (all, if it is `None`), and then each new event, until this
    /// member stops.
    pub async fn follow(
        self,
        after: Option<u64>,
    ) -> Result<impl Stream<Item = SteeringEvent> + Send + use<>, SteeringError> {
        let (_, revision) = self.0.names(keys::EVENTS, Linearizable).await?;
        Ok(self.0.follow(keys::EVENTS.to_owned(), revision, after))
    }

    /// Commits a change together with its events, and logs them.
    ///
    /// # Errors
    /// The errors of the store, including a lost race.
    pub async fn commit(
        self,
        change: Txn,
        events: &[(EventKind, Message)],
    ) -> Result<Revision, SteeringError> {
        let revision = self.0.commit_with(change, keys::EVENTS, events).await?;
        self.0.member.side_effect(|| {
            for (kind, text) in events {
                if *kind == EventKind::Down {
                    tracing::warn!("{text}");
                } else {
                    tracing::info!("{text}");
                }
            }
        });
        Ok(revision)
    }
}
