//! A group on a network with a stranger: members speak TLS, and everybody else gets nothing.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use portolan_consensus::documents::decode;
use portolan_consensus::{Authorities, StandbyCode, WELCOME_PATH, key_file};
use portolan_tests::{Client, Daemon, Network, PATIENCE, eventually};
use portolan_tls::{
    ANY_MEMBER, Authority, Fingerprint, Identity, MEMBER_ALPN, MemberName, pinned,
    read_certificates, write_certificates,
};
use rustls::pki_types::ServerName;
use rustls::sign::SingleCertAndKey;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::access::{Ran, ran};

mod clocks;
mod operators;
mod rebuilt;

/// The host of the network that belongs to nobody of the group.
const STRANGER: u8 = 3;

/// Members 1, 2 … on the first hosts of a network. They end before their files and the network do.
struct Group {
    members: Vec<Daemon>,
    /// What `portolan init` has printed for a shell: the server, the group's authority and a token.
    shell: Vec<(String, String)>,
    network: Arc<Network>,
    home: TempDir,
}

impl Group {
    /// Founds a group, and invites the others.
    async fn of(size: u8) -> Self {
        let network = Arc::new(Network::new(STRANGER + 1));
        let home = TempDir::new().unwrap();
        let mut first = Daemon::new(home.path(), 1).secure_at(&network, 0);
        let shell = first.found();
        first.start_ready().await;
        let mut group = Self { members: vec![first], shell, network, home };
        for host in 1..size {
            let invitation = group.invite("").await;
            let mut member = group.daemon(u64::from(host) + 1, host).join(&invitation);
            member.start_ready().await;
            group.members.push(member);
        }
        let ids: Vec<u64> = (1..=u64::from(size)).collect();
        eventually("all vote", async || {
            let metrics = group.members[0].metrics().await?;
            match &metrics["membership_config"]["membership"]["configs"] {
                voters if *voters == json!([ids]) => Ok(()),
                voters => Err(voters.to_string()),
            }
        })
        .await;
        group
    }

    /// A daemon with an empty directory on one of the network's hosts.
    fn daemon(&self, id: u64, host: u8) -> Daemon {
        let (_, token) = self.shell.last().unwrap();
        let daemon = Daemon::new(self.home.path(), id).token(token);
        daemon.secure_at(&self.network, host)
    }

    /// Runs a command in the shell of the administrator.
    async fn portolan(&self, line: &str) -> Ran {
        portolan(&self.shell, line).await
    }

    async fn invite(&self, options: &str) -> String {
        // A new group stores its authority a moment after it is ready.
        let invited = eventually("the group invites", async || {
            let invited = self.portolan(&format!("member invite {options}")).await;
            match invited.stderr.contains("try again in a moment") {
                true => Err(invited.stderr),
                false => Ok(invited),
            }
        });
        invited.await.done().trim().to_owned()
    }

    fn first(&self) -> &Daemon {
        &self.members[0]
    }
}

async fn portolan(shell: &[(String, String)], line: &str) -> Ran {
    let shell = shell.iter().map(|(name, value)| (&**name, &**value));
    ran(line, &shell.collect::<Vec<_>>()).await
}

/// The certificate authority of a member's group.
fn authority_of(daemon: &Daemon) -> Fingerprint {
    let ca = fs::read(daemon.certificates().join("ca.pem")).unwrap();
    Fingerprint::of(&read_certificates(&ca).unwrap()[0])
}

/// Connects to a member of the group with this authority, with this protocol, and with this certificate if there is
/// one.
async fn connect(
    address: &str,
    authority: Fingerprint,
    protocol: &[u8],
    identity: Option<&Identity>,
) -> TlsStream<TcpStream> {
    let mut config = pinned(authority).unwrap();
    config.alpn_protocols = vec![protocol.to_vec()];
    if let Some(identity) = identity {
        let certified = identity.certified().unwrap();
        config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(certified));
    }
    let stream = TcpStream::connect(address).await.unwrap();
    let name = ServerName::try_from(ANY_MEMBER).unwrap();
    let connector = TlsConnector::from(Arc::new(config));
    connector.connect(name, stream).await.unwrap()
}

