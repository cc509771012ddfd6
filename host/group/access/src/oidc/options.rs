//! The section `[access.oidc]` of the configuration.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::issuer::secure_url;
use crate::{OptionError, Pattern};

/// Who may sign in through OpenID Connect. `examples/portolan.toml` describes each option.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct OidcOptions {
    pub(crate) issuer: Option<String>,
    pub(super) client_id: Option<String>,
    pub(super) client_secret_file: Option<PathBuf>,
    pub(super) extra_ca_file: Option<PathBuf>,
    pub(super) scopes: Vec<String>,
    pub(crate) session_ms: u64,
    pub(super) people: Vec<PersonRule>,
    pub(super) jobs: Vec<JobRule>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct PersonRule {
    pub(super) claim: String,
    pub(super) value: String,
    pub(super) role: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct JobRule {
    pub(super) issuer: String,
    pub(super) audience: String,
    pub(super) subject: Pattern,
    pub(super) role: String,
}

impl Default for OidcOptions {
    fn default() -> Self {
        Self {
            issuer: None,
            client_id: None,
            client_secret_file: None,
            extra_ca_file: None,
            scopes: vec!["email".into(), "profile".into()],
            session_ms: 3_600_000,
            people: Vec::new(),
            jobs: Vec::new(),
        }
    }
}

impl OidcOptions {
    /// Checks the options without reading a file or asking an issuer.
    pub fn check(&self) -> Result<(), OptionError> {
        if self.issuer.is_some() != self.client_id.as_ref().is_some_and(|it| !it.is_empty())
            || self.issuer.is_none() && !self.people.is_empty()
        {
            return Err(OptionError::oidc(
                "issuer",
                "people need both issuer and client_id to sign in",
            ));
        }
        if !(1_000..=86_400_000).contains(&self.session_ms) {
            return Err(OptionError::oidc("session_ms", "must be from a second to a day"));
        }
        self.issuer
            .as_deref()
            .map(secure_url)
            .transpose()
            .map_err(|it| OptionError::oidc("issuer", it))?;
        for job in &self.jobs {
            secure_url(&job.issuer).map_err(|it| OptionError::oidc("jobs", it))?;
            // A CI job's subject pattern must name the repository's owner, because all customers of a CI service share
            // its issuer and can choose any audience.
            let subject = job.subject.to_string();
            let is_bounded = match subject.split_once('*') {
                None => !subject.is_empty(),
                Some((beginning, rest)) => {
                    rest.is_empty() && beginning.matches([':', '/']).count() >= 2
                }
            };
            if !is_bounded {
                return Err(OptionError::oidc(
                    "jobs",
                    "a subject can have a `*` only at its end, and after its owner, as in repo:OWNER/*",
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_empty_client_id_is_refused() {
        let options = json!({"issuer": "https://login.example", "client_id": ""});
        assert!(serde_json::from_value::<OidcOptions>(options).unwrap().check().is_err());
    }

    #[test]
    fn a_rule_that_would_admit_strangers_is_refused() {
        let accepts = |issuer: &str, subject: &str| {
            let job =
                json!({"issuer": issuer, "audience": "a", "subject": subject, "role": "reader"});
            serde_json::from_value::<OidcOptions>(json!({"jobs": [job]})).unwrap().check().is_ok()
        };
        assert!(
            accepts("https://ci.example", "repo:shop/*") && accepts("http://[::1]:1", "deploy")
        );
        assert!(!accepts("http://ci.example", "deploy"));
        for subject in ["", "*", "repo:*", "repo:shop*", "repo:shop/*:main"] {
            assert!(!accepts("https://ci.example", subject), "{subject}");
        }
    }
}
