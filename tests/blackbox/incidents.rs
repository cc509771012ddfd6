//! Ordinary incidents on real servers. While a living node holds an acknowledged write, its last copy stays; where
//! replication loses writes, an event counts them; a shard that cannot take writes is trouble.
//!
//! Each story is judged by what a client reads back, and then by what the operator is told.

mod append_only;
mod candidates;
mod containers;
mod died_together;
mod few_keys;
mod handover;
mod harmless_restart;
mod joining;
mod kvctl;
mod leaving;
mod less_data;
mod lost_host;
mod lost_servers;
mod migration_source;
mod migration_target;
mod missed_migration;
mod mixed_releases;
mod moved_slots;
mod new_addresses;
mod new_shard;
mod open_slot;
mod refused_writes;
mod restores;
mod resync;
mod silent_machine;
mod stalls;
mod still_heard;
mod strangers;
mod stuck;
mod two_masters;
mod unreplicated;
mod warnings;
mod watching;
