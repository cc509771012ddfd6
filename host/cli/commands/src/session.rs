//! What all commands of the command line share.
//!
//! ```text
//! flags, variables, contexts ──> Connection ──> Session ──> HTTP ──> a member's API
//!                                                  └──────> tables for people, JSON for programs
//! ```
//!
//! * `connection`, `group`: which group a command asks, and with which token. `contexts` names groups.
//! * `calls`, `error`: its calls, what it prints of their answers, and how it fails.
//! * [`input`], [`terminal`]: files and secrets that it reads; the one place where it prints.
//! * [`table`], [`outline`]: layouts for people.

mod calls;
mod connection;
mod contexts;
mod error;
mod group;
pub mod input;
pub mod outline;
mod spinner;
pub mod table;
pub mod terminal;

pub use calls::{Session, for_people};
pub use connection::{
    CONTEXT_VARIABLE, Connection, DEFAULT_SERVER, SERVER_HEADING, SERVER_VARIABLE, block_on,
};
pub use contexts::ContextCommand;
pub use error::{ClientError, EXIT_CODES};
pub use spinner::with_spinner;
