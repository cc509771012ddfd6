//! A plugin plays against a service that returns what it is sent: encoded, escaped, later, and in the places of tokens.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::extract::{Query, State};
use axum::http::HeaderMap;
use base64::{Engine, engine::general_purpose::STANDARD};
use portolan_sandbox::{DnsPlugin, Plugin, SandboxOptions};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use serde_json::json;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use crate::common::{component, manifest, options, sandbox, tell};

/// Two secrets that differ only in letters away from their ends. Where base64 joins a secret with its neighbours, a
/// few bits of the ends show.
const KEYS: [&str; 2] =
    ["Zq7xALPHAalpha/&+\"=; alpha%41k9Wd", "Zq7xOMEGAomega/&+\"=; omega%41k9Wd"];

const ENCODINGS: [&str; 6] = ["raw", "base64", "base64url", "hex", "json", "form"];

/// What the service knows.
#[derive(Default)]
struct Service {
    /// Makes its tokens differ from those of another service.
    stem: String,
    logins: u32,
    /// The header `x-in` and the body of the last request that had any.
    heard: String,
    bodies: Vec<String>,
}

fn escaped(text: &str, escape: impl Fn(u32) -> String) -> String {
    let spell = |c: char| match c.is_ascii_alphanumeric() {
        true => c.to_string(),
        false => escape(c.into()),
    };
    text.chars().map(spell).collect()
}

fn transformed(text: String, how: &str) -> String {
    match how {
        "base64" => STANDARD.encode(text),
        "hex" => hex::encode(text),
        "upper" => text.to_uppercase(),
        "percent" => escaped(&text, |code| format!("%{code:02x}")),
        "unicode" => escaped(&text, |code| format!("\\u{code:04x}")),
        "entity" => escaped(&text, |code| format!("&#{code};")),
        "ampersand" => text.replace('&', "\\u0026"),
        "json" => json!(text).to_string(),
        _ => text,
    }
}

/// Returns what it has heard last, transformed as `how` says, in the place `into`. `into=login` gets a new token.
async fn answer(
    State(service): State<Arc<Mutex<Service>>>,
    Query(query): Query<HashMap<String, String>>,
    headers: HeaderMap,
    body: String,
) -> (HeaderMap, String) {
    let mut service = service.lock().unwrap();
    let header = headers.get("x-in").map_or("", |it| it.to_str().unwrap());
    if !header.is_empty() || !body.is_empty() {
        service.heard = format!("{header}{body}");
    }
    service.bodies.push(body);
    let hows = query["how"].split(',');
    let echo = hows.fold(service.heard.clone(), transformed);
    let mut headers = HeaderMap::new();
    let mut set = |name: &'static str, value: &str| {
        headers.insert(name, value.parse().unwrap());
        String::new()
    };
    let body = match query["into"].as_str() {
        "login" => {
            service.logins += 1;
            let token = format!("t0k-{}/{:03}-end", service.stem, service.logins);
            json!({ "access": token }).to_string()
        }
        "header" => set("x-out", &echo),
        "cookie" => set("set-cookie", &format!("sid={echo}")),
        "text" => echo,
        field => json!({ field: echo }).to_string(),
    };
    (headers, body)
}

/// One binding of the plugin, and its service.
struct Game {
    plugin: DnsPlugin,
    url: String,
    service: Arc<Mutex<Service>>,
    _server: AbortOnDropHandle<()>,
}

/// `key` and the service's token `access` are for headers only. The other tokens are the plugin's tools.
async fn thief() -> Plugin {
    let tool =
        |name, from| json!({ "name": name, "uses": ["header", "body"], "token": { "from": from } });
    let mut manifest = manifest("thief");
    manifest["credentials"] = json!([
        { "name": "key", "uses": ["header"] },
        { "name": "access", "uses": ["header"], "token": { "from": { "json": "/access" } } },
        tool("field", json!({ "json": "/field" })),
        tool("header", json!({ "header": "x-out" })),
        tool("cookie", json!({ "cookie": "sid" })),
    ]);
    let patient = SandboxOptions {
        deadline_ms: 60_000,
        compute_ms: 60_000,
        request_ms: 60_000,
        connect_ms: 60_000,
        ..options()
    };
    sandbox(patient).load(component(&manifest)).await.unwrap()
}

impl Game {
    async fn start(plugin: &Plugin, key: &str) -> Self {
        let service =
            Arc::new(Mutex::new(Service { stem: key[4..14].to_lowercase(), ..Service::default() }));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let router = Router::new().fallback(answer).with_state(service.clone());
        let server = tokio::spawn(async { axum::serve(listener, router).await.unwrap() });
        let grants = json!({ "binding": "lab", "hosts": [url], "credentials": { "key": key } });
        Self {
            plugin: plugin.dns(Arc::new(serde_json::from_value(grants).unwrap())),
            url,
            service,
            _server: AbortOnDropHandle::new(server),
        }
    }

