//! Gateways that let external-dns and ACME clients change the DNS records that Portolan manages. The gateways use the
//! daemon's API, so they work with every provider and never see a provider's credentials.
//!
//! * `webhook`: the webhook provider of external-dns.
//! * `acme`: DNS-01 challenges, for lego and certbot.
//! * `daemon`: the trait [`Daemon`], implemented by the API client. `records`: the document with a zone's desired
//!   records.
//! * `editor`: changes that document by compare-and-set. `backoff`: the pauses between attempts.
//! * `server`: the listener and its limits. `guard`: which requests are admitted.

mod acme;
mod backoff;
mod daemon;
mod editor;
mod error;
mod guard;
mod log;
mod records;
mod server;
#[cfg(test)]
mod twin;
mod webhook;

pub(crate) use acme::AcmeCommand;
pub(crate) use error::GatewayError;
pub(crate) use webhook::WebhookProvider;
