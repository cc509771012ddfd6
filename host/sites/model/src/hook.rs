//! Steps of the operator's own.

use std::time::Duration;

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

/// On which side of its phase a hook runs.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "HookMoment")]
pub enum Moment {
    /// Before its first step.
    Before,
    /// After its last step.
    After,
}

/// A step of the operator's own: an HTTP call, or an approval by a person.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "SiteHook")]
pub struct Hook {
    /// Its name. Hooks at the same place run in the order of their names.
    pub name: String,
    /// The site whose plans have it. If left out, all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// Whether evacuations have it, or returns. If left out, both.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<Direction>,
    /// Before its phase, or after it.
    pub when: Moment,
    /// Its phase.
    pub phase: Phase,
    /// The request to send. Give this or `approval`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub call: Option<HookCall>,
    /// What a person is asked to confirm, in at most 500 bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approval: Option<String>,
    /// The deadline of each attempt of a call: 30 s if left out, an hour at most. That of an approval: a day if left
    /// out, a week at most.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeout_ms: Option<u64>,
}

impl Document for Hook {}

/// The request of a hook. Any status from 200 to 299 is a success.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HookCall {
    /// Where it goes. Readers of plans see it, so secrets belong in `credential`.
    pub url: String,
    /// `POST` (if left out), `PUT`, `PATCH`, `DELETE` or `GET`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// The JSON to send, in at most 4,096 bytes. If left out, a description of the plan and the step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// The name of the credential to send.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credential: Option<String>,
    /// Whether the host may have a private address.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_private: bool,
    /// How often it is tried while there is no answer, or the status is 408, 429 or from 500 on: 1 to 10. If left out, 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempts: Option<u32>,
}

impl Hook {
    /// Checks the values.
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
        check_range("timeout_ms", self.timeout_ms, 100..=longest_ms)
    }

    /// The deadline of an attempt, or of the approval.
    pub fn timeout(&self) -> Duration {
        let default_ms = if self.call.is_some() { 30_000 } else { 24 * HOUR_MS };
        Duration::from_millis(self.timeout_ms.unwrap_or(default_ms))
    }

    pub(crate) fn kind(&self) -> StepKind {
        if self.call.is_some() { StepKind::Call } else { StepKind::Approval }
    }

    /// Whether the plans of a site in this direction have it.
    pub fn runs_for(&self, site: &str, direction: Direction) -> bool {
        self.site.as_deref().is_none_or(|own| is_same_site(own, site))
            && self.on.is_none_or(|on| on == direction)
    }
}

impl HookCall {
    /// Its URL.
    pub fn url(&self) -> Result<Url, SitesError> {
        parse_url("call.url", &self.url)
    }

    /// Its method.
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

/// Errors do not repeat the text, which may have a password.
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
