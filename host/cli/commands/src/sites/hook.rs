//! `portolan site hook`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use portolan_api_types::resource::NoOptions;
use portolan_api_types::sites::{HookList, HookResource};
use portolan_site_model::{Moment, Occasion, Phase};
use portolan_types::mode::Mode;
use serde_json::{Value, json};

use crate::duration::milliseconds;
use crate::resource::{self, Fields, given};
use crate::session::table::{labelled_table, or_empty};
use crate::session::{ClientError, Session};
use crate::sites::edit::{require, set, take};
use crate::sites::flags::{optional, word};

/// The subcommands of `portolan site hook`.
#[derive(Debug, Subcommand)]
pub enum HookCommand {
    /// Show all hooks
    List,
    /// Show a hook
    Show {
        /// The hook
        name: String,
    },
    /// Create or change a hook for the plans that are made from now on; what is not given stays the same
    Set {
        /// The hook; hooks at the same point of a plan run in the order of their names
        name: String,
        #[command(flatten)]
        changes: Box<HookChanges>,
        #[command(flatten)]
        call: Box<CallChanges>,
        /// The whole hook as JSON, from a file or, with -, from stdin
        #[arg(long, value_name = "FILE|-", conflicts_with_all = ["HookChanges", "CallChanges"])]
        file: Option<PathBuf>,
    },
    /// Delete a hook
    Delete {
        /// The hook
        name: String,
    },
}

/// The flags that set the fields of a hook: an HTTP call or a manual approval that runs when a site is evacuated,
/// returned, lost or checked.
#[derive(Debug, Args)]
pub struct HookChanges {
    /// Run the hook before this phase: traffic, data, leadership or verify
    #[arg(long, value_name = "PHASE", value_parser = word::<Phase>, conflicts_with = "after")]
    before: Option<Phase>,
    /// Run the hook after this phase
    #[arg(long, value_name = "PHASE", value_parser = word::<Phase>)]
    after: Option<Phase>,
    /// When the hook runs: in plans that evacuate, return or both; once after the loss of a site; or for each forecast
    /// (check) [default: both]
    #[arg(long, value_name = "evacuate|return|both|loss|check", value_parser = optional("both", word::<Occasion>))]
    on: Option<Value>,
    /// The site whose evacuation and return plans run the hook [default: all]
    #[arg(long, value_name = "SITE|all", value_parser = optional("all", str::parse::<String>))]
    site: Option<Value>,
    /// Wait for a person to approve this text, instead of calling a URL
    #[arg(long, value_name = "TEXT", conflicts_with = "CallChanges")]
    approval: Option<String>,
    /// The deadline of each attempt, or of the approval [default: 30s for a call, 24h for an approval]
    #[arg(long, value_name = "DURATION|default", value_parser = optional("default", milliseconds))]
    timeout: Option<Value>,
    /// With watch, Portolan does not call the hook [default: manage]
    #[arg(long, value_name = "watch|manage")]
    mode: Option<Mode>,
}

/// The flags that describe the HTTP request of a hook, which runs during a site's evacuation, for example.
#[derive(Debug, Args)]
pub struct CallChanges {
    /// The URL to call; everybody who can read plans sees it, so put secrets into a credential
    #[arg(long)]
    url: Option<String>,
    /// POST, PUT, PATCH, DELETE or GET [default: POST]
    #[arg(long)]
    method: Option<String>,
    /// The request body [default: a description of the plan and the step]
    #[arg(long, value_name = "JSON|default", value_parser = optional("default", str::parse::<String>))]
    body: Option<Value>,
    /// The credential to send
    #[arg(long, value_name = "NAME|none", value_parser = optional("none", str::parse::<String>))]
    credential: Option<Value>,
    /// Whether the host may have a private address
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", hide_possible_values = true)]
    allow_private: Option<bool>,
    /// How often the call is tried, from 1 to 10 [default: 3]
    #[arg(long, value_name = "N")]
    attempts: Option<u32>,
}

impl HookCommand {
    pub(crate) async fn run(self, session: &Session) -> Result<(), ClientError> {
        match self {
            Self::List => resource::list::<HookResource>(session, table).await,
            Self::Show { name } => resource::show::<HookResource>(session, &name).await,
            Self::Set { name, changes, call, file } => {
                let change = |hook| changes.apply(call.fields(), hook);
                set::<HookResource>(session, &name, file.as_deref(), change).await
            }
            Self::Delete { name } => {
                resource::delete::<HookResource>(session, &name, NoOptions {}).await
            }
        }
    }
}

impl CallChanges {
    fn fields(self) -> Fields {
        given([
            ("url", self.url.map(Value::from)),
            ("method", self.method.map(Value::from)),
            ("body", self.body),
            ("credential", self.credential),
            ("allow_private", self.allow_private.map(Value::from)),
            ("attempts", self.attempts.map(Value::from)),
        ])
    }
}

impl HookChanges {
    /// Applies the flags to a hook. A hook is either an HTTP call or a wait for a person's approval. Switching from one
    /// kind to the other removes the old kind's settings. It also resets the timeout, because the two kinds need very
    /// different timeouts.
    fn apply(self, call_changes: Fields, mut hook: Fields) -> Result<Fields, ClientError> {
        let mut replaced = self.approval.as_ref().and_then(|_| hook.remove("call"));
        if !call_changes.is_empty() {
            let mut call = take(&mut hook, "call");
            call.extend(call_changes);
            hook.insert("call".into(), call.into());
            replaced = hook.remove("approval");
        }
        if replaced.is_some() {
            hook.remove("timeout_ms");
        }
        let moment = self.before.and(Some(Moment::Before)).or(self.after.and(Some(Moment::After)));
        hook.extend(given([
            ("when", moment.map(|it| json!(it))),
            ("phase", self.before.or(self.after).map(|it| json!(it))),
            ("on", self.on),
            ("site", self.site),
            ("approval", self.approval.map(Value::from)),
            ("timeout_ms", self.timeout),
            ("mode", self.mode.map(|it| json!(it))),
        ]));
        let has_url = hook.get("call").is_some_and(|it| it["url"].is_string());
        let needed = [
            ("--before or --after", hook.contains_key("phase")),
            ("--url or --approval", has_url || hook.contains_key("approval")),
        ];
        require("hook", needed).map(|()| hook)
    }
}

fn table(list: &HookList, width: Option<u16>) -> String {
    let rows = list.hooks.iter().map(|hook| {
        let call = hook.call.as_ref();
        let task = match call {
            Some(call) if hook.on == Some(Occasion::Check) => format!("GET {}", call.url),
            Some(call) => format!("{} {}", or_empty(call.method().ok()), call.url),
            None => format!("asks: {}", or_empty(hook.approval.as_ref())),
        };
        [
            ("NAME", hook.name.clone()),
            ("SITE", hook.site.as_deref().unwrap_or("all").to_owned()),
            ("ON", hook.on.map_or_else(|| "both".to_owned(), |it| it.to_string())),
            ("WHEN", format!("{} {}", hook.when, hook.phase)),
            ("STEP", task),
            ("MODE", or_empty(hook.mode)),
            ("CREDENTIAL", or_empty(call.and_then(|it| it.credential.as_ref()))),
        ]
    });
    labelled_table(rows, width)
}
