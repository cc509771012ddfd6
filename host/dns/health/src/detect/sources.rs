//! Detects this host's address by asking web pages ("sources") that show the IP address of their visitor.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use portolan_outbound::why;
use portolan_types::{Message, ToMessage as _, message};
use reqwest::{Client, Response};
use url::Url;

use super::Asking;
use super::admissible::admissible;
use super::agree::agree;
use super::error::{Failure, SourceAnswer};
use super::method::BySources;
use super::page::only_address;

/// The size limit of a web page that shows the client's address, in bytes. An address with some words around it is far
/// shorter.
const MAX_BODY: usize = 4096;

/// Builds an HTTP client for one URL. Clients are not reused, because an uplink's interface comes and goes.
async fn client(asking: &Asking<'_>, url: &Url) -> Result<Client, Message> {
    let (detector, reach) = (asking.detector, asking.reach());
    reach.admit_url(url).map_err(|error| error.to_message())?;
    let mut client = detector.outbound.builder(reach, detector.timeout);
    if let Some(name) = url.domain() {
        let found = asking.resolve(name).await?.into_iter();
        let found: Vec<SocketAddr> = found.map(|address| (address, 0).into()).collect();
        client = client.resolve_to_addrs(name, &found);
    }
    let client = asking.egress.bind(client).map_err(|error| error.to_message())?;
    client.build().map_err(Message::verbatim)
}

/// Requests a web page that shows the client's address, and returns that address.
async fn ask(asking: &Asking<'_>, url: &str) -> Result<IpAddr, Message> {
    let url = Url::parse(url)
        .map_err(|error| message!("check-url-is-malformed", "the URL is malformed: {error}"))?;
    let timeout = asking.detector.timeout;
    let request = client(asking, &url).await?.get(url);
    let response = request.send().await.map_err(|error| why(error, timeout))?;
    let status = response.status();
    if status.is_redirection() {
        return Err(message!(
            "check-answers-redirects-not-followed-give",
            "it answers {status}; redirects are not followed, give the URL that it leads to"
        ));
    }
    if !status.is_success() {
        return Err(message!("check-it-answers-status", "it answers {status}"));
    }
    let page = body(response, timeout).await?;
    admissible(only_address(&page, asking.family)?, asking.allow_private)
}

async fn body(mut response: Response, timeout: Duration) -> Result<String, Message> {
    let mut body = Vec::new();
    while let Some(part) = response.chunk().await.map_err(|error| why(error, timeout))? {
        body.extend_from_slice(&part);
        if body.len() > MAX_BODY {
            return Err(message!(
                "check-answer-longer-than-bytes",
                "the answer is longer than {MAX_BODY} bytes"
            ));
        }
    }
    Ok(String::from_utf8_lossy(&body).into_owned())
}

/// Asks web pages that show the client's address, and returns the address on which two of them agree.
pub(super) async fn detect(asking: &Asking<'_>, by: &BySources) -> Result<IpAddr, Failure> {
    let urls = by.urls_for(asking.family);
    agree(&urls, |url| async move {
        SourceAnswer { source: Message::verbatim(url.clone()), answer: ask(asking, url).await }
    })
    .await
}
