//! The commands for authors of plugins. Only `dev` needs a daemon.
//!
//! * `command`: [`AuthorCommand`], all of them. `output`: what they print, for people or as JSON.
//! * `new`: a folder with a plugin to start from; `template` has its files. `wit`: the interfaces of a world.
//!   `folder` writes both. `build`: `build` and `dev`.
//! * `component`: `pack` puts the manifest into a component, and `inspect` shows what it is. `module`: makes a
//!   component of a core module.
//! * `run`: `run` calls a plugin, and `test` has a provider take the conformance suite. `bench`: times it.
//!   `notifier`: the first two for notifiers.
//!   `steering`: `run` and `test` for a steering policy.
//! * `account` binds a provider for these. `recording`: the files of `--record` and `--replay`.

#![allow(clippy::disallowed_methods, reason = "commands run in real time")]
#![forbid(unsafe_code)]

mod account;
mod bench;
mod build;
mod command;
mod component;
mod error;
mod folder;
mod module;
mod new;
mod notifier;
mod output;
mod recording;
mod resource;
mod run;
mod steering;
mod template;
mod wit;

pub use command::AuthorCommand;
pub use error::AuthorError;
pub use output::Output;
