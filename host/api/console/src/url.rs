//! Fills placeholders in URL paths, and validates redirect targets.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode_byte, utf8_percent_encode};

/// The path of the overview page.
const HOME: &str = "/ui/";

/// The maximum length in bytes of a URL that `fill` builds from a template. Without a limit, a template that repeats a
/// placeholder could produce a huge URL.
const LONGEST: usize = 64 << 10;

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// Percent-encodes a text for use as one path segment or one query value.
pub(crate) fn encode(text: &str) -> String {
    utf8_percent_encode(text, RESERVED).to_string()
}

/// Replaces each `{name}` by its percent-encoded value. A parameter written with `{name?}` is left out if its value is
/// empty.
pub(crate) fn fill(pattern: &str, value_of: impl Fn(&str) -> String) -> String {
    let mut filled = String::new();
    let mut rest = pattern;
    while filled.len() < LONGEST
        && let Some((before, after)) = rest.split_once('{')
        && let Some((name, after)) = after.split_once('}')
    {
        filled.push_str(before);
        let optional = name.strip_suffix('?');
        match (name, value_of(optional.unwrap_or(name)).as_str()) {
            (_, "") if optional.is_some() => {
                filled.truncate(filled.rfind(['?', '&']).map_or(filled.len(), |at| at + 1));
            }
            // Percent-encode the KV keys `txn` and `watch`, so that their paths do not match the API routes of the same
            // names.
            ("key", key @ ("txn" | "watch")) => filled.extend(key.bytes().map(percent_encode_byte)),
            (_, value) => filled.push_str(&encode(value)),
        }
        rest = after;
    }
    filled + rest
}

/// Appends a parameter to the query.
pub(crate) fn with(path: &str, name: &str, value: &str) -> String {
    let separator = if path.contains('?') { '&' } else { '?' };
    format!("{path}{separator}{}={}", encode(name), encode(value))
}

/// Returns the URL `target` if it is a page of the web console, and the path of the overview page otherwise.
pub(crate) fn local(target: &str) -> &str {
    let path = target.split('?').next().unwrap_or_default();
    let is_ours = (path.starts_with(HOME) || path == "/docs") && !path.contains(['.', '%', '\\']);
    let is_plain = target.bytes().all(|byte| byte.is_ascii_graphic());
    if is_ours && is_plain { target } else { HOME }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_stays_within_its_segment() {
        let filled = fill("/a/{name}/b", |_| "../x?secrets={y}".into());
        assert_eq!(filled, "/a/..%2Fx%3Fsecrets%3D%7By%7D/b");
        assert_eq!(fill("/kv/{key}", |_| "txn".into()), "/kv/%74%78%6E");
    }

    #[test]
    fn an_optional_parameter_without_a_value_is_left_out() {
        let value_of = |name: &str| if name == "b" { "&" } else { "" }.to_owned();
        assert_eq!(fill("/?a={a?}&b={b?}&c={c}", value_of), "/?&b=%26&c=");
    }

    #[test]
    fn redirect_targets_outside_the_console_become_the_overview() {
        assert_eq!(local("/ui/dns/zone?zone=a.b"), "/ui/dns/zone?zone=a.b");
        for foreign in ["//evil", "https://evil/ui/", "/ui/../api", "/ui/%2e%2e/", "/ui/\n", ""] {
            assert_eq!(local(foreign), HOME, "{foreign}");
        }
    }
}
