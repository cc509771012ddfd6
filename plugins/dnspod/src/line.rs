//! Translates DNS line codes between Portolan and DNSPod.

/// An ISP line that means the same at every provider, as a tuple of Portolan's code, DNSPod's id and DNSPod's name.
type Shared = (&'static str, &'static str, &'static str);

/// The longest line code that the daemon accepts, in bytes.
const MAX_CODE: usize = 64;

const SHARED: [Shared; 6] = [
    ("default", "0", "默认"),
    ("CT", "10=0", "电信"),
    ("CU", "10=1", "联通"),
    ("CMCC", "10=3", "移动"),
    ("CNEdu", "10=2", "教育网"),
    ("OverSea", "3=0", "境外"),
];

/// Converts Portolan's line code to DNSPod's line name, and to DNSPod's line id if that is known. For a line that only
/// DNSPod has, the code is used unchanged.
pub(crate) fn to_service(code: &str) -> (&str, Option<&str>) {
    match SHARED.iter().find(|(ours, ..)| *ours == code) {
        Some((_, id, name)) => (name, Some(id)),
        None => (code, code.contains('=').then_some(code)),
    }
}

/// Converts a DNSPod line to Portolan's line code. A line that only DNSPod has gets its name as the code, or its id if
/// the name is not a valid code.
pub(crate) fn from_service<'a>(id: &'a str, name: &'a str) -> &'a str {
    match SHARED.iter().find(|(_, theirs, _)| *theirs == id) {
        Some((ours, ..)) => ours,
        None if can_be_code(name) => name,
        None => id,
    }
}

/// Whether DNSPod's name for an ISP line can be used as Portolan's code for that line. It must be a valid code, and
/// must not look like one of Portolan's standard line codes or like a DNSPod line id.
fn can_be_code(name: &str) -> bool {
    let is_odd = |c: char| c.is_whitespace() || c.is_control() || c == '=';
    (1..=MAX_CODE).contains(&name.len())
        && !name.contains(is_odd)
        && SHARED.iter().all(|(ours, ..)| *ours != name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shared_codes_are_translated_and_the_others_pass() {
        assert_eq!(to_service("CMCC"), ("移动", Some("10=3")));
        assert_eq!(from_service("3=0", "境外"), "OverSea");
        assert_eq!(from_service("0", "Default"), "default", "the id decides");
        assert_eq!(to_service("浙江电信"), ("浙江电信", None));
        assert_eq!(from_service("10=22", "浙江电信"), "浙江电信");
        for (ours, id, name) in SHARED {
            assert_eq!(from_service(id, name), ours);
            assert_eq!(to_service(ours), (name, Some(id)));
        }
    }

    #[test]
    fn a_line_with_a_misleading_name_is_not_mixed_up_with_the_shared_one() {
        for name in ["default", "Office Berlin", "北京\u{3000}机房", "10=0", &"长".repeat(22)]
        {
            assert_eq!(from_service("80=7", name), "80=7");
        }
        assert_eq!(to_service("80=7"), ("80=7", Some("80=7")));
    }
}
