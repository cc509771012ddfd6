//! The names that CocoaSyncer (an earlier DNS failover tool) uses for platforms, ISP lines and network types.

use std::collections::BTreeSet;

use portolan_dns::{Family, LineCode};
use portolan_types::{Message, message};
use serde::{Deserialize, Serialize};

/// Alibaba Cloud DNS as named by CocoaSyncer, an earlier DNS failover tool that supports no other provider.
pub(crate) const ALI: &str = "Ali";
/// The plugin for Alibaba Cloud DNS.
pub(crate) const ALI_PLUGIN: &str = "alidns";
/// The API host to which the plugin `alidns` sends its requests.
pub(crate) const ALI_HOST: &str = "alidns.aliyuncs.com";
/// The default TTL at Alibaba Cloud DNS, and the shortest that its free edition accepts. It is used for the API of
/// CocoaSyncer (an earlier DNS failover tool), which has no TTL field.
pub(crate) const ALI_TTL: u32 = 600;

/// The ISP lines that CocoaSyncer (an earlier DNS failover tool) knows. Portolan uses the same codes.
const LINES: [&str; 6] = ["default", "CT", "CU", "CMCC", "CNEdu", "OverSea"];
/// CocoaSyncer's word for "this node serves no line".
pub(crate) const NONE: &str = "None";

/// The ISP lines that a CocoaSyncer node serves.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Isps {
    /// The ISP lines of a node of CocoaSyncer (an earlier DNS failover tool), in the order in which it sent them.
    pub(crate) lines: Vec<LineCode>,
    /// Whether a node of CocoaSyncer (an earlier DNS failover tool) is marked to serve no ISP line and never take one
    /// over. If this is false and `lines` is empty, the node's lines were never set.
    pub(crate) none: bool,
}

impl Isps {
    /// Parses the field `ISPs` of a node of CocoaSyncer (an earlier DNS failover tool). Invalid entries are left out,
    /// and returned with their index and an error message.
    pub(crate) fn parse(codes: &[String]) -> (Self, Vec<(usize, Message)>) {
        let (mut isps, mut wrong) = (Self::default(), vec![]);
        for (index, code) in codes.iter().enumerate().filter(|(_, code)| *code != NONE) {
            match line(code) {
                Some(line) if isps.lines.contains(&line) => {}
                Some(line) => isps.lines.push(line),
                None => wrong.push((index, unknown_line(code))),
            }
        }
        if let Some(index) = codes.iter().position(|code| code == NONE) {
            isps.none = isps.lines.is_empty();
            if !isps.none {
                let sentence = message!(
                    "cocoa-none-says-node-serves-no",
                    "`None` says that the node serves no line, and it has others"
                );
                wrong.push((index, sentence.to_owned()));
            }
        }
        (isps, wrong)
    }

    /// The line codes as CocoaSyncer writes them.
    pub(crate) fn codes(&self) -> Vec<String> {
        if self.none {
            return vec![NONE.to_owned()];
        }
        self.lines.iter().map(ToString::to_string).collect()
    }
}

/// Whether CocoaSyncer, an earlier failover tool, has this ISP line.
pub(crate) fn is_known(line: &LineCode) -> bool {
    LINES.contains(&line.as_str())
}

fn line(code: &str) -> Option<LineCode> {
    let line = LineCode::parse(code).ok()?;
    Some(line).filter(is_known)
}

fn unknown_line(code: &str) -> Message {
    message!(
        "cocoa-not-line-contract",
        "`{code}` is not a line of this contract; write {lines}, or {NONE} alone",
        code = code.escape_debug(),
        lines = LINES.join(", ")
    )
}

/// The address families at which a node is reached.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum NetworkType {
    /// The node's network type was never set.
    #[default]
    #[serde(rename = "")]
    Unset,
    #[serde(rename = "IPV4")]
    Ipv4,
    #[serde(rename = "IPV6")]
    Ipv6,
    Both,
}

impl NetworkType {
    pub(crate) fn parse(text: &str) -> Result<Self, Message> {
        match text {
            "" => Ok(Self::Unset),
            "IPV4" => Ok(Self::Ipv4),
            "IPV6" => Ok(Self::Ipv6),
            "Both" => Ok(Self::Both),
            other => Err(message!(
                "cocoa-not-network-type",
                "`{other}` is not a network type; write IPV4, IPV6 or Both",
                other = other.escape_debug()
            )),
        }
    }

    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Unset => "",
            Self::Ipv4 => "IPV4",
            Self::Ipv6 => "IPV6",
            Self::Both => "Both",
        }
    }

    pub(crate) fn of(families: &BTreeSet<Family>) -> Self {
        let has = |family| families.contains(&family);
        match (has(Family::Ipv4), has(Family::Ipv6)) {
            (true, true) => Self::Both,
            (true, false) => Self::Ipv4,
            (false, true) => Self::Ipv6,
            (false, false) => Self::Unset,
        }
    }

    pub(crate) fn families(self) -> BTreeSet<Family> {
        match self {
            Self::Unset => BTreeSet::new(),
            Self::Ipv4 => [Family::Ipv4].into(),
            Self::Ipv6 => [Family::Ipv6].into(),
            Self::Both => Family::ALL.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn isps(codes: &[&str]) -> (Vec<String>, Vec<(usize, Message)>) {
        let codes: Vec<String> = codes.iter().map(ToString::to_string).collect();
        let (isps, wrong) = Isps::parse(&codes);
        (isps.codes(), wrong)
    }

    #[test]
    fn lines_are_written_as_they_were_read() {
        let all = ["OverSea", "default", "CT", "CU", "CMCC", "CNEdu"];
        assert_eq!(isps(&all).0, all);
        assert_eq!(isps(&["None"]).0, ["None"]);
        assert!(isps(&[]).0.is_empty());
        assert_eq!(isps(&["CT", "CT"]).0, ["CT"]);
    }

    #[test]
    fn invalid_lines_are_left_out_and_the_error_lists_valid_ones() {
        let (lines, wrong) = isps(&["CT", "ct"]);
        let (index, sentence) = &wrong[0];
        assert_eq!((lines, *index), (vec!["CT".to_owned()], 1));
        assert!(sentence.contains("`ct`") && sentence.contains("CNEdu"), "{sentence}");
        let (lines, wrong) = isps(&["None", "CT"]);
        assert_eq!((lines, wrong[0].0), (vec!["CT".to_owned()], 0));
        assert!(NetworkType::parse("ipv4").unwrap_err().contains("IPV4"));
    }

    #[test]
    fn network_types_are_sets_of_families() {
        for text in ["", "IPV4", "IPV6", "Both"] {
            let parsed = NetworkType::parse(text).unwrap();
            assert_eq!(parsed.as_str(), text);
            assert_eq!(NetworkType::of(&parsed.families()), parsed);
        }
    }
}
