//! A member with a defect on demand, behind as much of the KV contract as the fault suite needs.
//!
//! It takes the daemon's flags, so that the harness starts it like one.

#![forbid(unsafe_code)]

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use bytes::Bytes;
use clap::Parser;
use http::{StatusCode, header};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use unsound_consensus::{
    Consistency, Limits, Member, Options, PEER_PATH, PEER_PROTOCOL, RaftOptions, Scan, Space,
    StartMode, Tls, Txn,
};

type Failure = Box<dyn std::error::Error + Send + Sync>;

#[derive(Parser)]
struct Arguments {
    /// `serve`, as for the daemon.
    command: String,
    #[arg(long)]
    listen: SocketAddr,
    #[arg(long)]
    advertise: Option<String>,
    #[arg(long)]
    id: u64,
    #[arg(long)]
    data: PathBuf,
    #[arg(long)]
    join: Vec<String>,
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let arguments = Arguments::parse();
    tracing_subscriber::fmt().with_ansi(false).init();
    let listener = TcpListener::bind(arguments.listen).await?;
    let member = Member::start(Options {
        id: Some(arguments.id),
        advertise: arguments.advertise.unwrap_or_else(|| arguments.listen.to_string()),
        data: arguments.data,
        start: if arguments.join.is_empty() {
            StartMode::Bootstrap
        } else {
            StartMode::Join(arguments.join)
        },
        raft: RaftOptions {
            // Acknowledged writes must be in the log; a checkpoint would hide that they are missing.
            checkpoint_ms: 3_600_000,
            ..RaftOptions::default()
        },
        limits: Limits::default(),
        tls: Tls::default(),
        registry: prometheus::Registry::new(),
        awaits_level_check: false,
    })
    .await?;
    let router = Router::new()
        .route("/readyz", get(ready))
        .route("/raft/metrics", get(metrics))
        .route("/write", post(write))
        .route("/read", post(read))
        .route("/read-all", get(read_all))
        .route(PEER_PATH, get(meet))
        .with_state(Arc::new(member.clone()));
    tokio::select! {
        served = axum::serve(listener, router) => served?,
        reason = member.lifecycle().failed() => return Err(reason.into()),
    }
    Ok(())
}

type Shared = State<Arc<Member>>;

async fn ready(State(member): Shared) -> Response {
    match member.lifecycle().ready().await {
        Ok(()) => answer(&json!({"status": "ready"})),
        Err(reason) => refuse(&reason),
    }
}

async fn metrics(State(member): Shared) -> Response {
    answer(&json!({"Ok": member.metrics()}))
}

#[derive(Deserialize)]
enum Write {
    Put { key: String, value: String },
    Del { key: String },
}

async fn write(State(member): Shared, body: Bytes) -> Response {
    let txn = match serde_json::from_slice(&body) {
        Ok(Write::Put { key, value }) => Txn::new().put(Space::User, &*key, value),
        Ok(Write::Del { key }) => Txn::new().delete(Space::User, &*key),
        Err(error) => return refuse(&error),
    };
    match member.txn(txn).await {
        Ok(_) => answer(&json!("OK")),
        Err(error) => refuse(&error),
    }
}

async fn read(State(member): Shared, body: Bytes) -> Response {
    let key: String = match serde_json::from_slice(&body) {
        Ok(key) => key,
        Err(error) => return refuse(&error),
    };
    let record = member.get(Space::User, &key, Consistency::Linearizable);
    match record.await {
        Ok(record) => answer(&json!({"OK": text(record.map(|it| it.value))})),
        Err(error) => refuse(&error),
    }
}

async fn read_all(State(member): Shared) -> Response {
    let page = member.scan(Space::User, Scan::default(), Consistency::Linearizable);
    match page.await {
        Ok(page) => {
            let pairs = page.items.into_iter();
            let pairs = pairs.map(|(key, it)| json!({"k": &*key, "v": text(Some(it.value))}));
            answer(&json!({"OK": pairs.collect::<Vec<_>>()}))
        }
        Err(error) => refuse(&error),
    }
}

/// Where a connection of another member switches from HTTP to the protocol between members.
async fn meet(State(member): Shared, mut request: Request) -> Response {
    let upgrade = hyper::upgrade::on(&mut request);
    tokio::spawn(async move {
        if let Ok(connection) = upgrade.await {
            member.serve_peer(TokioIo::new(connection)).await;
        }
    });
    let switch = [(header::CONNECTION, "upgrade"), (header::UPGRADE, PEER_PROTOCOL)];
    (StatusCode::SWITCHING_PROTOCOLS, switch, Body::empty()).into_response()
}

fn text(value: Option<Bytes>) -> String {
    String::from_utf8_lossy(&value.unwrap_or_default()).into_owned()
}

fn answer(body: &Value) -> Response {
    body.to_string().into_response()
}

fn refuse(reason: &impl ToString) -> Response {
    let body = json!({"err": reason.to_string()}).to_string();
    (StatusCode::SERVICE_UNAVAILABLE, body).into_response()
}
