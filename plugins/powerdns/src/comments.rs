//! Converts the comments of a PowerDNS record set. Comments of other accounts become the attribute `comments`, each as
//! `ACCOUNT: TEXT`. Pure: no I/O.

use portolan_plugin::attributes::AttributeValue;
use portolan_plugin::dns::{Error, RecordSet};

use crate::api::Comment;

pub(crate) const ATTRIBUTE: &str = "comments";
/// Each PowerDNS comment has an `account` field that names its author. This is the value for comments that Portolan
/// writes.
pub(crate) const ACCOUNT: &str = "portolan";

fn entry(comment: &Comment) -> String {
    format!("{}: {}", comment.account, comment.content)
}

/// Copies PowerDNS's comments into a record set. The one written by Portolan becomes the set's `comment`. The others
/// are stored in an attribute.
pub(crate) fn read(set: RecordSet, standing: &[Comment]) -> RecordSet {
    let ours = standing.iter().find(|it| it.account == ACCOUNT);
    let others = standing.iter().filter(|it| it.account != ACCOUNT).map(entry);
    RecordSet { comment: ours.map(|it| it.content.clone()), ..set }
        .with_shared_attribute(ATTRIBUTE, &AttributeValue::Texts(others.collect()))
}

/// Refuses entries of the attribute `comments` that would not read back unchanged.
pub(crate) fn check(wanted: &RecordSet) -> Result<(), Error> {
    let mut entries =
        wanted.shared_attribute(ATTRIBUTE).into_iter().flat_map(AttributeValue::into_texts);
    match entries.all(|it| it.split_once(": ").is_some_and(|(account, _)| account != ACCOUNT)) {
        true => Ok(()),
        false => Err(Error::Invalid(format!(
            "each entry of `{ATTRIBUTE}` is `ACCOUNT: TEXT`, with another account than `{ACCOUNT}`"
        ))),
    }
}

/// The comments to send to PowerDNS with a record set. `None` if they do not change, so that a PowerDNS backend that
/// does not support comments never gets any.
pub(crate) fn written(wanted: &RecordSet, standing: &[Comment]) -> Option<Vec<Comment>> {
    let mut entries = match wanted.shared_attribute(ATTRIBUTE) {
        Some(named) => named.into_texts(),
        None => standing.iter().filter(|it| it.account != ACCOUNT).map(entry).collect(),
    };
    entries.extend(wanted.comment.iter().map(|it| format!("{ACCOUNT}: {it}")));
    let all = Vec::from_iter(entries.iter().map(|text| {
        let (account, content) = text.split_once(": ").unwrap_or_default();
        let new =
            || Comment { content: content.into(), account: account.into(), modified_at: None };
        standing.iter().find(|it| entry(it) == *text).cloned().unwrap_or_else(new)
    }));
    (all.len() != standing.len() || !all.iter().all(|it| standing.contains(it))).then_some(all)
}
