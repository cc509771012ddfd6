//! The manual's three machines, each in a network namespace of its own, and a stranger in a fourth one, who gains
//! nothing. Whatever the stranger tries is in the log of a member.

use std::collections::BTreeSet;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use portolan_api::routes;
use portolan_tests::{Client, Network, eventually};
use portolan_tls::{Authority, Fingerprint, Identity, MemberName, group_name, read_certificates};
use serde_json::{Value, json};

use super::machine::{FAILED, Machine};
use super::{Step, read, steps};
use crate::tls::{authority_key, copy, refuses};

/// The page and the section with the commands.
pub(super) const SECTION: (&str, &str) = ("docs/members.md", "Three machines");

/// What stands for an invitation there.
const INVITATION: &str = "portolan-invite-…";

/// The host that belongs to nobody of the group. The members are on those before it.
const STRANGER: u8 = 3;

/// Where members listen.
const PORT: u16 = 8420;

/// A token that nobody in the group knows.
const GUESS: &str = "ptl_a-token-that-somebody-has-made-up-all-alone";

/// Readers start members in terminals of their own. Here, `portolan serve` returns when the member is ready.
///
/// The members also take part in the contract `/v1`, so that there is a secret to guess.
const TERMINALS: &str = r#"
portolan() {
  [ "$1" = serve ] || { command portolan "$@"; return; }
  command portolan "$@" &>>serve.log &
  until grep -qs 'portolan is ready' serve.log; do
    kill -0 $! || return
    sleep 0.1
  done
}
echo a-secret-of-nodes >contract-secret
export PORTOLAN_CONTRACT_SECRET_FILE=contract-secret
"#;

/// Three machines, and that of the stranger.
struct Place {
    /// By host.
    machines: Vec<Machine>,
    /// The first administrator's token.
    token: String,
    /// The private key of the authority that `portolan init` has founded.
    authority: Vec<u8>,
    /// In the order in which they are used.
    invitations: Vec<String>,
    // After the machines: they end before their network.
    network: Network,
}

impl Place {
    /// Does what the manual says.
    async fn of_the_readme() -> Self {
        let network = Network::documented(STRANGER + 1);
        let machines = (0..=STRANGER).map(|host| Machine::on(&network, host));
        let mut place = Self {
            machines: machines.collect(),
            token: String::new(),
            authority: Vec::new(),
            invitations: Vec::new(),
            network,
        };
        for machine in &mut place.machines {
            machine.run(TERMINALS);
        }
        let page = steps(&read(SECTION.0));
        let mut used = 0;
        for mut step in page.into_iter().filter(|step| step.section == SECTION.1) {
            if step.commands.contains(INVITATION) {
                step.commands = step.commands.replace(INVITATION, &place.invitations[used]);
                used += 1;
            }
            if !step.commands.contains("--listen") {
                // Readers are slower than the group.
                step.commands.insert_str(0, "sleep 1\n");
            }
            place.follow(&step);
        }
        for host in 0..STRANGER {
            let client = place.client(host);
            eventually("the member is ready", async || {
                let reply = place.outside(async || client.get("/readyz").await);
                (reply.status == 200).then_some(()).ok_or(reply.body)
            })
            .await;
        }
        place
    }

    /// Runs commands on the machine whose address they have, otherwise on the first one. Like a reader, it runs the
    /// lines for a shell that they print, and keeps invitations.
    fn follow(&mut self, step: &Step) {
        let is_here = |host: &u8| step.commands.contains(&self.address(*host));
        let host = (0..STRANGER).find(is_here).unwrap_or(0);
        let printed = step.run(&mut self.machines[usize::from(host)]);
        for line in printed.lines() {
            if line.starts_with(INVITATION.trim_end_matches('…')) {
                self.invitations.push(line.to_owned());
            }
            if line.starts_with("export ") {
                self.run(host, line);
            }
            if let Some(token) = line.strip_prefix("export PORTOLAN_TOKEN=") {
                self.token = token.to_owned();
                // The first start removes the file.
                self.authority = authority_key(&self.data(host));
            }
        }
    }

    /// Runs commands on a machine, which must succeed.
    fn run(&mut self, host: u8, commands: &str) -> String {
        let said = self.machines[usize::from(host)].run(commands).join("\n");
        assert!(!said.contains(FAILED), "{said}");
        said
    }

    /// Where the member on a host listens.
    fn address(&self, host: u8) -> String {
        format!("{}:{PORT}", self.network.address(host))
    }

    /// The data directory of the member on a host.
    fn data(&self, host: u8) -> PathBuf {
        self.machines[usize::from(host)].home().join("portolan-data")
    }

    /// The authorities that a member trusts. Everybody who connects is shown the one that has certified it.
    fn trusted(&self, host: u8) -> Vec<Fingerprint> {
        let ca = fs::read(self.data(host).join("tls/ca.pem")).unwrap();
        let ca = read_certificates(&ca).unwrap();
        ca.iter().map(|it| Fingerprint::of(it)).collect()
    }

