//! Checks the proposal of a steering policy, which is as untrusted as any plugin.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use super::{Assignment, Line, Proposal, Snapshot};
use crate::log::{quoted, shortened};

// The weights that a steering policy plugin may propose for a site. This and the following limits are also stated in
// the WIT file.
const WEIGHTS: RangeInclusive<u32> = 1..=100;
const LONGEST_TEXT: usize = 200;
const MOST_WARNINGS: usize = 16;

/// The maximum number of characters shown of an unknown ISP line code or site code in a steering policy's proposal.
const LONGEST_CODE: usize = 64;

/// Validates a steering policy's proposal (which sites serve each ISP line) against the snapshot that the policy was
/// given. Returns the proposal with its texts sanitised for display.
pub(super) fn proposal(mut proposal: Proposal, snapshot: &Snapshot) -> Result<Proposal, String> {
    let mut open = BTreeMap::from_iter(snapshot.lines.iter().map(|it| (it.code.as_str(), it)));
    for assignment in &mut proposal.assignments {
        let code = shortened(&assignment.line, LONGEST_CODE);
        let line = open.remove(assignment.line.as_str());
        let line =
            line.ok_or_else(|| format!("the line {code} is unknown, or is assigned twice"))?;
        owners(assignment, line, snapshot.spread)
            .map_err(|fault| format!("the line {code} {fault}"))?;
        assignment.reason = text(&format!("the reason for {code}"), &assignment.reason)?;
    }
    if let Some(code) = open.keys().next() {
        return Err(format!("the line {code} is left out"));
    }
    if proposal.warnings.len() > MOST_WARNINGS {
        return Err(format!("there are more than {MOST_WARNINGS} warnings"));
    }
    for warning in &mut proposal.warnings {
        *warning = text("a warning", warning)?;
    }
    Ok(proposal)
}

fn owners(assignment: &Assignment, line: &Line, spread: bool) -> Result<(), String> {
    match assignment.owners.len() {
        0 => return Err("gets no site".to_owned()),
        2.. if !spread => return Err("gets several sites, which needs `spread`".to_owned()),
        _ => {}
    }
    let mut open = BTreeSet::from_iter(line.candidates.iter().map(|it| &it.site));
    for share in &assignment.owners {
        let (site, weight) = (shortened(&share.site, LONGEST_CODE), share.weight);
        if !open.remove(&share.site) {
            return Err(format!(
                "gets {site}, which is not among its candidates, or gets it twice"
            ));
        }
        if !WEIGHTS.contains(&weight) {
            return Err(format!(
                "gets {site} with the weight {weight}, which is not in {WEIGHTS:?}"
            ));
        }
    }
    Ok(())
}

fn text(what: &str, text: &str) -> Result<String, String> {
    match text.trim().is_empty() || text.chars().count() > LONGEST_TEXT {
        true => Err(format!("{what} is empty, or has more than {LONGEST_TEXT} characters")),
        false => Ok(quoted(text)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn checked(spread: bool, change: impl FnOnce(&mut Value)) -> Result<Proposal, String> {
        let candidate =
            |site| json!({"site": site, "claim": "Lists", "priority": 1, "families": ["Ipv4"]});
        let line = |code, candidates: Value| json!({"code": code, "candidates": candidates, "owners": [], "built_in": [], "pinned": false});
        let snapshot = json!({
            "service": "shop", "spread": spread, "seed": 0, "extensions": [],
            "sites": [{"code": "bj", "health": "Up"}, {"code": "hk", "health": "Down"}, {"code": "sh", "health": "Up"}],
            "lines": [line("CT", json!([candidate("sh"), candidate("bj")])), line("CU", json!([candidate("bj")]))],
        });
        let to = |line, site| json!({"line": line, "owners": [{"site": site, "weight": 100}], "reason": "why not"});
        let mut given = json!({"assignments": [to("CU", "bj"), to("CT", "sh")], "warnings": []});
        change(&mut given);
        proposal(from_value(given).unwrap(), &from_value(snapshot).unwrap())
    }

    #[test]
    fn a_proposal_that_breaks_a_rule_is_refused() {
        let share = |site| json!({"site": site, "weight": 1});
        let cases = [
            ("/assignments", json!([]), "CT is left out"),
            ("/assignments/0/line", json!("CMCC"), "CMCC is unknown"),
            ("/assignments/1/line", json!("CU"), "assigned twice"),
            ("/assignments/0/owners", json!([]), "CU gets no site"),
            ("/assignments/0/owners/0/site", json!("x"), "gets x, which"),
            ("/assignments/0/owners/0/site", json!("hk"), "gets hk, which"),
            ("/assignments/0/owners/0/site", json!("sh"), "gets sh, which"),
            ("/assignments/0/owners", json!([share("bj"), share("bj")]), "twice"),
            ("/assignments/0/owners/0/weight", json!(0), "weight 0"),
            ("/assignments/0/owners/0/weight", json!(101), "weight 101"),
            ("/assignments/0/reason", json!(" "), "reason for CU"),
            ("/assignments/0/reason", json!("长".repeat(201)), "200"),
            ("/warnings", json!(vec!["full"; 17]), "16 warnings"),
            ("/warnings", json!([""]), "a warning is empty"),
        ];
        for (at, value, words) in cases {
            let refusal = checked(true, |it| *it.pointer_mut(at).unwrap() = value).unwrap_err();
            assert!(refusal.contains(words), "{at}: {refusal}");
        }
        let shared =
            |it: &mut Value| it["assignments"][1]["owners"] = json!([share("sh"), share("bj")]);
        checked(true, shared).unwrap();
        assert!(checked(false, shared).unwrap_err().contains("`spread`"));
    }

    #[test]
    fn control_characters_in_a_proposal_are_removed() {
        let proposal = checked(false, |it| {
            it["assignments"][0]["reason"] = json!("a\u{1b}[2J\nb");
            it["warnings"] = json!(["c\rd"]);
        });
        let proposal = proposal.unwrap();
        assert_eq!(proposal.assignments[0].reason, "a [2J b");
        assert_eq!(proposal.warnings, ["c d"]);
    }
}
