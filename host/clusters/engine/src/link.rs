//! Connections to nodes: one per node, shared by all callers and reopened after it breaks. If an idle connection broke
//! because the node restarted, the next command replaces it without an error. A connection is also replaced when the
//! node's host name no longer resolves to the connected address.

mod limited;
mod socket;

use std::collections::HashMap;
use std::future::pending;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use portolan_types::{Message, message};
use redis::aio::{MultiplexedConnection, PubSub};
use redis::{
    AsyncConnectionConfig, Cmd, ErrorKind, FromRedisValue, Pipeline, RedisConnectionInfo,
    RedisError, RedisResult, ServerErrorKind,
};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use self::limited::{Limited, Unanswered};
pub(crate) use self::socket::{has_ended, is_silent, wait_for_close};
use crate::info;
use crate::names::NodeAddr;
use crate::node::{NodeAccess, NodeError};

/// How long connecting may take, unless [`NodeAccess::patience`] is longer.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long an answer may take, unless [`NodeAccess::patience`] is longer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// The timeout for a command that stops the writes of a stalled master. It is very long, so that the command stays in
/// the socket and runs as soon as the server wakes up.
const STANDING_TIMEOUT: Duration = Duration::from_secs(7 * 24 * 3_600);
/// How often the name of a connected node is resolved again.
const RESOLVE_AGAIN: Duration = Duration::from_secs(3);

/// How many times a request or login is attempted when the node closes the connection. A node closes all its
/// connections when its role changes.
const ATTEMPTS: usize = 3;

fn connect_timeout(node: &NodeAccess) -> Duration {
    CONNECT_TIMEOUT.max(node.patience)
}

/// A request to a node: one command or a pipeline.
#[derive(Clone, Copy)]
enum Query<'a> {
    One(&'a Cmd),
    All(&'a Pipeline),
}

impl Query<'_> {
    async fn send<T: FromRedisValue>(
        self,
        connection: &mut MultiplexedConnection,
    ) -> RedisResult<T> {
        match self {
            Self::One(command) => command.query_async(connection).await,
            Self::All(commands) => commands.query_async(connection).await,
        }
    }
}

/// A connection, and the credentials that it was made with.
struct CachedConnection {
    access: NodeAccess,
    connection: MultiplexedConnection,
    /// When the oldest request since the connection's last answer was sent; `None` if no request is waiting.
    unanswered_since: Mutex<Option<Instant>>,
    unanswered: Unanswered,
    /// The identifier of the server process at the other end. It is read and cached when a command is first restricted
    /// to one specific process.
    process: OnceLock<String>,
    /// Cancelled when the server has closed the connection, or the node's name points elsewhere.
    ended: CancellationToken,
    /// The background task that reads and writes the connection.
    _driver: AbortOnDropHandle<()>,
}

impl CachedConnection {
    /// Whether a request has gone unanswered for longer than `patience`, so that the connection should be replaced.
    /// This happens in two cases. After a period of packet loss, TCP waits about as long as that period before it
    /// retransmits. And over TLS, Kvrocks never answers after `CLIENT KILL`. The connection's own timeout catches
    /// neither case, because probes give up before it expires.
    fn is_mute(&self, patience: Duration) -> bool {
        let since = *self.unanswered_since.lock();
        since.is_some_and(|it| it.elapsed() > patience)
    }

    /// Whether the connection leads to the server process that `node.process` names. True if no process is named.
    async fn leads_to(
        &self,
        node: &NodeAccess,
        connection: &mut MultiplexedConnection,
    ) -> RedisResult<bool> {
        let Some(expected) = node.process.as_ref().filter(|it| self.process.get() != Some(it))
        else {
            return Ok(true);
        };
        let server: String = command(&["INFO", "server"]).query_async(connection).await?;
        let is_expected = info::process(&server).as_ref() == Some(expected);
        if is_expected {
            self.process.get_or_init(|| expected.clone());
        }
        Ok(is_expected)
    }
}

