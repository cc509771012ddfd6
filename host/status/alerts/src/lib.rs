//! Sends alarms to webhooks when something is wrong, and again when it is resolved.
//!
//! [`Alarms`] decides, without any I/O, which messages a webhook gets: one for each open [`Condition`],
//! reminders while it persists, and one resolved event for each alarm that was sent. [`Sender`] sends them in
//! the format of the webhook's service. The leader repeats this for each webhook:
//!
//! ```text
//! let due = alarms.step(&open, &options, now);      // the conditions that the webhook wants
//! for digest in sender.digests(&webhook, due).await {
//!     let delivery = match sender.deliver(&webhook, &digest).await { Ok(()) => Delivered, Err(error) => error.delivery() };
//!     for message in digest.covers { alarms.record(&message, delivery, now); }
//! }
//! // store `alarms`, so that the next leader continues from here
//! ```
//!
//! * `webhook`, `template`: where to send messages, as configured by operators.
//! * `message`, `alarms`: what is wrong, and which messages each webhook got (pure).
//! * `digest`, `pace`: combine alarms into fewer messages, and keep to a service's rate limit.
//! * `body`, `sign` → `sender` → `answer`: build a message in the format of its service, send it, and read the answer.
//!   `mask` removes secrets from the answer. `mail` sends e-mail.
//! * `binding` → `notifiers` → `notifier`: deliver through a webhook's plugin, which builds, sends and reads by itself.

#![forbid(unsafe_code)]

mod alarms;
mod answer;
mod binding;
mod body;
mod digest;
mod error;
mod mail;
mod mask;
mod message;
mod notifier;
mod notifiers;
mod pace;
mod sender;
mod sign;
mod template;
mod webhook;

pub use alarms::{AlarmOptions, Alarms, Delivery};
pub use binding::NotifierBinding;
pub use digest::Digest;
pub use error::WebhookError;
pub use mail::Mail;
pub use message::{Alert, Condition, Context, MessageState};
pub use notifier::BoundNotifier;
pub use sender::{SendError, SendOptions, Sender};
pub use template::Template;
pub use webhook::{Webhook, WebhookFormat, WebhookSpec, WebhookView};

#[cfg(test)]
mod tests;
