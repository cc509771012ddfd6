//! Preserves passwords when a submitted form is shown again, without revealing them: the field `secret:NAME` holds the
//! password encrypted.
//!
//! The key that seals passwords is random for each process and is never stored. A sealed password can be opened only
//! with the same token and field name.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use portolan_seal::ClusterKey;

use super::Form;

static KEY: LazyLock<ClusterKey> = LazyLock::new(ClusterKey::random);

impl Form {
    /// Restores passwords that the user entered in an earlier submission of the form. Each empty password field `NAME`
    /// gets the decrypted value of its companion field `secret:NAME`.
    pub(super) fn open_secrets(&mut self, token: Option<&str>) {
        let kept = self.filled("secret").into_iter();
        let opened: Vec<(String, String)> = kept
            .filter(|(name, _)| self.get(name).is_none())
            .filter_map(|(name, sealed)| Some((name.to_owned(), open(token, name, sealed)?)))
            .collect();
        self.values.extend(opened);
    }

    /// The value that a page may show for a form field. A password field is shown empty. Its companion field
    /// `secret:NAME` gets the password in encrypted form. Any other field shows its value.
    pub(super) fn concealed(&self, token: Option<&str>, name: &str, value: &str) -> String {
        match name.strip_prefix("secret:") {
            Some(name) => self.get(name).map_or_else(String::new, |password| {
                BASE64.encode(KEY.seal(&context(token, name), password.as_bytes()))
            }),
            None if self.is("secret", name) => String::new(),
            None => value.to_owned(),
        }
    }
}

fn open(token: Option<&str>, name: &str, sealed: &str) -> Option<String> {
    let sealed = BASE64.decode(sealed).ok()?;
    let password = KEY.open(&context(token, name), &sealed).ok()?;
    String::from_utf8(password.to_vec()).ok()
}

fn context(token: Option<&str>, name: &str) -> String {
    format!("{token:?} {name}")
}
