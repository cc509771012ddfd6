//! Members in one process, over real sockets and real disks.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::fs::File;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Response, StatusCode};
use http_body_util::Empty;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use portolan_consensus::{
    Consistency, Limits, Member, MemberId, Options, RaftOptions, Revision, Space, StartError,
    StartMode, Tls, Txn,
};
use tempfile::TempDir;
use tokio::io::{copy_bidirectional, duplex};
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio::task::JoinHandle;

/// A member and the listener that other members reach it at.
pub(crate) struct Node {
    pub(crate) member: Member,
    registry: prometheus::Registry,
    listener: JoinHandle<()>,
    hang_up: Arc<Notify>,
}

impl Node {
    pub(crate) async fn start(
        listener: TcpListener,
        id: Option<MemberId>,
        data: &Path,
        start: StartMode,
        raft: RaftOptions,
    ) -> Result<Self, StartError> {
        let registry = prometheus::Registry::new();
        let options = Options {
            id,
            advertise: listener.local_addr().unwrap().to_string(),
            data: data.to_path_buf(),
            start,
            raft,
            limits: Limits::default(),
            tls: Tls::default(),
            registry: registry.clone(),
            awaits_level_check: false,
        };
        let member = start_member(options).await?;
        let hang_up = Arc::new(Notify::new());
        let listener = tokio::spawn(listen(listener, member.clone(), hang_up.clone()));
        Ok(Self { member, registry, listener, hang_up })
    }

    /// Ends the connections that other members have opened to it. They can open new ones.
    pub(crate) fn hang_up(&self) {
        self.hang_up.notify_waiters();
    }

    pub(crate) async fn stop(self) {
        self.member.lifecycle().shutdown().await.unwrap();
        self.listener.abort();
        let _ = self.listener.await;
    }

    pub(crate) async fn put(&self, key: &str, value: &str) -> Revision {
        self.member.txn(Txn::new().put(Space::User, key, value.to_owned())).await.unwrap().revision
    }

    pub(crate) async fn get(&self, key: &str) -> Option<String> {
        let record = self.member.get(Space::User, key, Consistency::Linearizable).await.unwrap();
        record.map(|record| String::from_utf8(record.value.to_vec()).unwrap())
    }

    /// How many requests of this `kind` it has sent to other members, with any outcome.
    pub(crate) fn asked_peers(&self, kind: &str) -> u64 {
        let families = self.registry.gather();
        let requests = families
            .iter()
            .find(|family| family.name() == "portolan_raft_peer_requests_total")
            .unwrap();
        let of_kind = requests.get_metric().iter().filter(|metric| {
            let labels = metric.get_label();
            labels.iter().any(|label| label.value() == kind)
        });
        of_kind.map(|metric| metric.get_counter().get_value()).sum::<f64>() as u64
    }

    pub(crate) async fn leads(&self) {
        let mut leadership = self.member.leadership();
        tokio::time::timeout(Duration::from_secs(10), leadership.wait_for(|now| now.is_self))
            .await
            .expect("the member must become leader")
            .unwrap();
    }
}

