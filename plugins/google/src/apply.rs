//! Applies changes in one request, or one by one if the service refuses that request.

use portolan_plugin::{
    Each,
    dns::{Change, Error, Outcome, RecordSet},
    sets::{self, rank, standing},
};
use serde_json::Value;

use crate::{
    api::{Api, all},
    rrset,
};

/// If the changes touch more names than this, the whole zone is read instead of each name.
const NAMES_READ_SINGLY: usize = 8;

/// The record set that one change deletes, and the record set that it adds.
struct Write<'a> {
    /// The position of this change in the list of changes that the plugin was asked to apply.
    index: usize,
    /// The domain name, if this write is part of swapping a CNAME for other records or the reverse. All writes of one
    /// such swap succeed or fail together.
    exchange: Option<&'a str>,
    /// The set to delete, exactly as the service returned it. The write succeeds only if it still matches.
    deletion: Option<&'a Value>,
    addition: Option<Value>,
}

pub(crate) fn apply(
    api: &Api,
    managed: &str,
    changes: &[Change],
    normal: &dyn Fn(RecordSet) -> Result<RecordSet, Error>,
) -> Each<Outcome> {
    let read = |name: Option<&str>| all(&|page| api.rrsets(managed, name, page));
    let existing =
        sets::concerned(changes, NAMES_READ_SINGLY, &read, |it: &Value| rrset::name(it).into())?;

    let (mut results, mut writes, mut blocked) = (Vec::new(), Vec::new(), Vec::new());
    for (index, change) in changes.iter().enumerate() {
        let key = &change.key;
        let exchange = matches!(rank(change, changes), 1 | 2).then_some(&*key.name);
        let deletion =
            existing.iter().find(|it| it["type"] == *key.rtype && rrset::name(it) == key.name);
        let result = change.clone().normalized(normal).and_then(|change| {
            if let Some(outcome) = settled(&change, deletion)? {
                return Ok(outcome);
            }
            let addition = change.after.as_ref().map(rrset::write);
            writes.push(Write { index, exchange, deletion, addition });
            Ok(Outcome::Applied)
        });
        if exchange.is_some() && matches!(result, Ok(Outcome::Stale) | Err(_)) {
            blocked.push((exchange, result.clone()));
        }
        results.push(result);
    }
    // Replacing a CNAME with other records, or the reverse, takes a delete and a create. If one cannot be written, drop
    // the other too, because otherwise the name would be left without an answer.
    for (exchange, result) in blocked {
        for write in writes.extract_if(.., |it| it.exchange == exchange) {
            results[write.index] = result.clone();
        }
    }
    if writes.is_empty() {
        return Ok(results);
    }

    let mut last = send(api, managed, &writes);
    let groups = sets::grouped(writes, |one, other| {
        one.exchange.is_some() && one.exchange == other.exchange
    });
    let one_by_one = groups.len() > 1 && last != Ok(Outcome::Applied) && !affects_all(&last);
    for group in groups {
        if one_by_one && !affects_all(&last) {
            last = send(api, managed, &group);
        }
        group.iter().for_each(|it| results[it.index] = last.clone());
    }
    Ok(results)
}

/// Returns the outcome of a record set change if it needs no write, or `None` if it has to be written.
fn settled(change: &Change, existing: Option<&Value>) -> Result<Option<Outcome>, Error> {
    if existing.is_some_and(|it| it["routingPolicy"].is_object()) {
        return Err(Error::Conflict(format!(
            "{} has a routing policy; delete it at Google, or use another name",
            change.show()
        )));
    }
    Ok(standing(change, existing.and_then(rrset::read).as_ref()).settled())
}

fn send(api: &Api, managed: &str, writes: &[Write]) -> Result<Outcome, Error> {
    let deletions = writes.iter().filter_map(|it| it.deletion).collect();
    let additions = writes.iter().filter_map(|it| it.addition.as_ref()).collect();
    Ok(match api.change(managed, deletions, additions)? {
        true => Outcome::Applied,
        false => Outcome::Stale,
    })
}

/// Whether a request failed for a reason unrelated to its record sets, so that other requests would fail too.
fn affects_all(result: &Result<Outcome, Error>) -> bool {
    !matches!(result, Ok(_) | Err(Error::Invalid(_) | Error::Conflict(_) | Error::Quota(_)))
}
