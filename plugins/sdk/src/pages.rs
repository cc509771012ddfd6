//! Paged lists.

use std::{cmp::Ordering, str::FromStr};

use crate::dns::Error;

/// Where a list continues: at `first` without a cursor, otherwise at the position that the previous page
/// returned.
pub fn start<T: FromStr>(cursor: Option<&str>, first: T) -> Result<T, Error> {
    let Some(cursor) = cursor else {
        return Ok(first);
    };
    cursor.parse().map_err(|_| Error::Invalid(format!("`{cursor}` is not a cursor of this list")))
}

/// The position of the page to request from a paginated list.
#[derive(Clone, Copy, Debug)]
pub struct Page {
    /// The page's number, counted from 1.
    pub number: usize,
    /// The number of items on all earlier pages.
    pub offset: usize,
}

/// An item of a paged list.
pub trait Item {
    /// The service's id for the item.
    fn id(&self) -> &str;
}

/// The items of all pages. `read` returns one page, and the number of items that the service reports for
/// all pages together. `what` describes the read, for messages: `reading the records of example.com`.
///
/// Pages shift if someone adds or deletes an item during the read, and a missed item would look deleted.
/// So the result is all items, each once, or an error.
pub fn all<T: Item>(
    what: &str,
    mut read: impl FnMut(Page) -> Result<(usize, Vec<T>), Error>,
) -> Result<Vec<T>, Error> {
    let mut items: Vec<T> = Vec::new();
    let mut announced: Option<usize> = None;
    for number in 1.. {
        let offset = items.len();
        let (total, page) = read(Page { number, offset })?;
        let was_last = page.is_empty() || offset + page.len() >= total;
        items.extend(page);
        if *announced.get_or_insert(total) != total {
            return Err(changed_meanwhile(what));
        }
        if was_last {
            break;
        }
    }
    let mut by_id: Vec<&T> = items.iter().collect();
    sort(&mut by_id, |one, other| one.id().cmp(other.id()));
    let twice = by_id.windows(2).any(|pair| pair[0].id() == pair[1].id());
    if twice || announced != Some(items.len()) {
        return Err(changed_meanwhile(what));
    }
    Ok(items)
}

/// The error for a paged list that changed while its pages were read.
pub fn changed_meanwhile(what: &str) -> Error {
    Error::Transient(format!("{what}: the zone was changed meanwhile"))
}

/// Sorts references. `order` is a function pointer rather than a closure, because each distinct closure would add two
/// KB of sort code to a component.
pub(crate) fn sort<T>(items: &mut [&T], order: fn(&T, &T) -> Ordering) {
    items.sort_unstable_by(|one, other| order(one, other));
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Item for String {
        fn id(&self) -> &str {
            self
        }
    }

    fn read(pages: &[(usize, &[&str])]) -> Result<usize, Error> {
        let items = all("reading", |page| {
            let (total, ids) = pages[page.number - 1];
            let ids: Vec<String> = ids.iter().map(|id| (*id).to_owned()).collect();
            Ok((total, ids))
        });
        items.map(|items| items.len())
    }

    #[test]
    fn items_of_all_pages_are_collected() {
        assert_eq!(read(&[(3, &["2", "1"]), (3, &["3"])]), Ok(3));
        assert_eq!(read(&[(0, &[])]), Ok(0));
    }

    #[test]
    fn list_that_changes_between_pages_is_an_error() {
        for pages in [
            // An item was deleted, so another moved to the page that was already read.
            &[(3, &["1", "2"][..]), (2, &[])][..],
            // An item was added between two pages, which shifted an item that was already read onto the next page.
            &[(3, &["1", "2"]), (3, &["2"])],
            // Fewer items arrived than announced.
            &[(3, &["1", "2"]), (3, &[])],
        ] {
            assert!(matches!(read(pages), Err(Error::Transient(_))), "{pages:?}");
        }
    }

    #[test]
    fn cursor_sets_the_start_of_a_list() {
        assert_eq!(start(None, 1), Ok(1));
        assert_eq!(start(Some("7"), 1), Ok(7));
        assert!(matches!(start(Some("x"), 1), Err(Error::Invalid(text)) if text.contains("`x`")));
    }
}
