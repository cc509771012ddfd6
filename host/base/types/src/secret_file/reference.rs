//! Reads a secret from a reference of the form `FILE` or `FILE#FIELD`.

use std::io;
use std::path::Path;

use crate::secret_file::SecretFields;
use crate::text::SecretText;

/// Reads a secret that is either a whole file or, with `FILE#FIELD`, one field of a JSON file (see
/// [`SecretFields::get`]). If a file exists under the whole reference it takes precedence, so file names may contain
/// `#`.
///
/// # Errors
/// Any I/O error, or an error that says why the file or the field is invalid.
pub fn read_secret(reference: &Path) -> io::Result<SecretText> {
    match with_field(reference) {
        None => SecretText::read(reference),
        Some((file, field)) => {
            let fields = SecretFields::parse(&SecretText::read(file)?)?;
            SecretText::read_from(fields.get(field)?.as_bytes())
        }
    }
}

fn with_field(reference: &Path) -> Option<(&Path, &str)> {
    let text = reference.to_str().filter(|_| !reference.exists())?;
    let mut splits =
        text.rmatch_indices('#').map(|(at, _)| (Path::new(&text[..at]), &text[at + 1..]));
    splits.find(|(file, _)| file.exists() && !file.is_dir())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::ErrorKind;

    use super::*;

    const KEY_FILE: &str = "{\r\n  \"private_key\": \"-----BEGIN\\nhunter2\\n-----END\\n\",\r\n  \"port\": 7, \
                            \"none\": \"\",\r\n  \"Credentials\": {\"SessionToken\": \"t0ken\"}\r\n}\r\n";

    fn read(files: &[(&str, &[u8])], reference: &str) -> io::Result<String> {
        let home = tempfile::tempdir().unwrap();
        for (name, bytes) in files {
            fs::write(home.path().join(name), bytes).unwrap();
        }
        read_secret(&home.path().join(reference)).map(|it| it.expose().to_owned())
    }

    #[test]
    fn a_field_is_read_by_name_or_pointer_however_the_file_was_saved() {
        let marked = format!("\u{feff}{KEY_FILE}");
        let wide: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for saved in [KEY_FILE.as_bytes(), marked.as_bytes(), &wide] {
            let files = [("sa#1.json", saved)];
            let key = read(&files, "sa#1.json#private_key").unwrap();
            assert_eq!(key, "-----BEGIN\nhunter2\n-----END");
            let token = read(&files, "sa#1.json#/Credentials/SessionToken");
            assert_eq!(token.unwrap(), "t0ken");
        }
    }

    #[test]
    fn a_file_named_like_the_whole_reference_takes_precedence() {
        let files = [("a", &br#"{"b": "field"}"#[..]), ("a#b", b"whole\n")];
        assert_eq!(read(&files, "a#b").unwrap(), "whole");
        assert_eq!(read(&files, "c#b").unwrap_err().kind(), ErrorKind::NotFound);
    }

    #[test]
    fn errors_name_the_field_and_quote_no_value() {
        let files = [
            ("sa", KEY_FILE.as_bytes()),
            ("half", &KEY_FILE.as_bytes()[..45]),
            ("plain", b"hunter2"),
        ];
        for (reference, expected) in [
            ("sa#key", r#"it has no field "key""#),
            ("sa#", r#"it has no field """#),
            ("sa#port", r#"its field "port" is not a text"#),
            ("sa#none", r#"its field "none" is empty"#),
            (
                "sa#Credentials.sessiontoken",
                r#"it has no field "Credentials.sessiontoken", but it has "/Credentials/SessionToken""#,
            ),
            ("half#private_key", "its JSON is incomplete"),
            ("plain#key", "it is not JSON (line 1, column 1)"),
        ] {
            assert_eq!(read(&files, reference).unwrap_err().to_string(), expected);
        }
    }
}
