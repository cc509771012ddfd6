//! Authenticates Sentinel clients, with the same tokens, throttling and audit as the HTTP API.

use std::net::IpAddr;

use portolan_access::{
    AuditEntry, Credentials, Identity, IdentityKind, LoginError, Scope, Target, Verb,
};

use crate::server::SentinelServer;

/// The identity of a client that has sent no password, or `None` if it needs one.
pub(crate) fn without_token(
    server: &SentinelServer,
    certificate: Option<&str>,
) -> Option<Identity> {
    let shown = Credentials { token: None, certificate };
    let who = server.security.access.identify(shown).ok()?;
    // Accept anonymous clients only if the Sentinel port itself allows that (`is_open`). The HTTP API may admit
    // everybody on loopback while this port is exposed to the network.
    let is_known = who.kind() != IdentityKind::Anonymous || server.security.is_open;
    (is_known && may_read_clusters(&who).is_ok()).then_some(who)
}

/// Authenticates a client by a token or by the port's own password, or returns the error reply. A wrong credential is
/// refused after a growing delay.
pub(crate) async fn with_token(
    server: &SentinelServer,
    remote: IpAddr,
    token: &[u8],
    takes_tokens: bool,
) -> Result<Identity, String> {
    if server.security.clear_text.as_ref().is_some_and(|it| it.admits(remote, token)) {
        return Ok(Identity::anonymous());
    }
    let access = &server.security.access;
    let token = String::from_utf8_lossy(token);
    let shown = Credentials { token: Some(&token), certificate: None };
    let error = match takes_tokens.then(|| access.identify(shown)) {
        Some(Ok(who)) => return may_read_clusters(&who).map(|()| who),
        Some(Err(error @ LoginError::NotReady)) => return Err(format!("LOADING {error}")),
        Some(Err(error)) => error.to_string(),
        None => {
            "this is not the password of sentinel.password_file, and tokens are only taken over TLS"
                .to_owned()
        }
    };
    server.metrics.failed_logins.inc();
    if access.is_news(Some(remote)) {
        access.record(AuditEntry {
            who: Identity::nobody().name().to_string(),
            address: Some(remote),
            method: "AUTH".to_owned(),
            path: "sentinel".to_owned(),
            status: 401,
            ..AuditEntry::default()
        });
    }
    Err(match access.slow_down(remote).await {
        Ok(()) => format!("WRONGPASS {error}"),
        Err(throttled) => format!("WRONGPASS {throttled}"),
    })
}

fn may_read_clusters(who: &Identity) -> Result<(), String> {
    let verdict = who.may(Scope::Shards, Verb::Read, Target::Unread);
    verdict.map_err(|refusal| format!("NOPERM {refusal}"))
}
