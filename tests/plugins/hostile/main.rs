//! Plugins and servers that misbehave, against the sandbox. `docs/threat-model.md` names a test for each defence.
//!
//! `guest` and `guest-policy` are the plugins. They do what a test tells them to.

#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "helpers of tests fail like tests"
)]

mod addresses;
mod calls;
mod common;
mod credentials;
mod defaults;
mod denials;
mod dns;
mod echoes;
mod failures;
mod floods;
mod http;
mod https;
mod notifiers;
mod own_access;
mod plugins;
mod policies;
mod proxies;
mod state;
