//! Tests of the provider, compiled natively, against real DNS servers.

mod bench;
mod faults;
mod servers;