/// The connections to all nodes. Clones share them.
#[derive(Clone)]
pub(crate) struct NodeConnections {
    /// The name under which these connections appear in a node's `CLIENT LIST`.
    client_name: Option<Arc<str>>,
    answer_timeout: Duration,
    /// Whether a connection that breaks is made again.
    reconnects: bool,
    /// Whether dropping a connection aborts it, which discards the commands that have not reached the server yet.
    aborts: bool,
    links: Arc<Mutex<HashMap<NodeAddr, Arc<CachedConnection>>>>,
}

impl NodeConnections {
    /// Creates an empty connection pool with the default timeout for answers.
    pub(crate) fn new(client_name: &str) -> Self {
        Self::patient(client_name, ANSWER_TIMEOUT)
    }

    /// Creates an empty connection pool in which an answer may take up to `answer_timeout`.
    pub(crate) fn patient(client_name: &str, answer_timeout: Duration) -> Self {
        Self {
            client_name: Some(client_name.into()),
            answer_timeout,
            reconnects: true,
            aborts: false,
            links: Arc::default(),
        }
    }

    /// Opens a single connection to a node. It is never reopened: once it breaks, all commands fail.
    pub(crate) async fn single(client_name: &str, node: &NodeAccess) -> Result<Self, NodeError> {
        Self::new(client_name).only(node).await
    }

    /// Like [`NodeConnections::single`], but skips the two round trips that set the client's name and library info.
    pub(crate) async fn unnamed(node: &NodeAccess) -> Result<Self, NodeError> {
        let unnamed = Self { client_name: None, ..Self::new("") };
        unnamed.only(node).await
    }

    /// Opens a dedicated connection whose commands practically never time out. A command sent on it to a stalled server
    /// runs as soon as the server wakes up. The identity of the server process is checked on connecting, while the
    /// server still answers.
    pub(crate) async fn standing(client_name: &str, node: &NodeAccess) -> Result<Self, NodeError> {
        let standing = Self { aborts: true, ..Self::patient(client_name, STANDING_TIMEOUT) };
        let checked = async {
            let standing = standing.only(node).await?;
            standing.run(node, [command(&["PING"])]).await.map(|()| standing)
        };
        let patience = connect_timeout(node) + ANSWER_TIMEOUT.max(node.patience);
        timeout(patience, checked).await.unwrap_or_else(|_| Err(NodeError::timed_out(patience)))
    }

    /// Returns when the connection that a node has at the time of this call has ended.
    pub(crate) fn closed(&self, node: &NodeAccess) -> impl Future<Output = ()> + use<> {
        let ended = self.links.lock().get(&node.addr).map(|link| link.ended.clone());
        async {
            if let Some(ended) = ended {
                ended.cancelled().await;
            }
        }
    }

    async fn only(self, node: &NodeAccess) -> Result<Self, NodeError> {
        let single = Self { reconnects: false, ..self };
        single.connect(node).await?;
        Ok(single)
    }

    /// Sends a command and reads the answer.
    ///
    /// # Errors
    /// [`NodeError`]. After an error of the connection, the next command makes a new one.
    pub(crate) async fn ask<T: FromRedisValue>(
        &self,
        node: &NodeAccess,
        command: &Cmd,
    ) -> Result<T, NodeError> {
        self.answer(node, Query::One(command)).await
    }

    /// Sends several commands at once and reads all answers.
    ///
    /// # Errors
    /// As [`NodeConnections::ask`]: the first error among the answers.
    pub(crate) async fn ask_all<T: FromRedisValue>(
        &self,
        node: &NodeAccess,
        commands: &Pipeline,
    ) -> Result<T, NodeError> {
        self.answer(node, Query::All(commands)).await
    }

    /// Sends several commands at once, and returns the first error among the answers.
    pub(crate) async fn run(
        &self,
        node: &NodeAccess,
        commands: impl IntoIterator<Item = Cmd>,
    ) -> Result<(), NodeError> {
        let mut all = Pipeline::new();
        for command in commands {
            all.add_command(command);
        }
        self.ask_all::<redis::Value>(node, &all).await.map(drop)
    }

