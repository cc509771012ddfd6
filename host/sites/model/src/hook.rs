//! Hooks: steps that an operator adds to the plans that evacuate or return a site.

use std::time::Duration;

use portolan_types::mode::Mode;
use portolan_types::{Document, message};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use url::Url;

use crate::error::SitesError;
use crate::names::{check_line, check_name, check_range, is_same_site};
use crate::plan::Direction;
use crate::step::{Phase, StepKind};

const MAX_URL_BYTES: usize = 2_048;
const MAX_BODY_BYTES: usize = 4_096;
const MAX_QUESTION_BYTES: usize = 500;
const METHODS: [&str; 5] = ["POST", "PUT", "PATCH", "DELETE", "GET"];
const HOUR_MS: u64 = 3_600_000;

/// Whether a hook runs before or after its phase of a site's move, such as moving the traffic or the data.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "HookMoment")]
pub enum Moment {
    /// The hook runs before the first step of its phase of the site's move.
    Before,
    /// The hook runs after the last step of its phase of the site's move.
    After,
}

/// When a hook runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "HookOccasion")]
pub enum Occasion {
    /// The hook runs in evacuations.
    Evacuate,
    /// The hook runs when an evacuated site returns to service.
    Return,
    /// The hook runs once after the unplanned loss of a site. In the phase `traffic`, it runs when the site's ISP lines
    /// have moved elsewhere. In the phase `data`, it runs when the site's database masters have moved. The hook's field
    /// `when` must be `after`.
    Loss,
    /// The hook is a readiness check. Portolan calls it with `GET` whenever it predicts the effects of a site's loss or
    /// move, and reports a failure as a risk. During an actual move, the hook runs before its configured phase.
    Check,
}

/// A step that an operator adds to the plans that evacuate or return a site: an HTTP call, or an approval by a person.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "SiteHook")]
pub struct Hook {
    /// The name of the hook. Hooks at the same point of a site's move plan run in the order of their names.
    pub name: String,
    /// The site whose evacuation and return plans include the hook. If left out, the plans of all sites do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// When the hook runs. If left out, in evacuations and in returns.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<Occasion>,
    /// Whether the hook runs before or after its phase of a site's move.
    pub when: Moment,
    /// The phase of the site's move plan that the hook belongs to.
    pub phase: Phase,
    /// The request to send. Give this or `approval`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<HookCall>,
    /// What a person is asked to confirm, in at most 500 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approval: Option<String>,
    /// The time limit, in milliseconds. For each attempt of a call: 30 s if left out, and an hour at most. For an
    /// approval: a day if left out, and a week at most.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
    /// Whether Portolan may call the hook (manage mode) or not (watch mode). Hooks that are checks or approvals run in
    /// either mode. If a request leaves this out, the mode is unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<Mode>,
}

impl Document for Hook {}

/// The request of a hook. Any status from 200 to 299 is a success.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HookCall {
    /// The URL of the request. Anyone who can read the sites' move plans sees it, so secrets belong in `credential`.
    pub url: String,
    /// `POST` (if left out), `PUT`, `PATCH`, `DELETE` or `GET`. A check is always a `GET`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// The JSON to send, in at most 4,096 bytes. If left out, a description of the site's move plan and its current
    /// step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// The name of the credential to send.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credential: Option<String>,
    /// Whether the host may have a private address.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_private: bool,
    /// How many times the call is tried while there is no answer, or the status is 408, 429, or 500 and above: 1 to 10.
    /// If left out, 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempts: Option<u32>,
}

impl Hook {
    /// Fails if the hook is watch-only, so that Portolan may not call it.
    pub fn check_managed(&self) -> Result<(), SitesError> {
        match self.mode.unwrap_or_default() {
            Mode::Manage => Ok(()),
            Mode::Watch => Err(SitesError::Conflict(message!(
                "site-hook-is-only-watched",
                "Portolan only watches; allow the call with `portolan site hook set {name} --mode manage`",
                name = self.name
            ))),
        }
    }

    /// Validates the hook's fields.
    pub fn check(&self) -> Result<(), SitesError> {
        check_name("name", &self.name)?;
        self.site.iter().try_for_each(|site| check_name("site", site))?;
        let longest_ms = match (&self.call, &self.approval) {
            (Some(call), None) => call.check().map(|()| HOUR_MS)?,
            (None, Some(question)) => {
                check_line("approval", question, MAX_QUESTION_BYTES).map(|()| 7 * 24 * HOUR_MS)?
            }
            _ => {
                return Err(SitesError::invalid(
                    "call",
                    message!("site-give-either-call-approval", "give either `call` or `approval`"),
                ));
            }
        };
        check_range("timeout_ms", self.timeout_ms, 100..=longest_ms)?;
        self.check_occasion()
    }

