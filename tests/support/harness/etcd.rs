//! Three members of etcd, to compare with. The program is the one in `ETCD`, or else the one on `PATH`.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use portolan_tls::{Authority, write_certificates};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::client::Client;
use crate::ports::Port;
use crate::process::Process;
use crate::wait::eventually;
use crate::wire::{Endpoint, http2::grpc_call};

const FOUNDERS: usize = 3;

/// A group of three with etcd's defaults. Dropping it ends them and removes their data.
#[derive(Debug)]
pub struct Etcd {
    members: Vec<Member>,
    /// The directory with the certificates of all members; plain HTTP without it.
    certificates: Option<PathBuf>,
    // After the members: they end before their files go.
    home: TempDir,
}

#[derive(Debug)]
struct Member {
    name: String,
    clients: Port,
    peers: Port,
    process: Option<Process>,
}

impl Member {
    fn new(number: usize) -> Self {
        Self {
            name: format!("etcd-{number}"),
            clients: Port::reserve(),
            peers: Port::reserve(),
            process: None,
        }
    }
}

impl Etcd {
    /// The version of the program, such as `3.5.16`.
    pub fn version() -> String {
        let output = program().arg("--version").output();
        let output = output.expect("run etcd: put it on PATH, or its path in ETCD");
        let said = String::from_utf8_lossy(&output.stdout);
        let version = said.lines().find_map(|line| line.strip_prefix("etcd Version: "));
        version.expect("etcd names its version").to_owned()
    }

    /// Starts a new group below `directory`.
    pub async fn start(directory: &Path) -> Self {
        Self::start_with(directory, false).await
    }

    /// The same with TLS, for clients and between the members.
    pub async fn start_secure(directory: &Path) -> Self {
        Self::start_with(directory, true).await
    }

    async fn start_with(directory: &Path, is_secure: bool) -> Self {
        let home = TempDir::new_in(directory).expect("create a temporary directory");
        let mut etcd = Self {
            members: (1..=FOUNDERS).map(Member::new).collect(),
            certificates: is_secure.then(|| certify(home.path())),
            home,
        };
        for index in 0..etcd.members.len() {
            etcd.start_member(index);
        }
        etcd.leader().await;
        etcd
    }

