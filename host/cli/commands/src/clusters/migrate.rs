//! `portolan migrate` and `portolan migration`.

use clap::{Args, Subcommand};
use portolan_api_types::clusters::{self as api, BoolOrText, MigrateBody, NumberOrText};
use portolan_engine::{SlotRange, parse_ranges};
use portolan_shards::{ClusterRef, JobView};
use serde_json::{Value, json};

use super::budget::{Consent, Rate};
use super::listing::{ClusterFilter, each, print_all};
use super::output::{print, show, warn};
use super::progress::{self, slots_done};
use crate::table::{decimal, or_empty, table, time, word};
use crate::{ClientError, Run, Session, resource};

/// Moves slots from shard to shard.
#[derive(Debug, Args)]
pub struct Migrate {
    /// The cluster
    #[arg(value_name = "NS/NAME")]
    cluster: ClusterRef,
    /// The slots: 5, 0-99, or a list such as 5,7-9
    #[arg(value_parser = Slots::parse)]
    slots: Slots,
    /// The index of the shard that takes over the slots
    #[arg(long, value_name = "SHARD")]
    to: usize,
    /// Move only the ownership of the slots, and leave their keys where they are
    #[arg(long)]
    slot_only: bool,
    /// Migrate even if no replica follows the target shard's master, which leaves only one copy of the keys
    #[arg(long)]
    force: bool,
    /// Wait for the end and show the progress; the migration goes on if you interrupt the wait
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    rate: Rate,
    #[command(flatten)]
    consent: Consent,
}

/// The subcommands of `portolan migration`.
#[derive(Debug, Subcommand)]
pub enum MigrationCommand {
    /// Show the migrations of all clusters, or of some, including those that have ended
    List(ClusterFilter),
    /// Show a migration in full
    Show(MigrationRef),
    /// Cancel a migration, and its plan if it is the current one; slots that have moved stay in their new shard
    Cancel(MigrationRef),
    /// Pause a migration after its current step, and its plan if it is the current one
    Pause(MigrationRef),
    /// Resume a migration that is paused or has failed
    Resume(MigrationRef),
}

/// Names a migration.
#[derive(Debug, Args)]
pub struct MigrationRef {
    /// The cluster
    #[arg(value_name = "NS/NAME")]
    cluster: ClusterRef,
    /// The migration's id
    id: u64,
}

/// A comma-separated list of slot ranges, in the form that the API takes.
#[derive(Debug, Clone)]
struct Slots(String);

impl Slots {
    fn parse(text: &str) -> Result<Self, String> {
        let ranges = parse_ranges(text).map_err(|error| error.to_string())?;
        let texts: Vec<String> = ranges.iter().map(SlotRange::to_string).collect();
        Ok(Self(texts.join(",")))
    }
}

impl Run for MigrationCommand {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List(filter) => list(session, &filter).await,
            Self::Show(MigrationRef { cluster, id }) => {
                let all = session.api.call(api::migrations(&cluster)).await?;
                let all = &all.json()["data"]["migrations"];
                resource::show_listed(session, all, "id", "migration", &id.to_string())
            }
            Self::Cancel(chosen) => chosen.change(session, "cancel").await,
            Self::Pause(chosen) => chosen.change(session, "pause").await,
            Self::Resume(chosen) => chosen.change(session, "resume").await,
        }
    }
}

impl Run for Migrate {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let body = MigrateBody {
            target: self.to,
            slot: NumberOrText::Text(self.slots.0),
            slot_only: BoolOrText::Bool(self.slot_only),
            slot_only_of_kvctl: BoolOrText::default(),
            force: self.force,
            accept: Some(self.consent.accept.into_iter().collect()),
            max_bytes_per_s: self.rate.max_bytes_per_s,
        };
        let reply = session.api.call(api::migrate(&self.cluster, &body)).await?;
        let ids = reply.read()?.migrations;
        if self.wait {
            warn(session, reply.json());
            return progress::wait(session, &self.cluster, &ids).await;
        }
        let ids: Vec<String> = ids.iter().map(u64::to_string).collect();
        let sentence = format!("queued as migration {}", ids.join(", "));
        print(session, &reply, |_| Ok(sentence))
    }
}

impl MigrationRef {
    async fn change(&self, session: &Session, action: &str) -> Result<(), ClientError> {
        let Self { cluster, id } = self;
        show(session, api::change_migration(cluster, *id, action), |it| {
            format!("migration {id} is {}", word(&it.migration.state))
        })
        .await
    }
}

async fn list(session: &Session, filter: &ClusterFilter) -> Result<(), ClientError> {
    let all = filter.gather(session, api::migrations, "migrations").await?;
    // Fetch the shards too, to show the index of each migration's target shard: the migration has only the shard's
    // stable id.
    let shards = match session.json() {
        true => vec![],
        false => filter.gather(session, api::shards, "shards").await?,
    };
    print_all(session, "migrations", all, |all| migrations_table(&all, &shards, session.width()))
}

fn migrations_table(
    all: &[(String, Vec<JobView>)],
    shards: &[(String, Vec<Value>)],
    width: Option<u16>,
) -> String {
    let rows = each(all).map(|(cluster, _, migration)| {
        let job = &migration.job;
        let target =
            each(shards).find(|(of, _, shard)| *of == cluster && shard["id"] == json!(job.target));
        [
            cluster.clone(),
            job.id.to_string(),
            job.slots.to_string(),
            target.map_or("gone".to_owned(), |(_, index, _)| index.to_string()),
            word(&migration.state),
            format!("{}/{}", slots_done(migration), migration.slots_total),
            or_empty(job.keys_moved),
            or_empty(migration.rate_slots_per_s.map(decimal)),
            or_empty(migration.expected_end_ms.map(time)),
            job.attempts.to_string(),
            or_empty(job.reason.as_deref()),
        ]
    });
    let header = [
        "CLUSTER", "ID", "SLOTS", "TO", "STATE", "DONE", "KEYS", "SLOTS/S", "ENDS", "FAILED",
        "REASON",
    ];
    table(header, rows, width)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clusters::tests::{migration, shard};

    #[test]
    fn a_target_is_shown_by_its_index() {
        let running = json!({"id": 2, "target": 9, "slots_done": 4, "keys_moved": 90});
        let migrations =
            vec![migration("done", json!({"id": 1, "target": 7})), migration("running", running)];
        let shards = vec![shard(json!({"id": 3})), shard(json!({"id": 9}))];
        assert_eq!(
            migrations_table(&[(String::new(), migrations)], &[(String::new(), shards)], None),
            "ID  SLOTS  TO    STATE    DONE   KEYS  FAILED\n\
             1   0-9    gone  done     10/10        0\n\
             2   0-9    1     running  4/10   90    0"
        );
    }
}
