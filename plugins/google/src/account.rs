//! A Google service account: its settings, and how it gets an access token.

use portolan_plugin::{
    Endpoint, Host,
    credentials::Part,
    dns::Error,
    http::encode,
    names::{to_a_labels, without_dot},
    oauth::{self, Grant},
};
use serde::Deserialize;
use serde_json::{Map, Value, json};

const LOGIN: &str = "https://oauth2.googleapis.com";
const SCOPE: &str = "https://www.googleapis.com/auth/ndev.clouddns.readwrite";
/// A JWT's issue time is backdated by this many seconds, because Google refuses a JWT issued in the future.
const CLOCK_SKEW: u64 = 30;
/// How long a JWT is valid, in seconds. This is the maximum that Google allows.
const LIFETIME: u64 = 3600;

/// The settings of a Google Cloud DNS account, as `manifest.json` describes them.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    service_account: String,
    project: Option<String>,
    #[serde(default)]
    managed_zones: Map<String, Value>,
    endpoint: Option<String>,
    login_endpoint: Option<String>,
}

pub(crate) struct Account {
    email: String,
    login: Endpoint,
    managed_zones: Map<String, Value>,
    pub(crate) project: String,
    /// The URL of the project's managed zones.
    pub(crate) zones_url: String,
}

impl Account {
    pub(crate) fn new(settings: Settings) -> Result<Self, Error> {
        let email = settings.service_account;
        let project = settings.project.or_else(|| project_of(&email));
        let project = project.ok_or_else(|| {
            Error::Invalid(format!(
                "the address `{email}` does not name a project: set `project` to its id"
            ))
        })?;
        let api = Endpoint::of(settings.endpoint, "dns.googleapis.com")?.origin;
        let login = settings.login_endpoint.as_deref().unwrap_or(LOGIN);
        Ok(Self {
            email,
            login: Endpoint::parse("login_endpoint", login, LOGIN)?,
            managed_zones: settings.managed_zones,
            zones_url: format!("{api}/dns/v1/projects/{}/managedZones", encode(&project)),
            project,
        })
    }

    /// The name of the Google Cloud managed zone that the settings select for a DNS zone, if they select one.
    pub(crate) fn chosen(&self, zone: &str) -> Option<&str> {
        let mut all = self.managed_zones.iter();
        let (_, managed) = all.find(|(name, _)| to_a_labels(&without_dot(name)) == zone)?;
        managed.as_str()
    }
}

/// Extracts the project from `NAME@PROJECT.iam.gserviceaccount.com`. Returns `None` for a domain-scoped project, whose
/// id is written differently in the address.
fn project_of(email: &str) -> Option<String> {
    let (_, domain) = email.split_once('@')?;
    let project = domain.strip_suffix(".iam.gserviceaccount.com")?;
    (!project.contains('.')).then(|| project.to_owned())
}

/// Logs in with the OAuth 2.0 JWT bearer grant (RFC 7523, 2.1).
impl Grant for Account {
    fn url(&self) -> String {
        format!("{}/token", self.login.origin)
    }

    fn form(&self, host: &dyn Host) -> Result<Vec<Part>, Error> {
        let issued = host.now().seconds.saturating_sub(CLOCK_SKEW);
        // The audience is always Google's token URL, even if `login_endpoint` sends the request elsewhere.
        let claims = json!({
            "iss": self.email,
            "scope": SCOPE,
            "aud": format!("{LOGIN}/token"),
            "iat": issued,
            "exp": issued + LIFETIME,
        });
        let grant = encode("urn:ietf:params:oauth:grant-type:jwt-bearer");
        let assertion = oauth::jwt(host, "key", &claims)?;
        Ok(vec![Part::Text(format!("grant_type={grant}&assertion={assertion}"))])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn account(settings: Value) -> Result<Account, Error> {
        Account::new(serde_json::from_value(settings).unwrap())
    }

    #[test]
    fn the_project_is_that_of_the_account_unless_it_is_set() {
        let own = "dns@acme-1.iam.gserviceaccount.com";
        let url = |settings| account(settings).map(|it| it.zones_url);
        assert_eq!(
            url(json!({"service_account": own})).unwrap(),
            "https://dns.googleapis.com/dns/v1/projects/acme-1/managedZones"
        );
        let other = url(json!({"service_account": own, "project": "example.com:dns"}));
        assert!(other.unwrap().contains("/projects/example.com%3Adns/"));
        for unclear in [
            "123-compute@developer.gserviceaccount.com",
            "dns@acme.example.com.iam.gserviceaccount.com",
        ] {
            let error = url(json!({"service_account": unclear})).unwrap_err();
            assert!(error.text().contains("set `project`"), "{error:?}");
        }
    }

    #[test]
    fn a_managed_zone_is_chosen_however_its_dns_name_is_written() {
        let zones = json!({"Example.COM.": "inner", "中文.example": "chinese"});
        let account =
            account(json!({"service_account": "a@b", "project": "p", "managed_zones": zones}));
        let account = account.unwrap();
        assert_eq!(account.chosen("example.com"), Some("inner"));
        assert_eq!(account.chosen("xn--fiq228c.example"), Some("chinese"));
        assert_eq!(account.chosen("example.net"), None);
    }
}
