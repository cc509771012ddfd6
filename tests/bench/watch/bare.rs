//! What the kernel allows: one sender of ready-made bytes, and many readers on the same cores.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::io::{AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinSet, yield_now};
use tokio::time::sleep;

use super::{WARM_UP, count_bytes};

/// As much as a watcher gets at a time.
static PIECE: [u8; 256 << 10] = [b'v'; 256 << 10];

/// What all readers get together.
pub(super) async fn megabytes_per_second(readers: usize, time: Duration) -> f64 {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("listen");
    let address = listener.local_addr().expect("an address");
    let (mut tasks, bytes, mut senders) = (JoinSet::new(), Arc::new(AtomicU64::new(0)), vec![]);
    for _ in 0..readers {
        let reader = TcpStream::connect(address).await.expect("connect");
        let reader = BufReader::with_capacity(64 << 10, reader);
        tasks.spawn(count_bytes(reader, Arc::clone(&bytes)));
        senders.push(listener.accept().await.expect("accept").0);
    }
    tasks.spawn(async move {
        for at in (0..readers).cycle() {
            if senders[at].write_all(&PIECE).await.is_err() {
                return;
            }
            yield_now().await;
        }
    });
    sleep(WARM_UP).await;
    let (began, before) = (Instant::now(), bytes.load(Ordering::Relaxed));
    sleep(time).await;
    (bytes.load(Ordering::Relaxed) - before) as f64 / 1e6 / began.elapsed().as_secs_f64()
}
