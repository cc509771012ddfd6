//! Requests that several `portolan kv` commands share.

use portolan_api_types::Call;
use portolan_api_types::kv::{self, Item, Page, Txn, TxnOutcome, TxnStep};
use portolan_kv::LeaseId;

use crate::{ClientError, Session};

/// Builds the API call for a transaction that runs these steps unconditionally.
pub(super) fn steps(then: Vec<TxnStep>) -> Call<TxnOutcome> {
    kv::transact(&Txn { then, ..Txn::default() })
}

/// Creates a lease for `key`, and returns its id.
pub(super) async fn grant(
    session: &Session,
    key: &str,
    ttl_s: u64,
) -> Result<LeaseId, ClientError> {
    // Saturate an oversized TTL: the server refuses it and names its limit.
    let call = kv::grant(u32::try_from(ttl_s).unwrap_or(u32::MAX));
    Ok(session.fetch(call.about(key)).await?.id)
}

/// Parses the TTL of a lease into whole seconds.
pub(super) fn seconds(text: &str) -> Result<u64, String> {
    let time = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    match time.subsec_nanos() == 0 && !time.is_zero() {
        true => Ok(time.as_secs()),
        false => Err("a lease lasts whole seconds, one at least".to_owned()),
    }
}

/// The pages of a list, all as of one revision.
pub(super) struct Pages<'a> {
    session: &'a Session,
    prefix: &'a str,
    keys_only: bool,
    next: Option<Call<Page>>,
}

impl<'a> Pages<'a> {
    pub(super) fn new(session: &'a Session, prefix: &'a str, keys_only: bool) -> Self {
        let next = Some(kv::list(prefix, keys_only, None));
        Self { session, prefix, keys_only, next }
    }

    pub(super) async fn next(&mut self) -> Result<Option<Vec<Item>>, ClientError> {
        let Some(call) = self.next.take() else {
            return Ok(None);
        };
        let page = self.session.fetch(call).await?;
        let after = |start| kv::list(self.prefix, self.keys_only, Some((page.revision, start)));
        self.next = page.next.as_deref().map(after);
        Ok(Some(page.items))
    }
}
