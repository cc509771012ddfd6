//! The group: its leader, and the state of its members.

use portolan_troubles::{GroupStatus, MemberRole};

use super::section::section;
use crate::table::{count, table, word};

pub(super) fn text(group: &GroupStatus, width: Option<u16>) -> String {
    let members = group.members.iter();
    let voters = members.clone().filter(|it| it.role != MemberRole::Learner);
    let leader = match group.leader {
        Some(leader) => format!("member {leader} leads"),
        None => "nobody leads".to_owned(),
    };
    let headline = format!(
        "Group: member {} answers, {leader}, {}, term {}",
        group.asked,
        count(voters.count(), "voter"),
        group.term,
    );
    let rows = members.map(|member| {
        let heard = member.heard_ms.map(|ms| format!("{}s ago", ms / 1_000));
        [
            member.id.to_string(),
            member.address.clone(),
            word(&member.role),
            heard.unwrap_or_default(),
            member.state.to_string(),
        ]
    });
    let header = ["MEMBER", "ADDRESS", "ROLE", "HEARD", "STATE"];
    section(headline, &table(header, rows, width))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_group_section_has_a_row_for_each_member() {
        let member = |id: u64, role: &str, heard_ms: Option<u64>, state: &str| {
            json!({"id": id, "address": format!("m{id}:1"), "role": role, "heard_ms": heard_ms,
                   "ready": false, "state": state})
        };
        let group = json!({"asked": 2, "leader": 1, "term": 4, "features": 2, "members": [
            member(1, "leader", None, "ready"),
            member(2, "voter", Some(1_200), "ready"),
            member(3, "learner", Some(50_000), "does not answer here: gone"),
        ]});
        let expected = "\
Group: member 2 answers, member 1 leads, 2 voters, term 4
MEMBER  ADDRESS  ROLE     HEARD    STATE
1       m1:1     leader            ready
2       m2:1     voter    1s ago   ready
3       m3:1     learner  50s ago  does not answer here: gone";
        assert_eq!(text(&serde_json::from_value(group).unwrap(), None), expected);
    }
}
