//! Reads files of networks, one at a time: each can take hundreds of megabytes.

use portolan_networks::{NetworksError, PackedNetworks, ReadOptions};
use tokio::sync::Semaphore;
use tokio::task::{JoinError, spawn_blocking};

static TURN: Semaphore = Semaphore::const_new(1);

pub(crate) async fn read(
    options: ReadOptions,
    file: Vec<u8>,
) -> Result<Result<PackedNetworks, NetworksError>, JoinError> {
    let turn = TURN.acquire().await;
    let work = move || {
        // Move the permit into the blocking task, which keeps running even if the caller gives up.
        let _turn = turn;
        options.read(file)
    };
    spawn_blocking(work).await
}
