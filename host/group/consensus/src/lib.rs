//! The Raft group: a replicated, ordered, revisioned key-value store.
//!
//! [`Member`] is this daemon's member of the group. It reads ([`Member::get`], [`Member::scan`]), writes
//! ([`Member::txn`]) and watches ([`Member::watch`]), and forwards what only the leader can do. An acknowledged write
//! is on the disks of a majority. `portolan-store` has the log and the state.
//!
//! | Folder | Job | Entry |
//! |---|---|---|
//! | `member` | reads, writes and watches; the core that all parts share | [`Member`] |
//! | `documents` | versioned JSON and journals on top of keys | [`documents::Documents`] |
//! | `membership` | adds, moves and removes members | [`MembershipManager`], [`Invitations`] |
//! | `lifecycle` | start, readiness, failure, shutdown | [`Lifecycle`] |
//! | `certificates` | the group's authority, and the renewal of certificates | [`CertificateManager`], [`Tls`] |
//! | `clock` | compares the members' clocks, and sets the time that this one goes by | |
//! | `election` | heartbeats, eligibility, transfer of leadership | |
//! | `history` | detects old copies of a data directory | |
//! | `upgrade` | lets two releases work together, and holds older groups still | [`Versions`], [`Feature`] |
//! | `monitor` | metrics, and the view of the group | [`GroupView`], [`MetricsView`] |
//! | `peers` | messages between members | [`Member::ask`], [`Member::serve_peer`] |
//! | `transport` | frames over a connection to another member | |
//! | `directory` | the member's identity on disk | [`key_file`] |
//! | `offline` | work on a stopped directory | [`Founding`], [`Recovery`], [`Restoration`], [`Relocation`] |
//!
//! Crates above this one see nothing of openraft, `raft-log` or sled. Their tests start a group of one with `testing`
//! (feature `testing`).

#![forbid(unsafe_code)]

mod beat;
mod certificates;
mod clock;
mod directory;
pub mod documents;
mod election;
mod error;
mod history;
mod lifecycle;
mod member;
mod membership;
mod monitor;
mod offline;
mod options;
mod peers;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
mod transport;
mod unsound;
mod upgrade;

pub use beat::next_beat;
pub use certificates::CertificateManager;
pub use certificates::authorities::Authorities;
pub use certificates::credentials::{Tls, TlsOptions};
pub use certificates::error::TrustError;
pub use certificates::view::{AuthorityView, CertificateView, TlsView};
pub use directory::key_file;
pub use documents::journal::{Journal, JournalEvent, Kind};
pub use error::{Error, StartError};
pub use lifecycle::budget::DiskBudget;
pub use lifecycle::disk::DiskTrouble;
pub use lifecycle::room::DiskRoom;
pub use lifecycle::{Lifecycle, NotReady};
pub use member::contents::Contents;
pub use member::draft::{Savepoint, StoreDraft};
pub use member::hook::{Author, Committer, WriteHook};
pub use member::quota::Quota;
pub use member::workers::{Worker, WorkerFailure, WorkerView};
pub use member::{Committed, Leadership, Member};
pub use membership::MembershipManager;
pub use membership::change::MembershipChange;
pub use membership::invitation::{
    Admission, Application, BadCode, Invitation, Invitations, JOIN_PATH, StandbyCode, WELCOME_PATH,
    Welcoming,
};
pub use monitor::group_view::{GroupView, MemberView};
pub use monitor::metrics::MetricsView;
pub use offline::founding::{Founded, Founding, holds_member};
pub use offline::recover::Recovery;
pub use offline::refounding::NewGroup;
pub use offline::relocation::Relocation;
pub use offline::restore::Restoration;
pub use offline::stored_data::StoredData;
pub use options::{Limits, Options, Profile, RaftOptions, ReadMode, StartMode};
pub use peers::addresses::is_loopback;
pub use peers::refusal_log::RefusalLog;
pub use peers::rpc::{AskError, AskTimeout};
pub use portolan_seal::{ClusterKey, KeyId, SealError};
pub use portolan_store::machine::IoError;
pub use portolan_store::{
    Consistency, Event, Guard, Key, MemberId, Op, Page, Record, Revision, Scan, Space, State, Txn,
    Watch, WatchError, files,
};
pub use upgrade::features::{FOUNDED, Feature, FeatureLevel};
pub use upgrade::versions::{FEATURES, Versions};

pub use self::transport::dial::{PEER_PATH, PEER_PROTOCOL, TLS_REQUIRED};
pub use self::transport::within;
