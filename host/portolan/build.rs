//! Finds the commit that is built. Only this crate knows it, so that a new commit recompiles no other.

use std::env;
use std::path::Path;
use std::process::Command;

/// Names the commit where the sources come without their repository, as in a container's build.
const VARIABLE: &str = "SOURCE_COMMIT";
/// `git archive` puts the commit here: see `.gitattributes`.
const ARCHIVED: &str = "$Format:%H$";
/// How many digits are shown.
const DIGITS: usize = 7;

fn main() {
    println!("cargo::rerun-if-env-changed={VARIABLE}");
    let is_commit =
        |text: &String| !text.is_empty() && text.chars().all(|it| it.is_ascii_hexdigit());
    let commit = [
        env::var(VARIABLE).ok(),
        Some(ARCHIVED.to_owned()),
        checked_out(),
    ];
    let commit = commit.into_iter().flatten().find(is_commit);
    let commit = commit.as_deref().unwrap_or("unknown");
    println!("cargo::rustc-env=BUILT_COMMIT={commit:.DIGITS$}");
}

fn checked_out() -> Option<String> {
    // Otherwise git would answer for a repository that the sources happen to lie in.
    if !Path::new("../../.git").exists() {
        return None;
    }
    for name in ["HEAD", "refs/heads", "reftable"] {
        let path = git(&["rev-parse", "--git-path", name])?;
        // For cargo, a missing file has always changed.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
