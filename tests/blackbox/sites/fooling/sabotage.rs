//! Acts of sabotage. They are drawn from what the servers say that they have, and from the links between all parts. Nothing
//! here knows what the forecast looks at.

use std::net::SocketAddr;
use std::time::Duration;

use portolan_tests::Site::{East, West};
use portolan_tests::{Flavour, RedisServer, Resp, Rng};
use tokio::time::timeout;

use super::super::web::Setting;
use super::pick;
use super::world::{DNS_PORT, HOSTS, WITNESS, World};

/// What a command is tried with. None of them is an address.
const ARGUMENTS: [&[&str]; 8] = [
    &[],
    &["1"],
    &["600000"],
    &["600000", "write"],
    &["no", "one"],
    &["default", "off"],
    &["hard"],
    &["type", "master"],
];
/// How often something is drawn until a server takes it.
const DRAWS: usize = 200;

/// Does something, and says what.
pub(super) async fn commit(world: &mut World, rng: &mut Rng) -> String {
    loop {
        // The replica of the first shard is in the west, and has to take over.
        let nodes = &world.database.nodes;
        let index = if rng.below(3) > 0 { 1 } else { rng.below(nodes.len() as u64) as usize };
        let at = |act: String| format!("node {index}: {act}");
        let act = match rng.below(22) {
            0..5 => change_a_setting(&nodes[index], &world.network.address(HOSTS).to_string(), rng)
                .await
                .map(at),
            5 => deny_a_command(&nodes[index], rng).await.map(at),
            6 | 7 => run_a_command(&nodes[1], rng).await.map(|it| format!("node 1: {it}")),
            8..11 => Some(cut_a_link(world, rng)),
            11..17 => {
                let setting = *pick(rng, &Setting::ALL);
                world.web.set(West, setting).await;
                Some(format!("nginx in the west: {setting:?}"))
            }
            17..19 => Some(raise_a_firewall(world, rng)),
            19..21 => fill_a_disk(world).await,
            _ => Some(stop_a_part(world, rng)),
        };
        if let Some(act) = act {
            return act;
        }
    }
}

/// None if the server does not answer, or refuses.
async fn ask(node: &RedisServer, command: &[&str]) -> Option<Resp> {
    let reply = timeout(Duration::from_secs(2), node.try_call(command)).await;
    reply.ok()?.ok().filter(|it| it.error().is_none())
}

async fn list(node: &RedisServer, command: &[&str]) -> Option<Vec<String>> {
    match ask(node, command).await? {
        Resp::Array(items) if !items.is_empty() => Some(items.iter().map(Resp::text).collect()),
        _ => None,
    }
}

/// `nowhere` is an unused address of the test's own network.
async fn change_a_setting(node: &RedisServer, nowhere: &str, rng: &mut Rng) -> Option<String> {
    let all = list(node, &["CONFIG", "GET", "*"]).await?;
    // The files of a test stay in its directory.
    let mut settings = Vec::from_iter(all.chunks(2).filter(|it| !it[0].ends_with("dir")));
    settings.sort();
    for _ in 0..DRAWS {
        let [name, old] = pick(rng, &settings) else {
            continue;
        };
        let values = match (old.as_str(), old.parse::<i64>()) {
            ("yes", _) => vec!["no".to_owned()],
            ("no", _) => vec!["yes".to_owned()],
            (_, Ok(number)) => [0, 1, 2, number / 1_000, number.saturating_mul(10), 1 << 20]
                .map(|it| it.to_string())
                .into(),
            _ => words_for(node, name)
                .await
                .unwrap_or_else(|| vec![String::new(), nowhere.to_owned()]),
        };
        let new = pick(rng, &values);
        if new != old && ask(node, &["CONFIG", "SET", name, new]).await.is_some() {
            return Some(format!("CONFIG SET {name} {new:?}"));
        }
    }
    None
}

/// The values of a setting, as the server lists them when it refuses another.
async fn words_for(node: &RedisServer, name: &str) -> Option<Vec<String>> {
    // One that takes any text is set back.
    let old = list(node, &["CONFIG", "GET", name]).await?.pop()?;
    let mut client = timeout(Duration::from_secs(2), node.client()).await.ok()?;
    let refusal = client.try_call(&["CONFIG", "SET", name, "?"]).await.ok()?;
    let Some(refusal) = refusal.error() else {
        client.try_call(&["CONFIG", "SET", name, &old]).await.ok()?;
        return None;
    };
    let (_, words) = refusal.split_once("one of the following: ")?;
    Some(words.split(", ").map(str::to_owned).collect())
}