/// Tries until it succeeds.
pub(crate) async fn eventually<T>(
    what: &str,
    mut check: impl AsyncFnMut() -> Result<T, String>,
) -> T {
    let mut reason = String::new();
    for _ in 0..1_500 {
        match check().await {
            Ok(value) => return value,
            Err(error) => reason = error,
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("waited in vain until {what}: {reason}");
}

/// Waits until the log id called `name` in the metrics is past `index`.
pub(crate) async fn metric_above(node: &Node, name: &str, index: u64) {
    for _ in 0..500 {
        let metrics = serde_json::to_value(node.member.metrics()).unwrap();
        if metrics[name]["index"].as_u64() > Some(index) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("{name} does not pass {index}: {:?}", node.member.metrics());
}

/// Answers upgrades at the peers' path, as the daemon's listener does.
async fn listen(listener: TcpListener, member: Member, hang_up: Arc<Notify>) {
    loop {
        let (mut stream, _) = listener.accept().await.unwrap();
        let (member, hang_up) = (member.clone(), hang_up.clone());
        let (ours, mut theirs) = duplex(64 << 10);
        tokio::spawn(async move {
            tokio::select! {
                _ = copy_bidirectional(&mut stream, &mut theirs) => {}
                () = hang_up.notified() => {}
            }
        });
        let service = service_fn(move |mut request| {
            let member = member.clone();
            async move {
                tokio::spawn(async move {
                    let upgraded = hyper::upgrade::on(&mut request).await.unwrap();
                    member.serve_peer(TokioIo::new(upgraded)).await;
                });
                let response = Response::builder()
                    .status(StatusCode::SWITCHING_PROTOCOLS)
                    .header("connection", "upgrade")
                    .header("upgrade", portolan_consensus::PEER_PROTOCOL)
                    .body(Empty::<Bytes>::new())
                    .unwrap();
                Ok::<_, Infallible>(response)
            }
        });
        let connection = hyper::server::conn::http1::Builder::new()
            .serve_connection(TokioIo::new(ours), service)
            .with_upgrades();
        tokio::spawn(connection);
    }
}

pub(crate) async fn bind() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").await.unwrap()
}

pub(crate) async fn rebind(addr: &str) -> TcpListener {
    for _ in 0..200 {
        if let Ok(listener) = TcpListener::bind(addr).await {
            return listener;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("{addr} stays taken");
}

/// A daemon's log is closed when its process ends. Here, the last tasks of a stopped member keep it open for a moment.
pub(crate) async fn start_member(options: Options) -> Result<Member, StartError> {
    let is_locked =
        |dir: &Path| File::open(dir.join("LOCK")).is_ok_and(|it| it.try_lock().is_err());
    let data = options.data.clone();
    eventually("the stopped member's log is closed", async move || {
        let is_closing = !is_locked(&data) && is_locked(&data.join("log"));
        (!is_closing).then_some(()).ok_or_else(|| "it is locked".to_owned())
    })
    .await;
    Member::start(options).await
}

pub(crate) fn directory() -> TempDir {
    tempfile::tempdir().unwrap()
}

pub(crate) async fn solo(data: &Path) -> Node {
    solo_at(bind().await, data).await
}

pub(crate) async fn solo_at(listener: TcpListener, data: &Path) -> Node {
    let raft = RaftOptions::default();
    let node = Node::start(listener, None, data, StartMode::Bootstrap, raft).await.unwrap();
    node.leads().await;
    node
}

/// Three voters; the first leads.
pub(crate) async fn trio(raft: RaftOptions) -> (Vec<Node>, Vec<TempDir>) {
    let dir = directory();
    let (listener, start) = (bind().await, StartMode::Bootstrap);
    let first = Node::start(listener, Some(1), dir.path(), start, raft.clone()).await.unwrap();
    let (nodes, mut dirs) = with_two_more(first, raft).await;
    dirs.insert(0, dir);
    (nodes, dirs)
}

/// Grows the group of one, `first`, to three members, with `first` as the leader. The directories are those
/// of the other two.
pub(crate) async fn with_two_more(first: Node, raft: RaftOptions) -> (Vec<Node>, Vec<TempDir>) {
    first.leads().await;
    let (mut nodes, mut dirs) = (vec![first], Vec::new());
    for id in [2, 3] {
        let dir = directory();
        let (listener, start) = (bind().await, StartMode::Standby);
        let node = Node::start(listener, Some(id), dir.path(), start, raft.clone()).await.unwrap();
        let addr = node.member.advertise().to_owned();
        nodes[0].member.membership().add_learner(id, addr).await.unwrap();
        nodes.push(node);
        dirs.push(dir);
    }
    nodes[0].member.membership().change_membership(BTreeSet::from([1, 2, 3])).await.unwrap();
    (nodes, dirs)
}
