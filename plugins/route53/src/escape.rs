//! Converts escaped characters. Route 53 writes an octet as a backslash and three *octal* digits, where RFC 1035 uses
//! decimal ones.

use portolan_plugin::names::without_dot;

/// A name in the daemon's form: `*.example.com` for `\052.example.com.`. Characters that this form does
/// not allow keep their backslash.
pub(crate) fn name_from_service(name: &str) -> String {
    let plain = rewrite(name, 8, |octet| {
        if octet.is_ascii_graphic() && octet != b'.' && octet != b'\\' {
            char::from(octet).to_string()
        } else {
            format!("\\{octet:03o}")
        }
    });
    without_dot(&plain)
}

/// Converts the escapes in a value's quoted strings from Route 53's octal form to decimal.
pub(crate) fn strings_from_service(value: &str) -> String {
    rewrite(value, 8, |octet| format!("\\{octet:03}"))
}

/// Converts the escapes in a value's quoted strings from decimal to Route 53's octal form.
pub(crate) fn strings_to_service(value: &str) -> String {
    rewrite(value, 10, |octet| format!("\\{octet:03o}"))
}

/// Replaces each escape of a backslash and three digits in base `radix` with the text that `write` returns for that
/// octet. Other escaped characters stay as they are.
fn rewrite(text: &str, radix: u32, write: impl Fn(u8) -> String) -> String {
    let mut written = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('\\') {
        written.push_str(before);
        let digits =
            after.get(..3).filter(|digits| digits.bytes().all(|digit| digit.is_ascii_digit()));
        match digits.and_then(|digits| u8::from_str_radix(digits, radix).ok()) {
            Some(octet) => {
                written.push_str(&write(octet));
                rest = &after[3..];
            }
            None => {
                written.push('\\');
                let mut characters = after.chars();
                written.extend(characters.next());
                rest = characters.as_str();
            }
        }
    }
    written.push_str(rest);
    written
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unnecessary_escapes_in_names_are_decoded() {
        for (theirs, ours) in [
            (r"\052.example.com.", "*.example.com"),
            ("WWW.example.com.", "www.example.com"),
            (r"a\057b.example.com", "a/b.example.com"),
            (r"ex\344mple.com.", r"ex\344mple.com"),
            (r"a\056b.example.com.", r"a\056b.example.com"),
        ] {
            assert_eq!(name_from_service(theirs), ours);
        }
    }

    #[test]
    fn only_numeric_escapes_in_strings_are_converted() {
        for (theirs, ours) in [
            (r#""plain""#, r#""plain""#),
            (r#""\303\251 \"q\" \\""#, r#""\195\169 \"q\" \\""#),
            (r#""\\303""#, r#""\\303""#),
            (r#""\001" "b""#, r#""\001" "b""#),
        ] {
            assert_eq!(strings_from_service(theirs), ours);
            assert_eq!(strings_to_service(ours), theirs);
        }
        assert_eq!(strings_from_service(r#""\é\99""#), r#""\é\99""#);
    }
}