    /// A client without a token.
    fn client(&self, host: u8) -> Client {
        Client::new(self.address(host)).trusting(self.data(host).join("tls"))
    }

    /// Does something on the stranger's machine.
    fn outside<T: Send>(&self, work: impl AsyncFnOnce() -> T + Send) -> T {
        self.network.within(STRANGER, work)
    }

    /// Does something as the operator, with the member on a host.
    fn operate<T: Send>(&self, host: u8, work: impl AsyncFnOnce(Client) -> T + Send) -> T {
        let client = self.client(host).with_token(&self.token);
        self.network.within(host, async || work(client).await)
    }

    /// Waits until the member on a host has logged a line about the stranger with all of these words.
    async fn logs(&self, host: u8, words: &[&str]) {
        let log = self.machines[usize::from(host)].home().join("serve.log");
        let stranger = self.network.address(STRANGER).to_string();
        let is_it =
            |line: &str| line.contains(&stranger) && words.iter().all(|word| line.contains(word));
        eventually(&format!("the log has {words:?}"), async || {
            let log = fs::read_to_string(&log).unwrap();
            let is_there = log.lines().any(is_it);
            is_there.then_some(()).ok_or(log)
        })
        .await;
    }

    /// Connects to every port, and says to those that answer what scanners say.
    async fn look_at_every_port(&self) {
        for host in 0..STRANGER {
            let address = self.network.address(host);
            let open = self.outside(async || {
                let answers = |port: &u16| TcpStream::connect((address, *port)).is_ok();
                (1..=u16::MAX).filter(answers).collect::<Vec<u16>>()
            });
            assert_eq!(open, [PORT], "at {address}");
            for probe in ["GET / HTTP/1.0\r\n\r\n", "HELP\r\n\r\n"] {
                let answer = self.outside(async || {
                    let mut stream = TcpStream::connect((address, PORT)).unwrap();
                    stream.write_all(probe.as_bytes()).unwrap();
                    let mut answer = Vec::new();
                    // Whatever the end is like, the answer comes before it.
                    let _ = stream.read_to_end(&mut answer);
                    String::from_utf8(answer).unwrap()
                });
                assert!(answer.contains(" 400 "), "{probe:?}: {answer}");
            }
            self.logs(host, &["refused", "plain HTTP"]).await;
        }
    }

    /// Sends every request that there is, without a token.
    async fn ask_for_everything(&self) {
        let client = self.client(0);
        let answered = self.outside(async || {
            let mut answered = BTreeSet::new();
            for route in routes() {
                let (method, path) = (route.method.as_str(), with_names(&route.template));
                let reply = client.send(method, &path, &[], "").await.unwrap();
                if ![401, 403].contains(&reply.status) {
                    answered.insert(format!("{method} {}", route.template));
                }
            }
            answered
        });
        assert_eq!(answered, public());
        let audited = ["portolan::audit", "nobody", "status=401"];
        self.logs(0, &audited).await;
    }

    /// Makes up a token, and the secret of the contract `/v1`.
    async fn guess(&self) {
        let client = self.client(1).with_token(GUESS);
        let reply = self.outside(async || client.get("/read-all").await);
        assert_eq!(reply.status, 401, "{}", reply.body);
        self.logs(1, &["portolan::audit", "/read-all", "status=401"]).await;

        let client = self.client(2);
        let guess = json!({"cocoaSecret": "a-secret"});
        let path = "/v1/getClusterInfo";
        let reply = self.outside(async || client.post(path, &guess).await);
        let answer = reply.json();
        assert_eq!(answer["statusCode"], 401, "{answer}");
        assert_eq!(answer["cocoaBasic"]["otherCocoaSyncer"], Value::Null);
        self.logs(2, &["portolan::audit", path, "wrong_secret"]).await;
    }

    /// The authority that `portolan init` has founded. Whoever has a data directory has it, too.
    fn founded(&self) -> Authority {
        let chain = fs::read(self.data(0).join("tls/member.pem")).unwrap();
        let chain = read_certificates(&chain).unwrap();
        Authority::load(chain[1].clone(), &self.authority).unwrap()
    }

    /// A certificate for member 2 that is valid until then.
    fn certify(&self, authority: &Authority, until: SystemTime) -> Identity {
        let own = fs::read(self.data(1).join("tls/member.pem")).unwrap();
        let name = MemberName::of(&read_certificates(&own).unwrap()[0]).unwrap();
        let names = [name.to_string(), group_name(&name.group)];
        authority.issue_until("member 2", &names, until).unwrap()
    }

    /// Whether the member on a host refuses a member of the group with this certificate.
    fn refuses(&self, host: u8, identity: Option<&Identity>) -> bool {
        let (address, authority) = (self.address(host), self.trusted(host)[0]);
        self.outside(async || refuses(&address, authority, identity).await)
    }

