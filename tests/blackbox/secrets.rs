//! A group uses every kind of secret, and keeps none of them in clear where it does not belong.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use aho_corasick::AhoCorasick;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use portolan_api::routes;
use portolan_consensus::{Invitation, StandbyCode, key_file};
use portolan_tests::{
    AliStub, Client, Daemon, Port, RedisOptions, RedisServer, built_plugins, eventually, files,
};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::access::ran;
use crate::dns::{CONFIG, bind, in_sync, want_accepted};
use crate::dns_contract::{KEY, KEY_ID, SECRET, ZONE, node, push, update};
use crate::stage::CLUSTER;
use crate::tls::authority_key;

/// Files of a data directory that are there to hold a secret.
const HOMES: [(&str, &str); 3] = [
    ("the cluster key", "cluster.key"),
    ("a member's key", "tls/member.key"),
    ("a standby's code", "tls/standby.code"),
];

/// Paths whose answers would have secrets if any had.
const HOLDERS: [&str; 6] = [
    "/api/v1/site-resources/db",
    "/api/v1/site-credentials/db",
    "/api/v1/access/tokens",
    "/api/v1/dns/providers/ali",
    "/api/v1/webhooks/ops",
    CLUSTER,
];

/// What to look for, and where.
#[derive(Default)]
struct Search {
    secrets: Vec<(&'static str, Vec<u8>)>,
    places: Vec<(String, Vec<u8>)>,
}

impl Search {
    fn secret(&mut self, name: &'static str, secret: impl Into<Vec<u8>>) {
        self.secrets.push((name, secret.into()));
    }

    fn place(&mut self, name: impl Into<String>, content: impl Into<Vec<u8>>) {
        self.places.push((name.into(), content.into()));
    }

