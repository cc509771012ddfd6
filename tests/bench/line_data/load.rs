//! Queries from random networks. dnsperf sends one client subnet with all of its queries, which would keep the one
//! lookup in the processor's cache.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use hickory_proto::rr::RecordType;
use portolan_tests::Process;

use super::database::Database;
use super::{NAMES, STEERED, ZONE, answer};
use crate::subnet_query::{connect, query, question};

/// Queries that wait for their answers at any time.
const WINDOW: u16 = 100;
const DURATION: Duration = Duration::from_secs(3);

/// Answers per second of the server's processor time. Panics at a wrong or missing answer.
pub(super) fn rate(
    process: &Process,
    server: SocketAddr,
    database: Database,
    has_data: bool,
) -> f64 {
    let socket = connect(server);
    let names =
        Vec::from_iter((0..NAMES).map(|it| question(&format!("h{it:03}.{ZONE}."), RecordType::A)));
    // Returns the last byte of the right address.
    let send = |id: u16| {
        let number = rand::random_range(0..database.0);
        let question = &names[rand::random_range(0..NAMES)];
        socket.send(&query(id, question, database.network(number).addr())).expect("send a query");
        answer(if has_data { database.country(number) } else { STEERED })
    };
    let (before, began) = (process.cpu_seconds(), Instant::now());
    let mut expected = Vec::from_iter((0..WINDOW).map(send));
    let (mut answers, mut waiting, mut buffer) = (0_u32, WINDOW, [0; 512]);
    while waiting > 0 {
        let length = socket.recv(&mut buffer).expect("an answer");
        let id = u16::from_be_bytes([buffer[0], buffer[1]]);
        let record = [0, 4, 192, 0, 2, expected[usize::from(id)]];
        let response = &buffer[..length];
        assert!(response.windows(6).any(|it| it == record), "{server} answers {response:?}");
        answers += 1;
        match began.elapsed() < DURATION {
            true => expected[usize::from(id)] = send(id),
            false => waiting -= 1,
        }
    }
    f64::from(answers) / (process.cpu_seconds() - before)
}
