//! E-mail, to a real mail server.

use std::fs;
use std::path::Path;
use std::process::Command;

use portolan_stub::Authority;
use portolan_tests::{Daemon, Port, Process, eventually};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{add_site, put};
use crate::plugin_trust::ask;

const PASSWORD: &str = "s3cret-of-the-mailbox";

struct MailServer {
    process: Process,
    url: String,
    _port: Port,
}

impl MailServer {
    /// `scheme` is `smtps`, `smtp`, or `clear` for a server without TLS.
    async fn start(home: &Path, scheme: &str, authority: &Authority) -> Self {
        let (port, (certificate, key)) = (Port::reserve(), authority.issue("127.0.0.1"));
        let file = home.join(format!("{}.pem", port.number()));
        fs::write(&file, certificate + &key).unwrap();
        // Debian's own Python has Debian's modules.
        let mut command = Command::new("/usr/bin/python3");
        command
            .args(["-c", include_str!("mail_server.py"), scheme, &port.number().to_string()])
            .arg(&file)
            .arg(PASSWORD);
        let process = Process::start("a mail server", command, &file.with_extension("log"));
        eventually("the mail server runs", async || {
            process.log().contains("ready").then_some(()).ok_or(process.log())
        })
        .await;
        Self {
            process,
            url: format!("{}://127.0.0.1:{}", scheme.replace("clear", "smtp"), port.number()),
            _port: port,
        }
    }

    fn letters(&self) -> Vec<Value> {
        self.process.log().lines().filter_map(|it| serde_json::from_str(it).ok()).collect()
    }
}

#[tokio::test]
async fn a_letter_goes_only_over_trusted_tls_and_speaks_the_language_of_its_webhook() {
    let (home, authority, closed) = (TempDir::new().unwrap(), Authority::new(), Port::reserve());
    let ca = home.path().join("ca.pem");
    authority.publish(&ca);
    let config = format!(
        "[notify]\nattempts = 1\nextra_ca_file = {ca:?}\ngroup_name = \"shop\"\nconsole_url = \"https://ops.test\"\n"
    );
    let mut member = Daemon::new(home.path(), 1).config(&config);
    member.start_ready().await;
    let client = member.client();
    let set = async |server: &MailServer, secret: &str| {
        let mail = json!({"from": "Portolan <portolan@example.com>", "to": ["ops@example.com", "boss@example.com"]});
        let webhook = json!({"url": server.url, "format": "email", "mail": mail, "secret": secret, "allow_private": true});
        put(&client, "webhooks/mail", webhook).await;
        ask(&member, "webhook test mail").await
    };

    let stranger = Authority::new();
    for (scheme, issuer, secret, words) in [
        ("smtps", &stranger, PASSWORD, "certificate"),
        ("clear", &authority, PASSWORD, "STARTTLS"),
        ("smtp", &authority, "wrong", "535"),
    ] {
        let server = MailServer::start(home.path(), scheme, issuer).await;
        let ran = set(&server, secret).await;
        assert!(
            ran.code == Some(1) && ran.stderr.contains(words) && !ran.stderr.contains(PASSWORD),
            "{}",
            ran.stderr
        );
        assert!(server.letters().is_empty());
    }
    let wrapped = MailServer::start(home.path(), "smtps", &authority).await;
    set(&wrapped, PASSWORD).await.done();
    assert_eq!(wrapped.letters()[0]["to"], json!(["ops@example.com", "boss@example.com"]));

    let server = MailServer::start(home.path(), "smtp", &authority).await;
    set(&server, PASSWORD).await.done();
    ask(
        &member,
        "webhook set mail --language zh --time-zone Asia/Shanghai --mail-to ops@example.com",
    )
    .await
    .done();
    add_site(&client, "sh", closed.number()).await;
    let letter = eventually("a letter tells of the incident", async || {
        server
            .letters()
            .into_iter()
            .find(|it| it["subject"].to_string().contains("sh 拒绝连接"))
            .ok_or(server.process.log())
    })
    .await;
    assert_eq!(letter["to"], json!(["ops@example.com"]));
    for words in ["shop", "仍未恢复", "+08:00", "https://ops.test/ui/incident?number=1"] {
        assert!(letter["text"].as_str().unwrap().contains(words), "{words}: {letter}");
    }
    assert!(!member.log().contains(PASSWORD));
}

#[tokio::test]
async fn a_refused_recipient_is_named_and_each_other_gets_one_letter() {
    let (home, authority, closed) = (TempDir::new().unwrap(), Authority::new(), Port::reserve());
    let ca = home.path().join("ca.pem");
    authority.publish(&ca);
    let mut member =
        Daemon::new(home.path(), 1).config(&format!("[notify]\nextra_ca_file = {ca:?}\n"));
    member.start_ready().await;
    let server = MailServer::start(home.path(), "smtp", &authority).await;
    let mail = json!({"from": "portolan@example.com", "to": ["gone@example.com", "busy@example.com", "ops@example.com"]});
    let webhook = json!({"url": server.url, "format": "email", "mail": mail, "secret": PASSWORD, "allow_private": true});
    put(&member.client(), "webhooks/mail", webhook).await;
    let said = ask(&member, "webhook test mail").await.complaint();
    assert!(said.contains("gone@example.com") && !said.contains("busy@"), "{said}");
    let envelopes = Value::from_iter(server.letters().iter().map(|it| it["to"].clone()));
    assert_eq!(envelopes, json!([["ops@example.com"], ["busy@example.com"]]));

    add_site(&member.client(), "sh", closed.number()).await;
    eventually("the status names the address", async || {
        let status = ask(&member, "status --json").await.stdout;
        status.contains("gone@example.com").then_some(()).ok_or(status)
    })
    .await;
    assert_eq!(server.letters()[2]["to"], json!(["busy@example.com", "ops@example.com"]));
}
