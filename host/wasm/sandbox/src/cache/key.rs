//! The cache key for a component's compiled code.

use sha2::{Digest as _, Sha256};
use wasmparser::{Parser, Payload};

use crate::manifest;

/// A digest of the component without its manifest, because the manifest does not affect the compiled code.
pub(crate) fn code_key(component: &[u8]) -> String {
    let mut hash = Sha256::new();
    for payload in Parser::new(0).parse_all(component) {
        let (tag, range) = match payload {
            Ok(Payload::CustomSection(it)) if it.name() == manifest::SECTION => continue,
            // For a nested module, hash only a marker byte here. Its content may include the plugin's manifest, which
            // must not affect the cache key. The module's other sections are still hashed, because the parser yields
            // them next.
            Ok(Payload::ModuleSection { .. }) => (b'M', 0..0),
            Ok(Payload::ComponentSection { .. }) => (b'C', 0..0),
            Ok(Payload::Version { range, .. }) => (b'(', range),
            Ok(Payload::End(_)) => (b')', 0..0),
            // Skip the individual function bodies, because the code section that contains them is hashed as a whole.
            Ok(Payload::CodeSectionEntry(_)) => continue,
            Ok(Payload::UnknownSection { .. }) | Err(_) => return of_invalid(component),
            Ok(other) => match other.as_section() {
                Some(section) => section,
                None => return of_invalid(component),
            },
        };
        // The offsets are those of a slice, so they fit.
        let Some(bytes) = component.get(range.start as usize..range.end as usize) else {
            return of_invalid(component);
        };
        hash.update([tag]);
        hash.update(bytes.len().to_le_bytes());
        hash.update(bytes);
    }
    hex::encode(hash.finalize())
}

fn of_invalid(component: &[u8]) -> String {
    format!("whole-{}", crate::inspect::digest(component))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_key_ignores_only_the_manifest_at_any_depth() {
        let key = |outer: &str, inner: &str| {
            code_key(
                &wat::parse_str(format!("(component {outer} (core module (memory 1) {inner}))"))
                    .unwrap(),
            )
        };
        let manifest = format!(r#"(@custom "{}" "text")"#, manifest::SECTION);
        assert_eq!(key(&manifest, ""), key("", ""));
        assert_eq!(key("", &manifest), key("", ""));
        assert_ne!(key("", "(func nop)"), key("", "(func unreachable)"));
        assert_ne!(key("", r#"(data "a")"#), key("", r#"(data "b")"#));
        assert_ne!(key("(core module)", ""), key("", ""));
    }
}
