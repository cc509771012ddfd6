//! Delay on a host's cable, for all protocols. Not every kernel has netem, so the frames go through VDE's `wirefilter`.

use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use tempfile::TempDir;

use crate::network::{Detour, Network};
use crate::process::Process;
use crate::wait::eventually;

/// Delays all that a host sends and receives, until it is dropped.
#[derive(Debug)]
pub struct Distance {
    _processes: [Process; 2],
    // After the processes: they end before their devices and files go.
    _detour: Detour,
    _home: TempDir,
}

impl Distance {
    /// Puts at least `delay` between a host and the bridge, in each direction.
    pub async fn new(network: &Arc<Network>, host: u8, delay: Duration) -> Self {
        let home = TempDir::new().expect("create a temporary directory");
        let (socket, log) = (home.path().join("hub"), home.path().join("log"));
        let detour = Detour::new(network, host);
        // Both end with their input.
        let start = |name, command| Process::reading(Stdio::piped(), name, command, &log);

        let mut hub = Command::new("vde_switch");
        hub.args(["--hub", "--tap", &detour.near, "--sock"]).arg(&socket);
        let hub = start("a hub (package vde-switch)", hub);
        eventually("the hub listens", async || {
            let listens = socket.join("ctl").exists() && Detour::is_open(&detour.near);
            listens.then_some(()).ok_or("not yet")
        })
        .await;

        let mut wire = Command::new("wirefilter");
        wire.args(["-v", &format!("{}:tap://{}", socket.display(), detour.far)]);
        // It accepts fractions of a millisecond, and drops them.
        wire.args(["-d", &delay.as_micros().div_ceil(1_000).to_string()]);
        let wire = start("a wire (package vde-wirefilter)", wire);
        eventually("the wire is connected", async || {
            Detour::is_open(&detour.far).then_some(()).ok_or("not yet")
        })
        .await;
        Self { _processes: [wire, hub], _detour: detour, _home: home }
    }
}
