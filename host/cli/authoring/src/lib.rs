//! The commands for authors of plugins. Only `dev` needs a daemon.
//!
//! * `command`: [`AuthorCommand`], which lists the commands. `output`: their output, as text or JSON.
//! * `new`: creates a starter plugin from the files in `template`. `wit`: writes the interfaces of a world. `folder`:
//!   writes the files for both. `build`: the commands `build` and `dev`.
//! * `component`: `pack` adds the manifest to a component, and `inspect` describes a plugin. `module`: converts a core
//!   module to a component.
//! * `run`: the command `run` calls a plugin, and `test` runs the conformance suite. `notifier`, `steering` and
//!   `resource` implement both commands for their kind of plugin. `bench`: times a plugin.
//! * `account`: binds a plugin to the account in the flags. `recording`: the files of `--record` and `--replay`.

#![allow(clippy::disallowed_methods, reason = "commands run in real time")]
#![forbid(unsafe_code)]

mod account;
mod bench;
mod build;
mod command;
mod component;
mod dice;
mod error;
mod folder;
mod migration;
mod module;
mod new;
mod notifier;
mod output;
mod recording;
mod resource;
mod run;
mod steering;
mod suite;
mod template;
mod wit;

pub use command::AuthorCommand;
pub use error::AuthorError;
pub use output::Output;
