//! A member in the test's own process. It has no API, and can announce the versions of another release.

use std::convert::Infallible;
use std::io::ErrorKind::WouldBlock;
use std::path::Path;

use bytes::Bytes;
use http_body_util::Empty;
use hyper::service::service_fn;
use hyper::{Response, StatusCode};
use hyper_util::rt::TokioIo;
use portolan_consensus::{
    Limits, Member, MemberId, Options, PEER_PROTOCOL, RaftOptions, StartError, StartMode, Tls,
    Versions,
};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::ports::Port;
use crate::wait::eventually;

/// A member, and the listener at which others reach it.
pub struct InProcess {
    /// The member.
    pub member: Member,
    listener: JoinHandle<()>,
}

impl InProcess {
    /// Starts the member in this data directory; `start` says what an empty one becomes.
    pub async fn start(
        port: &Port,
        id: Option<MemberId>,
        data: &Path,
        start: StartMode,
        versions: Versions,
    ) -> Result<Self, StartError> {
        let listener = TcpListener::bind(port.address()).await;
        let listener = listener.expect("listen at the member's port");
        let options = || Options {
            id,
            advertise: port.address(),
            data: data.to_owned(),
            start: start.clone(),
            raft: RaftOptions::default(),
            limits: Limits::default(),
            tls: Tls::default(),
            registry: prometheus::Registry::new(),
            awaits_level_check: false,
        };
        // The last tasks of a member that has just stopped may still have its log.
        let opened = eventually("the log is free", async || {
            match Member::start_as(options(), versions.clone()).await {
                Err(StartError::Io(error)) if error.source.kind() == WouldBlock => Err(error),
                started => Ok(started),
            }
        });
        let member = opened.await?;
        let listener = tokio::spawn(listen(listener, member.clone()));
        Ok(Self { member, listener })
    }

    /// Stops it. Its port is free then.
    pub async fn stop(self) {
        self.member.lifecycle().shutdown().await.expect("stop the member");
        self.listener.abort();
        // It was aborted.
        let _ = self.listener.await;
    }
}

/// Upgrades connections to the protocol of members, as the daemon's listener does on loopback.
async fn listen(listener: TcpListener, member: Member) {
    while let Ok((stream, _)) = listener.accept().await {
        let member = member.clone();
        let service = service_fn(move |mut request| {
            let member = member.clone();
            async move {
                tokio::spawn(async move {
                    if let Ok(upgraded) = hyper::upgrade::on(&mut request).await {
                        member.serve_peer(TokioIo::new(upgraded)).await;
                    }
                });
                let response = Response::builder()
                    .status(StatusCode::SWITCHING_PROTOCOLS)
                    .header("connection", "upgrade")
                    .header("upgrade", PEER_PROTOCOL)
                    .body(Empty::<Bytes>::new())
                    .expect("a valid response");
                Ok::<_, Infallible>(response)
            }
        });
        let connection = hyper::server::conn::http1::Builder::new()
            .serve_connection(TokioIo::new(stream), service)
            .with_upgrades();
        tokio::spawn(connection);
    }
}
