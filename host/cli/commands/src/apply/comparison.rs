//! Asks the server to compare state files with the current state, and maps each error to a file and a line.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::PossibleValuesParser;
use portolan_api_types::desired::{self, StateDiff, StateProblem, StateRequest};
use portolan_api_types::resource::Payload;
use portolan_api_types::{Call, plugins};
use portolan_desired::{schema, section_names};
use portolan_state_files::{Mistake, Resolved, Resolver, StateFiles};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::session::table::count;
use crate::session::terminal::{one_line, print_error};
use crate::session::{ClientError, Session};

/// How long to retry while the group answers 503, as it does during an election or while it compiles a plugin.
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(500);

/// The `--only` flag, which limits a command to some sections of the desired state.
#[derive(Debug, Args)]
pub struct Sections {
    /// Limit the command to these sections of the desired state
    #[arg(
        long,
        value_name = "SECTION",
        value_delimiter = ',',
        value_parser = PossibleValuesParser::new(section_names())
    )]
    only: Vec<String>,
}

impl Sections {
    pub(crate) fn has(&self, key: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|it| it == key)
    }
}

/// The flags that name the state files to compare with the group's state, and the options for that comparison.
#[derive(Debug, Args)]
pub struct StateInput {
    /// Files in YAML, JSON or TOML, directories of them, or - for stdin
    #[arg(value_name = "PATH", required = true)]
    paths: Vec<PathBuf>,
    /// Also delete entries and records that are missing from the sections and record lists in the files
    #[arg(long)]
    pub(crate) prune: bool,
    /// Do not read secrets; keep the secrets that the group already stores
    #[arg(long)]
    no_secrets: bool,
    #[command(flatten)]
    sections: Sections,
}

/// State files that passed validation, and their diff against the group's current state.
pub(crate) struct Comparison {
    files: StateFiles,
    pub(crate) request: StateRequest,
    pub(crate) diff: StateDiff,
}

impl Comparison {
    /// Reads the files and fetches the diff. If the files have errors, prints them all and fails.
    pub(crate) async fn new(session: &Session, input: &StateInput) -> Result<Self, ClientError> {
        let mut files = StateFiles::read(&input.paths).map_err(|it| refuse(session, it, false))?;
        if !input.sections.only.is_empty() {
            if !input.sections.only.iter().any(|it| files.has(it)) {
                let message = "the files have none of the sections that --only names";
                return Err(ClientError::Usage(message.to_owned()));
            }
            files.keep_only(&input.sections.only);
        }
        let Resolved { state, mut mistakes, warnings } =
            resolver(session, &files, input).await.resolve(&files);
        for warning in warnings {
            session.note(&format!("warning: {warning}"));
        }
        let request = StateRequest { state, prune: input.prune, expect: None };
        let diff = match fetch(session, || desired::diff(&request)).await {
            Err(_) if !mistakes.is_empty() => StateDiff::default(),
            diff => diff?,
        };
        mistakes.extend(diff.problems.iter().map(|it| locate(&files, it)));
        if !mistakes.is_empty() {
            let denied = diff.problems.iter().any(|it| it.denied);
            return Err(refuse(session, mistakes, denied));
        }
        Ok(Self { files, request, diff })
    }

    /// The problems that keep this client from applying the files, such as a missing permission, each with its file and
    /// line.
    pub(crate) fn obstacles(&self) -> Vec<Mistake> {
        let obstacles = self.diff.obstacles.iter();
        obstacles.map(|it| locate(&self.files, it)).collect()
    }

    /// Fails if anything keeps this client from applying the files, after printing each obstacle.
    pub(crate) fn refuse_obstacles(&self, session: &Session) -> Result<(), ClientError> {
        let denied = self.diff.obstacles.iter().any(|it| it.denied);
        match self.obstacles() {
            obstacles if obstacles.is_empty() => Ok(()),
            obstacles => Err(refuse(session, obstacles, denied)),
        }
    }
}

/// Creates the resolver that gives the values in the state files their types and reads their secrets. If the files can
/// contain plugin settings, it also gets the types of those settings from the server.
async fn resolver(session: &Session, files: &StateFiles, input: &StateInput) -> Resolver {
    let mut resolver = Resolver::new(&schema(), !input.no_secrets);
    // If the caller's role may not list plugins, the types of their settings stay unknown, and the user must quote
    // string settings that look like numbers.
    if (files.has("providers") || files.has("clusters"))
        && let Ok(list) = session.fetch(plugins::list()).await
    {
        for status in list.plugins.into_iter().map(|it| it.status) {
            if let Some(asks) = status.asks {
                resolver.add_plugin(status.name, &asks.settings);
            }
        }
    }
    resolver
}

/// Sends a read-only call, and retries for up to `PATIENCE` while the server answers 503.
pub(crate) async fn fetch<A: Payload>(
    session: &Session,
    call: impl Fn() -> Call<A>,
) -> Result<A, ClientError> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match session.fetch(call()).await {
            Err(error) if error.status() == Some(503) && Instant::now() < deadline => {
                sleep(PAUSE).await
            }
            answer => return Ok(answer?),
        }
    }
}

fn locate(files: &StateFiles, problem: &StateProblem) -> Mistake {
    let mut mistake = files.mistake(&problem.path, problem.message.as_str());
    if let Some(other) = &problem.other {
        let other = files.mistake(other, "").place();
        mistake.message.push_str(&format!("; the first is at {other}"));
    }
    mistake
}

/// Prints the mistakes found in the state files, ordered by file and line, and returns the error that ends the command.
fn refuse(session: &Session, mut mistakes: Vec<Mistake>, is_denied: bool) -> ClientError {
    mistakes.sort();
    mistakes.dedup();
    if !session.json() {
        for mistake in &mistakes {
            print_error(&one_line(&mistake.to_string()));
        }
    } else if let Err(error) = session.show_json(&json!({"errors": mistakes})) {
        return error;
    }
    let message = format!("{}; nothing was changed", count(mistakes.len(), "error"));
    match is_denied {
        true => ClientError::refused(403, message),
        false => ClientError::Usage(message),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn the_schema_accepts_the_example_and_no_bare_secret() {
        let example = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../examples/two-sites/state");
        let files = StateFiles::read(&[example.into()]).unwrap();
        // Without a schema, the resolver leaves secret references unresolved, so the result is what an editor would
        // validate.
        let state = Value::from(Resolver::new(&Value::Null, false).resolve(&files).state);
        let schema = jsonschema::validator_for(&schema()).unwrap();
        assert_eq!(schema.validate(&state).map_err(|it| it.to_string()), Ok(()));
        assert!(!schema.is_valid(
            &json!({"providers": {"p": {"plugin": "x", "credentials": {"key": "bare"}}}})
        ));
        assert!(!schema.is_valid(&json!({"sites": {"a": {"wieght": 1}}})));
    }
}