    /// The value of a setting; none if the node does not have it, or does not show its settings.
    pub(crate) async fn setting(
        &self,
        node: &NodeAccess,
        name: &str,
    ) -> Result<Option<String>, NodeError> {
        Ok(self.settings(node, name).await?.into_values().next())
    }

    /// The settings whose names match a pattern, as they were at one moment.
    pub(crate) async fn settings(
        &self,
        node: &NodeAccess,
        pattern: &str,
    ) -> Result<HashMap<String, String>, NodeError> {
        match self.ask::<Vec<String>>(node, &command(&["CONFIG", "GET", pattern])).await {
            Ok(words) => {
                let mut words = words.into_iter();
                Ok(std::iter::from_fn(|| words.next().zip(words.next())).collect())
            }
            Err(NodeError::Refused(_)) => Ok(HashMap::new()),
            Err(error) => Err(error),
        }
    }

    /// Sends commands to one of a node's numbered databases, and reads all answers. One pipeline selects that database,
    /// runs the commands and switches back, so other users of the connection are not affected.
    pub(crate) async fn within<T: FromRedisValue>(
        &self,
        node: &NodeAccess,
        database: u32,
        commands: impl IntoIterator<Item = Cmd>,
    ) -> Result<T, NodeError> {
        let mut all = Pipeline::new();
        all.cmd("SELECT").arg(database).ignore();
        for command in commands {
            all.add_command(command);
        }
        all.cmd("SELECT").arg(0).ignore();
        self.ask_all(node, &all).await
    }

    /// Sends a query, and retries on a new connection if the old one drops. A command may therefore be sent twice,
    /// which is safe because every command that this crate sends is idempotent.
    async fn answer<T: FromRedisValue>(
        &self,
        node: &NodeAccess,
        query: Query<'_>,
    ) -> Result<T, NodeError> {
        let (mut known, mut attempts) = (self.known(node), 1);
        loop {
            let link = match known.take() {
                Some(link) => link,
                None if self.reconnects => Box::pin(self.connect(node)).await?,
                None => {
                    return Err(NodeError::unreachable(message!(
                        "node-connection-was-closed",
                        "the connection was closed"
                    )));
                }
            };
            link.unanswered_since.lock().get_or_insert_with(Instant::now);
            match query {
                Query::One(command) => link.unanswered.expect(command),
                Query::All(all) => all.cmd_iter().for_each(|it| link.unanswered.expect(it)),
            }
            let mut connection = link.connection.clone();
            connection.set_response_timeout(self.answer_timeout(node));
            let answer = match link.leads_to(node, &mut connection).await {
                Ok(true) => query.send(&mut connection).await.map(Some),
                other => other.map(|_| None),
            };
            link.unanswered.reset();
            *link.unanswered_since.lock() = None;
            match answer {
                Err(error) if error.is_connection_dropped() && attempts < ATTEMPTS => attempts += 1,
                Err(error) => return Err(self.failed(node, &error, self.answer_timeout(node))),
                // `None` means that the command was not sent, because the server at this address is not the process
                // that was probed. The next probe identifies the new process.
                Ok(answer) => {
                    return answer.ok_or_else(|| {
                        NodeError::unreachable(message!(
                            "node-process-has-changed",
                            "another process has taken its place since it was probed"
                        ))
                    });
                }
            }
        }
    }

    fn answer_timeout(&self, node: &NodeAccess) -> Duration {
        self.answer_timeout.max(node.patience)
    }

    fn known(&self, node: &NodeAccess) -> Option<Arc<CachedConnection>> {
        // Do not reuse a connection that has left a request unanswered for too long. The threshold uses half of the
        // node's timeout (`patience`). A probe gives up just before the full timeout, so with that threshold the next
        // probe would reuse the dead connection.
        let mute_after = self.answer_timeout.max(node.patience / 2);
        let links = self.links.lock();
        links
            .get(&node.addr)
            .filter(|link| link.access.has_login_of(node) && !link.ended.is_cancelled())
            .filter(|link| !link.is_mute(mute_after))
            .cloned()
    }

