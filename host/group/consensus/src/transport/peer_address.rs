//! Where a member is dialled, also while it moves.

/// Where one member is dialled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PeerAddress {
    /// The address that the group knows.
    known: String,
    /// Where the member was before, until it has answered at the known address: an operator can tell the group
    /// of a move before it happens.
    earlier: Option<String>,
}

impl PeerAddress {
    /// A member at this address.
    pub(crate) fn new(known: String) -> Self {
        Self { known, earlier: None }
    }

    /// The address that the group knows.
    pub(crate) fn known(&self) -> &str {
        &self.known
    }

    /// All addresses to dial.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let earlier = self.earlier.iter();
        std::iter::once(&self.known).chain(earlier).cloned().collect()
    }

    /// The group knows the member at this address now.
    pub(crate) fn move_to(&mut self, addr: &str) {
        if self.known == addr {
            return;
        }
        let left = std::mem::replace(&mut self.known, addr.to_owned());
        // It may never have answered at the address that it leaves.
        let earlier = self.earlier.take().unwrap_or(left);
        self.earlier = Some(earlier).filter(|earlier| earlier != addr);
    }

    /// The member has answered at this address.
    pub(crate) fn record_answer(&mut self, addr: &str) {
        if self.known == addr {
            self.earlier = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_old_address_is_dialled_until_the_member_answers_at_the_new_one() {
        let mut address = PeerAddress::new("old:1".into());
        address.move_to("new:1");
        assert_eq!(address.addresses(), ["new:1", "old:1"]);
        address.record_answer("old:1");
        assert_eq!(address.addresses(), ["new:1", "old:1"], "not there yet");
        address.record_answer("new:1");
        assert_eq!(address.addresses(), ["new:1"]);
    }

    #[test]
    fn a_move_that_is_called_off_or_changed_starts_where_the_member_still_is() {
        let mut address = PeerAddress::new("old:1".into());
        address.move_to("new:1");
        address.move_to("newer:1");
        assert_eq!(address.addresses(), ["newer:1", "old:1"]);
        address.move_to("old:1");
        assert_eq!(address.addresses(), ["old:1"]);
    }
}
