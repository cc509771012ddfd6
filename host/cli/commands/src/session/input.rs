//! Reads a command's input from files, stdin and environment variables.

use std::fs::File;
use std::io::{self, Read, stdin};
use std::path::Path;

use portolan_types::text::{Kind, SecretText, decode, read_bytes};
use secrecy::SecretString;
use serde_json::Value;

use crate::session::error::ClientError;
use crate::session::terminal::print_error;

/// A file, or stdin for `-`.
pub fn open(file: &Path) -> Result<Box<dyn Read>, ClientError> {
    if file == Path::new("-") {
        return Ok(Box::new(stdin()));
    }
    Ok(Box::new(File::open(file).map_err(unreadable(file))?))
}

/// The error for a file that cannot be read.
pub fn unreadable(file: &Path) -> impl Fn(io::Error) -> ClientError {
    move |error| ClientError::Usage(format!("cannot read {}: {error}", file.display()))
}

/// The text of a file, or of stdin for `-`.
pub fn text(file: &Path, kind: Kind) -> Result<String, ClientError> {
    let text = read_bytes(open(file)?, kind).and_then(|bytes| decode(bytes, kind));
    text.map_err(unreadable(file))
}

/// Parses a file, or stdin for `-`, as JSON. Errors never quote the content, which may hold secrets.
pub fn json(file: &Path) -> Result<Value, ClientError> {
    serde_json::from_str(&text(file, Kind::Json)?).map_err(|error| {
        let name = file.display();
        ClientError::Usage(format!("cannot read {name} as JSON: {error}"))
    })
}

/// Turns the result of reading a password or credential into a secret; `what` names it in messages. White space at
/// either end is kept, because it may be part of the secret. It also prints a warning, because it may be a mistake. The
/// service would report that only as a wrong secret.
pub fn secret(what: &str, read: io::Result<SecretText>) -> Result<SecretString, ClientError> {
    let secret =
        read.map_err(|error| ClientError::Usage(format!("cannot read {what}: {error}")))?;
    if secret.is_padded() {
        print_error(&format!(
            "portolan: warning: {what} begins or ends with white space, which counts as part of it"
        ));
    }
    Ok(secret.expose().into())
}
