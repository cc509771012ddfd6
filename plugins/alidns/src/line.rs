//! Translates DNS line codes between Portolan and Alibaba Cloud DNS.

use portolan_plugin::lines::Codes;

/// The service's codes for the lines that mean the same at every provider.
pub(crate) const LINES: Codes = Codes(["default", "telecom", "unicom", "mobile", "edu", "oversea"]);

#[cfg(test)]
mod tests {
    use portolan_plugin::lines::SHARED;

    use super::*;

    #[test]
    fn the_shared_codes_are_translated_and_the_others_pass() {
        assert_eq!(LINES.theirs("CMCC"), "mobile");
        assert_eq!(LINES.ours("oversea"), "OverSea");
        assert_eq!(LINES.theirs("cn_unicom_hainan"), "cn_unicom_hainan");
        for (ours, theirs) in SHARED.into_iter().zip(LINES.0) {
            assert_eq!((LINES.ours(theirs), LINES.theirs(ours)), (ours, theirs));
        }
    }
}
