//! Who a client is. The tokens, the throttling and the audit are those of the API.

use std::net::IpAddr;

use portolan_access::{
    AuditEntry, Credentials, Identity, IdentityKind, LoginError, Scope, Target, Verb,
};

use crate::server::SentinelServer;

/// Who a client is before it has sent a password; none if it needs one.
pub(crate) fn without_token(
    server: &SentinelServer,
    certificate: Option<&str>,
) -> Option<Identity> {
    let shown = Credentials {
        token: None,
        certificate,
    };
    let who = server.security.access.identify(shown).ok()?;
    // The API may be on loopback and let everybody in, while this port is not.
    let is_known = who.kind() != IdentityKind::Anonymous || server.security.is_open;
    (is_known && may_read_clusters(&who).is_ok()).then_some(who)
}

/// The holder of a token, or the error for the client. A wrong token is refused after a growing delay.
pub(crate) async fn with_token(
    server: &SentinelServer,
    remote: IpAddr,
    token: &[u8],
) -> Result<Identity, String> {
    let access = &server.security.access;
    let token = String::from_utf8_lossy(token);
    let shown = Credentials {
        token: Some(&token),
        certificate: None,
    };
    let error = match access.identify(shown) {
        Ok(who) => return may_read_clusters(&who).map(|()| who),
        Err(error @ LoginError::NotReady) => return Err(format!("LOADING {error}")),
        Err(error) => error,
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