/// Calls a member with the protocol of members, and with this certificate if there is one. Returns whether the member
/// refuses it; otherwise it has read what it does not understand. Either way it hangs up without a word.
pub(crate) async fn refuses(
    address: &str,
    authority: Fingerprint,
    identity: Option<&Identity>,
) -> bool {
    let mut stream = connect(address, authority, MEMBER_ALPN, identity).await;
    // The server's refusal arrives after the client's side of the handshake.
    let _ = stream.write_all(&[0; 64]).await;
    let mut answer = Vec::new();
    let ended = tokio::time::timeout(PATIENCE, stream.read_to_end(&mut answer)).await;
    assert!(answer.is_empty(), "{answer:?}");
    ended.expect("it hangs up").is_err()
}

/// Waits until a member has logged this.
async fn logs(daemon: &Daemon, part: &str) {
    eventually("the attempt is in the log", async || match daemon.log().contains(part) {
        true => Ok(()),
        false => Err(format!("no {part:?}")),
    })
    .await;
}

/// The private key of the authority of a group that has not started yet, opened with the cluster key.
pub(crate) fn authority_key(data: &Path) -> Vec<u8> {
    let text = fs::read(data.join("tls/founded.json")).unwrap();
    let mut authorities: Authorities = decode("founded.json", &text).unwrap();
    let (context, sealed) = authorities.sealed_keys().next().unwrap();
    let key = key_file::read(data).unwrap();
    let sealed = STANDARD.decode(sealed).unwrap();
    key.open(&context, &sealed).unwrap().to_vec()
}

pub(crate) fn copy(from: &Path, to: &Path) {
    let mut copy = Command::new("cp");
    copy.arg("-a").arg(from).arg(to);
    assert!(copy.status().expect("run cp").success());
}

#[tokio::test]
async fn strangers_gain_nothing_and_are_logged() {
    let group = Group::of(3).await;
    let first = group.first();
    first.client().write("secret", "kept").await.unwrap();
    for member in &group.members {
        assert_eq!(member.client().read("secret").await.unwrap(), "kept");
    }

    // Plain HTTP, on whichever path.
    for path in ["/read-all", "/healthz", "/raft/peer"] {
        let reply = Client::new(first.address()).get(path).await;
        assert_eq!(reply.status, 400, "{path}: {}", reply.body);
        assert!(reply.body.contains("https://"), "{path}: {}", reply.body);
    }
    let http2 = portolan_tests::Endpoint::new(first.address()).multiplexed();
    let (status, body) = crate::multiplexing::get(&http2, "/read-all").await;
    assert!(status == 400 && body.contains("https://"), "{body}");
    logs(first, "plain HTTP").await;

    // The members' protocol, without a certificate, and with the name of a member from another authority.
    let (address, authority) = (first.address(), authority_of(first));
    assert!(refuses(&address, authority, None).await);
    logs(first, "no member of this group").await;
    let own = fs::read(first.certificates().join("member.pem")).unwrap();
    let own = read_certificates(&own).unwrap();
    let name = MemberName { id: 2, ..MemberName::of(&own[0]).unwrap() };
    let foreign = Authority::found("Portolan").unwrap();
    let forged = foreign.issue("member 2", &[name.to_string()]).unwrap();
    assert!(refuses(&address, authority, Some(&forged)).await);
}

