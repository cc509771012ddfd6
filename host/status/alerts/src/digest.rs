//! Combines many alarms into few messages, for services whose messages people read.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use portolan_types::message;

use crate::message::{Alert, Condition, Context};

/// Up to this many alarms of one kind get a message each, if the rate limit allows it.
const TOLD_ALONE: usize = 3;
/// The most bytes of a list of alarms. Slack shows 4,000 characters; the other formats take more.
const LONGEST: usize = 3_000;

/// Whether alarms of the same kind and state share a message.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Grouping {
    Alone,
    /// Combines several alarms into one message of at most this many bytes. The first half of the space lists alarms
    /// with their summaries. Further alarms are listed by subject only.
    Together(usize),
}

impl Grouping {
    /// Returns how to group alarms into one message for a notification service that accepts texts of `text_bytes`
    /// bytes. A quarter of that size is left for the rest of the message template.
    pub(crate) fn within(text_bytes: usize) -> Self {
        Self::Together(LONGEST.min(text_bytes / 4 * 3))
    }
}

/// A message to send to a webhook, and the alarms that it reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Digest {
    /// The message to send.
    pub message: Alert,
    /// The alarms that count as delivered once the message has arrived.
    pub covers: Vec<Alert>,
}

impl Digest {
    /// Combines the due alarms into at most `room` messages, oldest first. The rest stay due. Alarms of the same kind
    /// and state may share a message. If `room` is None, each alarm gets its own.
    pub fn of(due: Vec<Alert>, room: Option<usize>) -> Vec<Self> {
        match room {
            Some(room) => Self::grouped(due, room, Grouping::Together(LONGEST)),
            None => due.into_iter().map(Self::alone).collect(),
        }
    }

    pub(crate) fn grouped(mut due: Vec<Alert>, room: usize, grouping: Grouping) -> Vec<Self> {
        let Grouping::Together(longest) = grouping else {
            due.sort_by_key(|message| message.condition.since_ms);
            return due.into_iter().take(room).map(Self::alone).collect();
        };
        let mut alike: BTreeMap<(&str, String), Vec<Alert>> = BTreeMap::new();
        for message in due {
            let key = (message.state.as_str(), message.condition.kind.clone());
            alike.entry(key).or_default().push(message);
        }
        let (mut spare, mut digests) = (room.saturating_sub(alike.len()), Vec::new());
        for messages in alike.into_values() {
            if messages.len() <= TOLD_ALONE.min(spare + 1) {
                spare -= messages.len() - 1;
                digests.extend(messages.into_iter().map(Self::alone));
            } else {
                digests.push(Self::together(messages, longest));
            }
        }
        digests.sort_by_key(|digest| digest.message.condition.since_ms);
        digests.truncate(room);
        digests
    }

    /// The message for one alarm.
    pub fn alone(message: Alert) -> Self {
        Self { covers: vec![message.clone()], message }
    }

    /// Combines alarms into one message whose list has at most about `longest` bytes. `covers` must not be empty.
    fn together(mut covers: Vec<Alert>, longest: usize) -> Self {
        covers.sort_by_key(|it| (Reverse(it.context.severity), it.condition.since_ms));
        let (mut rest, mut summary) = (covers.iter().peekable(), String::new());
        while let Some(it) = rest.next_if(|it| summary.len() + it.headline().len() < longest / 2) {
            summary += &format!("\n- {}", it.headline());
        }
        let mut separator = "\n- ";
        while let Some(it) = rest.next_if(|it| summary.len() + it.condition.subject.len() < longest)
        {
            summary.extend([separator, &it.condition.subject]);
            separator = ", ";
        }
        let mut context =
            Context { incident: None, details: Vec::new(), ..covers[0].context.clone() };
        let (more, count) = (rest.len(), covers.len());
        if more > 0 {
            let rest = message!(
                "alert-and-more",
                "and {more} more; `portolan status` lists what is in trouble"
            );
            summary += &format!(
                "
- {}",
                context.language.say(&rest)
            );
        }
        let subject = context.language.say(&message!("alert-several", "({count} alarms)"));
        // The first line, which is the subject of an e-mail, names the worst alarm.
        context.headline = Some(format!("{subject} {}", summary.trim_start_matches("\n- ")));
        let since_ms = covers.iter().map(|it| it.condition.since_ms).min().unwrap_or_default();
        let condition = Condition { subject, summary, since_ms, ..covers[0].condition.clone() };
        let message = Alert { state: covers[0].state, condition, context };
        Self { message, covers }
    }
}
