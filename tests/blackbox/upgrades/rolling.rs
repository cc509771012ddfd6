//! A group of three of the last release is upgraded under load, one member at a time. `make upgrade-test` runs it.

use std::path::Path;
use std::process::Command;

use portolan_consensus::Versions;
use portolan_tests::{Client, Daemon, NameServer, Workload, binary, dig, eventually};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::last_release;
use crate::dns_vendors::Steered;

const RECORDS: &str = "dns/zones/example.test/records";
const CONFIG: &str = r#"
    checks.private_networks = ["127.0.0.0/8"]
    verify.resolvers = ["127.0.0.1:1"]
"#;

/// Three members that run either program.
struct Group {
    members: Vec<Daemon>,
    /// What the commands need to reach it.
    variables: Vec<(String, String)>,
    /// How often it was checked.
    checks: u8,
    _home: TempDir,
}

/// What a program prints; it must succeed.
fn run(program: &Path, line: &str, variables: &[(String, String)]) -> String {
    let mut command = Command::new(program);
    command.env_clear().envs(variables.iter().cloned());
    let output = command.args(line.split(' ')).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{} {line}: {said}", program.display());
    String::from_utf8(output.stdout).unwrap()
}

/// Repeats a request below `/api/v1` until it succeeds, as a client does during an election.
async fn done(client: &Client, method: &str, path: &str, body: &Value) -> Value {
    let path = format!("/api/v1/{path}");
    let body = if body.is_null() { String::new() } else { body.to_string() };
    eventually(&format!("{method} {path} succeeds"), async || {
        let reply = client.send(method, &path, &[], body.clone()).await?;
        match reply.status {
            200..300 => Ok(serde_json::from_str(&reply.body).unwrap_or_default()),
            503 | 504 => Err(reply.complaint()),
            status => panic!("{method} {path}: {status} {}", reply.complaint()),
        }
    })
    .await
}

/// Gives a zone of the embedded server a record, and has the leader make its keys.
async fn sign(client: &Client, zone: &str) {
    let record = json!({"name": "www", "type": "A", "ttl": 600, "values": ["192.0.2.0"]});
    done(client, "PUT", &format!("dns/zones/{zone}/records"), &json!({"records": [record]})).await;
    let path = format!("/api/v1/dns/zones/{zone}/dnssec");
    eventually(&format!("{zone} is served, and gets keys"), async || {
        let reply = client.put(&path, &json!({"parent_servers": ["127.0.0.1:1"]})).await;
        (200..300).contains(&reply.status).then_some(()).ok_or(reply.complaint())
    })
    .await;
}

impl Group {
    async fn start(program: &Path, is_secure: bool) -> Self {
        let home = TempDir::new().unwrap();
        let (mut members, mut variables) = (Vec::<Daemon>::new(), Vec::new());
        for id in 1..=3 {
            let member = Daemon::new(home.path(), id).config(CONFIG);
            let mut member = member.program(program).with_dns();
            if is_secure && id == 1 {
                let (address, data) = (member.address(), member.data().display());
                let init = format!("init --id 1 --listen {address} --data {data}");
                for line in run(program, &init, &[]).lines() {
                    let (name, value) = line.trim_start_matches("export ").split_once('=').unwrap();
                    variables.push((name.to_owned(), value.to_owned()));
                }
            }
            if let Some((_, token)) = variables.iter().find(|it| it.0 == "PORTOLAN_TOKEN") {
                member = member.secure().token(token);
            }
            if let Some(first) = members.first() {
                let way_in = match is_secure {
                    true => run(program, "member invite", &variables),
                    false => first.address(),
                };
                member = member.join(way_in.trim());
            }
            member.start_ready().await;
            members.push(member);
        }
        eventually("all vote", async || {
            let metrics = members[0].metrics().await?;
            let voters = &metrics["membership_config"]["membership"]["configs"];
            (*voters == json!([[1, 2, 3]])).then_some(()).ok_or(voters.to_string())
        })
        .await;
        Self { members, variables, checks: 0, _home: home }
    }

    fn clients(&self) -> Vec<Client> {
        self.members.iter().map(Daemon::client).collect()
    }

    async fn restart(&mut self, index: usize, program: &Path, load: &Workload) {
        let mut member = self.members.remove(index).program(program);
        assert!(member.stop().await.success(), "{}", member.log());
        load.goes_on_for(20).await;
        member.start_ready().await;
        self.members.insert(index, member);
    }

    async fn lead(&self, leader: u64) {
        let path = format!("/api/v1/members/{leader}/transfer");
        eventually("the member leads", async || {
            let reply = self.members[0].client().send("POST", &path, &[], "").await?;
            (reply.status == 200).then_some(()).ok_or(reply.complaint())
        })
        .await;
    }

    /// A name fails over while this member leads, and runs the plugin in the version for this world.
    async fn fails_over(&self, leader: u64, world: &str, steered: &mut Steered<'_>) {
        let client = self.members[leader as usize - 1].client();
        eventually(&format!("member {leader} runs the plugin for {world}"), async || {
            let plugin = done(&client, "GET", "plugins/rfc2136", &Value::Null).await;
            let runs =
                plugin["state"] == "ready" && plugin["world"] == format!("portolan:dns/{world}");
            runs.then_some(()).ok_or(plugin)
        })
        .await;
        self.lead(leader).await;
        steered.fails_over_and_back().await;
        let status = done(&client, "GET", "status", &Value::Null).await;
        assert_eq!(status["group"]["leader"], leader, "{status}");
        let mut kinds = status["troubles"].as_array().unwrap().iter().map(|it| &it["kind"]);
        assert!(
            !kinds.any(|it| it == "plugin-failed"
                || it == "plugin-retired"
                || it == "plugins-differ"),
            "{status}"
        );
    }

