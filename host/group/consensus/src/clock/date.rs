//! Reads another member's system clock from the `Date` of an HTTPS answer.
//!
//! A member that starts with a very wrong clock refuses the other members' certificates, and they refuse the
//! certificate that it has just issued for itself. The request for the time therefore ignores the validity periods of
//! both certificates. One member's answer is not trusted alone: it counts as one vote, and a majority of clocks
//! decides.

use std::sync::Arc;

use bytes::Bytes;
use http::{Request, header};
use http_body_util::Empty;
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use portolan_store::MemberId;
use portolan_tls::{MemberName, pinned_at_any_time};
use portolan_types::unix_ms;

use crate::member::Member;
use crate::transport::dial;

/// Reads the system clock of the member `id` over TLS, in milliseconds since 1970. Returns `None` on failure. Only the
/// group's own certificate authority is trusted. So it also returns `None` if members use plaintext or the operator's
/// certificates.
pub(super) async fn read(member: &Member, id: MemberId) -> Option<u64> {
    let group = &member.core().group;
    let addr = member.core().effective_membership().get_node(&id)?.addr.clone();
    let credentials = group.tls.credentials();
    if group.tls.is_clear(&addr) || credentials.operator.identity.is_some() {
        return None;
    }
    let config = pinned_at_any_time(credentials.group.identity.as_ref()?.issuer()?).ok()?;
    let name = MemberName::expected(Some(id), &group.cluster()?.to_string()).ok()?;
    let stream = dial::secure(&addr, name, &Arc::new(config)).await.ok()?;
    let (mut sender, connection) = handshake(TokioIo::new(stream)).await.ok()?;
    tokio::spawn(connection);
    let request =
        Request::get("/healthz").header(header::HOST, addr).body(Empty::<Bytes>::new()).ok()?;
    let answer = sender.send_request(request).await.ok()?;
    httpdate::parse_http_date(answer.headers().get(header::DATE)?.to_str().ok()?).ok().map(unix_ms)
}