    async fn connect(&self, node: &NodeAccess) -> Result<Arc<CachedConnection>, NodeError> {
        let mut attempts = 1;
        let error = loop {
            match self.log_in(node).await? {
                Ok(link) => {
                    let link = Arc::new(link);
                    self.links.lock().insert(node.addr.clone(), Arc::clone(&link));
                    return Ok(link);
                }
                Err(error) if was_closed(&error) && attempts < ATTEMPTS => attempts += 1,
                Err(error) => break error,
            }
        };
        let failed = self.failed(node, &error, connect_timeout(node));
        let is_odd = was_closed(&error) || error.kind() == ErrorKind::Parse;
        if node.tls.is_some() || !is_odd && error.kind() != ErrorKind::AuthenticationFailed {
            return Err(failed);
        }
        Err(match socket::turned_away(&node.addr).await {
            None if is_odd => socket::expects_tls(&node.addr).await.unwrap_or(failed),
            words => words.unwrap_or(failed),
        })
    }

    /// Connects to a node and logs in. The outer error is already diagnosed; the inner one is a raw error that the
    /// caller still has to classify.
    async fn log_in(&self, node: &NodeAccess) -> Result<RedisResult<CachedConnection>, NodeError> {
        let mut login = login_of(node);
        if self.client_name.is_none() {
            login = login.set_skip_set_lib_name();
        }
        let patience = connect_timeout(node);
        let config = AsyncConnectionConfig::new()
            .set_connection_timeout(Some(patience))
            .set_response_timeout(Some(self.answer_timeout(node)));
        let opened = timeout(patience, socket::open(node)).await;
        let stream = opened.unwrap_or_else(|late| Ok(Err(late.into())))?;
        let made = async {
            let unanswered = Unanswered::default();
            let stream = stream?;
            if self.aborts {
                stream.abort_on_drop();
            }
            let (addr, peer) = (node.addr.clone(), stream.peer());
            let stream = Limited(stream, unanswered.clone());
            let made = MultiplexedConnection::new_with_config(&login, stream, config);
            let made = timeout(patience, made).await;
            let (mut connection, driver) = made.map_err(std::io::Error::from)??;
            let ended = CancellationToken::new();
            let (on_close, on_move) = (ended.clone().drop_guard(), ended.clone());
            let _driver = AbortOnDropHandle::new(tokio::spawn(async move {
                let _on_close = on_close;
                // If the host name comes to resolve to another address, mark the connection as ended but keep it open,
                // so that commands in flight still get their answers.
                let moved = async {
                    points_elsewhere(&addr, peer).await;
                    on_move.cancel();
                    pending().await
                };
                tokio::select! { biased; () = driver => {}, () = moved => {} }
            }));
            let named = match &self.client_name {
                Some(name) => {
                    command(&["CLIENT", "SETNAME", name]).exec_async(&mut connection).await
                }
                None => Ok(()),
            };
            match named {
                Err(error) if self.failed(node, &error, patience).is_absence() => Err(error),
                // Ignore a refusal of `CLIENT SETNAME`: the connection works without a name.
                _ => Ok(CachedConnection {
                    access: node.clone(),
                    connection,
                    unanswered_since: Mutex::default(),
                    unanswered,
                    process: OnceLock::new(),
                    ended,
                    _driver,
                }),
            }
        };
        Ok(made.await)
    }

