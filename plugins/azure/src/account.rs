//! An Azure application in a subscription: its settings, and how it gets an access token.

use portolan_plugin::{
    Endpoint, Host,
    credentials::{Encoding, Part},
    dns::Error,
    http::encode,
    oauth::Grant,
};
use serde::Deserialize;

/// The settings of one Azure account, as `manifest.json` describes them.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Settings {
    tenant_id: String,
    client_id: String,
    subscription_id: String,
    resource_group: Option<String>,
    cloud: Option<String>,
    endpoint: Option<String>,
    login_endpoint: Option<String>,
}

pub(crate) struct Account {
    login_url: String,
    client_id: String,
    scope: String,
    subscription_url: String,
    pub(crate) resource_group: Option<String>,
}

impl Account {
    pub(crate) fn new(settings: Settings) -> Result<Self, Error> {
        // These endpoints are taken from the libraries `azure-mgmt-core` and `azure-identity`.
        let (manager, audience, login) = match settings.cloud.as_deref().unwrap_or("public") {
            "public" => ("management.azure.com", None, "https://login.microsoftonline.com"),
            "china" => ("management.chinacloudapi.cn", None, "https://login.chinacloudapi.cn"),
            "us-government" => (
                "management.usgovcloudapi.net",
                Some("management.core.usgovcloudapi.net"),
                "https://login.microsoftonline.us",
            ),
            other => {
                return Err(Error::Invalid(format!(
                    "`cloud` is `{other}`: write `public`, `china` or `us-government`"
                )));
            }
        };
        let api = Endpoint::of(settings.endpoint, manager)?.origin;
        let chosen = settings.login_endpoint.as_deref().unwrap_or(login);
        let login = Endpoint::parse("login_endpoint", chosen, login)?.origin;
        Ok(Self {
            login_url: format!("{login}/{}/oauth2/v2.0/token", encode(&settings.tenant_id)),
            client_id: settings.client_id,
            scope: format!("https://{}/.default", audience.unwrap_or(manager)),
            subscription_url: format!("{api}/subscriptions/{}", encode(&settings.subscription_id)),
            resource_group: settings.resource_group,
        })
    }

    /// The URL of the zones of a resource group, or of the whole subscription.
    pub(crate) fn zones_url(&self, group: Option<&str>) -> String {
        let subscription = &self.subscription_url;
        match group.map(encode) {
            Some(group) => format!(
                "{subscription}/resourceGroups/{group}/providers/Microsoft.Network/dnsZones"
            ),
            None => format!("{subscription}/providers/Microsoft.Network/dnszones"),
        }
    }
}

/// Logs in with the OAuth 2.0 client credentials grant (RFC 6749, 4.4).
impl Grant for Account {
    fn url(&self) -> String {
        self.login_url.clone()
    }

    fn form(&self, _: &dyn Host) -> Result<Vec<Part>, Error> {
        let (client, scope) = (encode(&self.client_id), encode(&self.scope));
        Ok(vec![
            Part::Text(format!(
                "grant_type=client_credentials&client_id={client}&scope={scope}&client_secret="
            )),
            Part::secret("client-secret", Encoding::Form),
        ])
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_cloud_has_its_own_login_scope_and_api() {
        let account = |cloud: &str| {
            let settings =
                json!({"tenant_id": "t", "client_id": "c", "subscription_id": "s", "cloud": cloud});
            Account::new(serde_json::from_value(settings).unwrap())
        };
        let china = account("china").unwrap();
        assert_eq!(china.url(), "https://login.chinacloudapi.cn/t/oauth2/v2.0/token");
        assert_eq!(china.scope, "https://management.chinacloudapi.cn/.default");
        assert_eq!(
            china.zones_url(Some("dns (old)")),
            "https://management.chinacloudapi.cn/subscriptions/s/resourceGroups/dns%20%28old%29/providers/Microsoft.Network/dnsZones"
        );
        assert!(matches!(account("mars"), Err(Error::Invalid(text)) if text.contains("`china`")));
    }
}
