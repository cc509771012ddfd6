//! The whole desired state in files: `export`, `diff` and `apply` against running groups.

use std::fs;
use std::path::Path;

use axum::Router;
use portolan_tests::{
    AliStub, Cluster, Flavour, RedisOptions, RedisServer, Setup, binary, built_plugins, dig_from,
    eventually,
};
use portolan_vendors::Vendor as _;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::process::Command;

use crate::dns::{CONFIG, in_sync};
use crate::stage::RealStage;

const ZONE: &str = "example.com";
const SITES: [&str; 2] = ["127.0.0.1", "127.0.0.2"];
const SECRET: &str = "s3cret";

/// A directory of files, and the variables of their secrets.
struct Repository {
    home: TempDir,
    variables: Vec<(String, String)>,
}

impl Repository {
    fn write(&self, name: &str, text: &str) {
        fs::write(self.home.path().join(name), text).unwrap();
    }

    fn replace(&self, name: &str, old: &str, new: &str) {
        let text = fs::read_to_string(self.home.path().join(name)).unwrap();
        assert!(text.contains(old), "{name} has no {old}");
        self.write(name, &text.replace(old, new));
    }

    fn set(&mut self, variable: &str, value: &str) {
        self.variables.push((variable.to_owned(), value.to_owned()));
    }

    /// The stdout of a command that ends with `code`, and its stderr. It asks the last member.
    async fn run(&self, group: &Cluster, line: &str, code: i32) -> (String, String) {
        let server = group.members.last().unwrap().address();
        let output = Command::new(binary())
            .args(line.split_whitespace())
            .current_dir(self.home.path())
            .env_clear()
            .env("PORTOLAN_SERVER", format!("http://{server}"))
            .envs(self.variables.iter().cloned())
            .output()
            .await
            .unwrap();
        let [out, err] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
        assert_eq!(output.status.code(), Some(code), "{line}\n{out}{err}");
        assert!(!out.contains(SECRET) && !err.contains(SECRET), "{out}{err}");
        (out, err)
    }
}

async fn group(members: u64) -> Cluster {
    let mut group = Cluster::start_with(Setup {
        config: CONFIG.to_owned(),
        plugins: Some(built_plugins()),
        dns: true,
        members: Some(members),
        ..Setup::default()
    })
    .await;
    group.all_ready().await;
    group
}

/// The example, with servers of this test in place of all that it would dial.
async fn example(group: &Cluster) -> Repository {
    let first = TcpListener::bind((SITES[0], 0)).await.unwrap();
    let port = first.local_addr().unwrap().port();
    for listener in [first, TcpListener::bind((SITES[1], port)).await.unwrap()] {
        let networks = Router::new().fallback(async || "CU 198.51.100.0/24\n");
        tokio::spawn(async { axum::serve(listener, networks).await });
    }
    let mut repository = Repository { home: TempDir::new().unwrap(), variables: Vec::new() };
    fs::create_dir(repository.home.path().join("state")).unwrap();
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/two-sites/state");
    for file in fs::read_dir(source).unwrap().map(Result::unwrap) {
        let name = format!("state/{}", file.file_name().display());
        repository.write(&name, &fs::read_to_string(file.path()).unwrap());
    }
    let parent = format!("dnssec: {{parent_servers: ['{}']}}", group.members[0].dns_address());
    let fast = format!("port: {port}, interval_ms: 300, timeout_ms: 300");
    for (file, old, new) in [
        ("sites", "203.0.113.10", SITES[0]),
        ("sites", "198.51.100.10", SITES[1]),
        ("sites", "interval_ms: 604800000", "allow_private: true"),
        ("sites", "port: 443", &fast),
        ("example.com", "port: 80", &fast),
        ("example.com", "dnssec: true", &parent),
        ("operations", "format: slack", "allow_private: true"),
    ] {
        repository.replace(&format!("state/{file}.yaml"), old, new);
    }
    for variable in ["LINE_DATA_URL", "OPS_WEBHOOK_URL", "LINE_SOURCE_ISPS_URL", "WEBHOOK_OPS_URL"]
    {
        repository.set(variable, &format!("http://127.0.0.1:{port}/{SECRET}"));
    }
    repository
}

