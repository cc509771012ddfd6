//! A client of PostgreSQL for servers that ask for no password, and a writer that finds its server by a name.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufStream};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::resolver::resolve;
use crate::wait::eventually;

const PROTOCOL_3: u32 = 3 << 16;
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
const WRITE_EVERY: Duration = Duration::from_millis(20);

struct Session(BufStream<TcpStream>);

impl Session {
    async fn open(server: SocketAddr) -> Result<Self, String> {
        let stream = timeout(ANSWER_WITHIN, TcpStream::connect(server))
            .await
            .map_err(|it| it.to_string())?;
        let mut session = Self(BufStream::new(stream.map_err(|it| it.to_string())?));
        session
            .exchange(&[], &[&PROTOCOL_3.to_be_bytes()[..], b"user\0postgres\0\0"].concat())
            .await?;
        Ok(session)
    }

    /// The first column of each row.
    async fn query(&mut self, sql: &str) -> Result<Vec<String>, String> {
        self.exchange(b"Q", &[sql.as_bytes(), b"\0"].concat()).await
    }

    /// Sends a message, and reads until the server is ready for the next.
    async fn exchange(&mut self, kind: &[u8], body: &[u8]) -> Result<Vec<String>, String> {
        let exchange = async {
            self.0
                .write_all(&[kind, &(body.len() as u32 + 4).to_be_bytes(), body].concat())
                .await?;
            self.0.flush().await?;
            let mut rows = Vec::new();
            loop {
                let kind = self.0.read_u8().await?;
                let mut body = vec![0; self.0.read_u32().await? as usize - 4];
                self.0.read_exact(&mut body).await?;
                match kind {
                    b'Z' => return Ok(rows),
                    // After the number of columns, and the length of the only one.
                    b'D' => rows.push(String::from_utf8_lossy(&body[6..]).into_owned()),
                    // A warning comes with a commit that its synchronous standby has not confirmed.
                    b'E' | b'N' => {
                        return Err(std::io::Error::other(
                            String::from_utf8_lossy(&body).replace('\0', " "),
                        ));
                    }
                    _ => {}
                }
            }
        };
        timeout(ANSWER_WITHIN, exchange)
            .await
            .map_err(|it| it.to_string())?
            .map_err(|it| it.to_string())
    }
}

/// Runs SQL on a new connection, and returns the only column of each row.
pub async fn query(server: SocketAddr, sql: &str) -> Result<Vec<String>, String> {
    Session::open(server).await?.query(sql).await
}

/// Inserts one number after another into the table `writes`, each in a transaction of its own. After any error, it resolves
/// the name again.
#[derive(Debug)]
pub struct SqlWriter {
    acknowledged: Arc<Mutex<BTreeSet<u64>>>,
    task: AbortOnDropHandle<()>,
}

impl SqlWriter {
    /// Starts it, and waits until it is served.
    pub async fn start(name_server: SocketAddr, name: &'static str, port: u16) -> Self {
        let acknowledged = Arc::<Mutex<BTreeSet<u64>>>::default();
        let (shared, mut number) =
            (Arc::clone(&acknowledged), u64::from(rand::random::<u32>()) << 24);
        let task = tokio::spawn(async move {
            loop {
                sleep(WRITE_EVERY).await;
                let Ok(address) = resolve(name_server, name).await else { continue };
                let Ok(mut session) = Session::open((address, port).into()).await else { continue };
                loop {
                    number += 1;
                    if session
                        .query(&format!("INSERT INTO writes VALUES ({number})"))
                        .await
                        .is_err()
                    {
                        break;
                    }
                    shared.lock().insert(number);
                    sleep(WRITE_EVERY).await;
                }
            }
        });
        let writer = Self { acknowledged, task: AbortOnDropHandle::new(task) };
        writer.is_served().await;
        writer
    }

    /// Waits until some more transactions are acknowledged.
    pub async fn is_served(&self) {
        let wanted = self.acknowledged.lock().len() + 5;
        eventually("PostgreSQL takes writes at its name", async || {
            let count = self.acknowledged.lock().len();
            (count >= wanted).then_some(()).ok_or(count)
        })
        .await;
    }

    /// Stops it. Returns how many transactions were acknowledged, or else which of them a server lacks.
    pub async fn are_all_at(self, server: SocketAddr) -> Result<usize, String> {
        self.task.abort();
        let acknowledged = self.acknowledged.lock().clone();
        let kept = BTreeSet::from_iter(query(server, "SELECT number FROM writes").await?);
        match acknowledged.iter().filter(|it| !kept.contains(&it.to_string())).count() {
            0 => Ok(acknowledged.len()),
            lost => {
                Err(format!("{lost} of {} acknowledged transactions are lost", acknowledged.len()))
            }
        }
    }
}