    /// Classifies an error, and forgets the node's connection if it is no longer usable. `waited` is the time to report
    /// for a timeout.
    fn failed(&self, node: &NodeAccess, error: &RedisError, waited: Duration) -> NodeError {
        let text = without_arguments(&error.to_string());
        let is_password = ["NOAUTH", "WRONGPASS", "invalid password", "Invalid password"]
            .iter()
            .any(|word| text.contains(word));
        if is_password || error.kind() == ErrorKind::AuthenticationFailed {
            self.links.lock().remove(&node.addr);
            return NodeError::Password(match node.password {
                Some(_) if error.kind() == ErrorKind::AuthenticationFailed => {
                    message!(
                        "node-password-is-wrong",
                        "it is wrong, or its user is missing or disabled"
                    )
                }
                Some(_) => text,
                None => message!(
                    "node-no-password-given",
                    "none was given ({text}); name the nodes' password with `--password-file`"
                ),
            });
        }
        match error.kind() {
            ErrorKind::Server(ServerErrorKind::BusyLoading) => NodeError::Loading,
            ErrorKind::Server(_) | ErrorKind::Extension => {
                NodeError::Refused(without_arguments(&said(error)))
            }
            ErrorKind::UnexpectedReturnType => NodeError::InvalidReply(text),
            ErrorKind::Parse => {
                self.links.lock().remove(&node.addr);
                NodeError::InvalidReply(message!("node-is-no-redis", "it is not a Redis server"))
            }
            _ => {
                self.links.lock().remove(&node.addr);
                match error.is_timeout() {
                    true => NodeError::timed_out(waited),
                    false => unreachable(error),
                }
            }
        }
    }
}

/// Removes the quoted arguments from an "unknown command" error. They may contain a password, and the server may
/// truncate them at any place.
fn without_arguments(error: &str) -> Message {
    Message::verbatim(error.split(", with args beginning with").next().unwrap_or(error))
}

fn login_of(node: &NodeAccess) -> RedisConnectionInfo {
    let mut login = RedisConnectionInfo::default();
    if let Some(password) = &node.password {
        login = login.set_password(password.as_str());
    }
    if let Some(username) = &node.username {
        login = login.set_username(username);
    }
    login
}

/// Waits until the host name in `addr` no longer resolves to `peer`, the connected address. A failed or empty lookup is
/// ignored.
async fn points_elsewhere(addr: &NodeAddr, peer: Option<SocketAddr>) {
    let Some(peer) = peer.filter(|_| addr.host().parse::<IpAddr>().is_err()) else {
        return pending().await;
    };
    loop {
        sleep(RESOLVE_AGAIN).await;
        let sockets = addr.sockets().await;
        if !sockets.is_empty() && !sockets.contains(&peer) {
            return;
        }
    }
}

/// Subscribes to the channels that match a pattern, on a connection of its own.
pub(crate) async fn subscribe(node: &NodeAccess, pattern: &str) -> Result<PubSub, NodeError> {
    let stream = socket::open(node).await?;
    let subscribed = async {
        let stream = Limited(stream?, Unanswered::default());
        let mut subscription = PubSub::new(&login_of(node), stream).await?;
        subscription.psubscribe(pattern).await.map(|()| subscription)
    };
    subscribed.await.map_err(|error| unreachable(&error))
}

/// Whether a server says anything on a new connection, even an error.
pub(crate) async fn answers_anew(node: &NodeAccess) -> bool {
    let asked =
        async { NodeConnections::unnamed(node).await?.run(node, [command(&["PING"])]).await };
    !asked.await.is_err_and(|error| error.is_absence())
}

/// Builds a command from its name and arguments.
pub(crate) fn command(words: &[&str]) -> Cmd {
    let mut command = Cmd::new();
    for word in words {
        command.arg(word);
    }
    command
}

fn unreachable(error: &RedisError) -> NodeError {
    NodeError::unreachable(Message::verbatim(error))
}

/// Whether a server has closed a connection that it had accepted.
fn was_closed(error: &RedisError) -> bool {
    error.is_connection_dropped() && !error.is_connection_refusal()
}

/// The error text as the server sent it; the first error if there are several.
fn said(error: &RedisError) -> String {
    let errors = error.clone().into_server_errors();
    match errors.as_deref().and_then(<[_]>::first) {
        Some((_, first)) => [Some(first.code()), first.details()]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>()
            .join(" "),
        None => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_error_does_not_repeat_a_password() {
        let error =
            "ERR unknown command 'CONFIG', with args beginning with: 'SET' 'masterauth' 'hunt";
        assert_eq!(super::without_arguments(error).as_str(), "ERR unknown command 'CONFIG'");
    }
}
