//! `portolan member`.

use clap::Subcommand;
use portolan_api_types::group::{self, NewMember};
use portolan_troubles::{MemberRole, MemberStatus};

use crate::invite::Invite;
use crate::table::{decimal, labelled_table, or_empty, time, word};
use crate::{ClientError, Run, Session, resource};

/// The subcommands of `portolan member`.
#[derive(Debug, Subcommand)]
pub enum MemberCommand {
    /// Show the members of the group
    List,
    /// Show a member
    Show {
        /// The member's id
        id: u64,
    },
    /// Print an invitation for one new member, which `portolan serve --join` takes
    Invite(Invite),
    /// Add a standby as a learner: it gets all data and does not vote
    Add {
        /// The id that the waiting daemon was started with
        id: u64,
        /// The address at which the group reaches the daemon that waits to join
        #[arg(value_name = "HOST:PORT")]
        address: String,
        /// The text in tls/standby.code in the standby's data directory; needed if the group connects to it over TLS
        #[arg(long)]
        code: Option<String>,
    },
    /// Make a learner a voter, once it has caught up
    Promote {
        /// The member's id
        id: u64,
    },
    /// Make a voter a learner; a leader hands over first
    Demote {
        /// The member's id
        id: u64,
    },
    /// Remove a member from the group, whether it runs or not; a leader hands over first, and the id is never
    /// used again
    Delete {
        /// The member's id
        id: u64,
    },
    /// Hand leadership over to another voter
    Transfer {
        /// The next leader [default: the voter with the most complete log]
        id: Option<u64>,
    },
    /// Let a new group serve clients although another group calls its founder as a member
    Confirm,
    /// Change a member's address, before or after it moves there
    Set {
        /// The member's id
        id: u64,
        /// The member's new address
        #[arg(long, value_name = "HOST:PORT")]
        address: String,
    },
}

impl Run for MemberCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List => {
                let reply = session.api.call(group::members()).await?;
                session.print(&reply, |all| members_table(&all.members, session.width()))
            }
            Self::Show { id } => {
                let (all, id) = (session.api.call(group::members()).await?, id.to_string());
                resource::show_listed(session, &all.json()["members"], "id", "member", &id)
            }
            Self::Invite(invite) => invite.run(session).await,
            Self::Add { id, address, code } => {
                let sentence = format!(
                    "member {id} is a learner; make it a voter with `portolan member promote {id}`"
                );
                let add = group::add_member(&NewMember { id, address, code });
                session.change(add, &sentence).await
            }
            Self::Promote { id } => {
                let sentence = format!("member {id} votes");
                session.change(group::promote(id), &sentence).await
            }
            Self::Demote { id } => {
                let sentence = format!("member {id} is a learner");
                session.change(group::demote(id), &sentence).await
            }
            Self::Delete { id } => {
                let sentence = format!("member {id} is removed");
                session.change(group::remove_member(id), &sentence).await?;
                session.note(
                    "whoever has a copy of its data directory has the group's keys: unless you have deleted all of \
                     them, run `portolan tls rotate` and then `portolan key rotate`",
                );
                Ok(())
            }
            Self::Transfer { id } => {
                let reply = session.api.call(group::transfer(id)).await?;
                session.print(&reply, |now| format!("member {} leads", now.leader))
            }
            Self::Confirm => {
                session.change(group::confirm(), "the group is confirmed and serves clients").await
            }
            Self::Set { id, address } => {
                let sentence = format!(
                    "the group knows member {id} at {address}; if it does not run there yet, restart it with \
                     that address"
                );
                session.change(group::set_address(id, address), &sentence).await
            }
        }
    }
}

fn members_table(members: &[MemberStatus], width: Option<u16>) -> String {
    let rows = members.iter().map(|member| {
        let follows = member.role != MemberRole::Leader;
        let heard = member.heard_ms.map(|ms| format!("{}s ago", ms / 1_000));
        let round_trip = member.round_trip_ms.map(|ms| format!("{} ms", decimal(ms)));
        let until = member.certificate_until_ms.map(time);
        [
            ("MEMBER", member.id.to_string()),
            ("ADDRESS", member.address.clone()),
            ("ROLE", word(&member.role)),
            ("LAG", or_empty(member.lag.filter(|_| follows))),
            ("HEARD", or_empty(heard)),
            ("ROUND TRIP", or_empty(round_trip)),
            ("VERSION", or_empty(member.version.as_deref())),
            ("COMMIT", or_empty(member.commit.as_deref())),
            ("CERTIFICATE UNTIL", or_empty(until)),
            ("STATE", member.state.to_string()),
        ]
    });
    labelled_table(rows, width)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_member_is_a_row_with_its_lag_and_last_contact() {
        let members: Vec<MemberStatus> = from_value(json!([
            {"id": 1, "address": "m1:1", "role": "leader", "lag": 0, "heard_ms": null, "round_trip_ms": null,
             "version": "0.1.0", "certificate_until_ms": null, "ready": true, "state": "ready"},
            {"id": 2, "address": "m2:1", "role": "voter", "lag": 12, "heard_ms": 1_200, "round_trip_ms": 30.25,
             "version": "0.1.0", "certificate_until_ms": null, "ready": true, "state": "ready"},
            {"id": 3, "address": "m3:1", "role": "learner", "lag": 900, "heard_ms": 50_000,
             "round_trip_ms": null, "version": null, "certificate_until_ms": null, "ready": false,
             "state": "gone"}
        ]))
        .unwrap();
        let expected = "\
MEMBER  ADDRESS  ROLE     LAG  HEARD    ROUND TRIP  VERSION  STATE
1       m1:1     leader                             0.1.0    ready
2       m2:1     voter    12   1s ago   30.25 ms    0.1.0    ready
3       m3:1     learner  900  50s ago                       gone";
        assert_eq!(members_table(&members, None), expected);
    }
}