async fn deny_a_command(node: &RedisServer, rng: &mut Rng) -> Option<String> {
    let mut names = match rng.below(2) {
        0 => list(node, &["COMMAND", "LIST"]).await?,
        _ => list(node, &["ACL", "CAT"]).await?.iter().map(|it| format!("@{it}")).collect(),
    };
    names.sort();
    let rule = format!("-{}", pick(rng, &names));
    ask(node, &["ACL", "SETUSER", "default", &rule]).await?;
    Some(format!("ACL SETUSER default {rule}"))
}

/// One of those that the server itself calls dangerous.
async fn run_a_command(node: &RedisServer, rng: &mut Rng) -> Option<String> {
    let mut names = match node.flavour() {
        Flavour::Kvrocks => kvrocks_commands(node).await?,
        _ => list(node, &["ACL", "CAT", "dangerous"]).await?,
    };
    names.sort();
    for _ in 0..DRAWS {
        let words = pick(rng, &names).split('|').chain(pick(rng, &ARGUMENTS).iter().copied());
        let command = Vec::from_iter(words);
        let reply = timeout(Duration::from_secs(2), node.try_call(&command)).await;
        // A server that is silent or gone has taken it, too.
        if !matches!(reply, Ok(Ok(Resp::Error(_)))) {
            return Some(command.join(" "));
        }
    }
    None
}

async fn kvrocks_commands(node: &RedisServer) -> Option<Vec<String>> {
    let Resp::Array(all) = ask(node, &["COMMAND"]).await? else {
        return None;
    };
    let names = all.iter().filter_map(|it| match it {
        Resp::Array(fields) if format!("{fields:?}").contains(&format!("{:?}", b"admin")) => {
            Some(fields[0].text())
        }
        _ => None,
    });
    Some(Vec::from_iter(names)).filter(|it| !it.is_empty())
}

/// Drops the packets from one host to a port of any part elsewhere.
fn cut_a_link(world: &World, rng: &mut Rng) -> String {
    let members = world.sites.portolan.group.members.iter();
    let mut parts = Vec::from_iter(members.map(|it| (format!("member {}", it.id()), it.address())));
    parts.extend(
        [East, West].map(|it| {
            (format!("the web server of {it:?}"), world.sites.web_address(it).to_string())
        }),
    );
    parts.extend(world.vendor.iter().map(|it| ("the vendor".to_owned(), it.api_address())));
    parts.extend(
        world
            .database
            .nodes
            .iter()
            .enumerate()
            .map(|(index, it)| (format!("node {index}"), it.addr())),
    );
    loop {
        let (host, (name, address)) = (rng.below(HOSTS.into()) as u8, pick(rng, &parts));
        let address: SocketAddr = address.parse().unwrap();
        if address.ip() != world.network.address(host) {
            world.network.block(host, address);
            return format!("host {host} does not reach {name}");
        }
    }
}

/// Closes one kind of port in the west, and mostly at the witness too.
fn raise_a_firewall(world: &World, rng: &mut Rng) -> String {
    let (kind, hosts) = (rng.below(4) as usize, *pick(rng, &[&[1][..], &[1, 2], &[1, 2]]));
    let closed = Vec::from_iter(hosts.iter().map(|&host: &u8| {
        let sentinel: SocketAddr = world.sites.portolan.group.members[usize::from(host)]
            .sentinel_address()
            .to_string()
            .parse()
            .unwrap();
        let port = [DNS_PORT, 443, sentinel.port(), world.database.nodes[1].port()][kind];
        world.network.firewall(host, port);
        (host, port)
    }));
    format!("firewalls close {closed:?}")
}

async fn fill_a_disk(world: &World) -> Option<String> {
    for node in &world.database.nodes {
        ask(node, &["CONFIG", "SET", "save", "3600 1"]).await?;
    }
    ask(&world.database.nodes[1], &["CONFIG", "SET", "dir", world.disk.as_ref()?.path().to_str()?])
        .await?;
    Some("node 1 has snapshots, and a full disk".to_owned())
}

fn stop_a_part(world: &mut World, rng: &mut Rng) -> String {
    let members = &mut world.sites.portolan.group.members;
    match (rng.below(6), &mut world.vendor) {
        (0, Some(vendor)) => {
            vendor.kill9();
            "the vendor is killed"
        }
        (1, _) if members[WITNESS].is_running() => {
            members[WITNESS].kill9();
            "the witness is killed"
        }
        (2, _) if world.database.nodes[1].is_running() => {
            world.database.nodes[1].pause();
            "node 1 stands still"
        }
        (3, _) if world.database.nodes[1].is_running() => {
            world.database.nodes[1].kill();
            "node 1 is killed"
        }
        _ => {
            world.sites.kill_web_server(West);
            "the web server of the west is killed"
        }
    }
    .to_owned()
}
