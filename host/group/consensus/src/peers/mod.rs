//! The protocol between members: requests and replies in binary frames.
//!
//! A member opens one connection to each other member's only listener, and sends its requests there. The
//! other member opens its own connection for its requests. Requests are answered in any order.
//!
//! Members may run different releases. The first message of a connection lists the protocol versions that the caller
//! speaks, and the answer names the newest one that both speak. A message that the receiver does not know is answered
//! with an error.
//!
//! An address only says where a member is reached. Each connection checks the member's id and data directory, so a
//! member can move.
//!
//! Connections use TLS, and both sides present certificates of the group. The exception is a setup in which everyone
//! who can connect is an administrator of every member anyway ([`crate::Tls`]). There, connections are in plaintext,
//! and begin with an HTTP/1.1 upgrade at [`crate::PEER_PATH`].
//!
//! `transport` carries the frames. [`message`] has the requests and replies, and [`answer`] what
//! replies are wrapped in. [`link`] is the client side, with its [`connection`]; [`server`] is the server side.
//! [`network`] is the adapter for openraft, with [`raft_messages`], and [`piggyback`] saves some of its messages.
//! [`rpc`] carries the requests of other crates.

pub(crate) mod addresses;
mod answer;
mod connection;
#[cfg(test)]
mod frozen;
mod link;
mod message;
mod network;
mod piggyback;
mod raft_messages;
pub(crate) mod refusal_log;
pub(crate) mod rpc;
mod server;

pub(crate) use link::{Link, LinkError};
pub(crate) use message::{
    Forward, ForwardReply, Hello, Join, JoinReply, Process, PullSnapshot, RpcRequest, Welcome,
};
pub(crate) use network::Peers;
pub(crate) use refusal_log::RefusalLog;
pub(crate) use rpc::RpcHandlers;
