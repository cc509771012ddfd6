//! Removes a webhook's secrets from the answers of its service before anybody sees them.

use portolan_credentials::Mask;
use secrecy::ExposeSecret as _;
use url::Url;

use crate::webhook::Webhook;

/// The minimum length of a part of a URL that is masked. Shorter parts are ordinary words (`robot`, `send`, `v2`), not
/// secrets.
const SHORTEST: usize = 8;

/// The text without the webhook's URL, the secret parts of that URL, and its secret, in any usual encoding.
pub(crate) fn masked(text: &str, webhook: &Webhook) -> String {
    let mut secrets = vec![webhook.url().expose_secret().to_owned()];
    if let Ok(url) = Url::parse(webhook.url().expose_secret()) {
        secrets.push(url[url::Position::BeforePath..].to_owned());
        secrets.push(url.username().to_owned());
        secrets.extend(url.password().map(str::to_owned));
        secrets.extend(url.path_segments().into_iter().flatten().map(str::to_owned));
        secrets.extend(url.query_pairs().map(|(_, value)| value.into_owned()));
    }
    secrets.retain(|secret| secret.len() >= SHORTEST);
    if let Some(secret) = webhook.secret().map(|it| it.expose_secret()) {
        secrets.push(secret.to_owned());
        // Also mask the whole `AUTH PLAIN` payload, because a short password cannot be found inside its base64
        // encoding.
        secrets.extend(webhook.mail.as_ref().map(|it| format!("\0{}\0{secret}", it.login())));
    }
    Mask::new(secrets.iter().map(String::as_bytes)).text(text)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_login_that_a_mail_server_quotes_is_not_shown() {
        use base64::prelude::{BASE64_STANDARD, Engine as _};
        for password in ["hunter", "a long password of the mail server"] {
            let mail = json!({"from": "Ops <a@example.com>", "to": ["b@example.com"]});
            let webhook = json!({"url": "smtps://mail.example.com", "format": "email", "secret": password, "mail": mail});
            let webhook = Webhook::parse("ops", webhook, None).unwrap();
            for sent in [password.to_owned(), format!("\0a@example.com\0{password}")] {
                let shown = masked(&format!("535 bad {}", BASE64_STANDARD.encode(sent)), &webhook);
                assert_eq!(shown.trim_end_matches('='), "535 bad [masked]");
            }
        }
    }

    #[test]
    fn an_echoed_secret_is_not_shown() {
        let webhook = json!({"url": "https://oapi.dingtalk.com/robot/send?access_token=0123456789",
                             "format": "dingtalk", "secret": "SEC-0123456"});
        let webhook = Webhook::parse("ops", webhook, None).unwrap();
        let echo = "POST /robot/send?access_token=0123456789: token 0123456789, key SEC-0123456";
        assert_eq!(masked(echo, &webhook), "POST [masked]: token [masked], key [masked]");
    }
}
