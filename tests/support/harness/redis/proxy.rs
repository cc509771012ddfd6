//! A proxy in front of a real node, for faults at one exact command.
//!
//! The cluster knows the node by the proxy's address, so the daemon and the other nodes come through it too.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::sleep;

/// How often a held command is looked at again.
const POLL: Duration = Duration::from_millis(10);
/// With these commands a replica of Kvrocks begins, and what follows them is not RESP.
const OF_REPLICATION: [&str; 4] = ["_db_name", "replconf", "psync", "_fetch_"];

/// What the proxy does with a command.
pub enum Treatment {
    /// The node gets it and answers.
    Pass,
    /// It waits, and is treated again in a moment.
    Hold,
    /// The node gets it after this time.
    Delay(Duration),
    /// The node never sees it. The client gets this line, such as `+OK` or `-ERR no`.
    Answer(&'static str),
    /// The node gets this other command, and the client this line.
    Replace(Vec<String>, &'static str),
    /// The node answers with a text, and the client gets what this makes of it.
    Edit(fn(&str) -> String),
    /// The node gets it, and the connection closes without the answer.
    LoseAnswer,
}

type Rule = Box<dyn FnMut(&[String]) -> Treatment + Send>;

struct Shared {
    node: String,
    rule: Mutex<Rule>,
    commands: Mutex<Vec<String>>,
    refuses: watch::Sender<bool>,
    holds_replication: watch::Sender<bool>,
}

/// The proxy of one node. It ends when it is dropped.
pub struct NodeProxy {
    addr: String,
    shared: Arc<Shared>,
    _accepting: JoinSet<()>,
}

impl NodeProxy {
    /// A proxy that passes everything to the node at this address.
    pub async fn start(node: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("bind the proxy");
        let addr = listener.local_addr().expect("the proxy's address").to_string();
        let shared = Arc::new(Shared {
            node,
            rule: Mutex::new(Box::new(|_| Treatment::Pass)),
            commands: Mutex::default(),
            refuses: watch::Sender::default(),
            holds_replication: watch::Sender::default(),
        });
        let (mut accepting, serving) = (JoinSet::new(), Arc::clone(&shared));
        accepting.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(Arc::clone(&serving).serve_until_refused(client));
            }
        });
        Self { addr, shared, _accepting: accepting }
    }

    /// The proxy's own `host:port`.
    pub fn addr(&self) -> String {
        self.addr.clone()
    }

    /// Treats each command by this rule from now on. The first word of a command is in upper case.
    pub fn treat(&self, rule: impl FnMut(&[String]) -> Treatment + Send + 'static) {
        *self.shared.rule.lock().expect("no rule panics") = Box::new(rule);
    }

    /// Passes everything again.
    pub fn pass(&self) {
        self.treat(|_| Treatment::Pass);
    }

    /// Whether it closes all connections, and each new one.
    pub fn refuse(&self, refuses: bool) {
        self.shared.refuses.send_replace(refuses);
    }

    /// Whether the node's replicas get nothing more. Their connections stay open.
    pub fn hold_replication(&self, holds: bool) {
        self.shared.holds_replication.send_replace(holds);
    }

    /// The commands that it has not held, each as one line.
    pub fn commands(&self) -> Vec<String> {
        self.shared.commands.lock().expect("nobody panics with it").clone()
    }
}

impl Shared {
    async fn serve_until_refused(self: Arc<Self>, client: TcpStream) {
        let mut refuses = self.refuses.subscribe();
        tokio::select! {
            biased;
            _ = refuses.wait_for(|it| *it) => {}
            _ = self.serve(client) => {}
        }
    }

    async fn serve(&self, client: TcpStream) -> io::Result<()> {
        let node = TcpStream::connect(&self.node).await?;
        client.set_nodelay(true).and(node.set_nodelay(true))?;
        let (mut client, mut node) = (BufReader::new(client), BufReader::new(node));
        loop {
            // A client that waits for nothing learns at once that the node has died.
            tokio::select! {
                arrived = client.fill_buf() => drop(arrived?),
                _ = node.fill_buf() => return Ok(()),
            }
            let (raw, mut words) = read_value(&mut client).await?;
            let name = words.first_mut().ok_or(io::ErrorKind::InvalidData)?;
            if OF_REPLICATION.iter().any(|it| name.to_lowercase().starts_with(it)) {
                node.write_all(&raw).await?;
                return self.replicate(client, node).await;
            }
            name.make_ascii_uppercase();
            let mut ask = async |command: &[u8]| {
                node.write_all(command).await?;
                read_value(&mut node).await
            };
            let answer = match self.treatment(&words).await {
                Treatment::Pass | Treatment::Hold => ask(&raw).await?.0,
                Treatment::Delay(delay) => {
                    sleep(delay).await;
                    ask(&raw).await?.0
                }
                Treatment::Answer(line) => format!("{line}\r\n").into(),
                Treatment::Replace(other, line) => {
                    let parts = String::from_iter(other.iter().map(|it| bulk(it)));
                    ask(format!("*{}\r\n{parts}", other.len()).as_bytes()).await?;
                    format!("{line}\r\n").into()
                }
                Treatment::Edit(edit) => bulk(&edit(&ask(&raw).await?.1.concat())).into(),
                Treatment::LoseAnswer => return ask(&raw).await.map(drop),
            };
            client.write_all(&answer).await?;
        }
    }

    async fn treatment(&self, words: &[String]) -> Treatment {
        loop {
            let treatment = self.rule.lock().expect("no rule panics")(words);
            if !matches!(treatment, Treatment::Hold) {
                self.commands.lock().expect("nobody panics with it").push(words.join(" "));
                return treatment;
            }
            sleep(POLL).await;
        }
    }

    async fn replicate(
        &self,
        mut replica: BufReader<TcpStream>,
        mut node: BufReader<TcpStream>,
    ) -> io::Result<()> {
        let (mut up, mut down) = (vec![0; 1 << 16], vec![0; 1 << 16]);
        let mut holds = self.holds_replication.subscribe();
        loop {
            tokio::select! {
                read = replica.read(&mut up) => match read? {
                    0 => return Ok(()),
                    count => node.write_all(&up[..count]).await?,
                },
                read = node.read(&mut down) => match read? {
                    0 => return Ok(()),
                    count => {
                        drop(holds.wait_for(|it| !*it).await);
                        replica.write_all(&down[..count]).await?;
                    }
                },
            }
        }
    }
}

fn bulk(text: &str) -> String {
    format!("${}\r\n{text}\r\n", text.len())
}

/// One value of RESP2: its bytes, and its bulk strings.
async fn read_value(from: &mut BufReader<TcpStream>) -> io::Result<(Vec<u8>, Vec<String>)> {
    let (mut raw, mut texts, mut awaited) = (Vec::new(), Vec::new(), 1);
    while awaited > 0 {
        awaited -= 1;
        let start = raw.len();
        if from.read_until(b'\n', &mut raw).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let count = String::from_utf8_lossy(&raw[start + 1..]).trim().parse::<usize>();
        match (raw[start], count) {
            (b'*', Ok(count)) => awaited += count,
            (b'$', Ok(count)) => {
                let mut text = vec![0; count + 2];
                from.read_exact(&mut text).await?;
                texts.push(String::from_utf8_lossy(&text[..count]).into_owned());
                raw.extend(text);
            }
            _ => {}
        }
    }
    Ok((raw, texts))
}
