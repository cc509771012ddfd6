//! The addresses for connecting to a member. While a member moves to a new address, its old one is kept too.

/// The current address of one member, and its earlier address during a move.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PeerAddress {
    /// The address that the group has for the member.
    known: String,
    /// The member's previous address, kept until the member has answered at the new one. An operator can tell the group
    /// of a move before it happens.
    earlier: Option<String>,
}

impl PeerAddress {
    pub(crate) fn new(known: String) -> Self {
        Self { known, earlier: None }
    }

    /// The address that the group has for the member.
    pub(crate) fn known(&self) -> &str {
        &self.known
    }

    /// All addresses to dial.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let earlier = self.earlier.iter();
        std::iter::once(&self.known).chain(earlier).cloned().collect()
    }

    /// Records the member's new address, and keeps the previous one as a fallback.
    pub(crate) fn move_to(&mut self, addr: &str) {
        if self.known == addr {
            return;
        }
        let left = std::mem::replace(&mut self.known, addr.to_owned());
        // If the member changes its address again before it has answered at its new one, keep the original address as
        // the fallback: the address in between may never have worked.
        let earlier = self.earlier.take().unwrap_or(left);
        self.earlier = Some(earlier).filter(|earlier| earlier != addr);
    }

    /// Records that another member has answered at `addr`. If that is its new address, its previous address is no
    /// longer kept as a fallback.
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
    fn a_cancelled_or_changed_move_keeps_the_original_address() {
        let mut address = PeerAddress::new("old:1".into());
        address.move_to("new:1");
        address.move_to("newer:1");
        assert_eq!(address.addresses(), ["newer:1", "old:1"]);
        address.move_to("old:1");
        assert_eq!(address.addresses(), ["old:1"]);
    }
}
