//! What the conformance suites of policies share.

use std::fmt::Display;

use serde_json::Value;

use crate::error::AuthorError;

/// The error for a policy that fails its suite. The snapshot is saved, so that the author can repeat the call of `function`.
pub(crate) fn failed(fault: impl Display, function: &str, snapshot: &Value) -> AuthorError {
    let keep = || {
        let file = tempfile::Builder::new().prefix("snapshot-").suffix(".json").tempfile()?;
        std::fs::write(&file, format!("{snapshot:#}\n"))?;
        std::io::Result::Ok(file.keep()?.1)
    };
    AuthorError::Argument(match keep() {
        Ok(file) => format!(
            "the suite fails: {fault}; `portolan plugin run FILE {function} --snapshot {}` repeats the call",
            file.display()
        ),
        Err(error) => format!("the suite fails: {fault}; its snapshot cannot be kept: {error}"),
    })
}