#[tokio::test]
async fn an_invitation_that_was_overheard_is_worth_nothing_after_its_use() {
    let group = Group::of(1).await;
    let invitation = group.invite("").await;
    let mut second = group.daemon(2, 1).join(&invitation);
    second.start_ready().await;

    let mut stranger = group.daemon(9, STRANGER).without_id().join(&invitation);
    let (status, said) = stranger.start_and_fail().await;
    assert_eq!(status.code(), Some(1), "{said}");
    assert!(said.contains("used by member 2"), "{said}");
    logs(group.first(), "used by member 2").await;

    // Without an invitation, the daemon says how to get one.
    let mut stranger = stranger.plainly().join(&group.first().address());
    let (status, said) = stranger.start_and_fail().await;
    assert_eq!(status.code(), Some(1), "{said}");
    assert!(said.contains("portolan member invite"), "{said}");
}

#[tokio::test]
async fn an_invitation_admits_one_data_directory_and_the_audit_has_it() {
    let group = Group::of(1).await;
    // The group goes on without a learner.
    let invitation = group.invite("--learner").await;
    let mut member = group.daemon(2, 1).join(&invitation);
    let data = member.data().to_owned();
    // What a daemon remembers of an attempt, so that it may repeat it.
    let begin = |incarnation: &str| {
        let attempt = json!({"incarnation": incarnation.repeat(32), "joiner": "5".repeat(64)});
        fs::create_dir(&data).unwrap();
        fs::write(data.join("joining.json"), attempt.to_string()).unwrap();
    };
    begin("a");
    member.start_ready().await;
    eventually("the join is in the audit", async || {
        let audit = group.portolan("audit").await.done();
        match audit.contains("/api/v1/members/join 200 (member 2) from ") {
            true => Ok(()),
            false => Err(audit),
        }
    })
    .await;

    member.kill9();
    fs::remove_dir_all(&data).unwrap();
    begin("b");
    let (status, said) = member.start_and_fail().await;
    assert_eq!(status.code(), Some(1), "{said}");
    assert!(said.contains("another data directory"), "{said}");
}

#[tokio::test]
async fn the_stolen_directory_of_a_removed_member_opens_no_door() {
    let mut group = Group::of(3).await;
    let mut removed = group.members.pop().unwrap();
    assert!(removed.stop().await.success());
    let said = group.portolan("member delete 3").await;
    assert!(said.stderr.contains("portolan tls rotate"), "{}", said.stderr);
    said.done();
    group.first().client().write("secret", "kept").await.unwrap();

    let stolen = group.home.path().join("stolen");
    copy(removed.data(), &stolen);
    let mut thief = group
        .daemon(3, STRANGER)
        .data_at(&stolen)
        .argument("--advertise")
        .argument(&removed.address());
    thief.start();
    thief.listening().await;
    eventually("it is told that it was removed", async || {
        let ready = thief.client().get("/readyz").await;
        match ready.status == 503 && ready.body.contains("was removed") {
            true => Ok(()),
            false => Err(ready.body),
        }
    })
    .await;
    let held = thief.client().read_all_stale().await.unwrap();
    assert!(!held.contains_key("secret"), "{held:?}");
    for member in &group.members {
        logs(member, "member 3 was removed").await;
    }
}

