//! Values of all types in one slot, and a client that adds to them while that slot moves.
//!
//! Each reply is the value's new size. So a value that was created anew, or replaced by an older copy, shows at once.

use std::time::Duration;

use portolan_tests::{Resp, RespClient, Rng, eventually, hash_slot};
use portolan_types::now_ms;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::oracle::{Exposure, LAST_INSTANT_MS};
use crate::plan::index;
use crate::writers::redirection;

/// So many that the slot is half moved for a while.
const KEYS: usize = 12_000;
const FIRST_SIZE: usize = 3;
/// The client adds to one key in so many, so that it returns to each.
const STRIDE: usize = 61;
const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(3);

/// Adds `ARGV[1]` items to a string, list, hash, set, sorted set or stream, by the key's number, and returns its size.
const ADD: &str = "
local function add(key, count)
  local kind = tonumber(string.match(key, '%d+$')) % 6 + 1
  local size = redis.call(({'STRLEN', 'LLEN', 'HLEN', 'SCARD', 'ZCARD', 'XLEN'})[kind], key)
  for n = size + 1, size + count do
    local calls = {{'APPEND', 'x'}, {'RPUSH', n}, {'HSET', n, n}, {'SADD', n}, {'ZADD', n, n}, {'XADD', n, 'n', n}}
    redis.call(calls[kind][1], key, unpack(calls[kind], 2))
  end
  return size + count
end
local sizes = {}
for at, key in ipairs(KEYS) do sizes[at] = add(key, tonumber(ARGV[1])) end
return sizes";

/// An acknowledged addition: the key's number, its size afterwards, and when it was sent.
type Addition = (usize, usize, u64);

pub(crate) struct Values {
    tag: String,
    stop: CancellationToken,
    client: JoinHandle<Vec<Addition>>,
}

impl Values {
    /// Fills a slot at its master, and starts the client.
    pub(crate) async fn start(slot: u16, master: &str, nodes: Vec<String>, rng: Rng) -> Self {
        let tag = (0..).map(|n| format!("{{v{n}}}")).find(|tag| hash_slot(tag) == slot).unwrap();
        add_to_all(master, &tag, FIRST_SIZE).await.unwrap();
        let stop = CancellationToken::new();
        let client = tokio::spawn(add_until(stop.clone(), tag.clone(), nodes, rng));
        Self { tag, stop, client }
    }

    pub(crate) fn slot(&self) -> u16 {
        hash_slot(&self.tag)
    }

    /// Checks all values at the master that has them now, and deletes them. Only the additions of a struck master's
    /// last instant may be missing.
    pub(crate) async fn check(self, master: &str, exposure: Option<&Exposure>) {
        self.stop.cancel();
        let additions = self.client.await.unwrap();
        assert!(!additions.is_empty(), "the client has added nothing");
        let sizes =
            eventually("the values are read", async || add_to_all(master, &self.tag, 0).await)
                .await;
        let is_excused = |at_ms| {
            exposure
                .is_some_and(|it| (it.struck_ms - LAST_INSTANT_MS..=it.struck_ms).contains(&at_ms))
        };
        let mut least = vec![FIRST_SIZE; KEYS];
        for (key, size, at_ms) in additions {
            assert!(
                size > least[key],
                "value {key} had {} items, and {size} after one more",
                least[key]
            );
            if !is_excused(at_ms) {
                least[key] = size;
            }
        }
        for (key, (size, least)) in sizes.into_iter().zip(least).enumerate() {
            assert!(size >= least, "value {key} has {size} items, and had {least}");
        }
        let keys = Vec::from_iter((0..KEYS).map(|key| format!("{}{key}", self.tag)));
        let delete = Vec::from_iter(["DEL"].into_iter().chain(keys.iter().map(String::as_str)));
        RespClient::connect(master).await.unwrap().call(&delete).await;
    }
}

async fn add_to_all(master: &str, tag: &str, count: usize) -> Result<Vec<usize>, String> {
    let mut client = RespClient::connect(master).await.map_err(|it| it.to_string())?;
    let mut sizes = vec![];
    for keys in Vec::from_iter((0..KEYS).map(|key| format!("{tag}{key}"))).chunks(500) {
        let (length, count) = (keys.len().to_string(), count.to_string());
        let words = ["EVAL", ADD, &length].into_iter().chain(keys.iter().map(String::as_str));
        match client.call(&Vec::from_iter(words.chain([count.as_str()]))).await {
            Resp::Array(some) => sizes.extend(some.iter().map(|it| it.number() as usize)),
            refusal => return Err(refusal.text()),
        }
    }
    Ok(sizes)
}

async fn add_until(
    stop: CancellationToken,
    tag: String,
    nodes: Vec<String>,
    mut rng: Rng,
) -> Vec<Addition> {
    let (mut additions, mut owner) = (vec![], nodes[0].clone());
    while !stop.is_cancelled() {
        sleep(PAUSE).await;
        let (key, at_ms) = (index(&mut rng, KEYS / STRIDE) * STRIDE, now_ms());
        let name = format!("{tag}{key}");
        let mut reply = add(&owner, &name, false).await;
        if let Some(target) = reply
            .error()
            .filter(|it| it.starts_with("ASK "))
            .and_then(redirection)
            .map(str::to_owned)
        {
            reply = add(&target, &name, true).await;
        }
        match reply {
            Resp::Array(size) => additions.push((key, size[0].number() as usize, at_ms)),
            refusal => {
                let any = &nodes[index(&mut rng, nodes.len())];
                owner = refusal.error().and_then(redirection).unwrap_or(any).to_owned();
            }
        }
    }
    additions
}

/// `Nil` if there is no reply.
async fn add(node: &str, key: &str, is_asking: bool) -> Resp {
    let exchange = async {
        let mut client = RespClient::connect(node).await?;
        if is_asking {
            client.try_call(&["ASKING"]).await?;
        }
        client.try_call(&["EVAL", ADD, "1", key, "1"]).await
    };
    timeout(REPLY_TIMEOUT, exchange).await.ok().and_then(Result::ok).unwrap_or(Resp::Nil)
}