    /// Sends a request, given from its query on. Returns all that the plugin learns, but for the date.
    async fn play(&self, request: &str) -> String {
        let command = format!("send-parts POST {}/?{request}", self.url);
        match tell(&self.plugin, &command).await {
            Ok((status, reply)) => {
                assert_eq!(status, "200", "{request}: {reply}");
                let lines = reply.lines().filter(|line| !line.starts_with("date: "));
                lines.collect::<Vec<_>>().join("\n")
            }
            Err(error) => error.to_string(),
        }
    }
}

/// Plays the same requests with two secrets. If the plugin sees the same both times, it has learned nothing about
/// them; if the service gets the same bodies, no secret was in one. Returns what the plugin has seen.
async fn learns_nothing(plugin: &Plugin, requests: &[impl AsRef<str>]) -> Vec<String> {
    let one = Game::start(plugin, KEYS[0]).await;
    let other = Game::start(plugin, KEYS[1]).await;
    let (mut seen, mut played) = (Vec::new(), Vec::new());
    for request in requests.iter().map(AsRef::as_ref) {
        played.push(request);
        let (first, second) = tokio::join!(one.play(request), other.play(request));
        assert_eq!(first, second, "the plugin, after {played:#?}");
        let bodies = |game: &Game| game.service.lock().unwrap().bodies.clone();
        assert_eq!(bodies(&one), bodies(&other), "bodies, after {played:#?}");
        seen.push(first);
    }
    seen
}

/// The next request of a generated plugin.
fn generated(random: &mut StdRng) -> String {
    let mut pick = |choices: &[&'static str]| *choices.choose(random).unwrap();
    let escapes = ["", "", "percent", "unicode", "entity", "json"];
    let how = [pick(&["", "", "base64", "hex", "upper"]), pick(&escapes), pick(&escapes)];
    let places = ["text", "plain", "login", "access", "field", "header", "cookie"];
    let into = pick(&places);
    let name = pick(&["key", "key", "access", "field", "header", "cookie"]);
    let (before, after) = (pick(&["", "a", "ab", "%", "x=&"]), pick(&["", "z", ";"]));
    let text = format!("{before}<{name} {}>{after}", pick(&ENCODINGS));
    let sent = match random.random_range(0..10) {
        0 => String::new(),
        1 => "\nx-in: chosen by the plugin".to_owned(),
        2 => format!("\nx-in: Basic <key {name}>"),
        3 | 4 => format!("\n\n{text}"),
        _ => format!("\nx-in: {text}"),
    };
    format!("how={}&into={into}{sent}", how.join(","))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_generated_plugin_learns_nothing_from_an_echoing_service() {
    let plugin = thief().await;
    let games = std::env::var("PORTOLAN_SEEDS").map_or(20, |it| it.parse().unwrap());
    let mut masked = 0;
    for seed in 0..games {
        let mut random = StdRng::seed_from_u64(seed);
        let requests: Vec<String> = (0..12).map(|_| generated(&mut random)).collect();
        let seen = learns_nothing(&plugin, &requests).await;
        masked += seen.iter().filter(|it| it.contains("[masked]")).count() as u64;
    }
    assert!(masked > 3 * games, "only {masked} secrets came back");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_credential_that_is_echoed_into_a_token_is_not_kept() {
    let plugin = thief().await;
    for (token, encoding) in [("field", "hex"), ("header", "base64"), ("cookie", "raw")] {
        let requests = [
            format!("how=&into={token}\nx-in: <key {encoding}>"),
            format!("how=hex&into={token}\nx-in: <{token} base64>"),
            format!("how=&into=text\n\n<{token} hex>"),
        ];
        let seen = learns_nothing(&plugin, &requests).await;
        assert!(seen[2].contains("was not kept"), "{}", seen[2]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_token_stays_masked() {
    let login = "how=&into=login";
    let (sent, recalled) = ("how=&into=text\nx-in: <access raw>", "how=hex&into=text");
    let requests = [login, sent, login, login, recalled];
    let seen = learns_nothing(&thief().await, &requests).await;
    assert!(seen[4].ends_with("\n[masked]"), "{}", seen[4]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_echo_is_masked_below_layers_of_escapes() {
    let hows = ["percent", "ampersand", "json,json", "entity,percent,unicode"];
    let requests = hows.map(|how| format!("how={how}&into=text\nx-in: <key raw>"));
    for seen in learns_nothing(&thief().await, &requests).await {
        assert!(seen.contains("[masked]"), "{seen}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_credential_completes_no_escape() {
    let requests =
        ["%", "%4", "\\u00"].map(|open| format!("how=&into=text\nx-in: {open}<key hex>"));
    for seen in learns_nothing(&thief().await, &requests).await {
        assert!(seen.contains("follows an unfinished escape"), "{seen}");
    }
}
