//! Writes line sources. New networks are written chunk by chunk while the old ones stay. Then one transaction points
//! the source at the new chunks and deletes the old ones, so no member ever uses a partial import.

use portolan_consensus::documents::{Documents, PutDocument as _, Stored, revision_of};
use portolan_consensus::{Consistency, Error as StoreError, Member, Txn};
use portolan_networks::{MAX_NETWORKS, PackedNetworks};
use portolan_types::{Revision, message};

use crate::line_data::error::LineDataError;
use crate::line_data::source::{CHUNK_BYTES, SOURCES, SPACE, Source, Version};

const MAX_SOURCES: usize = 64;

/// The version and the IP networks of a newly imported list, to be stored when a line source (a list that maps networks
/// to ISP lines) is changed.
pub(crate) type Upload<'a> = (&'a Version, &'a PackedNetworks);

/// Changes a line source. `decide` gets the current source, if any, and returns the new one, or `None` to delete it.
///
/// An imported list of IP networks is stored in chunks. If the import fails, the chunks that were already written stay
/// unreferenced. The leader deletes them later.
pub(crate) async fn change(
    member: &Member,
    name: &str,
    expected: Option<Revision>,
    upload: Option<Upload<'_>>,
    decide: impl Fn(Option<Source>) -> Result<Option<Source>, LineDataError> + Sync,
) -> Result<(), LineDataError> {
    let documents = Documents::new(member.clone(), SPACE);
    let key = format!("{SOURCES}{name}");
    let chunks = tokio::sync::OnceCell::new();
    let commit = |stored: Option<Stored<Source>>| async {
        let revision = revision_of(&stored);
        let old = stored.map(|it| it.document);
        let new = decide(old.clone())?;
        if new == old {
            return Ok(());
        }
        let mut txn = match &new {
            Some(new) => {
                check_limits(&documents, name, old.as_ref(), new).await?;
                Txn::new().put_if(SPACE, &key, revision, new)
            }
            None => Txn::new().delete_if(SPACE, &key, revision),
        };
        let is_kept =
            |version: &Version| new.iter().flat_map(Source::versions).any(|it| it == version);
        if let Some(upload) = upload.filter(|(version, _)| is_kept(version)) {
            // Commit only if the uploaded chunks of the network list are still stored. During a very slow import, the
            // leader may have deleted them as abandoned.
            for (key, revision) in chunks.get_or_try_init(|| write_chunks(member, upload)).await? {
                txn = txn.guard(SPACE, key.as_str(), *revision);
            }
        }
        for dropped in old.iter().flat_map(Source::versions).filter(|it| !is_kept(it)) {
            txn = dropped.keys().fold(txn, |txn, key| txn.delete(SPACE, key));
        }
        documents.commit(txn).await?;
        Ok(())
    };
    documents
        .change(&key, &message!("dns-line-source-2", "the line source"), expected, commit)
        .await
}

/// Refuses a change that would exceed the limit on the number of line sources, or on their total number of networks.
async fn check_limits(
    documents: &Documents,
    name: &str,
    old: Option<&Source>,
    new: &Source,
) -> Result<(), LineDataError> {
    let mut others = documents.list::<Source>(SOURCES, Consistency::Stale).await?;
    others.retain(|(other, _)| other != name);
    if old.is_none() && others.len() >= MAX_SOURCES {
        return Err(LineDataError::Conflict(message!(
            "dns-line-sources-limit",
            "there are {MAX_SOURCES} line sources, which is the limit; one source can take several files"
        )));
    }
    let count = |source: &Source| source.data.as_ref().map_or(0, Version::count);
    let others = others.iter().filter_map(|(_, stored)| stored.as_ref().ok());
    let all = count(new) + others.map(|it| count(&it.document)).sum::<usize>();
    if all > MAX_NETWORKS && count(new) > old.map_or(0, count) {
        return Err(LineDataError::Conflict(message!(
            "dns-all-line-sources-together-networks",
            "all line sources together would have {all} networks; the limit is {MAX_NETWORKS}"
        )));
    }
    Ok(())
}

/// Writes the networks to the store in chunks. Returns the key and the revision of each chunk.
async fn write_chunks(
    member: &Member,
    (version, networks): Upload<'_>,
) -> Result<Vec<(String, Revision)>, StoreError> {
    // Check the store's size limit here. The store itself would let these writes use the spare space that it reserves
    // for failovers.
    let quota = member.quota();
    let live_bytes = quota.used() + version.bytes as u64;
    if live_bytes > quota.limit {
        let limit = quota.limit;
        return Err(StoreError::StoreFull { live_bytes, limit });
    }
    let mut written = Vec::new();
    let keys = Vec::from_iter(version.keys());
    for (key, chunk) in keys.into_iter().zip(networks.bytes().chunks(CHUNK_BYTES)) {
        let committed = member.txn(Txn::new().put(SPACE, key.as_str(), chunk.to_vec())).await?;
        written.push((key, committed.revision));
    }
    Ok(written)
}
