//! The subcommands `export`, `diff`, `apply` and `schema`.

use clap::Subcommand;
use portolan_api_types::desired::{self, StateDiff};
use portolan_desired::schema;
use portolan_state_files::{StateFormat, write};
use serde_json::json;

use crate::apply::comparison::{Comparison, Sections, StateInput, fetch};
use crate::apply::review::{Review, large_deletions};
use crate::apply::text;
use crate::session::terminal::{confirm, print_data};
use crate::session::{ClientError, Connection, Session};

/// The commands for the whole desired state.
#[derive(Debug, Subcommand)]
pub enum StateCommand {
    /// Print the whole desired state, with references in place of its secrets
    Export {
        /// The output format: yaml, json or toml
        #[arg(long, value_name = "FORMAT", default_value = "yaml")]
        format: StateFormat,
        #[command(flatten)]
        sections: Sections,
    },
    /// Check files of the desired state, and show what `apply` would change; exit with 6 if there are changes
    Diff(StateInput),
    /// Check files of the desired state, and apply them to the group
    Apply {
        #[command(flatten)]
        input: StateInput,
        /// Apply only if the diff matches a reviewed one: give the fingerprint that `diff` printed, or a file of
        /// `diff --json`
        #[arg(long, value_name = "FINGERPRINT|FILE")]
        expect: Option<String>,
        /// Do not ask before pruning most of a zone or a section
        #[arg(long, short)]
        yes: bool,
    },
    /// Print the JSON Schema of the files that `apply` reads
    Schema,
}

impl StateCommand {
    /// Runs the command, and prints its result.
    pub fn run(self, connection: &Connection) -> Result<(), ClientError> {
        match self {
            Self::Export { format, sections } => {
                connection.run(async |session| export(session, format, &sections).await)
            }
            Self::Diff(input) => connection.run(async |session| diff(session, &input).await),
            Self::Apply { input, expect, yes } => {
                let review = expect.as_deref().map(Review::read).transpose()?;
                connection.run(async |session| apply(session, &input, review, yes).await)
            }
            Self::Schema => Ok(print_data(format!("{:#}\n", schema()).as_bytes())?),
        }
    }
}

async fn export(
    session: &Session,
    format: StateFormat,
    sections: &Sections,
) -> Result<(), ClientError> {
    let mut exported = fetch(session, desired::export).await?;
    exported.state.retain(|key, _| sections.has(key));
    exported.left_out.retain(|key| sections.has(key));
    if !exported.left_out.is_empty() {
        let left_out = exported.left_out.join(", ");
        session.note(&format!("left out, because your role may not read them: {left_out}"));
    }
    if !exported.unserved.is_empty() && exported.state.contains_key("zones") {
        let zones = exported.unserved.join(", ");
        session.note(&format!("left out, because no provider serves them: the records of {zones}"));
    }
    let format = if session.json() { StateFormat::Json } else { format };
    let text = write(exported.state, &schema(), format).map_err(|error| {
        ClientError::Failed(format!(
            "TOML cannot hold a value of the settings ({error}); use --format yaml"
        ))
    })?;
    Ok(print_data(text.as_bytes())?)
}

async fn diff(session: &Session, input: &StateInput) -> Result<(), ClientError> {
    let comparison = Comparison::new(session, input).await?;
    let (diff, obstacles) = (&comparison.diff, comparison.obstacles());
    show(session, diff, input.prune)?;
    if let Some(first) = obstacles.first() {
        let others = match obstacles.len() - 1 {
            0 => String::new(),
            count => format!(" (and {count} more)"),
        };
        session.note(&format!("this could not be applied as it was compared: {first}{others}"));
    }
    if diff.changes.is_empty() {
        return report(session, diff, "no changes");
    }
    report(session, diff, &format!("fingerprint: {}", diff.fingerprint))?;
    let counts = text::counts(diff, ["to create", "to change", "to delete"]);
    Err(ClientError::Drift(format!("the group differs from the files: {counts}")))
}

async fn apply(
    session: &Session,
    input: &StateInput,
    review: Option<Review>,
    yes: bool,
) -> Result<(), ClientError> {
    let mut comparison = Comparison::new(session, input).await?;
    comparison.refuse_obstacles(session)?;
    let diff = &comparison.diff;
    show(session, diff, input.prune)?;
    if diff.changes.is_empty() {
        return report(session, diff, "no changes");
    }
    match review {
        Some(review) => review.check(diff)?,
        None if input.prune && !yes => large_deletions(diff).map_or(Ok(()), |it| confirm(&it))?,
        None => {}
    }
    comparison.request.expect = Some(diff.fingerprint.clone());
    let applied = session.fetch(desired::apply(&comparison.request)).await?;
    applied.notes.iter().filter(|it| !diff.notes.contains(it)).for_each(|it| session.note(it));
    let counts = text::counts(&applied, ["created", "changed", "deleted"]);
    report(session, &applied, &format!("applied: {counts}"))
}

/// Prints the server's notes about the diff between the state files and the stored state and, unless `--json` is set,
/// the changes as text.
fn show(session: &Session, diff: &StateDiff, prune: bool) -> Result<(), ClientError> {
    diff.notes.iter().for_each(|note| session.note(note));
    let lines = text::lines(diff, prune);
    match session.json() || lines.is_empty() {
        true => Ok(()),
        false => session.line(&lines.join("\n")),
    }
}

/// Prints the summary `line`, or the whole diff with `--json`.
fn report(session: &Session, diff: &StateDiff, line: &str) -> Result<(), ClientError> {
    match session.json() {
        true => session.show_json(&json!(diff)),
        false => session.line(line),
    }
}
