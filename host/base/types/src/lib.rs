//! The few types that every domain uses, so that none has to import the Raft group for them.
//!
//! [`text`] and [`secret_file`] read files as people save them. [`address`] tells public addresses from special ones.

#![forbid(unsafe_code)]

pub mod address;
mod clock;
mod document;
mod ids;
mod invalid;
mod objects;
pub mod secret_file;
pub mod text;
mod trouble;
mod word;

pub use clock::{ClockHold, VirtualClock, now_ms, time_of_day, unix_ms};
pub use document::Document;
pub use ids::{MemberId, Revision};
pub use invalid::InvalidValue;
pub use objects::{Objects, from_json, object};
pub use trouble::{Trouble, TroubleKind};
pub use word::LaterWord;
