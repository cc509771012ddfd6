//! The commands for the whole desired state: `export`, `diff`, `apply` and `schema`.
//!
//! `portolan-state-files` reads and writes the files, and the server compares and checks them.
//!
//! * `command`: the commands. `comparison`: from files to the server's diff, and from its problems back to their lines.
//! * `review`: whether a diff is the one that was reviewed. `text`: a diff for people.

mod command;
mod comparison;
mod review;
mod text;

pub use command::StateCommand;
