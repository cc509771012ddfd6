//! What all commands of the command line share.
//!
//! ```text
//! flags, variables, contexts ──> Connection ──> Session ──> HTTP ──> a member's API
//!                                                  └──────> tables for people, JSON for programs
//! ```
//!
//! * `connection`, `group`: which group a command connects to, and with which token. `contexts`: named connection
//!   settings.
//! * `calls`, `error`: a command's API calls, the printing of their answers, and its errors.
//! * [`input`]: reads files and secrets. [`terminal`]: the only place that prints.
//! * [`table`], [`outline`]: text layouts.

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
