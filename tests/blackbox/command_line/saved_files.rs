//! Files as Windows and other editors save them mean what their plain forms mean.

use std::fs;

use portolan_tests::Daemon;
use serde_json::json;
use tempfile::TempDir;

use super::zone_files::{Scene, ZONE};
use crate::access::ran;

/// As PowerShell's `>` writes it.
fn utf16(text: &str) -> Vec<u8> {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fn save(home: &TempDir, name: &str, bytes: impl AsRef<[u8]>) -> String {
    let file = home.path().join(name);
    fs::write(&file, bytes).unwrap();
    file.display().to_string()
}

#[tokio::test]
async fn zone_files_are_read_in_any_encoding_or_refused_with_the_cause() {
    let (scene, home) = (Scene::new().await, TempDir::new().unwrap());
    let import = async |bytes: &[u8]| {
        let file = save(&home, "saved.zone", bytes);
        scene.zone(&format!("import {ZONE} {file}")).await
    };
    for (name, bytes) in [
        ("wide", &utf16("; 商店\nwide 60 A 192.0.2.7\n")[..]),
        ("mac", b"; old\r$TTL 60\rmac A 192.0.2.7\r"),
        ("gbk", b"gbk 60 A 192.0.2.7 ; \xc9\xcc\xb5\xea\n"),
    ] {
        import(bytes).await.done();
        scene.answers(name, "A", &["192.0.2.7"]).await;
    }
    let said = import(b"$TTL 60\na TXT \"caf\xe9\"\n").await;
    assert!(said.stdout.contains("line 2: is neither UTF-8"), "{}", said.stdout);
    assert_eq!(said.code, Some(1));
    assert!(said.stderr.contains("nothing was changed"), "{}", said.stderr);
    let gbk_table = b"\xd6\xf7\xbb\xfa\xbc\xc7\xc2\xbc\tTTL\r\nwww\t600\r\n";
    let said = import(gbk_table).await.failed(1);
    assert!(said.contains("a table, not a zone file"), "{said}");
}

#[tokio::test]
async fn configuration_secrets_certificates_and_json_come_from_windows() {
    const TOKEN: &str = "a-token-of-more-than-thirty-two-characters";
    let home = TempDir::new().unwrap();
    let token = save(&home, "token", format!("\u{feff}{TOKEN} \r\n\r\n"));
    let secret = save(&home, "secret", utf16("the-contracts-secret\n"));
    let config = format!(
        "[access]\nrequired = true\nadmin_token_file = {token:?}\n[contract]\nsecret_file = {secret:?}\n"
    );
    let config = save(&home, "saved.toml", utf16(&config));
    let mut member =
        Daemon::new(home.path(), 1).secure().token(TOKEN).variable("PORTOLAN_CONFIG", &config);
    member.start_ready().await;

    let client = member.client();
    let call = json!({"cocoaSecret": "the-contracts-secret"});
    let info = client.post("/v1/getClusterInfo", &call).await.json();
    assert!(info["cocoaBasic"].is_object(), "{info}");
    let site = r#"{"name":"上海","lines":["default"],"addresses":{"ipv4":["192.0.2.1"]}}"#;
    for body in [format!("\u{feff}{site}").into_bytes(), utf16(site)] {
        let reply = client.send("PUT", "/api/v1/dns/sites/sh", &[], body).await;
        assert_eq!(reply.unwrap().json()["name"], "上海");
    }
    // A value is not text.
    let reply = client.send("PUT", "/api/v1/kv/raw", &[], "\u{feff}a\r").await;
    assert!(reply.unwrap().status < 300);
    assert_eq!(client.read("raw").await.unwrap(), "\u{feff}a\r");

    let authority = fs::read_to_string(member.certificates().join("ca.pem")).unwrap();
    let authority = save(&home, "ca.pem", utf16(&authority));
    let (address, token) = (member.address(), save(&home, "mine", utf16(TOKEN)));
    let server = [
        ("PORTOLAN_SERVER", &*address),
        ("PORTOLAN_CA", &authority),
        ("PORTOLAN_TOKEN_FILE", &token),
    ];
    let site = save(&home, "site.json", utf16(site));
    ran(&format!("site set bj --file {site}"), &server).await.done();
    let keys = save(&home, "keys", utf16("{\"key\":\"a\",\"value\":\"上海\"}\n\n"));
    ran(&format!("kv import {keys}"), &server).await.done();
    assert_eq!(client.read("a").await.unwrap(), "上海");
}

/// What the release aca07ea exported with [`PASSPHRASE_FILE`], in which it counted the mark.
const EXPORTED_KEY: &str = "\
-----BEGIN PORTOLAN CLUSTER KEY-----
key c5a3a8ab0247955b
argon2id 65536 3 4 iJw3D6fXLms7LUdMh9zwgQ==
Y2ZWTbow09/55Kg8e4/9FaXpooV+78n3bSu3GfdvHGOA+f5Q32QzKbublGTNTTzi
Mc9Stz9KEuG2FRl/gL+2XwtW7cvP9/0M
-----END PORTOLAN CLUSTER KEY-----
";
const PASSPHRASE_FILE: &str = "\u{feff}correct horse \r\n";

#[tokio::test]
async fn a_passphrase_that_a_release_read_with_its_mark_still_opens_the_key() {
    let home = TempDir::new().unwrap();
    save(&home, "member.json", "{}");
    let key = save(&home, "exported", utf16(EXPORTED_KEY));
    let passphrase = save(&home, "passphrase", PASSPHRASE_FILE);
    let data = home.path().display();
    let import = format!("key import {key} --data {data} --passphrase-file {passphrase}");
    ran(&import, &[]).await.done();
    let shown = ran(&format!("key show --data {data}"), &[]).await.done();
    assert!(shown.starts_with("c5a3a8ab0247955b"), "{shown}");
}
