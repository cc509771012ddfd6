//! Members that speak TLS with one another: they join by invitation, are removed, and change their authority.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use portolan_consensus::{
    Consistency, Error, Invitation, Limits, Member, Options, RaftOptions, Space, StartError,
    StartMode, Tls, Txn,
};
use portolan_tls::{MEMBER_ALPN, for_clients};
use rustls::sign::SingleCertAndKey;
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio_rustls::LazyConfigAcceptor;

use crate::common::{eventually, rebind, start_member};

/// A member that others reach over TLS, although it runs on this machine: Linux takes 0.0.0.0 for loopback,
/// and members do not.
struct Node {
    member: Member,
    listener: JoinHandle<()>,
}

impl Node {
    async fn start(port: u16, data: &Path, start: StartMode) -> Result<Self, StartError> {
        let listener = rebind(&format!("127.0.0.1:{port}")).await;
        let port = listener.local_addr().unwrap().port();
        let tls = Tls::default();
        let member = start_member(Options {
            id: None,
            advertise: format!("0.0.0.0:{port}"),
            data: data.to_owned(),
            start,
            raft: RaftOptions::default(),
            limits: Limits::default(),
            tls: tls.clone(),
            registry: prometheus::Registry::new(),
            awaits_level_check: false,
        })
        .await?;
        let listener = tokio::spawn(listen(listener, tls, member.clone()));
        Ok(Self { member, listener })
    }

    async fn start_ready(data: &Path, start: StartMode) -> Self {
        let node = Self::start(0, data, start).await.unwrap();
        eventually("the member is ready", async || {
            node.member.lifecycle().ready().await.map_err(|it| it.to_string())
        })
        .await;
        node
    }

    async fn put(&self, value: &str) -> Result<(), Error> {
        let txn = Txn::new().put(Space::User, "k", value.to_owned());
        self.member.txn(txn).await.map(drop)
    }

    async fn get(&self) -> String {
        let record = self.member.get(Space::User, "k", Consistency::Linearizable).await.unwrap();
        String::from_utf8(record.unwrap().value.to_vec()).unwrap()
    }

    async fn stop(self) -> u16 {
        let address: SocketAddr = self.member.advertise().parse().unwrap();
        self.member.lifecycle().shutdown().await.unwrap();
        self.listener.abort();
        let _ = self.listener.await;
        address.port()
    }
}

/// Does what the daemon's listener does for members and for those who want to become one.
async fn listen(listener: TcpListener, tls: Tls, member: Member) {
    while let Ok((stream, remote)) = listener.accept().await {
        let (tls, member) = (tls.clone(), member.clone());
        tokio::spawn(async move { shake(stream, remote, tls, member).await });
    }
}

async fn shake(stream: TcpStream, remote: SocketAddr, tls: Tls, member: Member) -> Option<()> {
    let start = LazyConfigAcceptor::new(Default::default(), stream);
    let start = start.await.ok()?;
    let is_member = start
        .client_hello()
        .alpn()
        .is_some_and(|mut protocols| protocols.any(|protocol| protocol == MEMBER_ALPN));
    if is_member {
        let config = tls.for_members()?;
        let stream = start.into_stream(config).await.ok()?;
        member.serve_certified_peer(stream, remote.ip()).await;
        return None;
    }
    let resolver = Arc::new(SingleCertAndKey::from(tls.certified()?));
    let config = Arc::new(for_clients(resolver, &[]).unwrap());
    let stream = start.into_stream(config).await.ok()?;
    let service = service_fn(move |request| accept(member.clone(), remote, request));
    hyper::server::conn::http1::Builder::new()
        .serve_connection(TokioIo::new(stream), service)
        .await
        .ok()
}

