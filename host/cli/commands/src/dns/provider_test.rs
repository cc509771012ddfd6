//! `portolan dns provider test`.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use portolan_api_types::dns::{self, ProviderTest, TestOptions};
use portolan_dns::suite::SUBTREE;
use portolan_dns::{BindingName, ZoneName};
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep};

use crate::{ClientError, Run, Session};

const POLL: Duration = Duration::from_millis(300);
/// How often a progress note is printed while the test runs.
const PROGRESS: Duration = Duration::from_secs(15);
/// How long the group may be unreachable, as during an election or a restart, before the command gives up.
const PATIENCE: Duration = Duration::from_secs(60);

/// The arguments of `portolan dns provider test`.
#[derive(Debug, Args)]
pub struct TestArguments {
    /// The account
    #[arg(value_name = "NAME", value_parser = BindingName::parse)]
    name: BindingName,
    /// The zone to test in; by default the account's first zone
    #[arg(long, value_parser = ZoneName::parse)]
    zone: Option<ZoneName>,
    /// Where to write the result, with all HTTP exchanges and without secrets; by default portolan-test-NAME.json
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
}

impl Run for TestArguments {
    async fn run(self, session: &Session) -> Result<(), ClientError> {
        let name = &self.name;
        let mut test = self.follow(session).await?;
        let recording = test.recording.take();
        let mut result = json!(test);
        result["portolan"] = env!("CARGO_PKG_VERSION").into();
        let can_replay = recording.is_some();
        let mut report = recording.unwrap_or_else(|| json!({}));
        report["result"] = result.clone();
        let file = self.report.clone();
        let file = file.unwrap_or_else(|| format!("portolan-test-{name}.json").into());
        let written = fs::write(&file, format!("{report:#}\n"));

        let file = file.display();
        if session.json() {
            session.show_json(&result)?;
        } else if test.failure.is_none() {
            session.line(&format!("the provider {name} passes the conformance suite"))?;
            for content in &test.refused {
                session.line(&format!("it refuses {content}"))?;
            }
        }
        match (&written, can_replay) {
            (Err(error), _) => session.note(&format!("the report cannot be written to {file}: {error}")),
            (_, true) => session.note(&format!(
                "{file} has the report. It shows the zone's records, and no secret. `portolan plugin test {}.wasm \
                 --replay {file}` repeats the test without the service.",
                test.plugin
            )),
            (_, false) => session.note(&format!(
                "{file} has the report, without exchanges: there were none over HTTP, or more than 8 MiB"
            )),
        }
        match (test.failure, written) {
            (Some(failure), _) => Err(ClientError::Failed(format!(
                "the provider {name} has not passed, at the step {failure}"
            ))),
            (None, written) => {
                written.map_err(|_| ClientError::Failed("there is no report".to_owned()))
            }
        }
    }
}

impl TestArguments {
    /// Starts the test and waits for its end. Ctrl-C stops the test. A second Ctrl-C exits at once and leaves the
    /// cleanup to the leader.
    async fn follow(&self, session: &Session) -> Result<ProviderTest, ClientError> {
        let (name, zone) = (&self.name, self.zone.clone());
        let mut interrupts = signal(SignalKind::interrupt())?;
        let mut test = session.fetch(dns::start_provider_test(name, &TestOptions { zone })).await?;
        session.note(&format!("testing {name} at names below {SUBTREE}.{}", test.zone));
        let again = TestOptions { zone: Some(test.zone.clone()) };
        let (mut is_stopped, mut said_at, mut heard_at) = (false, Instant::now(), Instant::now());
        while test.passed.is_none() {
            tokio::select! {
                () = sleep(POLL) => {}
                _ = interrupts.recv() => {
                    if std::mem::replace(&mut is_stopped, true) {
                        return Err(ClientError::Failed("the leader goes on deleting the records of the test".to_owned()));
                    }
                    session.note("stopping: the records of the test are deleted");
                    session.fetch(dns::stop_provider_test(name)).await?;
                }
            }
            let mut told = session.fetch(dns::provider_test(name)).await;
            if told.as_ref().is_err_and(|it| it.status() == Some(404)) {
                session.note(
                    "the leader has changed: the test begins again, and first deletes its records",
                );
                told = session.fetch(dns::start_provider_test(name, &again)).await;
                if told.is_ok() && is_stopped {
                    told = session.fetch(dns::stop_provider_test(name)).await;
                }
            }
            match told {
                Ok(told) => (test, heard_at) = (told, Instant::now()),
                Err(error) if error.is_transient() && heard_at.elapsed() < PATIENCE => {}
                Err(error) => return Err(error.into()),
            }
            if said_at.elapsed() > PROGRESS {
                said_at = Instant::now();
                session.note(&format!("{} calls so far", test.calls));
            }
        }
        Ok(test)
    }
}
