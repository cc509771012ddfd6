//! Members that use certificates of the operator's authority between them.

use std::fs;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use portolan_tests::eventually;
use portolan_tls::{Authority, Fingerprint, Identity, MEMBER_LIFETIME, write_certificates};

use super::{Group, logs, refuses};

/// The operator's authority, and the files that it writes.
struct Operator {
    authority: Authority,
    /// The DNS name of the group.
    name: String,
    directory: PathBuf,
}

impl Operator {
    async fn of(group: &Group) -> Self {
        let tls = group.first().client().get("/api/v1/tls").await.json();
        Self {
            authority: Authority::found("operator").unwrap(),
            name: tls["name"].as_str().unwrap().to_owned(),
            directory: group.home.path().to_owned(),
        }
    }

    /// Writes its own authority and `others` to the file of all members. Returns the configuration.
    fn trust(&self, others: &str) -> String {
        let own = write_certificates(&[self.authority.certificate().clone()]);
        let file = self.directory.join("members.pem");
        fs::write(&file, own + others).unwrap();
        format!("[tls]\nmember_ca = {file:?}\n")
    }

    /// Gives member `id` a certificate for the member `named`. Returns the configuration.
    fn certify(&self, id: u64, named: u64, lifetime: Duration) -> String {
        let names = [self.name.clone(), format!("member-{named}.{}", self.name)];
        let until = SystemTime::now() + lifetime;
        let identity = self.authority.issue_until("member", &names, until).unwrap();
        let file = self.directory.join(format!("member-{id}.pem"));
        fs::write(&file, identity.chain_pem() + &identity.key_pem()).unwrap();
        format!("member_certificate = {file:?}\nmember_key = {file:?}\n")
    }
}

impl Group {
    /// Restarts one member after the other with another configuration. The group works in between.
    async fn restart_with(&mut self, config: impl Fn(u64) -> String) {
        for index in 0..self.members.len() {
            let mut member = self.members.remove(index);
            member.stop().await;
            let config = config(member.id());
            let mut member = member.config(&config);
            member.start_ready().await;
            self.members.insert(index, member);
            self.all_write().await;
        }
    }

    async fn all_write(&self) {
        for member in &self.members {
            let write = async || member.client().write("k", "v").await;
            eventually("every member writes", write).await;
        }
    }

    async fn has_certificate_trouble(&self, expected: bool) {
        eventually("the status follows the certificates", async || {
            let status = self.first().client().get("/api/v1/status").await.json();
            let troubles = status["troubles"].to_string();
            let is_told = troubles.contains("the certificate of member 2 ends within 1 h");
            (is_told == expected).then_some(()).ok_or(troubles)
        })
        .await;
    }
}

#[tokio::test]
async fn members_change_over_to_the_operators_certificates_and_renew_them() {
    let mut group = Group::of(2).await;
    let operator = Operator::of(&group).await;
    let trust = operator.trust(&group.portolan("tls show --pem").await.done());
    group.restart_with(|_| trust.clone()).await;
    let certified = |id| trust.clone() + &operator.certify(id, id, MEMBER_LIFETIME);
    group.restart_with(certified).await;

    // What is in a data directory opens nothing once the group's authority has left the file.
    let steal = |file| fs::read(group.members[1].certificates().join(file)).unwrap();
    let stolen = Identity::from_pem(&steal("member.pem"), &steal("member.key")).unwrap();
    let address = group.first().address();
    let authority = Fingerprint::of(operator.authority.certificate());
    assert!(!refuses(&address, authority, Some(&stolen)).await);
    operator.trust("");
    operator.certify(2, 2, Duration::from_secs(1_800));
    logs(group.first(), "using the operator's new certificates").await;
    assert!(refuses(&address, authority, Some(&stolen)).await);

    group.has_certificate_trouble(true).await;
    operator.certify(2, 1, MEMBER_LIFETIME);
    logs(&group.members[1], "other members would refuse").await;
    group.all_write().await;
    operator.certify(2, 2, MEMBER_LIFETIME);
    group.has_certificate_trouble(false).await;

    // A new member with a wrong certificate learns what it needs, and does not lose its invitation.
    let wrong = trust + &operator.certify(3, 4, MEMBER_LIFETIME);
    let invitation = group.invite("").await;
    let mut third = group.daemon(3, 2).config(&wrong).join(&invitation);
    let (_, said) = third.start_and_fail().await;
    let needed = format!("the DNS names member-3.{}", operator.name);
    assert!(said.contains(&needed), "{said}");
    operator.certify(3, 3, MEMBER_LIFETIME);
    third.start_ready().await;
    group.members.push(third);
    group.all_write().await;
}
