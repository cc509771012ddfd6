//! The pub/sub subscriptions of one client: its channels and patterns.

use prometheus::IntGauge;
use std::sync::Arc;
use tokio::sync::broadcast::Receiver;

use crate::directory::{Broadcast, MasterDirectory};
use crate::events::{Channel, SentinelEvent};
use crate::glob;
use crate::metrics::{Disconnect, GaugeGuard};
use crate::reply::Reply;

/// The maximum number of subscriptions per connection. Sentinel has about 45 channels, and a monitor may subscribe to
/// each.
const MAX_SUBSCRIPTIONS: usize = 64;
const MAX_NAME_BYTES: usize = 64;

/// How a subscription selects channels.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Matching {
    Exact,
    Pattern,
}

struct Subscription {
    matching: Matching,
    name: Box<[u8]>,
    /// Which of [`Channel::ALL`] this subscription matches. Precomputed, so that delivering an event evaluates no
    /// pattern.
    channels: [bool; Channel::ALL.len()],
}

impl Subscription {
    fn is(&self, matching: Matching, name: &[u8]) -> bool {
        self.matching == matching && *self.name == *name
    }
}

#[derive(Default)]
pub(crate) struct Subscriptions {
    all: Vec<Subscription>,
    /// The receiver of events. It exists only while there is a subscription, so that events do not wake other
    /// connections.
    feed: Option<(Receiver<Broadcast>, GaugeGuard)>,
}

impl Subscriptions {
    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    fn has(&self, matching: Matching, name: &[u8]) -> bool {
        self.all.iter().any(|it| it.is(matching, name))
    }

    /// Subscribes to all of `names`, or to none if that would exceed a limit.
    pub(crate) fn add(
        &mut self,
        matching: Matching,
        names: &[&[u8]],
        reply: &mut Reply,
    ) -> Result<(), String> {
        let new = names.iter().filter(|name| !self.has(matching, name)).count();
        if self.all.len() + new > MAX_SUBSCRIPTIONS {
            return Err(format!("ERR a connection has at most {MAX_SUBSCRIPTIONS} subscriptions"));
        }
        if names.iter().any(|name| name.len() > MAX_NAME_BYTES) {
            return Err(format!("ERR a channel or pattern has at most {MAX_NAME_BYTES} bytes"));
        }
        self.all.reserve_exact(new);
        let kind = match matching {
            Matching::Exact => "subscribe",
            Matching::Pattern => "psubscribe",
        };
        for &name in names {
            if !self.has(matching, name) {
                let channels = Channel::ALL.map(|channel| match matching {
                    Matching::Exact => name == channel.name().as_bytes(),
                    Matching::Pattern => glob::matches(name, channel.name().as_bytes()),
                });
                self.all.push(Subscription { matching, name: name.into(), channels });
            }
            self.confirm(kind, Some(name), reply);
        }
        Ok(())
    }

    /// Starts receiving the Sentinel events that are broadcast to all subscribers, if that has not happened yet.
    pub(crate) fn listen(&mut self, directory: &MasterDirectory, subscribers: &IntGauge) {
        self.feed.get_or_insert_with(|| (directory.subscribe(), GaugeGuard::new(subscribers)));
    }

    /// Unsubscribes from `names`, or from all channels or all patterns if `names` is empty.
    pub(crate) fn remove(&mut self, matching: Matching, names: &[&[u8]], reply: &mut Reply) {
        let kind = match matching {
            Matching::Exact => "unsubscribe",
            Matching::Pattern => "punsubscribe",
        };
        let of_kind = self.all.iter().filter(|it| it.matching == matching);
        let names: Vec<Box<[u8]>> = match names {
            [] => of_kind.map(|it| it.name.clone()).collect(),
            names => names.iter().map(|&name| name.into()).collect(),
        };
        if names.is_empty() {
            self.confirm(kind, None, reply);
        }
        for name in names {
            self.all.retain(|it| !it.is(matching, &name));
            self.confirm(kind, Some(&name), reply);
        }
        if self.is_empty() {
            self.feed = None;
        }
    }

    fn confirm(&self, kind: &str, name: Option<&[u8]>, reply: &mut Reply) {
        reply.push(3).string(kind).optional(name).integer(self.all.len() as u64);
    }

    /// Waits for the next events. Cancel-safe: dropping the future loses no event.
    pub(crate) async fn next(&mut self) -> Result<Arc<[SentinelEvent]>, Disconnect> {
        let Some((feed, _)) = &mut self.feed else {
            return std::future::pending().await;
        };
        match feed.recv().await {
            Ok(Broadcast::Events(events)) => Ok(events),
            Ok(Broadcast::NoQuorum) => Err(Disconnect::NoQuorum),
            Err(_) => Err(Disconnect::Slow),
        }
    }

    /// Whether [`Self::next`] would return at once.
    pub(crate) fn has_next(&self) -> bool {
        self.feed.as_ref().is_some_and(|(feed, _)| !feed.is_empty())
    }

    /// Writes the event once for each subscription that selects it.
    pub(crate) fn deliver(&self, event: &SentinelEvent, reply: &mut Reply) {
        for it in self.all.iter().filter(|it| it.channels[event.channel as usize]) {
            match it.matching {
                Matching::Exact => reply.push(3).string("message"),
                Matching::Pattern => reply.push(4).string("pmessage").string(&it.name),
            };
            reply.encoded(&event.encoded);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::directory::BACKLOG;

    #[tokio::test]
    async fn a_subscriber_that_has_missed_an_event_is_disconnected() {
        let directory = MasterDirectory::new();
        let mut subscriptions = Subscriptions::default();
        subscriptions.listen(&directory, &IntGauge::new("a", "b").unwrap());
        let publish =
            |count| (0..count).for_each(|_| directory.broadcast(Broadcast::Events([].into())));
        publish(BACKLOG);
        assert!(subscriptions.next().await.is_ok());
        publish(2);
        assert_eq!(subscriptions.next().await.err(), Some(Disconnect::Slow));
    }
}
