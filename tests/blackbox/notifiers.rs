//! Webhooks with plugins: as operators set them up, and as authors write and test them.

use std::fs;
use std::path::{Path, PathBuf};

use portolan_stub::{Answer, Stub};
use portolan_tests::{Client, Daemon, ForwardProxy, Port, built_plugins, eventually};
use portolan_vendors::{AnyFront as _, Front, Telegram, Trouble, Wecom, When};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::access::{Ran, ran};
use crate::backup::{QUICK_ROTATION, rotated};
use crate::plugin_authors::started;
use crate::plugin_trust::{ask, changed};

const OPS: &str = "/api/v1/webhooks/ops";

/// The notifier of `tests/plugins/hostile`, which does what its settings say.
fn unruly() -> PathBuf {
    portolan_tests::built_component("sandbox-guest-notifier")
}

/// A member that has these components in its directory.
async fn member(home: &Path, config: &str, components: &[&Path]) -> Daemon {
    let directory = home.join("plugins");
    fs::create_dir(&directory).unwrap();
    for component in components {
        fs::copy(component, directory.join(component.file_name().unwrap())).unwrap();
    }
    let mut member = Daemon::new(home, 1).config(config).plugins(&directory);
    member.start_ready().await;
    member
}

/// The plugin may still be compiled.
async fn set(client: &Client, name: &str, webhook: &Value) {
    eventually("the webhook is set", async || {
        let reply = client.put(&format!("/api/v1/webhooks/{name}"), webhook).await;
        (reply.status == 200).then_some(()).ok_or(reply.body)
    })
    .await;
}

/// Adds a site that is down.
async fn break_site(client: &Client, code: &str, closed: &Port) {
    let check = json!({"type": "tcp", "port": closed.number(), "interval_ms": 200, "timeout_ms": 200, "down_after": 1});
    let site = json!({"lines": ["default"], "addresses": {"ipv4": ["127.0.0.1"]}, "check": check});
    let reply = client.put(&format!("/api/v1/dns/sites/{code}"), &site).await;
    assert_eq!(reply.status, 200, "{}", reply.complaint());
}

/// What a command says as it fails.
fn complaint(ran: Ran) -> String {
    assert_ne!(ran.code, Some(0), "{}", ran.stdout);
    ran.stderr
}

