//! `portolan demo`: runs two sites, and a third member for the Raft quorum (the witness), on loopback addresses.
//! Simulated clients count the failed requests and lost writes while traffic moves between the sites.
//!
//! * `run`: the flags, and the demo from its start to its end.
//! * `layout`, `servers`, `web`, `setup`: which servers run at which address, and how they are configured.
//! * `process`, `directory`: child processes and data that do not outlive the demo.
//! * `clients`: simulated clients that keep sending DNS queries, HTTP requests and database writes, and count failures.
//! * `command`, `input`, `actions`: the commands that a user can type, and their execution.
//! * `narrator`, `screen`: the events that the terminal shows.
//! * `proxy`: serves the web console with added buttons that control the demo.
//!
//! The members are ordinary daemons that know nothing of the demo. The demo controls them through their API and command
//! line (`group`).

mod actions;
mod clients;
mod command;
mod directory;
mod group;
mod input;
mod layout;
mod narrator;
mod process;
mod proxy;
mod run;
mod screen;
mod servers;
mod setup;
mod web;

pub use run::{DemoArgs, run};