    /// Starts the member at `index`, or starts it again on its data.
    pub fn start_member(&mut self, index: usize) {
        let group: Vec<String> = self
            .members
            .iter()
            .map(|member| format!("{}={}", member.name, self.url(&member.peers)))
            .collect();
        let member = &self.members[index];
        let (clients, peers) = (self.url(&member.clients), self.url(&member.peers));
        let mut command = program();
        command.arg("--data-dir").arg(self.home.path().join(&member.name));
        command.args(["--name", &member.name]);
        command.args([
            "--initial-cluster",
            &group.join(","),
            "--initial-cluster-state",
            if index < FOUNDERS { "new" } else { "existing" },
        ]);
        command.args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients]);
        command.args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers]);
        command.args(["--logger", "zap", "--log-level", "warn"]);
        if let Some(directory) = &self.certificates {
            for (flag, file) in [
                ("--cert-file", "member.pem"),
                ("--key-file", "member.key"),
                ("--peer-cert-file", "member.pem"),
                ("--peer-key-file", "member.key"),
                ("--peer-trusted-ca-file", "ca.pem"),
            ] {
                command.arg(flag).arg(directory.join(file));
            }
            command.arg("--peer-client-cert-auth");
        }
        let log = self.home.path().join(format!("{}.log", member.name));
        self.members[index].process = Some(Process::start(&member.name, command, &log));
    }

    /// Adds a learner as the last member, and waits until it has applied all that the leader had before.
    pub async fn add_learner(&mut self) {
        let (leader, index) = (self.leader().await, self.members.len());
        let learner = Member::new(index + 1);
        let add = json!({"peerURLs": [self.url(&learner.peers)], "isLearner": true}).to_string();
        // It refuses until its members have been connected for five seconds.
        eventually("etcd takes a learner", async || {
            self.call(leader, "cluster/member/add", &add).await
        })
        .await;
        self.members.push(learner);
        let applied = async |etcd: &Self, index| {
            let status = etcd.call(index, "maintenance/status", "{}").await?;
            let applied = status["raftAppliedIndex"].as_str();
            applied.and_then(|it| it.parse::<u64>().ok()).ok_or(status.to_string())
        };
        let wanted = applied(self, leader).await.expect("the leader's status");
        self.start_member(index);
        eventually("etcd's learner has caught up", async || {
            let has = applied(self, index).await?;
            (has >= wanted).then_some(()).ok_or(format!("{has} of {wanted}"))
        })
        .await;
    }

    fn url(&self, port: &Port) -> String {
        let scheme = if self.is_secure() { "https" } else { "http" };
        format!("{scheme}://{}", port.address())
    }

    /// Calls the JSON gateway of the member at `index`.
    async fn call(&self, index: usize, method: &str, body: &str) -> Result<Value, String> {
        let mut client = Client::new(self.members[index].clients.address());
        if let Some(directory) = &self.certificates {
            client = client.trusting(directory.clone());
        }
        let path = format!("/v3/{method}");
        let reply = client.send("POST", &path, &[], body.to_owned()).await?;
        match reply.status {
            200 => Ok(reply.json()),
            _ => Err(reply.body),
        }
    }

    /// `kill -9` of the member at `index`.
    pub fn kill9(&mut self, index: usize) {
        self.members[index].process.take().expect("it runs").kill9();
    }

    /// Waits until all running members name the same running leader; returns its index.
    pub async fn leader(&self) -> usize {
        eventually("the members of etcd agree on a leader", async || {
            let mut leaders = vec![];
            for (index, member) in self.members.iter().enumerate() {
                if member.process.is_none() {
                    continue;
                }
                let status = self.call(index, "maintenance/status", "{}").await?;
                if status["leader"].as_str().is_none_or(|leader| leader == "0") {
                    return Err(format!("{} knows none", member.name));
                }
                if status["leader"] == status["header"]["member_id"] {
                    leaders.push(index);
                }
            }
            match leaders[..] {
                [leader] => Ok(leader),
                _ => Err(format!("{} members lead", leaders.len())),
            }
        })
        .await
    }

    /// Where clients of the member at `index` send load, over gRPC.
    pub fn endpoint(&self, index: usize) -> Endpoint {
        let endpoint = Endpoint::grpc(self.members[index].clients.address());
        match &self.certificates {
            Some(directory) => endpoint.trusting(directory),
            None => endpoint,
        }
    }

    /// Whether members and clients speak TLS.
    pub fn is_secure(&self) -> bool {
        self.certificates.is_some()
    }

    /// The processes that run.
    pub fn processes(&self) -> Vec<&Process> {
        self.members.iter().filter_map(|member| member.process.as_ref()).collect()
    }

    /// A `PutRequest` of etcd's `rpc.proto`.
    pub fn write_request(key: &str, value: &str) -> Vec<u8> {
        grpc_call("/etcdserverpb.KV/Put", &message(&[key, value]))
    }

    /// A `RangeRequest` for one key. It is linearizable by default.
    pub fn read_request(key: &str) -> Vec<u8> {
        grpc_call("/etcdserverpb.KV/Range", &message(&[key]))
    }

    /// The call that watches the keys which begin with `prefix` and go on in ASCII.
    pub fn watch_request(prefix: &str) -> Vec<u8> {
        let create = message(&[prefix, &format!("{prefix}\u{7f}")]);
        let create = str::from_utf8(&create).expect("a short prefix");
        grpc_call("/etcdserverpb.Watch/Watch", &message(&[create]))
    }
}

fn program() -> Command {
    let named = env::var_os("ETCD").filter(|path| !path.is_empty());
    Command::new(named.unwrap_or_else(|| "etcd".into()))
}

/// A protobuf message whose fields 1, 2 and so on hold these bytes.
fn message(fields: &[&str]) -> Vec<u8> {
    const LENGTH_DELIMITED: u8 = 2;
    let mut message = Vec::with_capacity(fields.iter().map(|field| field.len() + 4).sum());
    for (number, field) in (1..).zip(fields) {
        message.push(number << 3 | LENGTH_DELIMITED);
        // A varint: seven bits a byte, the lowest first.
        let mut length = field.len();
        while length >= 0x80 {
            message.push(length as u8 | 0x80);
            length >>= 7;
        }
        message.push(length as u8);
        message.extend_from_slice(field.as_bytes());
    }
    message
}

/// Makes an authority, and one certificate for all members. Returns the directory with them.
fn certify(home: &Path) -> PathBuf {
    let directory = home.join("tls");
    fs::create_dir(&directory).expect("create a directory");
    let authority = Authority::found("etcd").expect("an authority");
    let hosts = ["127.0.0.1".to_owned()];
    let member = authority.issue("etcd", &hosts).expect("a certificate");
    let trusted = write_certificates(&[authority.certificate().clone()]);
    let write = |file: &str, pem: &str| fs::write(directory.join(file), pem).expect("write PEM");
    write("ca.pem", &trusted);
    write("member.pem", &member.chain_pem());
    write("member.key", &member.key_pem());
    directory
}
