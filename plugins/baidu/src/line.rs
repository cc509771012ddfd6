//! The DNS lines of Baidu AI Cloud. The API lists only the account's line groups, which records use like any other
//! line.

use portolan_plugin::{dns::DnsLine, lines::Codes};

/// Baidu's codes for the lines that mean the same at every provider. The code of its overseas line is unknown, so
/// `OverSea` maps to a line group of that name.
const LINES: Codes = Codes(["default", "ct", "cnc", "cmnet", "edu", "OverSea"]);

/// The lines that every edition of Baidu's DNS service has. The enterprise edition also divides the first three by
/// province.
const BASIC: [(&str, &str); 5] = [
    ("ct", "China Telecom"),
    ("cnc", "China Unicom"),
    ("cmnet", "China Mobile"),
    ("edu", "Education network"),
    ("search", "Baidu's search engine"),
];

const PROVINCES: &str = "anhui beijing chongqing fujian gansu guangdong guangxi guizhou hainan hebei heilongjiang \
    henan hubei hunan jiangsu jiangxi jilin liaoning neimenggu ningxia qinghai shaanxi shandong shanghai shanxi \
    sichuan tianjin xinjiang xizang yunnan zhejiang";

/// The escape for a space in a line group's name, because a line code cannot contain spaces.
const SPACE: &str = "%20";

pub(crate) fn to_service(code: &str) -> String {
    LINES.theirs(code).replace(SPACE, " ")
}

pub(crate) fn from_service(line: &str) -> String {
    LINES.ours(line).replace(' ', SPACE)
}

/// All lines that a zone can use: the built-in ones and the account's line `groups`.
pub(crate) fn all(has_provinces: bool, groups: Vec<String>) -> Vec<DnsLine> {
    let mut lines = Vec::from(BASIC.map(|(code, label)| (code.to_owned(), label.to_owned())));
    for (isp, label) in BASIC[..3].iter().filter(|_| has_provinces) {
        let line = |province| (format!("{province}.{isp}"), format!("{label}, {province}"));
        lines.extend(PROVINCES.split(' ').map(line));
    }
    lines.extend(groups.into_iter().map(|name| (from_service(&name), name)));
    LINES.list(lines)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_enterprise_edition_lists_every_nested_line_of_the_manifest() {
        let manifest: serde_json::Value =
            serde_json::from_str(include_str!("manifest.json")).unwrap();
        let listed = all(true, Vec::new());
        for code in manifest["lines"].as_object().unwrap().values() {
            assert!(listed.iter().any(|line| *code == line.code), "{code}");
        }
    }

    #[test]
    fn a_line_group_with_a_space_has_a_code_without_one() {
        let listed = all(false, vec!["my office".to_owned()]);
        let code = &listed.last().unwrap().code;
        assert_eq!(code, "my%20office");
        assert_eq!(to_service(code), "my office");
    }
}
