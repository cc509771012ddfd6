//! Tokens, roles and the audit on a member that is alone in its group.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use portolan_consensus::{Member, testing};
use tempfile::TempDir;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::{
    Access, AccessError, AccessOptions, AuditEntry, Credentials, FirstToken, Identity, LoginError,
    NewToken, Role, Scope, Target, Token, Verb,
};

/// A timeout that exceeds every wait in these tests.
const PATIENCE: Duration = Duration::from_secs(20);

struct Rig {
    access: Arc<Access>,
    member: Member,
    stop: CancellationToken,
    work: JoinHandle<()>,
}

impl Rig {
    /// Starts a member that requires credentials.
    async fn start(home: &Path, options: AccessOptions) -> Self {
        let data = home.join("data");
        let member = testing::start(&data).await;
        let access = Access::new(member.clone(), options, false, data).unwrap();
        let stop = CancellationToken::new();
        let work = tokio::spawn(Arc::clone(&access).run(stop.clone()));
        let rig = Self { access, member, stop, work };
        until("the tokens are known", || rig.access.is_ready()).await;
        rig
    }

    async fn stop(self) {
        self.stop.cancel();
        self.work.await.unwrap();
        self.access.flush().await;
        self.member.lifecycle().shutdown().await.unwrap();
    }

    async fn token(&self, name: &str, role: &str) -> Token {
        let (_, token) = self.access.create_token(new(name, role), "admin").await.unwrap();
        token.unwrap()
    }

    fn identify(&self, token: &Token) -> Result<Identity, LoginError> {
        self.access.identify(Credentials { token: Some(token.expose()), certificate: None })
    }
}

fn new(name: &str, role: &str) -> NewToken {
    NewToken { name: name.into(), role: role.into(), expires_s: None, certificate: None }
}

async fn until(what: &str, holds: impl Fn() -> bool) {
    let poll = async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(PATIENCE, poll).await.expect(what);
}

#[tokio::test]
async fn a_token_is_valid_at_once_and_until_it_is_revoked() {
    let home = TempDir::new().unwrap();
    let rig = Rig::start(home.path(), AccessOptions::default()).await;
    let token = rig.token("ops", "reader").await;
    let identity = rig.identify(&token).unwrap();
    assert_eq!(identity.to_string(), "token ops (role reader)");

    let again = rig.access.create_token(new("ops", "reader"), "admin").await;
    assert!(matches!(again, Err(AccessError::Conflict(_))), "{again:?}");
    let nowhere = rig.access.create_token(new("b", "no-role"), "admin").await;
    assert!(matches!(nowhere, Err(AccessError::NotFound(_))), "{nowhere:?}");

    let listed = rig.access.tokens().await.unwrap();
    assert_eq!((listed.len(), listed[0].created_by.as_str()), (1, "admin"));
    assert!(rig.access.still_admits(&identity));
    rig.access.revoke_token("ops").await.unwrap();
    assert_eq!(rig.identify(&token).unwrap_err(), LoginError::Unknown);
    assert!(!rig.access.still_admits(&identity));
    let gone = rig.access.revoke_token("ops").await;
    assert!(matches!(gone, Err(AccessError::NotFound(_))), "{gone:?}");
    let pasted = rig.access.revoke_token(token.expose()).await.unwrap_err();
    assert!(!pasted.to_string().contains(token.expose()), "{pasted}");

    // A new token with the same name must not revive the revoked token's identity.
    rig.token("ops", "reader").await;
    assert!(!rig.access.still_admits(&identity));
    rig.stop().await;
}

#[tokio::test]
async fn a_change_of_a_custom_role_applies_to_its_tokens() {
    let home = TempDir::new().unwrap();
    let rig = Rig::start(home.path(), AccessOptions::default()).await;
    let role = |rule: &str| Role { description: String::new(), rules: vec![rule.parse().unwrap()] };
    rig.access.set_role("shop", role("dns:read")).await.unwrap();
    let token = rig.token("ci", "shop").await;
    let may = |verb| {
        let identity = rig.identify(&token).unwrap();
        identity.may(Scope::Dns, verb, Target::All).is_ok()
    };
    assert!(may(Verb::Read) && !may(Verb::Write));
    let before = rig.identify(&token).unwrap();
    rig.access.set_role("shop", role("dns:write")).await.unwrap();
    assert!(!may(Verb::Read) && may(Verb::Write));
    assert!(!rig.access.still_admits(&before));

    let used = rig.access.delete_role("shop").await.unwrap_err();
    assert!(used.to_string().ends_with("revoke them first: ci"), "{used}");
    rig.access.revoke_token("ci").await.unwrap();
    rig.access.delete_role("shop").await.unwrap();
    for kept in ["admin", "reader"] {
        assert!(rig.access.delete_role(kept).await.is_err());
        assert!(rig.access.set_role(kept, role("dns:read")).await.is_err());
    }
    rig.stop().await;
}

