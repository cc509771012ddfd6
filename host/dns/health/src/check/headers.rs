//! Which headers a check may send.

use http::{HeaderName, HeaderValue};
use portolan_dns::InvalidField;
use portolan_types::message;

use super::spec::HttpCheck;

const MAX_HEADERS: usize = 16;
const MAX_CREDENTIALS: usize = 4;
const MAX_NAME: usize = 64;
const MAX_VALUE: usize = 1_024;
/// The headers that a check must not set, because they frame the request.
const RESERVED: [&str; 6] =
    ["host", "connection", "content-length", "transfer-encoding", "upgrade", "expect"];
const SECRET_WORDS: [&str; 10] =
    ["auth", "cookie", "credential", "jwt", "key", "pass", "pwd", "secret", "sig", "token"];

/// Whether the name of a header or of a query parameter says that its value is a secret.
pub fn names_a_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    SECRET_WORDS.iter().any(|word| name.contains(word))
}

pub(super) fn validate(check: &HttpCheck) -> Result<(), InvalidField> {
    let is_name = |it: &String| {
        (1..=MAX_NAME).contains(&it.len()) && it.bytes().all(|it| it.is_ascii_graphic())
    };
    if check.credentials.len() > MAX_CREDENTIALS || !check.credentials.iter().all(is_name) {
        return Err(InvalidField::new(
            "credentials",
            message!(
                "check-bad-credentials",
                "must be the names of at most {MAX_CREDENTIALS} credentials"
            ),
        ));
    }
    if check.headers.len() > MAX_HEADERS || !check.headers.keys().all(is_name) {
        return Err(InvalidField::new(
            "headers",
            message!(
                "check-bad-headers",
                "must be at most {MAX_HEADERS} headers, whose names have 1 to {MAX_NAME} characters and no spaces"
            ),
        ));
    }
    for (name, value) in &check.headers {
        let why = if !name.parse::<HeaderName>().is_ok_and(|it| !RESERVED.contains(&it.as_str())) {
            message!("check-reserved-header", "a check cannot set the header `{name}`")
        } else if names_a_secret(name) {
            message!(
                "check-secret-header",
                "`{name}` would be stored in clear; seal it with `portolan site credential set NAME --origin checks --header {name} --value-file FILE`, and list it in `credentials`"
            )
        } else if value.len() > MAX_VALUE || HeaderValue::from_str(value).is_err() {
            message!(
                "check-bad-header-value",
                "the value of `{name}` must be one line of at most {MAX_VALUE} bytes"
            )
        } else {
            continue;
        };
        return Err(InvalidField::new("headers", why));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::Check;

    #[test]
    fn level_4_check_is_stored_unchanged_and_displayed_without_its_query() {
        let stored = serde_json::json!({
            "type": "http", "port": 80, "path": "/up?t=x", "method": "GET", "status": ["200-299"],
            "headers": {"X-Tenant": "shop"}, "credentials": ["login"],
            "interval_ms": 1000, "timeout_ms": 1500, "down_after": 3, "up_after": 5, "stable_ms": 60000,
        });
        let check: Check = serde_json::from_value(stored.clone()).unwrap();
        check.validate().unwrap();
        assert_eq!(check.to_string(), "http :80 /up?…");
        assert_eq!(serde_json::json!(check), stored);
    }
}
