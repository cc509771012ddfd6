//! `portolan site`: what the loss of a site would do, and the plans that move it.
//!
//! * `command`: the commands. `flags`: how their values are read.
//! * `listing`, `check`, `plan`: what stands at a site, its forecast, and its plans. `follow` waits for a plan.
//! * `hook`, `credential`, `resource`, `window`: the documents that an operator sets. `edit` changes one.
//! * `forecast_text`, `plan_text`, `layout`: the output for people. These are pure.

mod check;
mod command;
mod credential;
mod edit;
mod flags;
mod follow;
mod forecast_text;
mod hook;
mod layout;
mod listing;
mod plan;
mod plan_text;
mod resource;
mod window;

pub use command::SiteCommand;