#[tokio::test]
async fn a_registered_certificate_is_admitted_by_its_common_name() {
    let home = TempDir::new().unwrap();
    let rig = Rig::start(home.path(), AccessOptions::default()).await;
    let shown = Credentials { token: None, certificate: Some("ops.example") };
    let stranger = rig.access.identify(shown).unwrap_err();
    assert!(matches!(stranger, LoginError::Stranger { .. }), "{stranger}");
    let certificate =
        |name: &str| NewToken { certificate: Some("ops.example".into()), ..new(name, "operator") };
    let (view, token) = rig.access.create_token(certificate("ops"), "admin").await.unwrap();
    assert!(token.is_none() && view.certificate.as_deref() == Some("ops.example"));
    let identity = rig.access.identify(shown).unwrap();
    assert_eq!(identity.to_string(), "certificate ops (role operator)");
    let second = rig.access.create_token(certificate("two"), "admin").await;
    assert!(matches!(second, Err(AccessError::Conflict(_))), "{second:?}");
    let nothing = rig.access.identify(Credentials::default());
    assert_eq!(nothing.unwrap_err(), LoginError::Missing);
    rig.stop().await;
}

#[tokio::test]
async fn the_first_token_comes_from_its_file_once() {
    let home = TempDir::new().unwrap();
    let data = home.path().join("data");
    std::fs::create_dir(&data).unwrap();
    let token = FirstToken::leave_in(&data).unwrap();
    let file = data.join("first-token.json");
    let left_by_a_crash = std::fs::read(&file).unwrap();
    let rig = Rig::start(home.path(), AccessOptions::default()).await;
    assert_eq!(rig.identify(&token).unwrap().role_name(), "admin");
    assert!(!file.exists());
    rig.access.revoke_token("admin").await.unwrap();
    rig.stop().await;

    std::fs::write(&file, left_by_a_crash).unwrap();
    let rig = Rig::start(home.path(), AccessOptions::default()).await;
    assert_eq!(rig.identify(&token).unwrap_err(), LoginError::Unknown);
    assert!(!file.exists());
    rig.stop().await;
}

#[tokio::test]
async fn the_audit_is_stored_followed_and_trimmed() {
    let home = TempDir::new().unwrap();
    let options = AccessOptions { audit_keep: 3, ..AccessOptions::default() };
    let rig = Rig::start(home.path(), options).await;
    let record = |path: &str| {
        rig.access.record(AuditEntry {
            who: "ops".into(),
            method: "PUT".into(),
            path: path.into(),
            status: 200,
            ..AuditEntry::default()
        });
    };
    let mut followed = Box::pin(rig.access.follow_audit(None).await.unwrap());
    for path in ["/1", "/2", "/3", "/4", "/5"] {
        record(path);
    }
    let mut ids = Vec::new();
    for path in ["/1", "/2", "/3", "/4", "/5"] {
        let next = tokio::time::timeout(PATIENCE, followed.next());
        let entry = next.await.unwrap().unwrap();
        assert_eq!(entry.path, path);
        ids.push(entry.id);
    }
    let paths = async |after: Option<&str>, limit| {
        let page = rig.access.audit(after, limit).await.unwrap();
        let paths = page.entries.into_iter().map(|entry| entry.path);
        (paths.collect::<Vec<_>>().join(" "), page.more)
    };
    assert_eq!(paths(None, 2).await, ("/4 /5".into(), false));
    assert_eq!(paths(Some(&ids[0]), 2).await, ("/2 /3".into(), true));

    let mut late = Box::pin(rig.access.follow_audit(Some(&ids[3])).await.unwrap());
    let next = tokio::time::timeout(PATIENCE, late.next()).await.unwrap();
    assert_eq!(next.unwrap().path, "/5");

    rig.access.trim_audit().await.unwrap();
    assert_eq!(paths(None, 100).await, ("/3 /4 /5".into(), false));
    drop((followed, late));
    rig.stop().await;
}

#[tokio::test]
async fn refused_requests_push_no_change_out_of_the_audit() {
    let home = TempDir::new().unwrap();
    let options = AccessOptions { audit_keep: 2, ..AccessOptions::default() };
    let rig = Rig::start(home.path(), options).await;
    let record = |path: &str, status| {
        rig.access.record(AuditEntry {
            who: "eve".into(),
            method: "PUT".into(),
            path: path.into(),
            status,
            ..AuditEntry::default()
        });
    };
    record("/changed", 200);
    for path in ["/1", "/2", "/3", "/4"] {
        record(path, 403);
    }
    let paths = async || {
        let page = rig.access.audit(None, 100).await.unwrap();
        let paths = page.entries.into_iter().map(|entry| entry.path);
        paths.collect::<Vec<_>>()
    };
    let stored = async {
        while paths().await.len() < 5 {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let stored = tokio::time::timeout(PATIENCE, stored);
    stored.await.expect("the audit is stored");
    rig.access.trim_audit().await.unwrap();
    assert_eq!(paths().await, ["/changed", "/3", "/4"]);
    rig.stop().await;
}
