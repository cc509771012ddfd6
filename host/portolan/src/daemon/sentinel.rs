//! Starts the port for Sentinel's clients.

use std::sync::Arc;

use portolan_api::{ApiState, Certificates};
use portolan_sentinel::{
    ClearText, Follower, PortSecurity, SentinelOptions, SentinelServer, advertise, bind,
};
use portolan_shards::ShardsOptions;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::{DaemonError, descriptors};
use crate::config::Config;
use crate::runtimes::SentinelRuntime;

/// The parts of the configuration that the listener for Redis Sentinel clients needs.
pub(super) struct SentinelPort {
    options: SentinelOptions,
    defaults: ShardsOptions,
    certificates: Arc<Certificates>,
    is_open: bool,
    handshakes: usize,
}

impl SentinelPort {
    pub(super) fn new(config: &Config, certificates: Arc<Certificates>) -> Self {
        Self {
            options: config.sentinel.clone(),
            defaults: config.shards.clone(),
            certificates,
            is_open: config.sentinel.listen.is_some_and(|it| config.is_open_at(it)),
            handshakes: config.access.limits.handshakes,
        }
    }

    /// Binds the Sentinel port, if it is enabled, and adds its tasks to `parts`. The caller must keep the returned
    /// runtime alive for them.
    ///
    /// The port is bound late in the startup, so that clients of a starting member are refused and try another member
    /// at once.
    pub(super) fn start(
        mut self,
        state: &ApiState,
        parts: &mut JoinSet<()>,
        stop: &CancellationToken,
    ) -> Result<Option<SentinelRuntime>, DaemonError> {
        let member = &state.member;
        let Some(address) = self.options.listen else {
            advertise(member, None);
            return Ok(None);
        };
        let failed = |source| DaemonError::Listen { address, source };
        let runtime = SentinelRuntime::start().map_err(failed)?;
        let listener = {
            let _entered = runtime.handle.enter();
            bind(address).map_err(failed)?
        };
        let listen = listener.local_addr().map_err(failed)?;
        advertise(member, Some(self.options.advertised(listen, member.advertise())));
        let max_connections = descriptors::sentinel_connections().min(self.options.max_connections);
        self.options.max_connections = max_connections;
        let security = PortSecurity {
            is_open: self.is_open,
            clear_text: ClearText::read(&self.options)?,
            access: Arc::clone(&state.access),
            certificates: self.certificates,
            handshakes: self.handshakes,
        };
        let server = SentinelServer::new(member.clone(), &self.options, security, &state.registry)?;
        let follower = Follower::new(Arc::clone(&server), Arc::clone(&state.shards), self.defaults);
        parts.spawn(until(stop.clone(), follower.run()));
        parts.spawn_on(until(stop.clone(), server.serve(listener)), &runtime.handle);
        tracing::info!(%listen, max_connections, "answering sentinel clients");
        Ok(Some(runtime))
    }
}

async fn until(stop: CancellationToken, work: impl Future<Output = ()>) {
    stop.run_until_cancelled(work).await;
}