    /// Speaks the members' protocol, without a certificate and with those that are worth nothing.
    async fn call_as_a_member(&self) {
        let now = SystemTime::now();
        let hour = Duration::from_secs(3_600);
        let foreign = self.certify(&Authority::found("Portolan").unwrap(), now + hour);
        let expired = self.certify(&self.founded(), now - hour);
        for (identity, reason) in [
            (None, "no certificates"),
            (Some(&foreign), "UnknownIssuer"),
            (Some(&expired), "expired"),
        ] {
            assert!(self.refuses(0, identity), "{reason}");
            self.logs(0, &["no member of this group", reason]).await;
        }
    }

    /// Joins with an invitation that was used.
    async fn replay_an_invitation(&mut self) {
        let (address, invitation) = (self.address(STRANGER), &self.invitations[0]);
        let join = format!(
            "timeout 60 portolan serve --data replayed --listen {address} --join {invitation} 2>&1 || true"
        );
        let said = self.run(STRANGER, &join);
        assert!(said.contains("used by member 2"), "{said}");
        self.logs(0, &["refused", "used by member 2"]).await;
    }

    /// Takes the data directory of a follower. The operator does what `portolan member delete` says.
    async fn steal_a_follower(&mut self) {
        self.operate(2, async |client| {
            client.write("before", "the theft").await.unwrap();
            // Now this member has it, too.
            client.read("before").await.unwrap();
        });
        self.run(2, "kill $! && wait $!");
        let stolen = self.machines[usize::from(STRANGER)].home().join("stolen");
        copy(&self.data(2), &stolen);
        self.run(0, "portolan member delete 3");
        self.operate(0, async |client| client.write("after", "the theft").await).unwrap();

        let (here, there) = (self.address(STRANGER), self.address(2));
        let serve = format!("serve --data stolen --listen {here} --advertise {there}");
        self.run(STRANGER, &format!("echo {GUESS} >token"));
        self.run(
            STRANGER,
            &format!(
                "PORTOLAN_ACCESS_ADMIN_TOKEN_FILE=token command portolan {serve} &>thief.log &"
            ),
        );
        let thief = Client::new(here).trusting(stolen.join("tls"));
        let thief = thief.with_token(GUESS);
        eventually("the thief is told of the removal", async || {
            let ready = async || thief.send("GET", "/readyz", &[], "").await;
            let body = self.outside(ready)?.body;
            body.contains("was removed").then_some(()).ok_or(body)
        })
        .await;
        let held = self.outside(async || thief.read_all_stale().await);
        let held: Vec<String> = held.unwrap().into_keys().collect();
        assert_eq!(held, ["before"]);
        for host in 0..2 {
            self.logs(host, &["refused", "member 3 was removed"]).await;
        }
    }

    /// Issues a certificate with the authority's key, which is in every data directory. The operator replaces the
    /// authority.
    async fn certify_oneself(&mut self) {
        let founded = self.founded();
        let hour = Duration::from_secs(3_600);
        let forged = self.certify(&founded, SystemTime::now() + hour);
        assert!(!self.refuses(1, Some(&forged)), "it is as good as any");
        self.run(0, "portolan tls rotate");
        let old = Fingerprint::of(founded.certificate());
        eventually("the old authority is gone", async || {
            let trusted = [0, 1].map(|host| self.trusted(host));
            let is_gone = trusted.iter().all(|it| !it.contains(&old));
            is_gone.then_some(()).ok_or(format!("{trusted:?}"))
        })
        .await;
        eventually("what it has issued is worth nothing", async || {
            let is_refused = self.refuses(1, Some(&forged));
            is_refused.then_some(()).ok_or("it is accepted")
        })
        .await;
        self.logs(1, &["no member of this group", "UnknownIssuer"]).await;
    }
}

/// A path with a name in place of each parameter.
fn with_names(template: &str) -> String {
    let parts = template.split('/').map(|part| match part {
        part if part.starts_with('{') => "1",
        part => part,
    });
    parts.collect::<Vec<_>>().join("/")
}

/// The requests that everybody may send, according to the documentation.
fn public() -> BTreeSet<String> {
    let page = read("docs/security.md");
    let (_, section) = page.split_once("\n## What everybody may ask\n").unwrap();
    let rows = section.lines().take_while(|line| !line.starts_with('#'));
    let cells = rows.filter_map(|row| row.strip_prefix('|')?.split('|').next());
    let requests = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2));
    requests.map(str::to_owned).collect()
}

#[tokio::test]
async fn a_stranger_beside_three_machines_gains_nothing_and_is_in_their_logs() {
    let mut place = Place::of_the_readme().await;
    place.look_at_every_port().await;
    place.ask_for_everything().await;
    place.guess().await;
    place.call_as_a_member().await;
    place.replay_an_invitation().await;
    place.steal_a_follower().await;
    place.certify_oneself().await;
    let kept = place.operate(0, async |client| client.read_all().await);
    let kept: Vec<String> = kept.unwrap().into_keys().collect();
    assert_eq!(kept, ["after", "before"]);
}
