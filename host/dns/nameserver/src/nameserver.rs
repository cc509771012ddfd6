//! The server: its sockets and the tasks behind them.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use portolan_consensus::Member;
use portolan_types::Revision;
use prometheus::Registry;
use tokio::net::{TcpListener, UdpSocket};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::follow::{self, Catalogs};
use crate::limiter::Limiter;
use crate::lines_file::LinesFiles;
use crate::meter::Meter;
use crate::server_keys::KeySource;
use crate::shared::Shared;
use crate::{LinesView, Options, StartError, TransferKeys, notify, serve};

/// How many ports to try for one that is free for both UDP and TCP.
const PORTS_TRIED: usize = 16;

/// The embedded authoritative DNS server. It answers from memory, so a member keeps answering with
/// the data that it has while the group has no leader.
pub struct Nameserver {
    shared: Arc<Shared>,
    member: Member,
    /// The store's revision in the first catalog.
    revision: Revision,
    udp: UdpSocket,
    tcp: TcpListener,
    address: SocketAddr,
}

impl Nameserver {
    /// Reads the zones and the lines, and binds `options.listen`. Returns none if that is not set.
    /// An error names the option that is wrong.
    pub async fn start(
        member: Member,
        options: Options,
        registry: &Registry,
    ) -> Result<Option<Self>, StartError> {
        options.check().map_err(StartError::Options)?;
        let sources = options.lines_files().map_err(StartError::Options)?;
        let Some(listen) = options.listen else {
            return Ok(None);
        };
        let lines = Arc::new(LinesFiles::open(sources, options.data.as_deref()));
        let meter = Meter::new(registry)?;
        let (catalog, revision) = follow::read(&member).await?;
        meter.serves(&catalog);
        let (udp, tcp, address) = bind(listen).await?;
        let shared = Arc::new(Shared {
            limiter: Limiter::new(options.rate.clone()),
            catalogs: Catalogs::new(Arc::new(catalog)),
            lines,
            keys: KeySource::default(),
            meter,
            options,
            transfer_keys: TransferKeys::default(),
            started: Instant::now(),
        });
        Ok(Some(Self {
            shared,
            member,
            revision,
            udp,
            tcp,
            address,
        }))
    }

    /// The address that the server listens on.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The lines of clients, and what is wrong with their files.
    pub fn lines(&self) -> LinesView {
        LinesView(Arc::clone(&self.shared))
    }

    /// The TSIG keys of the zones. There are none until the caller sets them.
    pub fn transfer_keys(&self) -> TransferKeys {
        self.shared.transfer_keys.clone()
    }

    /// Answers queries and follows the store until `shutdown`.
    pub fn run(self, shutdown: CancellationToken) -> BoxFuture<'static, ()> {
        // Behind `dyn`, the server is compiled in this crate, which is built for speed.
        Box::pin(self.serve(shutdown))
    }

    async fn serve(self, shutdown: CancellationToken) {
        tracing::info!(address = %self.address, "dns server listens");
        let shared = &self.shared;
        tokio::join!(
            shutdown.run_until_cancelled(shared.keys.await_cluster_key(&self.member)),
            serve::udp::serve(Arc::clone(shared), self.udp, &shutdown),
            serve::tcp::serve(Arc::clone(shared), self.tcp, &shutdown),
            shared.lines.follow(&shutdown),
            follow::follow(
                &self.member,
                &shared.catalogs,
                &shared.meter,
                self.revision,
                &shutdown
            ),
            notify::run(shared, &self.member, self.address.ip(), &shutdown),
        );
    }
}

/// Binds UDP and TCP to the same port.
async fn bind(listen: SocketAddr) -> Result<(UdpSocket, TcpListener, SocketAddr), StartError> {
    let mut attempt = 1;
    loop {
        let failed = |transport| {
            move |source| StartError::Listen {
                transport,
                address: listen,
                source,
            }
        };
        let udp = UdpSocket::bind(listen).await.map_err(failed("UDP"))?;
        let address = udp.local_addr().map_err(failed("UDP"))?;
        match TcpListener::bind(address).await {
            Ok(tcp) => return Ok((udp, tcp, address)),
            // The port was free for UDP only.
            Err(_) if listen.port() == 0 && attempt < PORTS_TRIED => attempt += 1,
            Err(error) => return Err(failed("TCP")(error)),
        }
    }
}