    /// Every member signs a zone, whichever release has made its key.
    async fn signs(&self, zone: &str) {
        for member in &self.members {
            eventually(&format!("member {} signs {zone}", member.id()), async || {
                let (ip, port) = (member.dns_address().ip(), member.dns_address().port());
                let line = format!("@{ip} -p {port} +dnssec +short {zone} SOA");
                let said = Command::new("dig").args(line.split(' ')).output().unwrap().stdout;
                let said = String::from_utf8(said).unwrap();
                said.contains("SOA 13 ").then_some(()).ok_or(said)
            })
            .await;
        }
    }

    /// Under each leader, every member takes a change, and all serve it. The last member leads afterwards.
    async fn check(&mut self, load: &Workload) {
        let clients = self.clients();
        for leader in 1..=3 {
            self.lead(leader).await;
            load.goes_on_for(20).await;
            for client in &clients {
                self.checks += 1;
                let address = format!("192.0.2.{}", self.checks);
                let record = json!({"name": "www", "type": "A", "ttl": 600, "values": [address]});
                done(client, "PUT", RECORDS, &json!({"records": [record]})).await;
                for member in &self.members {
                    eventually("the member answers with the new address", async || {
                        let found = dig(member.dns_address(), "www.example.test", "A");
                        (found == [&*address]).then_some(()).ok_or(format!("{found:?}"))
                    })
                    .await;
                }
            }
        }
    }

    /// The command line of a release works with every member.
    fn is_managed_by(&self, program: &Path) {
        for member in &self.members {
            let server = ("PORTOLAN_SERVER".to_owned(), member.address());
            let variables = [&self.variables[..], &[server]].concat();
            assert_eq!(run(program, "kv get leased", &variables), "kept");
            let listed = run(program, "member list", &variables);
            assert_eq!(listed.lines().count(), 4, "{listed}");
        }
    }
}

async fn roll(is_secure: bool) {
    let old = last_release();
    let new = binary();
    let versions = [&old, &new].map(|program| run(program, "--version", &[]));
    assert_ne!(versions[0], versions[1], "both programs are the same");

    let mut group = Group::start(&old, is_secure).await;
    let clients = group.clients();
    let provider = json!({"plugin": "local", "zones": ["example.test", "later.test"]});
    done(&clients[0], "PUT", "dns/providers/here", &provider).await;
    sign(&clients[0], "example.test").await;
    let name_server = NameServer::knot().await;
    let mut steered = Steered::start(&clients[0], &name_server).await;
    let token = json!({"name": "ci", "role": "reader"});
    let token = done(&clients[0], "POST", "access/tokens", &token).await;
    let lease = done(&clients[0], "POST", "leases", &json!({"ttl_s": 3_600})).await;
    let put = json!({"then": [{"put": {"key": "leased", "value": "kept", "lease": lease["id"]}}]});
    done(&clients[0], "POST", "kv/txn", &put).await;
    let load = Workload::through("load", 4, &clients);
    group.check(&load).await;

    // A follower, its way back, and again; the leader; and the last one.
    let steps = [(0, &new), (0, &old), (0, &new), (2, &new), (1, &new)];
    for (step, (index, program)) in steps.into_iter().enumerate() {
        group.restart(index, program, &load).await;
        group.check(&load).await;
        group.is_managed_by(&old);
        group.is_managed_by(&new);
        let world = if *program == new { "dns-provider@0.3.0" } else { "dns-provider@0.2.0" };
        group.fails_over(index as u64 + 1, world, &mut steered).await;
        if step == 0 {
            sign(&clients[0], "later.test").await;
        }
        group.signs("example.test").await;
        group.signs("later.test").await;
        group.lead(3).await;
    }
    eventually("the group has the new feature level", async || {
        let listed = done(&clients[0], "GET", "members", &Value::Null).await;
        let is_raised = listed["features"] == Versions::default().features;
        is_raised.then_some(()).ok_or(listed)
    })
    .await;
    group.check(&load).await;

    let history = load.stop().await;
    let lease = format!("leases/{}", lease["id"].as_str().unwrap());
    done(&clients[0], "DELETE", &lease, &Value::Null).await;
    for client in clients {
        let all = eventually("all keys are read", async || client.read_all().await).await;
        history.check(client.address(), &all);
        let holder = client.with_token(token["token"].as_str().unwrap());
        assert_eq!(done(&holder, "GET", "access/me", &Value::Null).await["name"], "ci");
    }
    let (acknowledged, failed) = (history.acknowledged.len(), history.unknown.len());
    println!("{acknowledged} writes were acknowledged and kept; {failed} got an error");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the last release: run `make upgrade-test`"]
async fn a_loaded_group_is_upgraded_one_member_at_a_time() {
    roll(false).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs the last release: run `make upgrade-test`"]
async fn a_loaded_group_with_tls_and_tokens_is_upgraded_one_member_at_a_time() {
    roll(true).await;
}
