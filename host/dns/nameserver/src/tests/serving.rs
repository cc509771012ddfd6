use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use hickory_proto::op::{Message, MessageType, OpCode, Query, ResponseCode};
use hickory_proto::rr::{Name, RData, RecordType};
use portolan_consensus::{Space, Txn};
use portolan_types::Revision;
use prometheus::Registry;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::fixtures::{Rig, shown, zone};
use crate::follow::{self, Catalogs};
use crate::meter::Meter;
use crate::options::{Options, RateOptions};
use crate::{Nameserver, StartError, delete_zone};

/// The timeout of these tests: longer than any expected event takes.
const PATIENCE: Duration = Duration::from_secs(60);

struct Served {
    rig: Rig,
    address: SocketAddr,
    registry: Registry,
    stop: CancellationToken,
    running: JoinHandle<()>,
}

fn options() -> Options {
    Options {
        listen: Some(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()),
        rate: RateOptions { answers_per_second: 0, ..RateOptions::default() },
        ..Options::default()
    }
}

async fn serve(rig: Rig, options: Options) -> Served {
    let registry = Registry::new();
    let started = Nameserver::start(rig.member.clone(), options, &registry).await;
    let server = started.unwrap().unwrap();
    let (address, stop) = (server.address(), CancellationToken::new());
    let running = tokio::spawn(server.run(stop.clone()));
    Served { rig, address, registry, stop, running }
}

fn query(name: &str, rtype: RecordType) -> Vec<u8> {
    let mut message = Message::new(1, MessageType::Query, OpCode::Query);
    message.add_query(Query::query(Name::from_ascii(name).unwrap(), rtype));
    message.to_vec().unwrap()
}

impl Served {
    async fn udp(&self, packet: &[u8]) -> Message {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        socket.send_to(packet, self.address).await.unwrap();
        let mut buffer = vec![0; 4096];
        let received = timeout(PATIENCE, socket.recv(&mut buffer)).await;
        Message::from_vec(&buffer[..received.unwrap().unwrap()]).unwrap()
    }

    async fn a(&self, name: &str) -> Vec<String> {
        shown(&self.udp(&query(name, RecordType::A)).await.answers)
    }

    /// Repeats an A query for `name` until the answer is `expected`.
    async fn comes_to_answer(&self, name: &str, expected: &[&str]) {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let got = self.a(name).await;
            if got == expected {
                return;
            }
            assert!(Instant::now() < deadline, "{name} remains {got:?}");
            sleep(Duration::from_millis(5)).await;
        }
    }

    fn metric(&self, name: &str) -> f64 {
        let families = self.registry.gather();
        let family = families.iter().find(|family| family.name() == name);
        let metrics = family.map_or(&[][..], |family| family.get_metric());
        let value = |metric: &prometheus::proto::Metric| {
            metric.get_counter().get_value() + metric.get_gauge().get_value()
        };
        metrics.iter().map(value).sum()
    }

    async fn stop(self) -> Rig {
        self.stop.cancel();
        timeout(PATIENCE, self.running).await.unwrap().unwrap();
        self.rig
    }
}

async fn exchange(stream: &mut TcpStream, packet: &[u8]) -> Message {
    let mut framed = u16::try_from(packet.len()).unwrap().to_be_bytes().to_vec();
    framed.extend(packet);
    stream.write_all(&framed).await.unwrap();
    receive(stream).await
}

