//! The demo's database client: it finds the master through the Sentinel port, writes to it, and checks that no
//! acknowledged write is lost.
//!
//! Write number n sets bit n of one key, so that a day's writes can be compared in one read.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, Client, cmd};
use tokio::time::sleep;

use super::{Clients, TIMEOUT};
use crate::demo::layout::{CLUSTER, LOCATIONS, Location, Port, Ports, SITES};
use crate::demo::screen::Tone;

const KEY: &str = "orders";
const PAUSE: Duration = Duration::from_millis(20);
/// A write is repeated until it is acknowledged. After this long, writes are shown as failing.
const RETRY_QUIETLY: Duration = Duration::from_secs(1);
/// The number of writes between two checks for lost writes. Each new connection also begins with a check.
const AUDIT_EVERY: usize = 25;

pub(super) async fn run(ports: Ports, clients: Arc<Clients>) {
    let mut writer =
        Writer { ports, clients, next: 0, expected: Vec::new(), last_write: Instant::now() };
    for sentinel in LOCATIONS.into_iter().cycle() {
        let has_failed = writer.write_through(sentinel).await.is_err();
        if has_failed && writer.last_write.elapsed() > RETRY_QUIETLY {
            writer.clients.record(None, None);
        }
        sleep(PAUSE).await;
    }
}

struct Writer {
    ports: Ports,
    clients: Arc<Clients>,
    /// The number of the next write.
    next: usize,
    /// The bitmap that the master should hold: bit n is set if write n was acknowledged and has not been counted as
    /// lost.
    expected: Vec<u8>,
    last_write: Instant,
}

impl Writer {
    /// Asks the member at `sentinel` for the master, and writes to that master until an error occurs.
    async fn write_through(&mut self, sentinel: Location) -> anyhow::Result<()> {
        let (host, port): (String, u16) = cmd("SENTINEL")
            .arg("GET-MASTER-ADDR-BY-NAME")
            .arg(CLUSTER)
            .query_async(&mut connect(self.ports.at(sentinel, Port::Sentinel)).await?)
            .await?;
        let address = SocketAddr::new(host.parse()?, port);
        let site = SITES.into_iter().find(|it| self.ports.at(*it, Port::Database) == address);
        let site = site.context("the master is no server of the demo")?;
        let mut master = connect(address).await?;
        loop {
            for turn in 0..AUDIT_EVERY {
                self.write(&mut master).await?;
                // Check for lost writes only after a successful write, which proves that this server is a master.
                if turn == 0 {
                    self.audit(&mut master).await?;
                }
                self.clients.record(None, Some(site));
                sleep(PAUSE).await;
            }
        }
    }

    async fn write(&mut self, master: &mut MultiplexedConnection) -> anyhow::Result<()> {
        cmd("SETBIT").arg(KEY).arg(self.next).arg(1).exec_async(master).await?;
        let (byte, bit) = (self.next / 8, self.next % 8);
        self.expected.resize(byte + 1, 0);
        self.expected[byte] |= 0x80 >> bit;
        self.next += 1;
        self.last_write = Instant::now();
        *self.clients.counts.lock().writes.get_or_insert(0) += 1;
        Ok(())
    }

    async fn audit(&mut self, master: &mut MultiplexedConnection) -> anyhow::Result<()> {
        let mut stored: Vec<u8> = cmd("GET").arg(KEY).query_async(master).await?;
        stored.resize(self.expected.len(), 0);
        let mut lost = 0;
        for (expected, stored) in self.expected.iter_mut().zip(stored) {
            lost += u64::from((*expected & !stored).count_ones());
            *expected &= stored;
        }
        if lost > 0 {
            self.clients.counts.lock().lost += lost;
            self.clients
                .report(Tone::Bad, format!("the master lacks {lost} of the acknowledged writes"));
        }
        Ok(())
    }
}

pub(crate) async fn connect(server: SocketAddr) -> redis::RedisResult<MultiplexedConnection> {
    let config = AsyncConnectionConfig::new()
        .set_connection_timeout(Some(TIMEOUT))
        .set_response_timeout(Some(TIMEOUT));
    Client::open((server.ip().to_string(), server.port()))?
        .get_multiplexed_async_connection_with_config(&config)
        .await
}
