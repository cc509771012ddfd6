//! Tells from a sample of keys whether one server has the data of another. It only reads, and never a whole value.

use redis::{Cmd, Value};

use crate::info::databases;
use crate::link::{NodeConnections, command};
use crate::node::{NodeAccess, NodeError};

/// How many keys are taken from each database, and from how many databases.
const KEYS: usize = 200;
const DATABASES: usize = 16;
/// This share of the sample must be equal. The rest may have been written since the two servers parted.
const EQUAL_PERCENT: usize = 90;
/// The index of the last byte of a string that is compared.
const LAST_BYTE: &str = "255";

/// Whether nearly all sampled keys of `candidate` are the same at `witness`; none if no key could be read.
pub(crate) async fn is_found_at(
    links: &NodeConnections,
    candidate: &NodeAccess,
    witness: &NodeAccess,
) -> Result<Option<bool>, NodeError> {
    let info: String = links.ask(candidate, &command(&["INFO", "keyspace"])).await?;
    let (mut sampled, mut equal) = (0, 0);
    for database in databases(&info).into_iter().take(DATABASES) {
        let scan = command(&["SCAN", "0", "COUNT", &KEYS.to_string()]);
        let ((_, mut keys),): ((String, Vec<Vec<u8>>),) =
            links.within(candidate, database, [scan]).await?;
        keys.truncate(KEYS);
        let (ours, theirs) = tokio::try_join!(
            outlines(links, candidate, database, &keys),
            outlines(links, witness, database, &keys)
        )?;
        sampled += keys.len();
        equal += ours.iter().zip(&theirs).filter(|(ours, theirs)| ours == theirs).count();
    }
    Ok((sampled > 0).then_some(equal * 100 >= sampled * EQUAL_PERCENT))
}

/// For each key: its type, its size, and how a string begins.
async fn outlines(
    links: &NodeConnections,
    node: &NodeAccess,
    database: u32,
    keys: &[Vec<u8>],
) -> Result<Vec<(String, Vec<Value>)>, NodeError> {
    let types = keys.iter().map(|key| about(key, "TYPE", &[]));
    let types: Vec<String> = links.within(node, database, types).await?;
    let questions =
        Vec::from_iter(keys.iter().zip(&types).map(|(key, kind)| match kind.as_str() {
            "string" => vec![about(key, "STRLEN", &[]), about(key, "GETRANGE", &["0", LAST_BYTE])],
            "hash" => vec![about(key, "HLEN", &[])],
            "list" => vec![about(key, "LLEN", &[])],
            "set" => vec![about(key, "SCARD", &[])],
            "zset" => vec![about(key, "ZCARD", &[])],
            "stream" => vec![about(key, "XLEN", &[])],
            _ => vec![],
        }));
    let answers: Vec<Value> = links.within(node, database, questions.concat()).await?;
    let mut answers = answers.into_iter();
    let details = questions.iter().map(|asked| answers.by_ref().take(asked.len()).collect());
    Ok(types.into_iter().zip(details).collect())
}

fn about(key: &[u8], name: &str, arguments: &[&str]) -> Cmd {
    let mut question = command(&[name]);
    question.arg(key).arg(arguments);
    question
}