#[tokio::test]
async fn a_standby_is_added_with_its_code_alone() {
    let group = Group::of(1).await;
    let client = group.first().client();
    let mut standby = group.daemon(2, 1).standby();
    standby.start();
    standby.listening().await;
    let code = fs::read_to_string(standby.certificates().join("standby.code")).unwrap();
    let code = code.trim();

    let add = async |learner: Value| client.post("/add-learner", &learner).await;
    let without = add(json!([2, standby.address()])).await;
    assert_eq!(without.status, 502, "{}", without.complaint());
    assert!(without.body.contains("standby.code"), "{}", without.body);
    let part = add(json!([2, standby.address(), code[..40]])).await;
    assert_eq!(part.status, 422, "{}", part.complaint());

    let added = add(json!([2, standby.address(), code])).await;
    assert_eq!(added.status, 200, "{}", added.complaint());
    standby.ready().await;
    client.write("k", "v").await.unwrap();
    assert_eq!(standby.client().read("k").await.unwrap(), "v");

    // After its use, nobody can have the member trust another authority with it, in whichever group's name.
    let trusted = standby.certificates().join("ca.pem");
    let before = fs::read(&trusted).unwrap();
    let mut foreign = group.daemon(9, STRANGER);
    foreign.found();
    let read = |file: PathBuf| serde_json::from_slice::<Value>(&fs::read(file).unwrap()).unwrap();
    let mut authorities = read(foreign.certificates().join("founded.json"))["document"].take();
    let ours = read(standby.data().join("member.json"))["cluster"].take();
    let theirs = authorities["cluster"].clone();
    let content = code.strip_prefix(StandbyCode::PREFIX).unwrap();
    // Behind the fingerprint of its certificate.
    let secret = hex::encode(&URL_SAFE_NO_PAD.decode(content).unwrap()[32..64]);
    for (cluster, status) in [(ours, 200), (theirs, 403)] {
        authorities["cluster"] = cluster.clone();
        let admission = json!({"id": 2, "cluster": cluster, "key": "7".repeat(64), "learner": false,
                               "authorities": authorities});
        let call = json!({"secret": secret, "admission": admission});
        let reply = standby.client().post(WELCOME_PATH, &call).await;
        assert_eq!(reply.status, status, "{}", reply.complaint());
        assert_eq!(fs::read(&trusted).unwrap(), before);
    }
}

#[tokio::test]
async fn the_authority_is_rotated_while_clients_write() {
    const TLS: &str = "/api/v1/tls";
    let group = Group::of(3).await;
    let client = group.first().client();
    let rotated = client.post(&format!("{TLS}/rotate"), &json!({})).await;
    assert_eq!(rotated.status, 200, "{}", rotated.complaint());
    let new = rotated.json()["authority"].clone();
    let mut round = 0;
    eventually("the new authority is the only one", async || {
        round += 1;
        client.write("round", &round.to_string()).await?;
        let tls = client.send("GET", TLS, &[], "").await?.json();
        let authorities = tls["authorities"].as_array().unwrap();
        match authorities.len() == 1 && authorities[0]["fingerprint"] == new {
            true => Ok(()),
            false => Err(tls.to_string()),
        }
    })
    .await;
    for member in &group.members {
        let read = eventually("every member goes on", async || member.client().read("round").await);
        assert_eq!(read.await, round.to_string());
    }
}

#[tokio::test]
async fn a_certificate_of_a_client_takes_the_place_of_a_token() {
    let home = TempDir::new().unwrap();
    let clients = Authority::found("clients").unwrap();
    let file = home.path().join("clients.pem");
    fs::write(&file, write_certificates(&[clients.certificate().clone()])).unwrap();
    let config = format!("[access]\nrequired = true\n[tls]\nclient_ca = {file:?}\n");
    let mut member = Daemon::new(home.path(), 1).config(&config);
    let shell = member.found();
    member.start_ready().await;
    let let_in = "token create ops --role reader --certificate ops.example";
    portolan(&shell, let_in).await.done();

    let (address, authority) = (member.address(), authority_of(&member));
    let ask = async |common_name: &str| {
        let identity = clients.issue(common_name, &[]).unwrap();
        let mut stream = connect(&address, authority, b"http/1.1", Some(&identity)).await;
        let request =
            "GET /api/v1/access/me HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n";
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut answer = Vec::new();
        // An end without a farewell is an error, and the answer is there.
        let _ = stream.read_to_end(&mut answer).await;
        String::from_utf8(answer).unwrap()
    };
    let known = ask("ops.example").await;
    for part in [" 200 ", r#""kind":"certificate""#, r#""role":"reader""#] {
        assert!(known.contains(part), "{part} in {known}");
    }
    let stranger = ask("eve.example").await;
    assert!(stranger.contains(" 401 ") && stranger.contains("belongs to nobody"), "{stranger}");
}
