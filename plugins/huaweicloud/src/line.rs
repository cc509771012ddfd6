//! Translates DNS line codes between Portolan and Huawei Cloud.

use portolan_plugin::lines::Codes;

/// The service's codes for the lines that mean the same at every provider.
const LINES: Codes =
    Codes(["default_view", "Dianxin", "Liantong", "Yidong", "Jiaoyuwang", "Abroad"]);

/// Portolan's line code and Huawei Cloud's line code for Cuba. Cuba needs its own mapping, because `CU` is China Unicom
/// in Portolan.
const CUBA: (&str, &str) = ("country-CU", "CU");

/// Translates one of Huawei Cloud's DNS line codes to Portolan's code.
pub(crate) fn ours(code: &str) -> &str {
    if code == CUBA.1 { CUBA.0 } else { LINES.ours(code) }
}

/// Translates one of Portolan's ISP line codes to Huawei Cloud's code.
pub(crate) fn theirs(code: &str) -> &str {
    if code == CUBA.0 { CUBA.1 } else { LINES.theirs(code) }
}

#[cfg(test)]
mod tests {
    use portolan_plugin::lines::SHARED;

    use super::*;

    #[test]
    fn cuba_is_not_china_unicom() {
        assert_eq!((ours("CU"), theirs("country-CU")), ("country-CU", "CU"));
        assert_eq!((ours("Liantong"), theirs("CU")), ("CU", "Liantong"));
    }

    #[test]
    fn the_shared_codes_are_translated_and_the_others_pass() {
        assert_eq!(LINES.theirs("CMCC"), "Yidong");
        assert_eq!(LINES.ours("Abroad"), "OverSea");
        assert_eq!(LINES.theirs("Dianxin_Hainan"), "Dianxin_Hainan");
        for (ours, theirs) in SHARED.into_iter().zip(LINES.0) {
            assert_eq!((LINES.ours(theirs), LINES.theirs(ours)), (ours, theirs));
        }
    }
}