#[tokio::test(flavor = "multi_thread")]
async fn an_included_notifier_uses_a_proxy_whose_change_needs_the_right_to_grant() {
    const LOGIN: &str = "portolan:s3cret-of-the-proxy";
    let (home, robot) = (TempDir::new().unwrap(), Front::start(Wecom::default()).await);
    let proxy = ForwardProxy::start(Some(LOGIN), None).await;
    let member = member(home.path(), "", &[]).await;
    let (client, url, dir) = (member.client(), robot.url(), home.path().display());
    let webhook = json!({"plugin": "wecom", "settings": {"endpoint": url}, "hosts": [url],
        "credentials": {"key": Wecom::KEY}, "proxy": {"url": proxy.url("socks5")}});
    set(&client, "ops", &webhook).await;
    let refused = complaint(ask(&member, "webhook test ops").await);
    assert!(refused.contains("demands a login"), "{refused}");
    assert!(robot.requests().is_empty());

    fs::write(home.path().join("login"), LOGIN).unwrap();
    let login = format!("webhook set ops --proxy-login-file {dir}/login --call-limit requests=9");
    let mut shown = ask(&member, &login).await.done();
    let state = ask(&member, "export").await.done();
    fs::write(home.path().join("state.yaml"), &state).unwrap();
    ask(&member, "webhook set ops --kinds site-down").await.done();
    ask(&member, &format!("apply {dir}/state.yaml")).await.done();
    proxy.take_targets();
    ask(&member, "webhook test ops").await.done();
    assert_eq!(robot.messages().len(), 1);
    assert_eq!(format!("http://{}", proxy.take_targets()[0]), url);
    let stored = client.get(OPS).await.json();
    assert_eq!(stored["limits"], json!({"requests": 9}));
    shown.extend([state, stored.to_string(), member.log()]);
    assert!(!shown.contains("s3cret"), "{shown}");

    let role = json!({"rules": [{"scope": "dns", "verbs": ["read", "write"]}]});
    let made = client.put("/api/v1/access/roles/dns-only", &role).await;
    assert_eq!(made.status, 200, "{}", made.complaint());
    let token = json!({"name": "limited", "role": "dns-only"});
    let token = client.post("/api/v1/access/tokens", &token).await.json();
    let bearer = format!("Bearer {}", token["token"].as_str().unwrap());
    for (field, value, status) in [
        ("proxy", json!({"url": "http://127.0.0.1:1"}), 403),
        ("proxy", Value::Null, 403),
        ("hosts", json!(["http://127.0.0.1:1"]), 403),
        ("kinds", json!(["site-down"]), 200),
    ] {
        let mut changed = stored.clone();
        changed[field] = value;
        let (headers, body) = ([("authorization", &*bearer)], changed.to_string());
        let reply = client.send("PUT", OPS, &headers, body).await.unwrap();
        assert_eq!(reply.status, status, "{field}: {}", reply.body);
    }

    // A URL has no proxy.
    fs::write(home.path().join("url"), "https://chat.example/hook").unwrap();
    let plain = format!("webhook set ops --url-file {dir}/url");
    ask(&member, &plain).await.done();
    assert!(client.get(OPS).await.json()["proxy"].is_null());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_alarm_and_its_end_reach_wecom_through_a_plugin() {
    let (home, robot) = (TempDir::new().unwrap(), Front::start(Wecom::default()).await);
    let (url, wecom) = (robot.url(), built_plugins().join("wecom.wasm"));
    let member = member(home.path(), QUICK_ROTATION, &[&wecom]).await;
    let (client, server) = (member.client(), member.address());
    let shell = [("PORTOLAN_SERVER", &*server), ("KEY", Wecom::KEY)];
    set(&client, "ops", &json!({"plugin": "wecom", "credentials": {"key": "a-wrong-key"}})).await;

    // Each mistake says what to do.
    let misspelt = ran("webhook set ops --credential-env kye=KEY", &shell).await;
    assert!(complaint(misspelt).contains("the plugin wecom takes only key"));
    let settings =
        format!("--setting endpoint={url} --setting mention_users=1007 --kinds site-down");
    ask(&member, &format!("webhook set ops {settings}")).await.done();
    let denied = complaint(ask(&member, "webhook test ops").await);
    let grant = format!("webhook grant ops {url}");
    assert!(denied.contains(&format!("to grant it: portolan {grant}")), "{denied}");
    ask(&member, &grant).await.done();
    let refused = complaint(ask(&member, "webhook test ops").await);
    assert!(refused.contains("93000") && refused.contains("follows `key=`"), "{refused}");
    ran("webhook set ops --credential-env key=KEY", &shell).await.done();

    // The group trusts the component for the webhook, and tries a new version for it.
    let plugin = client.get("/api/v1/plugins/wecom").await.json();
    assert_eq!(plugin["accepted"]["by"], "the webhook ops");
    let in_use = complaint(ask(&member, "plugin delete wecom").await);
    assert!(in_use.contains("the webhook ops"), "{in_use}");
    let next = home.path().join("next.wasm");
    let demanding = changed("wecom", "0.2.0", |it| it["settings"]["required"] = json!(["room"]));
    fs::write(&next, demanding).unwrap();
    let breaks = complaint(ask(&member, &format!("plugin install {}", next.display())).await);
    assert!(breaks.contains("the webhook ops (settings"), "{breaks}");

    // It survives a new key, and an export and an apply. Nothing shows its credential.
    ask(&member, "key rotate").await.done();
    rotated(&client).await;
    let (state, webhook) = (home.path().join("state.yaml"), client.get(OPS).await.json());
    let mut shown = ask(&member, "export").await.done();
    fs::write(&state, &shown).unwrap();
    assert!(shown.contains("mention_users"), "{shown}");
    ask(&member, "webhook set ops --setting mention_users=null --host a.example").await.done();
    ask(&member, &format!("apply {}", state.display())).await.done();
    assert_eq!(client.get(OPS).await.json(), webhook);
    for page in ["/ui/webhooks", "/ui/webhook?name=ops"] {
        let page = client.get(page).await.body;
        assert!(page.contains("WeCom") && page.contains("127.0.0.1"), "{page}");
        shown += &page;
    }

    // The first attempt arrives, but its answer is the page of a proxy.
    robot.trouble(When::Any, Trouble::Nonsense);
    let closed = Port::reserve();
    break_site(&client, "sh", &closed).await;
    let told = async |beginning: &str, times: usize| {
        eventually(beginning, async || {
            let mut messages = robot.messages();
            messages.retain(|it| it.content.starts_with(beginning));
            let last = messages.get(times - 1).cloned();
            last.ok_or_else(|| format!("{:?}", robot.messages()))
        })
        .await
    };
    assert_eq!(told("[firing] sh refuses connections", 2).await.mentions, ["1007"]);
    ask(&member, "site delete sh").await.done();
    assert!(told("[resolved] sh refuses connections", 1).await.mentions.is_empty());

    // A robot that has had too much gets nothing more for now.
    robot.trouble(When::Any, Trouble::Throttled(None));
    assert!(complaint(ask(&member, "webhook test ops").await).contains("45009"));
    let requests = robot.requests().len();
    assert!(complaint(ask(&member, "webhook test ops").await).contains("has asked for a pause"));
    assert_eq!(robot.requests().len(), requests);

    shown.extend([webhook.to_string(), ask(&member, "audit --json").await.done(), member.log()]);
    assert!(!shown.contains(Wecom::KEY));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_notifier_that_crashes_or_hangs_holds_up_no_other_webhook() {
    let home = TempDir::new().unwrap();
    // The call that hangs outlasts the test.
    let member = member(home.path(), "[sandbox]\ndeadline_ms = 3600000\n", &[&unruly()]).await;
    let (client, closed) = (member.client(), Port::reserve());
    let service = Stub::new([Answer::ok("")]).await;
    for then in ["crash", "hang", "succeed"] {
        let settings = json!({"url": service.url() + then, "then": then});
        let webhook = json!({"plugin": "unruly", "settings": settings, "hosts": [service.url()], "kinds": ["site-down"]});
        set(&client, then, &webhook).await;
    }
    let told = |path: &str| {
        let asked = service.asked().into_iter().filter(|it| it.line.contains(path));
        Vec::from_iter(asked.map(|it| it.json()[0].clone()))
    };
    let hears = async |path: &str, site: &str| {
        let heard = async || told(path).contains(&json!(site)).then_some(()).ok_or("nothing");
        eventually(&format!("{path} hears of {site}"), heard).await;
    };

    break_site(&client, "sh", &closed).await;
    for path in ["/crash", "/hang", "/succeed"] {
        hears(path, "sh").await;
    }
    break_site(&client, "bj", &closed).await;
    hears("/succeed", "bj").await;
    assert_eq!(told("/succeed"), ["sh", "bj"]);
    assert_eq!(told("/hang"), ["sh"]);
    let crashed = complaint(ask(&member, "webhook test crash").await);
    assert!(crashed.contains("crashed"), "{crashed}");
}

/// Runs a command for authors on a component, against a service that takes `SECRET`.
async fn authored(command: &str, component: &Path, url: &str, flags: &str, secret: &str) -> Ran {
    let cache = portolan_tests::target().join("tmp/authors-cache");
    let line = format!("plugin {command} {} {flags} --host {url}", component.display());
    ran(&line, &[("SECRET", secret), ("XDG_CACHE_HOME", cache.to_str().unwrap())]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn wecom_conforms_and_mentions_nobody_whom_an_alarm_names() {
    let robot = Front::start(Wecom::default()).await;
    let (wecom, url) = (built_plugins().join("wecom.wasm"), robot.url());
    let flags = format!("--setting endpoint={url} --credential-env key=SECRET");
    authored("test", &wecom, &url, &flags, Wecom::KEY).await.done();
    let messages = robot.messages();
    assert_eq!(messages.len(), 3);
    assert!(messages[0].content.contains("@no-such-user>, 上海 🌏\n"));
    assert!(messages[1].content.contains("(600 alarms)"));
    assert!(messages.iter().all(|it| it.mentions.is_empty()), "{messages:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn telegram_conforms_and_sends_a_block_that_is_guessed_to_be_inert() {
    let bot = Front::start(Telegram::default()).await;
    let (telegram, url) = (built_plugins().join("telegram.wasm"), bot.url());
    let flags = |chat| {
        format!("--setting endpoint={url} --setting chat_id={chat} --credential-env token=SECRET")
    };
    authored("test", &telegram, &url, &flags(Telegram::CHAT), Telegram::TOKEN).await.done();
    let messages = bot.messages();
    assert_eq!(messages.len(), 3);
    assert!(messages.iter().all(|it| it.is_inert), "{messages:?}");

    bot.trouble(When::Any, Trouble::Throttled(Some(34)));
    for (chat, token, expected) in [
        (Telegram::CHAT, Telegram::TOKEN, "retry after 34"),
        (Telegram::CHAT, "123456:another-token", "check the credential `token`"),
        (Telegram::FORMER_CHAT, Telegram::TOKEN, "change the setting `chat_id` to -1001234567890"),
    ] {
        let flags = format!("deliver {}", flags(chat));
        let said = authored("run", &telegram, &url, &flags, token).await.refused();
        assert!(said.contains(expected), "{said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_suite_finds_a_notifier_that_ignores_the_answer() {
    let service = Stub::new([Answer::ok("")]).await;
    let flags = format!("--setting url={}", service.url());
    let said = authored("test", &unruly(), &service.url(), &flags, "").await.refused();
    assert!(said.contains("429 is `throttled`") && said.contains("reports success"), "{said}");
}

async fn a_new_notifier_conforms(language: &str) {
    let home = TempDir::new().unwrap();
    let (_, said) = started(home.path(), &format!("--world notifier --lang {language}")).await;
    assert!(said.contains("chat: [resolved] a test of"), "{said}");
    assert!(said.contains("passes the conformance suite"), "{said}");
}

#[tokio::test]
#[ignore = "it compiles its dependencies: `make examples`"]
async fn plugin_authors_start_a_notifier_in_rust() {
    a_new_notifier_conforms("rust").await;
}

#[tokio::test]
#[ignore = "compiling it takes a minute: `make examples`"]
async fn plugin_authors_start_a_notifier_in_python() {
    a_new_notifier_conforms("python").await;
}

#[tokio::test]
#[ignore = "it installs their tools: `make examples`"]
async fn plugin_authors_start_a_notifier_in_go_and_in_javascript() {
    a_new_notifier_conforms("go").await;
    a_new_notifier_conforms("js").await;
}
