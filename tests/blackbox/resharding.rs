//! Moving slots costs no key, and can be stopped. Each story is judged by what clients get.

mod atomic;
mod big_keys;
mod cluster;
mod control;
mod expiry;
mod fit;
mod half_moved;
mod handover;
mod methods;
mod refused_writes;
mod reused_servers;
mod scanning;
mod second_copy;
mod upgrade;
mod value_types;
mod waiting_clients;
mod waves;
