//! Validates the host names in requests, grants and manifests.

use url::Host;

/// The maximum lengths of a DNS name and of a label (RFC 1035, 2.3.4).
const LONGEST_NAME: usize = 253;
const LONGEST_LABEL: usize = 63;

/// Refuses a host that is neither a DNS name nor an address. The URL standard allows much more, such as
/// `a;$(id)`, and hosts end up in commands that an operator pastes into a shell.
pub(crate) fn check(host: &Host<impl AsRef<str>>) -> Result<(), &'static str> {
    let Host::Domain(name) = host else {
        return Ok(());
    };
    let name = name.as_ref();
    let name = name.strip_suffix('.').unwrap_or(name);
    // Allow underscores in host names, because they are common in the names of containers.
    let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    let is_label =
        |label: &str| (1..=LONGEST_LABEL).contains(&label.len()) && label.bytes().all(fits);
    match name.len() <= LONGEST_NAME && name.split('.').all(is_label) {
        true => Ok(()),
        false => Err("its host is neither a DNS name nor an address"),
    }
}