async fn receive(stream: &mut TcpStream) -> Message {
    let length = timeout(PATIENCE, stream.read_u16()).await.unwrap().unwrap();
    let mut bytes = vec![0; length.into()];
    stream.read_exact(&mut bytes).await.unwrap();
    Message::from_vec(&bytes).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_are_served_as_they_come_and_after_a_restart() {
    let served = serve(Rig::start().await, options()).await;
    let refused = served.udp(&query("www.example.com.", RecordType::A)).await;
    assert_eq!(refused.metadata.response_code, ResponseCode::Refused);
    served.rig.create(&["www A 192.0.2.1"]).await;
    served.comes_to_answer("www.example.com.", &["www.example.com. 300 A 192.0.2.1"]).await;
    let soa = served.udp(&query("example.com.", RecordType::SOA)).await;
    let RData::SOA(soa) = &soa.answers[0].data else { panic!("{soa}") };
    assert_eq!(served.metric("portolan_nameserver_zones"), 1.0);
    assert_eq!(served.metric("portolan_nameserver_zone_serial"), f64::from(soa.serial));
    assert!(served.metric("portolan_nameserver_queries_total") >= 3.0);

    let rig = served.stop().await;
    let served = serve(rig, options()).await;
    assert_eq!(served.a("www.example.com.").await, ["www.example.com. 300 A 192.0.2.1"]);
    delete_zone(&served.rig.member, &zone()).await.unwrap();
    served.comes_to_answer("www.example.com.", &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_that_falls_behind_the_history_reloads_all_zones() {
    let rig = Rig::start().await;
    // Write more than the 16 MiB that the store's history keeps.
    for round in 0..12 {
        let txn = Txn::new().put(Space::User, format!("blob-{round}"), vec![b'x'; 3 << 19]);
        rig.member.txn(txn).await.unwrap();
    }
    rig.create(&["www A 192.0.2.1"]).await;
    let catalogs = Catalogs::default();
    let mut seen = catalogs.subscribe();
    let (meter, stop) = (Meter::new(&Registry::new()).unwrap(), CancellationToken::new());
    let following = follow::follow(&rig.member, &catalogs, &meter, Revision(1), &stop);
    let shown = seen.wait_for(|catalog| catalog.served().count() == 1);
    tokio::select! {
        () = following => panic!("it ended"),
        shown = timeout(PATIENCE, shown) => drop(shown.unwrap().unwrap()),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_connection_carries_several_queries_and_an_idle_one_is_closed() {
    let options = Options { tcp_idle_ms: 1_000, ..options() };
    let served = serve(Rig::start().await, options).await;
    served.rig.create(&["www A 192.0.2.1"]).await;
    served.comes_to_answer("www.example.com.", &["www.example.com. 300 A 192.0.2.1"]).await;
    let mut stream = TcpStream::connect(served.address).await.unwrap();
    for name in ["www.example.com.", "no.example.com.", "www.example.com."] {
        let got = exchange(&mut stream, &query(name, RecordType::A)).await;
        assert_eq!(got.answers.len(), usize::from(name.starts_with("www")));
    }
    let end = timeout(PATIENCE, stream.read(&mut [0; 1])).await;
    assert_eq!(end.unwrap().unwrap(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_shut_no_client_out() {
    let options = Options { tcp_connections: 4, tcp_idle_ms: 600_000, ..options() };
    let served = serve(Rig::start().await, options).await;
    served.rig.create(&["www A 192.0.2.1"]).await;
    served.comes_to_answer("www.example.com.", &["www.example.com. 300 A 192.0.2.1"]).await;
    let question = query("www.example.com.", RecordType::A);
    let neighbour = tokio::net::TcpSocket::new_v4().unwrap();
    neighbour.bind("127.0.0.2:0".parse().unwrap()).unwrap();
    let mut neighbour = neighbour.connect(served.address).await.unwrap();
    let mut idle = Vec::new();
    for _ in 0..20 {
        idle.push(TcpStream::connect(served.address).await.unwrap());
    }
    let mut late = TcpStream::connect(served.address).await.unwrap();
    assert_eq!(exchange(&mut late, &question).await.answers.len(), 1);
    // The other client's connection survives although it is the oldest, because the address with the most connections
    // is evicted first.
    assert_eq!(exchange(&mut neighbour, &question).await.answers.len(), 1);
    let end = timeout(PATIENCE, idle[0].read(&mut [0; 1])).await;
    assert_eq!(end.unwrap().unwrap_or(0), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flood_is_answered_in_part() {
    let options = Options {
        rate: RateOptions {
            answers_per_second: 1,
            burst_seconds: 10,
            slip: 1,
            ..RateOptions::default()
        },
        ..options()
    };
    let served = serve(Rig::start().await, options).await;
    served.rig.create(&["www A 192.0.2.1", "*.wild A 192.0.2.2", "sub NS ns.sub"]).await;
    let mut truncated = 0;
    // Flood with one repeated name, and then with many names below a wildcard, a delegation and a missing name.
    for within in [None, Some("wild"), Some("sub"), Some("nothing")] {
        let before = truncated;
        for number in 0..100 {
            let name = match within {
                None => "www.example.com.".to_owned(),
                Some(within) => format!("x{number}.{within}.example.com."),
            };
            let got = served.udp(&query(&name, RecordType::A)).await;
            truncated += u32::from(got.metadata.truncation);
        }
        assert!(truncated > before, "nothing was held back: {within:?}");
    }
    assert_eq!(served.metric("portolan_nameserver_rate_limited_total"), f64::from(truncated));
    let mut stream = TcpStream::connect(served.address).await.unwrap();
    let got = exchange(&mut stream, &query("www.example.com.", RecordType::A)).await;
    assert!(!got.metadata.truncation, "over tcp it is not");
}

#[tokio::test(flavor = "multi_thread")]
async fn zone_is_transferred_only_to_allowed_clients() {
    let rig = Rig::start().await;
    rig.create(&["www A 192.0.2.1", "www A@CT 192.0.2.2", "w A 1*192.0.2.3 2*192.0.2.4"]).await;
    let many: Vec<String> = (0..2_000).map(|host| format!("host-{host} A 192.0.2.9")).collect();
    let many: Vec<&str> = many.iter().map(String::as_str).collect();
    rig.create(&many).await;
    let served = serve(rig, options()).await;
    let axfr = query("example.com.", RecordType::AXFR);
    let mut stream = TcpStream::connect(served.address).await.unwrap();
    let refused = exchange(&mut stream, &axfr).await;
    assert_eq!(refused.metadata.response_code, ResponseCode::Refused);
    assert!(refused.answers.is_empty());
    let rig = served.stop().await;

    let allowed = Options { transfer: vec!["127.0.0.0/8".parse().unwrap()], ..options() };
    let served = serve(rig, allowed).await;
    let mut stream = TcpStream::connect(served.address).await.unwrap();
    let mut records = exchange(&mut stream, &axfr).await.answers;
    let mut messages = 1;
    while records.len() < 2 || records.last().unwrap().record_type() != RecordType::SOA {
        records.extend(receive(&mut stream).await.answers);
        messages += 1;
    }
    assert!(messages > 1);
    // The zone transfer has two SOAs, an NS, `www`, two values of `w`, and 2,000 hosts. It has no record of the ISP
    // line CT.
    assert_eq!(records.len(), 2 + 1 + 1 + 2 + 2_000);
    assert_eq!(records.first(), records.last());
    assert!(!shown(&records).iter().any(|record| record.ends_with("192.0.2.2")));

    // A client that already has the serial gets only the SOA. Over UDP the response tells it to use
    // TCP.
    let mut ixfr = Message::from_vec(&query("example.com.", RecordType::IXFR)).unwrap();
    ixfr.add_authority(records[0].clone());
    let ixfr = ixfr.to_vec().unwrap();
    assert_eq!(exchange(&mut stream, &ixfr).await.answers, records[..1]);
    assert_eq!(served.udp(&ixfr).await.answers, records[..1]);
    let refused = served.udp(&axfr).await;
    assert_eq!(refused.metadata.response_code, ResponseCode::Refused);
    let other = query("example.net.", RecordType::AXFR);
    let refused = exchange(&mut stream, &other).await;
    assert_eq!(refused.metadata.response_code, ResponseCode::NotAuth);
}

#[tokio::test(flavor = "multi_thread")]
async fn secondaries_are_told_of_each_serial_until_they_answer() {
    let secondary = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let options = Options { notify: vec![secondary.local_addr().unwrap()], ..options() };
    let served = serve(Rig::start().await, options).await;
    let mut buffer = [0; 512];
    let mut receive = async || {
        let (message, from) = loop {
            let received = timeout(PATIENCE, secondary.recv_from(&mut buffer)).await;
            let (length, from) = received.unwrap().unwrap();
            let message = Message::from_vec(&buffer[..length]).unwrap();
            // Skip the SOA queries with which the server asks the secondary for its serial.
            if message.metadata.op_code == OpCode::Notify {
                break (message, from);
            }
        };
        let RData::SOA(soa) = &message.answers[0].data else { panic!("{message}") };
        (soa.serial, message.clone(), from)
    };
    let acknowledge = async |message: Message, from| {
        let answer = message.into_response().to_vec().unwrap();
        secondary.send_to(&answer, from).await.unwrap();
    };
    served.rig.create(&["www A 192.0.2.1"]).await;
    // The first notification is lost and sent again.
    let (lost, _, _) = receive().await;
    let (mut serial, message, from) = receive().await;
    assert_eq!(serial, lost);
    acknowledge(message, from).await;
    served.rig.create(&["w2 A 192.0.2.1"]).await;
    let soa = served.udp(&query("example.com.", RecordType::SOA)).await;
    let RData::SOA(soa) = &soa.answers[0].data else { panic!("{soa}") };
    let current = soa.serial;
    while serial < current {
        let (told, message, from) = receive().await;
        assert!(told > serial, "{told} after {serial}");
        serial = told;
        acknowledge(message, from).await;
    }
    served.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lines_are_read_again_when_they_change() {
    let rig = Rig::start().await;
    rig.create(&["www A 192.0.2.1", "www A@CT 192.0.2.2"]).await;
    let path = rig.data.path().join("lines.txt");
    std::fs::write(&path, "CT 10.0.0.0/8").unwrap();
    let options = Options { lines: Some(path.clone()), ..options() };
    let served = serve(rig, options).await;
    let (default, ct) = ("www.example.com. 300 A 192.0.2.1", "www.example.com. 300 A 192.0.2.2");
    assert_eq!(served.a("www.example.com.").await, [default]);
    std::fs::write(&path, "CT 127.0.0.0/8 # here").unwrap();
    served.comes_to_answer("www.example.com.", &[ct]).await;
    std::fs::write(&path, "default 0.0.0.0/0").unwrap();
    served.comes_to_answer("www.example.com.", &[default]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn startup_error_names_its_cause() {
    let rig = Rig::start().await;
    let start =
        async |options| Nameserver::start(rig.member.clone(), options, &Registry::new()).await;
    assert!(start(Options::default()).await.unwrap().is_none(), "off by default");
    let taken = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let address = taken.local_addr().unwrap();
    let listen = Options { listen: Some(address.into()), ..options() };
    let error = start(listen).await.err().unwrap();
    assert!(matches!(&error, StartError::Listen { .. }));
    assert!(error.to_string().contains(&address.to_string()), "{error}");
    let error = start(Options { udp_bytes: 100, ..options() }).await.err().unwrap();
    assert_eq!(error.to_string(), "[dns] udp_bytes is 100; write 512 to 4096");
}
