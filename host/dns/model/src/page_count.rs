//! Compares the length of a paged list with what its service reports.

use portolan_types::{Message, message};

/// Counts the entries of a paged list to detect an incomplete read. Pages shift if a zone changes while it is read, and
/// a missed entry would be taken for deleted.
#[derive(Default)]
pub(crate) struct PageCount {
    entries: usize,
    total: Option<u32>,
}

impl PageCount {
    /// Counts the entries of one page of a provider's list. Fails with the reason if the pages are inconsistent, such
    /// as when the reported total changes.
    pub(crate) fn add(
        &mut self,
        entries: usize,
        total: Option<u32>,
        is_last: bool,
    ) -> Result<(), Message> {
        self.entries += entries;
        if total.is_some_and(|total| *self.total.get_or_insert(total) != total) {
            return Err(message!("record-was-changed-meanwhile", "was changed meanwhile"));
        }
        match self.total {
            Some(total) if is_last && total as usize != self.entries => Err(message!(
                "record-entries-service-reports",
                "has {entries} entries, but the service reports {total}",
                entries = self.entries
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_total_that_changes_is_noticed_even_if_the_last_one_fits() {
        let mut page_count = PageCount::default();
        assert_eq!(page_count.add(2, Some(4), false), Ok(()));
        assert_eq!(page_count.add(1, Some(3), true).unwrap_err(), "was changed meanwhile");
    }
}
