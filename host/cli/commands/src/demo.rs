//! `portolan demo`: two sites and a witness on loopback, with clients that show what a move of a site costs.
//!
//! * `run`: the flags, and the demo from its start to its end.
//! * `layout`, `servers`, `web`, `setup`: what runs where, and how it is configured.
//! * `process`, `directory`: child processes and data that do not outlive the demo.
//! * `clients`: they resolve, request and write all the time, and count.
//! * `command`, `input`, `actions`: what a user can ask for, and how it is carried out.
//! * `narrator`, `screen`: what the terminal shows.
//! * `proxy`: the console, with the demo's bar.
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