    /// Which secrets are found where.
    fn found(&self) -> BTreeSet<(&str, &str)> {
        let spelled = self.secrets.iter().flat_map(|(name, secret)| {
            let spellings = spellings(secret).into_iter();
            spellings.map(move |text| (*name, text))
        });
        let (names, texts): (Vec<&str>, Vec<Vec<u8>>) = spelled.unzip();
        let search = AhoCorasick::new(&texts).unwrap();
        let mut found = BTreeSet::new();
        for (place, content) in &self.places {
            let hits = search.find_overlapping_iter(content);
            found.extend(hits.map(|hit| (names[hit.pattern().as_usize()], place.as_str())));
        }
        found
    }
}

/// A secret as it is, in hexadecimal digits and in base64, wherever it begins there.
fn spellings(secret: &[u8]) -> Vec<Vec<u8>> {
    let digits = [hex::encode(secret), hex::encode_upper(secret)];
    let mut spellings = vec![secret.to_vec()];
    spellings.extend(digits.map(String::into_bytes));
    for before in 0..3 {
        let text = [&[0; 2][..before], secret].concat();
        // Without the characters that also depend on what is around the secret.
        let own = (before * 8).div_ceil(6)..text.len() * 8 / 6;
        for alphabet in [STANDARD_NO_PAD, URL_SAFE_NO_PAD] {
            spellings.push(alphabet.encode(&text).as_bytes()[own.clone()].to_vec());
        }
    }
    spellings
}

/// The bytes behind the prefix of a token, an invitation or a code.
fn decoded(text: &str, prefix: &str) -> Vec<u8> {
    let encoded = text.trim().strip_prefix(prefix).unwrap();
    URL_SAFE_NO_PAD.decode(encoded).unwrap()
}

/// The private part of a key (PKCS #8, ECDSA P-256). The 36 bytes before it are the same in all such keys.
fn private(key: &[u8]) -> &[u8] {
    &key[36..68]
}

/// Sends a request that must be accepted.
async fn accepted(client: &Client, method: &str, path: &str, body: Value) -> Value {
    let reply = client.send_json(method, path, &body).await;
    assert!(reply.status < 300, "{path}: {}", reply.complaint());
    serde_json::from_str(&reply.body).unwrap_or_default()
}

/// Three members that require credentials: the founder, one with an invitation, and one with a standby's code. Also
/// returns the first administrator's token.
async fn group(home: &Path, search: &mut Search) -> ([Daemon; 3], String) {
    let config = format!(
        "{CONFIG}
        [access]
        required = true
        [contract]
        secret = {SECRET:?}
        [notify]
        private_networks = [\"127.0.0.0/8\"]"
    );
    let member = |id: u64| {
        let member = Daemon::new(home, id).config(&config);
        member.plugins(&built_plugins())
    };
    let mut first = member(1);
    let shell = first.found();
    let (_, admin) = shell.last().unwrap();
    search.secret("the first token", decoded(admin, "ptl_"));
    let authority = authority_key(first.data());
    search.secret("the authority's key", private(&authority));
    first.start_ready().await;

    let client = first.client();
    let invited = eventually("the group has its authority", async || {
        let invite = json!({"valid_ms": 600_000});
        let reply = client.post("/api/v1/members/invitations", &invite).await;
        (reply.status == 200).then(|| reply.json()).ok_or(reply.body)
    })
    .await;
    let invitation = invited["invitation"].as_str().unwrap();
    // A checksum of four bytes follows the secret.
    let bytes = decoded(invitation, Invitation::PREFIX);
    search.secret("an invitation", &bytes[bytes.len() - 36..][..32]);
    let mut second = member(2).token(admin).join(invitation);
    second.start_ready().await;

    let mut third = member(3).token(admin).standby();
    third.start();
    third.listening().await;
    let code = fs::read_to_string(third.certificates().join("standby.code")).unwrap();
    // The fingerprint of a certificate precedes the secret.
    let bytes = decoded(&code, StandbyCode::PREFIX);
    search.secret("a standby's code", &bytes[32..64]);
    let standby = json!({"id": 3, "address": third.address(), "code": code.trim()});
    accepted(&client, "POST", "/api/v1/members", standby).await;
    third.ready().await;

    let key = key_file::read(first.data()).unwrap();
    search.secret("the cluster key", key.to_bytes().to_vec());
    let pem = fs::read_to_string(first.certificates().join("member.key")).unwrap();
    let pem: String = pem.lines().filter(|it| !it.starts_with('-')).collect();
    let key = STANDARD.decode(pem).unwrap();
    search.secret("a member's key", private(&key));
    ([first, second, third], admin.clone())
}

/// What operators set: a token, a DNS account, a webhook, a hook's credential and a cluster. They are in use as long as
/// what is returned.
async fn set_up(client: &Client, search: &mut Search) -> (AliStub, Port, RedisServer) {
    const HOOK: &str = "the-token-in-the-url-of-a-webhook";
    const SIGNS: &str = "the-secret-that-signs-for-a-webhook";
    const HEADER: &str = "the-header-that-a-hook-sends";
    const PASSWORD: &str = "the-password-of-all-nodes";

    let new = json!({"name": "ci", "role": "reader"});
    let token = accepted(client, "POST", "/api/v1/access/tokens", new).await;
    let token = decoded(token["token"].as_str().unwrap(), "ptl_");
    search.secret("a token", token);

    let ali = AliStub::start(KEY_ID, KEY, &[ZONE]).await;
    let binding = json!({
        "plugin": "alidns", "settings": {"endpoint": ali.url()}, "hosts": [ali.url()], "zones": [ZONE],
        "credentials": {"access-key-id": KEY_ID, "access-key-secret": KEY},
    });
    bind(client, "ali", &binding).await;
    let record = json!({"name": "mail", "type": "A", "ttl": 600, "values": ["192.0.2.1"]});
    want_accepted(client, ZONE, json!([record])).await;
    in_sync(client, ZONE).await;
    search.secret("the secret of a DNS account", KEY);

    // Nobody answers there, so there is an error to tell.
    let nobody = Port::reserve();
    let webhook = json!({
        "url": format!("http://{}/send?access_token={HOOK}", nobody.address()),
        "format": "dingtalk", "secret": SIGNS, "allow_private": true,
    });
    let hook = "/api/v1/webhooks/ops";
    accepted(client, "PUT", hook, webhook).await;
    let tested = client.post(&format!("{hook}/test"), &Value::Null).await;
    assert!(tested.status >= 400, "{}", tested.body);
    search.place("the test of a webhook", tested.body);
    search.secret("the URL of a webhook", HOOK);
    search.secret("the secret of a webhook", SIGNS);

    let credential = json!({"origin": "https://db.example.test", "value": HEADER});
    accepted(client, "PUT", "/api/v1/site-credentials/db", credential).await;
    search.secret("the credential of a hook", HEADER);
    let (nodes, password) = (["http://127.0.0.1:1"], "the-password-of-a-resource");
    let resource = json!({"plugin": "patroni", "settings": {"nodes": nodes}, "hosts": nodes, "credentials": {"password": password}});
    accepted(client, "PUT", "/api/v1/site-resources/db", resource).await;
    search.secret("the credential of a site resource", password);

    let node = RedisServer::start(RedisOptions::default().with_password(PASSWORD)).await;
    let namespace = json!({"namespace": "ns"});
    accepted(client, "POST", "/api/v1/namespaces", namespace).await;
    let cluster = json!({"name": "c", "nodes": [node.addr()], "password": PASSWORD});
    let clusters = "/api/v1/namespaces/ns/clusters";
    accepted(client, "POST", clusters, cluster).await;
    search.secret("the password of nodes", PASSWORD);
    (ali, nobody, node)
}

/// A node of the contract `/v1` pushes what it knows.
async fn pushed(members: &[Daemon], search: &mut Search) {
    let known = push(&json!([node("GZ", &["OverSea"], "IPV6")]), KEY);
    let mut taken = Vec::new();
    for member in members {
        taken.push(update(&member.client(), &known).await["statusCode"].take());
    }
    // The leader takes nothing.
    assert!(taken.contains(&json!(200)), "{taken:?}");
    search.secret("the secret of the contract", SECRET);
    search.secret("the secret of another node", "own-secret-of-GZ");
}

/// What leaves the group as a file: a backup, and the cluster key under a passphrase.
async fn exported(home: &Path, member: &Daemon, token: &str, search: &mut Search) {
    const PASSPHRASE: &str = "the-passphrase-of-an-exported-key";
    let file = |name: &str| home.join(name).display().to_string();
    let (backup, key, passphrase) = (file("backup"), file("key"), file("passphrase"));
    let address = member.address();
    let server = [("PORTOLAN_SERVER", &*address), ("PORTOLAN_TOKEN", token)];
    ran(&format!("backup {backup}"), &server).await.done();
    search.place("a backup", fs::read(backup).unwrap());

    fs::write(&passphrase, PASSPHRASE).unwrap();
    let data = member.data().display();
    let export = format!("key export --data {data} --output {key} --passphrase-file {passphrase}");
    ran(&export, &[]).await.done();
    search.place("an exported key", fs::read(key).unwrap());
    search.secret("the passphrase", PASSPHRASE);
}

/// What the API answers to an administrator who does not ask for secrets.
async fn answers(client: &Client, search: &mut Search) {
    let names = [
        ("providers/{name}", "providers/ali"),
        ("webhooks/{name}", "webhooks/ops"),
        ("plugins/{name}", "plugins/alidns"),
        ("site-credentials/{name}", "site-credentials/db"),
        ("site-resources/{name}", "site-resources/db"),
        ("{name}", "nothing"),
        ("{zone}", ZONE),
        ("{type}", "A"),
        ("{code}", "GZ"),
        ("{site}", "GZ"),
        ("{namespace}", "ns"),
        ("{cluster}", "c"),
        ("{shard}", "0"),
        ("{id}", "1"),
        ("{number}", "1"),
        ("{key}", "key"),
    ];
    let mut holders = 0;
    for route in routes() {
        if route.method != "GET" || ["/raft/peer", "/api/v1/kv/watch"].contains(&&*route.template) {
            continue;
        }
        let path = names.iter().fold(route.template.to_owned(), |path, (parameter, name)| {
            path.replace(parameter, name)
        });
        assert!(!path.contains('{'), "give {path} a name");
        let reply = client.get(&path).await;
        if HOLDERS.contains(&&*path) {
            assert_eq!(reply.status, 200, "{path}: {}", reply.body);
            holders += 1;
        }
        let answer = format!("{:?}\n{}", reply.headers, reply.body);
        search.place(format!("GET {path}"), answer);
    }
    assert_eq!(holders, HOLDERS.len());
}

#[tokio::test]
async fn no_secret_is_in_clear_where_it_does_not_belong() {
    const VALUE: &str = "a-value-that-somebody-has-written";
    let home = TempDir::new().unwrap();
    let mut search = Search::default();
    let (mut members, token) = group(home.path(), &mut search).await;
    let client = members[0].client();
    let in_use = set_up(&client, &mut search).await;
    pushed(&members, &mut search).await;
    client.write("key", VALUE).await.unwrap();
    exported(home.path(), &members[0], &token, &mut search).await;
    answers(&client, &mut search).await;
    for member in &mut members {
        // Now everything is on disk.
        member.stop().await;
        search.place(format!("the log of member {}", member.id()), member.log());
        for file in files(member.data()) {
            search.place(file.display().to_string(), fs::read(&file).unwrap());
        }
    }
    drop(in_use);

    let is_home = |(name, place): &(&str, &str)| {
        let mut homes = HOMES.iter();
        homes.any(|(secret, file)| name == secret && place.ends_with(file))
    };
    let (at_home, in_clear): (Vec<_>, Vec<_>) = search.found().into_iter().partition(is_home);
    assert!(in_clear.is_empty(), "{in_clear:#?}");

    // The search does find what is there.
    let keys = at_home.iter().filter(|(name, _)| *name == "the cluster key");
    assert_eq!(keys.count(), members.len(), "{at_home:?}");
    search.secrets = vec![("a value", VALUE.into())];
    let found: BTreeSet<&str> = search.found().into_iter().map(|(_, place)| place).collect();
    assert!(found.contains("GET /read-all") && found.contains("a backup"));
    let data = members[0].data().display().to_string();
    assert!(found.iter().any(|place| place.starts_with(&data)));
}

#[test]
fn a_secret_is_recognised_wherever_it_begins() {
    let secret: &[u8] = b"a-secret-of-somebody";
    for before in 0..3 {
        let text = [&b"xy"[..before], secret, b"z"].concat();
        for encoded in [hex::encode(&text), STANDARD.encode(&text), URL_SAFE_NO_PAD.encode(&text)] {
            let mut search = Search::default();
            search.secret("it", secret);
            search.secret("another", "a-secret-of-nobody");
            search.place("here", encoded);
            assert_eq!(search.found(), BTreeSet::from([("it", "here")]));
        }
    }
}
