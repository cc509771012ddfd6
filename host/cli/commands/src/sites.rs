//! `portolan site`: predicts the effects of losing a site, and runs the plans that evacuate a site or bring it back.
//!
//! * `command`: the commands. `flags`: the parsers for their values.
//! * `listing`, `check`, `plan`: the contents of a site, its forecast, and its plans. `follow`: waits for a plan.
//! * `hook`, `credential`, `resource`, `window`: the documents that an operator sets. `edit`: changes such a document.
//! * `forecast_text`, `plan_text`, `layout`: pure functions that format the output.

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