async fn accept(
    member: Member,
    remote: SocketAddr,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>, Infallible> {
    let body = request.into_body().collect().await.unwrap().to_bytes();
    let application = serde_json::from_slice(&body).unwrap();
    let (status, answer) = match member.invitations().accept(&application, remote.ip()).await {
        Ok(admission) => (StatusCode::OK, serde_json::to_vec(&admission).unwrap()),
        Err(error) => {
            let error = serde_json::json!({"error": {"message": error.to_string()}});
            (StatusCode::CONFLICT, error.to_string().into_bytes())
        }
    };
    let mut response = Response::new(Full::new(Bytes::from(answer)));
    *response.status_mut() = status;
    Ok(response)
}

async fn invite(node: &Node, learner: bool) -> Invitation {
    let hour = Duration::from_secs(3_600);
    node.member.invitations().invite(learner, hour).await.unwrap()
}

/// A founder, and a member that it has invited.
async fn pair() -> ([Node; 2], [TempDir; 2]) {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let first = Node::start_ready(dirs[0].path(), StartMode::Bootstrap).await;
    let invited = StartMode::Invited(invite(&first, false).await);
    let second = Node::start_ready(dirs[1].path(), invited).await;
    eventually("both vote", async || match first.member.voters()[..] {
        [1, 2] => Ok(()),
        ref voters => Err(format!("{voters:?}")),
    })
    .await;
    ([first, second], dirs)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_joins_by_an_invitation_that_works_once() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let first = Node::start_ready(dirs[0].path(), StartMode::Bootstrap).await;
    first.put("before").await.unwrap();
    let invitation = invite(&first, true).await;
    let start = StartMode::Invited(invitation.clone());
    let second = Node::start_ready(dirs[1].path(), start).await;
    assert_eq!(second.get().await, "before");
    second.put("after").await.unwrap();
    assert_eq!(first.get().await, "after");
    assert_eq!(first.member.voters(), [1], "it was invited as a learner");

    let again = Node::start(0, dirs[2].path(), StartMode::Invited(invitation)).await;
    let error = again.err().unwrap().to_string();
    assert!(error.contains("used by member 2"), "{error}");
    for node in [second, first] {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn without_an_invitation_nobody_joins_beyond_loopback() {
    let dir = tempfile::tempdir().unwrap();
    let start = StartMode::Join(vec!["0.0.0.0:1".to_owned()]);
    let error = Node::start(0, dir.path(), start).await.err();
    assert!(matches!(error, Some(StartError::InvitationNeeded { .. })), "{error:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_member_learns_of_its_removal_and_gets_no_new_data() {
    let ([first, second], dirs) = pair().await;
    first.member.membership().remove_member(2).await.unwrap();
    first.put("secret").await.unwrap();
    let port = second.stop().await;

    let back = Node::start(port, dirs[1].path(), StartMode::Bootstrap);
    let back = back.await.unwrap();
    let read = eventually("it is told", async || {
        let read = back.member.get(Space::User, "k", Consistency::Linearizable).await;
        match read {
            Err(error @ Error::Removed { .. }) => Ok(error),
            other => Err(format!("{other:?}")),
        }
    });
    let addresses = read.await.to_string();
    assert!(addresses.contains(first.member.advertise()), "{addresses}");
    let held = back.member.get(Space::User, "k", Consistency::Stale).await;
    assert_eq!(held, Ok(None));
    // Only an operator takes it back.
    let addr = back.member.advertise().to_owned();
    first.member.membership().add_learner(2, addr).await.unwrap();
    eventually("it reads again", async || {
        let read = back.member.get(Space::User, "k", Consistency::Linearizable);
        read.await.map_err(|error| error.to_string())
    })
    .await;
    back.stop().await;
    first.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_changes_its_authority_while_it_works() {
    let ([first, second], _dirs) = pair().await;
    let before = first.member.certificates().view().await.unwrap();
    let new = second.member.certificates().rotate_authority().await.unwrap();
    for round in 0..50 {
        first.put(&round.to_string()).await.unwrap();
    }
    eventually("only the new authority is trusted", async || {
        second.put("during").await.map_err(|it| it.to_string())?;
        let view = first.member.certificates().view().await.unwrap();
        let issued = |id: usize| view.members[id].authority == Some(new);
        match view.authorities.len() == 1 && issued(0) && issued(1) {
            true => Ok(()),
            false => Err(format!("{view:?}")),
        }
    })
    .await;
    assert!(before.authorities[0].fingerprint != new);
    // Both find one another again with their new certificates.
    second.put("after").await.unwrap();
    assert_eq!(first.get().await, "after");
    for node in [second, first] {
        node.stop().await;
    }
}
