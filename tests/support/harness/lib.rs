//! The harness of the black-box tests and the benchmark: real processes, real servers, real clients.
//!
//! Everything runs on loopback, in temporary directories, and ends with the value that owns it. When
//! something unexpected happens, the harness panics and says what it expected, and each [`Process`] prints
//! the end of its log.

#![forbid(unsafe_code)]
#![allow(
    clippy::expect_used,
    clippy::panic,
    clippy::unwrap_used,
    reason = "a harness reports by panicking; the test that uses it shows the sentence"
)]

mod bind;
mod client;
mod cluster;
mod cocoa;
mod daemon;
mod daemon_process;
mod directory;
mod disk;
mod distance;
mod etcd;
mod forward_proxy;
mod fronted_powerdns;
mod in_process;
mod isps;
mod key_watch;
mod knot;
mod load;
mod managed_cluster;
mod nameserver;
mod network;
mod plugin;
mod ports;
mod postgres;
mod powerdns;
mod powerdns_updates;
mod process;
mod proxy;
mod redis;
mod resolver;
mod resp;
mod router;
mod secondary;
mod server_pair;
mod shaper;
mod switchboard;
mod tls;
mod two_sites;
mod validator;
pub mod virtual_time;
mod wait;
mod wall_clock;
mod wire;
mod workload;

pub use client::{Client, Reply};
pub use cluster::{Cluster, Setup};
pub use cocoa::CocoaStub;
pub use daemon::{
    Daemon, binary, built_component, built_plugins, compile_plugins, compiled_plugins,
    plugin_cache, target,
};
pub use directory::{
    bytes_on_disk, checkpoint_file, files, files_containing, flip_bit, log_files, truncate,
};
pub use disk::Disk;
pub use distance::Distance;
pub use etcd::Etcd;
pub use forward_proxy::ForwardProxy;
pub use fronted_powerdns::FrontedPowerDns;
pub use in_process::InProcess;
pub use isps::{Isp, Isps, Origin};
pub use key_watch::{KeyEvent, KeyWatch};
pub use load::{Load, Measured, Rng};
pub use managed_cluster::{CLUSTER, CLUSTERS, ManagedCluster};
pub use nameserver::{NameServer, ShownRecord};
pub use network::Network;
pub use plugin::Plugin;
pub use portolan_test_macros::on_virtual_time;
pub use portolan_vendors::{AliRecord, AliStub};
pub use ports::Port;
pub use postgres::{SqlWriter, query};
pub use powerdns::{PowerDns, PowerDnsOptions, RecordSet, dig, dig_from};
pub use process::{Process, ahead_of_other_tests, cpu_seconds};
pub use proxy::{Hold, HoldingProxy};
pub use redis::{
    ClusterClient, ClusterLoad, ConfigFile, DataBackup, Flavour, KeyHistory, LoadReport, Loss,
    Losses, NodeAuthority, NodeProxy, RedisOptions, RedisSentinel, RedisServer, SetError,
    Treatment, hash_slot, lacks_kvrocks, lacks_redis_8, lacks_valkey_with_tls, master_named_by,
    redis_cluster_by_hand,
};
pub use resolver::{Resolver, resolve};
pub use resp::{Resp, RespClient};
pub use router::{Line, Router};
pub use secondary::Secondary;
pub use server_pair::ServerPair;
pub use shaper::Shaper;
pub use switchboard::Switchboard;
pub use two_sites::{Database, Patroni, Site, TwoSites, Writers};
pub use validator::Validators;
pub use wait::{PATIENCE, eventually, eventually_within};
pub use wall_clock::WallClock;
pub use wire::http2::Replies;
pub use wire::{Connection, Endpoint};
pub use workload::{History, Workload};
