//! The interface to the database servers (*nodes*) of a cluster: Kvrocks, Redis and Valkey.
//!
//! An [`Engine`] reads the state of a node. Its [`EngineCommands`] apply a topology to a node, restrain a node, and move
//! slots from one node to another. An engine decides nothing: its caller supplies the desired topology.
//!
//! * `names`, `slots`, `keyslot`, `kind`: addresses and ids of nodes, hash slots, kinds of servers.
//! * `node`, `figures`, `topology`, `forks`, `failover`: the arguments and results of an engine.
//! * `migration`: the three methods by which slots move, and the table that chooses among them.
//! * `contents`, `capacity`: what the slots of a migration hold, and what its target has room for. `clients`: who is
//!   connected to a node.
//! * `strays`: finds the writes that only a future replica has.
//! * `risks`: finds the settings that risk data loss. `write_test` tries a write, `rehearsal` a failover.
//! * `profile`: compares a replica's configuration with its master's.
//! * `release`: which releases can load each other's data. `key_comparison`: which keys a restarted master lacks.
//! * `storage`: what a server says about its files. `data_mark`: the mark that travels with a replica set's data.
//! * `settings`: the settings that Portolan replaces. `functions`: the function libraries that a node has loaded.
//! * `standing`: the connection on which a master is fenced while it does not answer.
//! * `engine`, `commands`: the engine traits; `engines` picks the engine for a kind of server.
//! * `kvrocks`, `redis`: the engines for real servers; `link` holds their connections, `network` opens them, `info`
//!   reads `INFO`.
//! * `standalone`: the engine for replica sets of all three servers; `sentinel` asks a Sentinel about a replica set.
//! * `pruning`: forgets the nodes that are gone.
//! * `tls`: which node certificates Portolan trusts, and its client certificate.
//! * `clusterx`: pushes, holds and fences, shared by the Kvrocks engine and the twin.
//! * `twin` and `suite` (feature `testing`): an in-memory engine with faults on demand, and the tests that every engine
//!   passes. `simulated` has Redis and Valkey servers in memory, for the real engines.

#![forbid(unsafe_code)]

mod abandoned;
mod capacity;
mod clients;
mod clusterx;
mod commands;
mod contents;
mod data_mark;
mod disk;
mod engine;
mod engines;
mod failover;
mod figures;
mod forks;
mod functions;
mod info;
mod key_comparison;
mod keyslot;
mod kind;
mod kvrocks;
mod link;
mod migration;
mod names;
mod network;
mod node;
mod permit;
mod profile;
mod pruning;
mod redis;
mod rehearsal;
mod release;
mod risks;
mod sentinel;
mod settings;
mod slots;
mod standalone;
mod standing;
mod storage;
mod stranger;
mod strays;
mod tls;
mod topology;
mod write_test;

#[cfg(any(test, feature = "testing"))]
pub mod simulated;
#[cfg(any(test, feature = "testing"))]
pub mod suite;
#[cfg(any(test, feature = "testing"))]
pub mod twin;

pub use self::abandoned::release_abandoned;
pub use self::capacity::{Capacity, Eviction, Limit, LimitKind};
pub use self::clients::STRANDED_AFTER;
pub use self::commands::EngineCommands;
pub use self::contents::{Contents, Depth, Emptied, SlotContents, TopKeys, Ttl};
pub use self::data_mark::{DataMark, MARK_LIBRARY};
pub use self::disk::DiskRoom;
pub use self::engine::Engine;
pub use self::engines::Engines;
pub use self::failover::{FailoverSettings, RoleSwitch};
pub use self::figures::NodeFigures;
pub use self::forks::{Forks, LogComparison};
pub use self::key_comparison::{KeyComparison, KeyCounts};
pub use self::keyslot::{hash_slot, slot_of};
pub use self::kind::{ClusterMode, DataUnit, EngineKind};
pub use self::kvrocks::Kvrocks;
pub use self::migration::{
    Arrival, CONFLICT_PREFIX, Carried, Choice, Claim, HiddenKeys, Method, Migration,
    MigrationState, Mover, Report, Sent, StepTerms, Transfer,
};
pub use self::names::{InvalidName, NodeAddr, NodeId, SetTag};
pub use self::node::{
    ClusterState, Inspection, Lineage, NoAnswer, NodeAccess, NodeError, PING_BYTES, Peer, Probe,
    SHORTEST_WRITE, SinceStart, SlotStatistics, Statistics, WriteRefusal,
};
pub use self::permit::{Case, Erasure, Ground, MasterData, Motion, Permit};
pub use self::profile::{Difference, Profile, Severity};
pub use self::pruning::prune_if_full;
pub use self::redis::Redis;
pub use self::release::Release;
pub use self::risks::unwritable_file;
pub use self::sentinel::{
    Hello, WatchedMaster, listen_to_sentinels, votes_needed, watched_by_sentinel,
};
pub use self::settings::{MIGRATE_TYPE, replaced_settings};
pub use self::slots::{InvalidSlots, SLOTS, SlotRange, SlotSet, even_split, parse_ranges};
pub use self::standalone::{check_identity, tag_line, tagged_anew};
pub use self::standing::StandingConnection;
pub use self::storage::{Durability, Storage};
pub use self::stranger::{Doubt, Stranger};
pub use self::tls::{InvalidTls, NodeTls, TlsSettings};
pub use self::topology::{
    PushMode, Pushed, ReplicaHistory, Role, StrayWrites, Topology, TopologyNode,
};
