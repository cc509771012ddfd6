//! Finds the commit that is built, and gathers the examples for the help of commands. Only this crate knows the commit,
//! so that a new commit recompiles no other crate.

use std::path::Path;
use std::process::Command;
use std::{env, fs, io};

/// The environment variable that names the commit when the sources come without their repository, as in a container
/// build.
const VARIABLE: &str = "SOURCE_COMMIT";
/// A placeholder that `git archive` replaces with the hash of the archived commit (see `.gitattributes`), so that a
/// build from a source archive knows its commit.
const ARCHIVED: &str = "$Format:%H$";
/// How many hex digits of the commit are shown.
const DIGITS: usize = 7;

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-env-changed={VARIABLE}");
    let is_commit =
        |text: &String| !text.is_empty() && text.chars().all(|it| it.is_ascii_hexdigit());
    let commit = [env::var(VARIABLE).ok(), Some(ARCHIVED.to_owned()), checked_out()];
    let commit = commit.into_iter().flatten().find(is_commit);
    let commit = commit.as_deref().unwrap_or("unknown");
    println!("cargo::rustc-env=BUILT_COMMIT={commit:.DIGITS$}");
    join_examples()
}

/// Concatenates all scripts in `help/`, so that a new script need not be registered anywhere.
fn join_examples() -> io::Result<()> {
    println!("cargo::rerun-if-changed=help");
    let files = fs::read_dir("help")?.map(|entry| Ok(entry?.path()));
    let mut files: Vec<_> = files.collect::<io::Result<_>>()?;
    files.retain(|file| file.extension().is_some_and(|it| it == "txt"));
    files.sort();
    let scripts: io::Result<Vec<String>> = files.iter().map(fs::read_to_string).collect();
    let out = env::var_os("OUT_DIR").unwrap_or_default();
    fs::write(Path::new(&out).join("help.txt"), scripts?.join("\n\n"))
}

fn checked_out() -> Option<String> {
    // Require our own `.git`, or git would report the commit of an unrelated repository that contains the sources.
    if !Path::new("../../.git").exists() {
        return None;
    }
    for name in ["HEAD", "refs/heads", "reftable"] {
        let path = git(&["rev-parse", "--git-path", name])?;
        // Watch only paths that exist: cargo treats a missing file as always changed.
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