async fn answers(group: &Cluster, subnet: &str, name: &str, address: &str) {
    eventually(&format!("{subnet} gets {address} for {name}"), async || {
        let got = dig_from(group.members[0].dns_address(), subnet, &format!("{name}.{ZONE}"), "A");
        (got == [address]).then_some(()).ok_or(got.join(" "))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_example_is_applied_exported_and_changed() {
    let (group, empty, ali) =
        tokio::join!(group(2), group(1), AliStub::start("id", SECRET, &["example.org"]));
    let mut git = example(&group).await;
    let account = ali.binding();
    let mut credentials = json!(account.credentials);
    for (name, value) in credentials.as_object_mut().unwrap() {
        let variable = format!("PROVIDER_ALI_{}", name.to_uppercase().replace('-', "_"));
        git.set(&variable, value.as_str().unwrap());
        *value = json!({"env": variable});
    }
    let provider = json!({
        "plugin": account.plugin, "settings": account.settings, "hosts": account.hosts, "credentials": credentials,
        "zones": ["example.org"], "verify": {"enabled": false},
    });
    git.write("state/ali.json", &json!({"providers": {"ali": provider}}).to_string());

    // A diff changes nothing, and an apply at a follower gives clients their answers.
    let (nothing, _) = git.run(&group, "export", 0).await;
    git.run(&group, "diff state", 6).await;
    assert_eq!(git.run(&group, "export", 0).await.0, nothing);
    git.run(&group, "apply state", 0).await;
    answers(&group, "192.0.2.0/24", "shop", SITES[0]).await;
    answers(&group, "198.51.100.0/24", "shop", SITES[1]).await;
    git.run(&group, "diff state --prune", 0).await;

    // Each export is the whole state, and the schema accepts it.
    let (exported, _) = git.run(&group, "export", 0).await;
    assert!(exported.contains("  alidns:\n    digest: ") && exported.contains("parent_servers"));
    git.write("all.yaml", &exported);
    git.run(&empty, "apply all.yaml", 0).await;
    assert_eq!(git.run(&empty, "export", 0).await.0, exported);
    git.write("all.toml", &git.run(&group, "export --format toml", 0).await.0);
    git.run(&empty, "diff all.toml --prune", 0).await;
    let mut json = Vec::<Value>::new();
    for line in ["schema", "export --json"] {
        json.push(git.run(&group, line, 0).await.0.parse().unwrap());
    }
    assert_eq!(jsonschema::validate(&json[0], &json[1]).map_err(|it| it.to_string()), Ok(()));
    drop(empty);

    what_the_group_keeps_is_no_drift(&git, &group).await;
    all_errors_have_their_lines(&git, &group).await;
    a_record_becomes_a_service(&git, &group).await;
    a_secret_changes(&mut git, &group).await;
    rights_are_checked_first(&mut git, &group).await;
    assert!(group.members.iter().all(|it| !it.log().contains(SECRET)));
}

#[tokio::test]
async fn hundreds_of_sites_take_one_transaction_and_only_unneeded_ones_are_pruned() {
    let group = Cluster::start().await;
    let git = Repository { home: TempDir::new().unwrap(), variables: Vec::new() };
    let write = |names: u8, sites: u8| {
        let mut state = json!({"providers": {"own": {"plugin": "local", "zones": [ZONE]}}});
        for number in 0..sites {
            for (code, network) in [("a", "192.0.2"), ("b", "198.51.100")] {
                state["sites"][format!("{code}{number}")] =
                    json!({"addresses": {"ipv4": [format!("{network}.{}", number + 1)]}});
            }
        }
        for number in 0..names {
            let (name, primary) = (format!("s{number}"), format!("a{number}"));
            state["services"][&name] = json!({"zone": ZONE, "record": name, "primary": primary});
        }
        git.write("all.json", &state.to_string());
    };
    write(20, 150);
    git.run(&group, "apply all.json", 0).await;
    let client = group.client(0);
    let revision = async |code: &str| {
        client.get(&format!("/api/v1/dns/sites/{code}")).await.header("etag").to_owned()
    };
    assert_eq!(revision("a0").await, revision("b99").await);
    let events = client.get("/api/v1/dns/events").await.body;
    assert!(events.contains("site a0 was added") && events.contains("site b99 was added"));

    // The service s10 stays, and needs the site a10.
    write(11, 10);
    let (_, refusal) = git.run(&group, "apply all.json --prune --yes", 2).await;
    assert!(refusal.contains("the site a10 serves s10,") && !refusal.contains("a11"), "{refusal}");
    write(10, 10);
    git.run(&group, "apply all.json --prune --yes", 0).await;
    let sites = client.get("/api/v1/dns/sites").await.json();
    assert_eq!(sites["sites"].as_array().unwrap().len(), 20);
    // The code may be given in another case.
    let deleted = client.send("DELETE", "/api/v1/dns/sites/A1", &[], "").await.unwrap();
    assert_eq!(deleted.status, 409, "{}", deleted.body);
}

async fn what_the_group_keeps_is_no_drift(git: &Repository, group: &Cluster) {
    git.run(group, "site drain b", 0).await;
    git.run(group, "dns record set example.com _acme-challenge TXT token --ttl 60", 0).await;
    git.run(group, "diff state --prune", 0).await;
    git.replace("state/sites.yaml", "Site B", "Beijing");
    let (applied, _) = git.run(group, "apply state --prune", 0).await;
    let expected =
        "~ site b\n    name: Site B -> Beijing\napplied: 0 created, 1 changed, 0 deleted\n";
    assert_eq!(applied, expected);
    let site = group.client(0).get("/api/v1/dns/sites/b").await.json();
    assert_eq!(site["intent"], "draining");
}

async fn all_errors_have_their_lines(git: &Repository, group: &Cluster) {
    let (before, _) = git.run(group, "export", 0).await;
    git.write(
        "wrong.yaml",
        "sites:\n  fine: {}\n  typo: {wieght: 1}\n\
         services:\n  a: {zone: example.com, record: a, primary: fine}\n  b: {zone: example.com, record: b, primary: typo}\n  \
         c: {zone: example.com, record: c, primary: nowhere}\n  d: {zone: example.com, record: mail}\n  \
         e: {zone: example.net, record: e}\n\
         clusters:\n  ns/c: {settings: {failover_after: 5}}\n",
    );
    git.write(
        "wrong.toml",
        "[providers.bare]\nplugin = 'alidns'\n\n[[zones.'example.com'.records]]\nname = 'x'\ntype = 'A'\nttl = 60\n\
         line = 'moon'\nvalues = ['192.0.2.1']\n",
    );
    let (_, errors) = git.run(group, "apply wrong.yaml wrong.toml", 2).await;
    let expected = [
        "wrong.toml:1: providers.bare.credentials.",
        "wrong.toml:4: zones.example.com.records[0]: no provider here lists the line moon",
        "wrong.yaml:3: sites.typo.wieght: unknown field",
        "wrong.yaml:7: services.c.primary: no site has the code nowhere",
        "wrong.yaml:8: services.d: mail.example.com A is in the list of records",
        "wrong.yaml:9: services.e.zone: no provider serves the zone example.net",
        "wrong.yaml:11: clusters.ns/c: the group has no such cluster",
        "portolan: 7 errors; nothing was changed",
    ];
    assert_eq!(errors.lines().count(), expected.len(), "{errors}");
    for (line, start) in errors.lines().zip(expected) {
        assert!(line.starts_with(start), "{errors}");
    }
    assert_eq!(git.run(group, "export", 0).await.0, before);
}

async fn a_record_becomes_a_service(git: &Repository, group: &Cluster) {
    let file = "state/example.com.yaml";
    git.replace(file, "- {name: mail,", "# {name: mail,");
    // A check of its own, for whose first verdict the service has to wait.
    git.replace(
        file,
        "  office:\n",
        "  mail: {zone: example.com, record: mail, check: CHECK}\n  office:\n",
    );
    let site = group.client(0).get("/api/v1/dns/sites/a").await.json();
    let check = json!({"type": "http", "port": site["check"]["port"], "path": "/mail"});
    git.replace(file, "CHECK", &check.to_string());
    assert!(git.run(group, "apply state", 2).await.1.contains("only --prune deletes it"));

    git.write("diff.json", &git.run(group, "diff state --prune --json", 6).await.0);
    git.run(group, "dns record set example.com late A 192.0.2.9 --ttl 60", 0).await;
    git.run(group, "apply state --prune --expect diff.json", 4).await;
    git.run(group, "dns record delete example.com late A", 0).await;
    git.run(group, "apply state --prune --expect diff.json", 0).await;

    answers(group, "192.0.2.0/24", "mail", SITES[0]).await;
    let client = group.client(0);
    in_sync(&client, ZONE).await;
    let sent = client.get("/api/v1/dns/zones/example.com/history").await.json();
    let sent = sent["changes"].as_array().unwrap().iter();
    let of_mail =
        sent.filter(|it| it["key"]["name"] == "mail.example.com" && it["key"]["line"] == "default");
    assert_eq!(Vec::from_iter(of_mail.map(|it| &it["action"])), ["update", "create"]);
    let history = client.get("/api/v1/dns/zones/example.com/changes").await.json();
    let last = &history["entries"][0];
    assert_eq!(
        json!([last["kind"], last["counts"]["created"], last["counts"]["deleted"]]),
        json!(["apply", 1, 1])
    );
}

async fn a_secret_changes(git: &mut Repository, group: &Cluster) {
    let (_, url) = git.variables[0].clone();
    git.set("OPS_WEBHOOK_URL", "");
    let (_, missing) = git.run(group, "apply state", 2).await;
    assert!(
        missing.contains("webhooks.ops.url: cannot read the variable OPS_WEBHOOK_URL"),
        "{missing}"
    );
    git.run(group, "diff state --no-secrets", 0).await;
    git.set("OPS_WEBHOOK_URL", &format!("{url}2"));
    let (applied, _) = git.run(group, "apply state", 0).await;
    assert!(applied.starts_with("~ webhook ops\n    url: another secret\n"), "{applied}");
    git.run(group, "diff state", 0).await;
}

async fn rights_are_checked_first(git: &mut Repository, group: &Cluster) {
    // A new token holds at once at the member that has made it, which the commands ask.
    let client = group.client(1);
    let token = async |role: &str| {
        let created =
            client.post("/api/v1/access/tokens", &json!({"name": role, "role": role})).await;
        created.json()["token"].as_str().unwrap().to_owned()
    };
    let role = "roles:\n  ci: {rules: [{scope: access, verbs: [read, write]}]}\n";
    git.write("ci.yaml", role);
    git.run(group, "apply ci.yaml", 0).await;
    let [ci, review, team] = [token("ci").await, token("review").await, token("web-team").await];

    git.set("PORTOLAN_TOKEN", &ci);
    git.replace("ci.yaml", "read, write", "read");
    assert!(git.run(group, "apply ci.yaml", 2).await.1.contains("could not undo"));

    git.set("PORTOLAN_TOKEN", &review);
    git.replace("state/example.com.yaml", "ttl: 3600", "ttl: 1800");
    git.run(group, "diff state --no-secrets", 6).await;
    let (_, refused) = git.run(group, "apply state", 1).await;
    assert!(
        refused.contains("zones.example.com.records: ") && refused.contains("may not"),
        "{refused}"
    );

    git.set("PORTOLAN_TOKEN", &team);
    git.run(group, "apply state", 1).await;
    let probe =
        "services:\n  ssh: {zone: example.com, record: ssh, check: {type: command, command: x}}";
    git.write("probe.yaml", probe);
    let (_, refused) = git.run(group, "apply probe.yaml", 1).await;
    assert!(
        refused.contains("services.ssh.check: only a role that may change all zones"),
        "{refused}"
    );
    git.run(group, "apply state --only zones,services", 0).await;
    let (exported, note) = git.run(group, "export", 0).await;
    assert!(
        exported.contains("ttl: 1800")
            && !exported.contains("example.org")
            && note.contains("providers")
    );
}

#[tokio::test]
async fn a_new_group_imports_the_databases_of_an_export_or_says_why_not() {
    let sharded = RedisOptions::new(Flavour::Valkey9).with_password(SECRET);
    let mut old = RealStage::small(&sharded, 1, 2).await;
    let cache = RedisOptions::standalone(Flavour::Valkey9).with("appendonly", "no");
    let single = RedisServer::start_many(1, &cache).await;
    let mut git = Repository { home: TempDir::new().unwrap(), variables: Vec::new() };
    git.run(&old.group, "cluster import typo/cache --nodes 127.0.0.1:1", 1).await;
    git.run(&old.group, &format!("cluster import prod/cache --nodes {}", single[0].addr()), 0)
        .await;
    assert_eq!(git.run(&old.group, "namespace list", 0).await.0, "ns\nprod\n");
    git.run(&old.group, "cluster set prod/cache --failover-after 7", 0).await;
    git.write("all.yaml", &git.run(&old.group, "export", 0).await.0);
    for node in [&old.nodes[0], &single[0]] {
        crate::stage::takes_write(node, "kept", "yes").await;
    }
    old.group.kill9_all();

    let new = group(1).await;
    git.write("bare.yaml", "clusters: {prod/cache: {}}");
    assert!(git.run(&new, "apply bare.yaml", 2).await.1.contains("add `import`"));
    git.set("CLUSTER_NS_C_IMPORT_PASSWORD", "wrong");
    assert!(git.run(&new, "apply all.yaml", 2).await.1.contains("cannot import it"));
    git.set("CLUSTER_NS_C_IMPORT_PASSWORD", SECRET);
    let warning = format!("prod/cache: at {}, `appendonly` is off", single[0].addr());
    let (_, said) = git.run(&new, "diff all.yaml", 6).await;
    assert!(said.contains(&warning), "{said}");
    assert_eq!(git.run(&new, "namespace list", 0).await.0, "");

    let (_, said) = git.run(&new, "apply all.yaml", 0).await;
    assert_eq!(said.matches(&warning).count(), 1, "{said}");
    assert!(said.contains("proc-title-template"), "{said}");
    git.run(&new, "diff all.yaml", 0).await;
    let nodes = git.run(&new, "node list", 0).await.0;
    assert!(old.nodes.iter().chain(&single).all(|it| nodes.contains(&it.addr())), "{nodes}");
    // Other nodes in a file reshape nothing.
    git.replace("all.yaml", &single[0].addr(), "127.0.0.1:1");
    git.run(&new, "diff all.yaml", 0).await;
    for node in [&old.nodes[0], &single[0]] {
        assert_eq!(node.call(&["GET", "kept"]).await.text(), "yes");
    }
}

#[tokio::test]
async fn a_cluster_follows_its_settings_and_is_never_pruned() {
    let stage = RealStage::small(&RedisOptions::new(Flavour::Valkey9), 1, 1).await;
    let git = Repository { home: TempDir::new().unwrap(), variables: Vec::new() };
    let settings = "{failover_after: 0, failover_max_lag: off, automatic_failover: no, excluded_slots: [0-99, 200]}";
    git.write("c.yaml", &format!("clusters:\n  ns/c:\n    settings: {settings}\n"));
    let (_, refused) = git.run(&stage.group, "apply c.yaml", 2).await;
    assert!(refused.starts_with("c.yaml:3: clusters.ns/c.settings.failover_after: "), "{refused}");
    git.replace("c.yaml", "after: 0", "after: 7");
    git.run(&stage.group, "apply c.yaml", 0).await;
    git.write("none.yaml", "clusters: {}");
    git.run(&stage.group, "apply none.yaml --prune", 0).await;

    let path = "/api/v1/namespaces/ns/clusters/c/settings";
    let effective = &stage.group.client(0).get(path).await.json()["data"]["effective"];
    let found =
        ["failover_after", "failover_max_lag", "automatic_failover"].map(|it| &effective[it]);
    assert_eq!(json!(found), json!([7, "off", false]));
    git.write("all.toml", &git.run(&stage.group, "export --format toml", 0).await.0);
    git.run(&stage.group, "diff all.toml", 0).await;
}

const SITE_FILE: &str = "
providers: {own: {plugin: local, zones: [example.com]}}
sites:
  sh: {lines: [default], addresses: {ipv4: [127.0.0.1]}, other_members: [1]}
services:
  shop: {zone: example.com, record: shop, follow: {namespace: ns, cluster: c}}
site_credentials:
  db: {origin: 'http://LOCALHOST:1/', value: {env: SITE_CREDENTIAL_DB_VALUE}}
site_hooks:
  promote: {site: sh, when: after, phase: data, call: {url: 'http://localhost:1/up', credential: db, allow_private: true}}
site_windows:
  move: {site: sh, action: drain, at: 2020-03-09 02:00, time_zone: Asia/Shanghai}
";

#[tokio::test]
async fn hooks_credentials_and_windows_are_kept_in_files() {
    let group = group(1).await;
    let mut git = Repository { home: TempDir::new().unwrap(), variables: Vec::new() };
    git.set("SITE_CREDENTIAL_DB_VALUE", SECRET);
    git.write("sites.yaml", &SITE_FILE.replace("site: sh", "site: hs"));
    let (_, misspelt) = git.run(&group, "apply sites.yaml", 2).await;
    assert_eq!(misspelt.matches("no site has the code hs").count(), 2, "{misspelt}");
    git.write("sites.yaml", SITE_FILE);
    git.run(&group, "diff sites.yaml", 6).await;
    git.run(&group, "site hook show promote", 3).await;
    git.run(&group, "apply sites.yaml", 0).await;
    git.run(&group, "diff sites.yaml", 0).await;

    let (exported, _) = git.run(&group, "export", 0).await;
    for part in [
        "other_members: [1]",
        "follow:",
        "SITE_CREDENTIAL_DB_VALUE",
        "credential: db",
        "2020-03-09",
    ] {
        assert!(exported.contains(part), "{part}: {exported}");
    }
    git.write("all.yaml", &exported);
    git.run(&group, "diff all.yaml --prune --no-secrets", 0).await;
    git.set("SITE_CREDENTIAL_DB_VALUE", &format!("new-{SECRET}"));
    git.run(&group, "diff all.yaml", 6).await;

    // Only somebody who has the value can send it elsewhere.
    git.replace("all.yaml", "localhost:1", "localhost:2");
    let (_, refusal) = git.run(&group, "apply all.yaml --no-secrets", 2).await;
    assert!(refusal.contains("must be given again"), "{refusal}");
    git.run(&group, "apply all.yaml", 0).await;
    git.run(&group, "diff all.yaml", 0).await;

    git.write("none.yaml", "{site_hooks: {}, site_credentials: {}, site_windows: {}}");
    git.run(&group, "apply none.yaml --prune --yes", 0).await;
    for gone in ["hook show promote", "credential show db", "window show move"] {
        git.run(&group, &format!("site {gone}"), 3).await;
    }
}
