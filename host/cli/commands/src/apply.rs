//! The commands for the whole desired state: `export`, `diff`, `apply` and `schema`.
//!
//! `portolan-state-files` reads and writes the files, and the server compares and checks them.
//!
//! * `command`: the commands. `comparison`: asks the server for a diff of the files, and maps its errors to file and
//!   line.
//! * `review`: checks that a diff is the one that was reviewed. `text`: formats a diff as text.

mod command;
mod comparison;
mod review;
mod text;

pub use command::StateCommand;
