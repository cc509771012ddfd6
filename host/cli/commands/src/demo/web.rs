//! The web server of a demo site, and a minimal HTTP client.

use std::net::SocketAddr;

use anyhow::Context as _;
use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use axum::routing::get;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};

use crate::demo::layout::SITES;

/// Serves a web page at `address` that contains only the name of the demo site with that IP address.
pub(crate) async fn serve(address: SocketAddr) -> anyhow::Result<()> {
    let site = SITES.into_iter().find(|it| it.ip == address.ip());
    let site = site.with_context(|| format!("{address} is at no site of the demo"))?;
    let listener =
        TcpListener::bind(address).await.with_context(|| format!("cannot listen on {address}"))?;
    let router = Router::new().route("/", get(format!("{site}\n")));
    Ok(axum::serve(listener, router).await?)
}

/// Sends a request as it is, once, on a new connection. Both bodies are streamed.
pub(crate) async fn send(server: SocketAddr, request: Request) -> anyhow::Result<Response> {
    let stream = TcpStream::connect(server).await?;
    stream.set_nodelay(true)?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender.send_request(request).await?.map(Body::new))
}