    fn check_occasion(&self) -> Result<(), SitesError> {
        let has_effects = |call: &HookCall| {
            call.body.is_some()
                || call.method.is_some() && call.method().ok() != Some(http::Method::GET)
        };
        let (at, message) = match (self.on, &self.call) {
            (Some(Occasion::Loss | Occasion::Check), None) => (
                "approval",
                message!("site-approval-needs-plan", "is a step of a plan; give `call` instead"),
            ),
            (Some(Occasion::Loss), _)
                if self.when != Moment::After
                    || !matches!(self.phase, Phase::Traffic | Phase::Data) =>
            {
                (
                    "when",
                    message!(
                        "site-loss-hook-after",
                        "a hook for a loss runs `after` the phase `traffic` or `data`"
                    ),
                )
            }
            (Some(Occasion::Check), _) if self.when != Moment::Before => (
                "when",
                message!("site-check-hook-before", "a check runs `before` the phase that needs it"),
            ),
            (Some(Occasion::Check), Some(call)) if has_effects(call) => (
                "call",
                message!(
                    "site-check-hook-get",
                    "a check is sent again and again, so it is a GET without a body"
                ),
            ),
            _ => return Ok(()),
        };
        Err(SitesError::invalid(at, message))
    }

    /// Whether the hook runs for a site on this occasion.
    pub fn runs_on(&self, site: &str, occasion: Occasion) -> bool {
        let is_of_plans = matches!(occasion, Occasion::Evacuate | Occasion::Return);
        self.site.as_deref().is_none_or(|own| is_same_site(own, site))
            && self.on.map_or(is_of_plans, |on| on == occasion)
    }

    /// The time limit of one attempt of the call, or of the approval.
    pub fn timeout(&self) -> Duration {
        let default_ms = if self.call.is_some() { 30_000 } else { 24 * HOUR_MS };
        Duration::from_millis(self.timeout_ms.unwrap_or(default_ms))
    }

    pub(crate) fn kind(&self) -> StepKind {
        if self.call.is_some() { StepKind::Call } else { StepKind::Approval }
    }

    /// Whether the hook is part of a site's evacuation plans or its return plans, depending on the direction.
    pub fn runs_for(&self, site: &str, direction: Direction) -> bool {
        self.runs_on(
            site,
            match direction {
                Direction::Evacuate => Occasion::Evacuate,
                Direction::Return => Occasion::Return,
            },
        )
    }
}

impl HookCall {
    /// Parses and validates the call's URL.
    pub fn url(&self) -> Result<Url, SitesError> {
        parse_url("call.url", &self.url)
    }

    /// Parses and validates the call's HTTP method.
    pub fn method(&self) -> Result<http::Method, SitesError> {
        let name = self.method.as_deref().unwrap_or(METHODS[0]);
        let known = METHODS.iter().find(|it| it.eq_ignore_ascii_case(name));
        let method = known.and_then(|it| it.parse().ok());
        method.ok_or_else(|| {
            SitesError::invalid(
                "call.method",
                message!(
                    "site-must-be-one-of",
                    "must be one of {methods}",
                    methods = METHODS.join(", ")
                ),
            )
        })
    }

    fn check(&self) -> Result<(), SitesError> {
        self.url()?;
        self.method()?;
        if let Some(body) = &self.body {
            if body.len() > MAX_BODY_BYTES {
                return Err(SitesError::invalid(
                    "call.body",
                    message!("site-longer-than-bytes", "is longer than {MAX_BODY_BYTES} bytes"),
                ));
            }
            serde_json::from_str::<serde::de::IgnoredAny>(body).map_err(|error| {
                SitesError::invalid(
                    "call.body",
                    message!("site-is-not-json", "is not JSON: {error}"),
                )
            })?;
        }
        self.credential.iter().try_for_each(|name| check_name("call.credential", name))?;
        check_range("call.attempts", self.attempts.map(u64::from), 1..=10)
    }
}

/// Parses an HTTP or HTTPS URL without credentials. Errors do not repeat the text, because it may contain a password.
pub(crate) fn parse_url(at: &str, text: &str) -> Result<Url, SitesError> {
    check_line(at, text, MAX_URL_BYTES)?;
    let url = Url::parse(text).ok().filter(|it| matches!(it.scheme(), "http" | "https"));
    let url = url.ok_or_else(|| {
        SitesError::invalid(
            at,
            message!(
                "site-must-url-begins-https-http",
                "must be a URL that begins with https:// or http://"
            ),
        )
    })?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err(SitesError::invalid(
            at,
            message!(
                "site-user-password",
                "has a user or a password: put those into the value of a credential"
            ),
        ));
    }
    Ok(url)
}
