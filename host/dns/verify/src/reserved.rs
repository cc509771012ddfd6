//! Names that the public DNS never delegates. Sending them to a resolver would only leak them.

/// The reserved names of RFC 6761, 6762 (with its appendix G), 7686, 8375 and 9476, ICANN's `internal`, and the Chinese
/// forms of `test`.
const RESERVED: [&str; 20] = [
    "alt",
    "corp",
    "example",
    "example.com",
    "example.net",
    "example.org",
    "home",
    "home.arpa",
    "internal",
    "intranet",
    "invalid",
    "lan",
    "local",
    "localdomain",
    "localhost",
    "onion",
    "private",
    "test",
    "xn--0zwm56d",
    "xn--g6w251d",
];

/// Whether a name, in lower case and without a final dot, is reserved or below a reserved one.
pub fn is_reserved(name: &str) -> bool {
    let above = |reserved: &&str| name.strip_suffix(*reserved);
    let mut labels = RESERVED.iter().filter_map(above);
    labels.any(|labels| labels.is_empty() || labels.ends_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_names_match_only_whole_labels() {
        for name in ["test", "a.test", "example.com", "a.b.example.org", "nas.lan"] {
            assert!(is_reserved(name), "{name}");
        }
        for name in ["a.contest", "my-example.com", "test.cn", "example.cn"] {
            assert!(!is_reserved(name), "{name}");
        }
    }
}
