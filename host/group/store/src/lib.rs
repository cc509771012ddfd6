//! One member's copy of the replicated store: ordered, revisioned keys in memory, and a checkpoint on disk.
//!
//! `portolan-consensus` agrees with the other members on the entries of a log. The [`StateMachine`] applies
//! them here, in the same order on every member, so all copies become equal. It has four parts:
//! - the *log* ([`log`]): entries and votes, with one fsync for many of them;
//! - the *state* (`state`, `live`, `store`, `watch`, `replay`): tables in memory that serve every read and watch;
//! - the *checkpoint* (`checkpoint`): a copy of the state on disk, written in the background;
//! - the *snapshot* (`snapshot`, `incoming`, `retention`): the state as it is sent to a member that lags.
//!
//! `types` has the types that all of Portolan reads and writes, and [`raft`] has the contents of log entries. Only
//! `portolan-consensus` imports this crate; other crates use its re-exports.

#![forbid(unsafe_code)]

mod checkpoint;
pub mod files;
mod identity;
mod incoming;
mod live;
pub mod log;
pub mod machine;
mod member_node;
pub mod raft;
mod replay;
pub mod reserve;
mod retention;
mod snapshot;
mod state;
mod state_machine;
mod store;
mod types;
mod watch;

pub use checkpoint::{Checkpoint, CheckpointError, CheckpointMetrics, Checkpointer};
pub use identity::{Boot, ClusterId, Incarnation};
pub use incoming::IncomingSnapshot;
pub use live::{LiveBytes, Owner};
pub use member_node::MemberNode;
pub use retention::LogRetention;
pub use snapshot::{Assembler, Chunk, Chunker, Image, Snapshot, SnapshotError};
pub use state::State;
pub use state_machine::{Raft, StateMachine};
pub use store::Store;
pub use types::{
    Consistency, Event, Guard, Key, KeyInfo, MemberId, Op, Page, Record, Revision, Scan, Space, Txn,
};
pub use watch::{Watch, WatchError};
