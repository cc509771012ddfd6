//! The commands for authors of plugins. None of them needs a daemon.
//!
//! * `command`: [`AuthorCommand`], all of them. `output`: what they print, for people or as JSON.
//! * `new`: a folder with a provider to start from, made of `examples/plugins` and `wit`.
//! * `component`: `pack` puts the manifest into a component, and `inspect` shows what it is.
//! * `run`: `run` calls a provider, and `test` has it take the conformance suite. `account` binds it for both.

#![forbid(unsafe_code)]

mod account;
mod command;
mod component;
mod error;
mod new;
mod output;
mod run;

pub use command::AuthorCommand;
pub use error::AuthorError;
