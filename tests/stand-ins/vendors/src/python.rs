//! Scripts in Python, with the packages that they need.

use std::path::Path;
use std::process::{Command, Stdio};

/// A Python with the packages in the `requirements.txt` of a folder. The first call ever installs them.
/// `options` are for pip.
pub(crate) fn python(folder: &Path, options: &[&str]) -> Command {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../python.sh");
    let installed = Command::new(&script)
        .arg(folder)
        .args(options)
        .stderr(Stdio::inherit())
        .output()
        .unwrap_or_else(|error| panic!("{}: {error}", script.display()));
    let folder = folder.display();
    assert!(
        installed.status.success(),
        "the packages for {folder} cannot be installed (it needs python3 with venv)"
    );
    let python = String::from_utf8(installed.stdout).expect("a path in UTF-8");
    let python = Path::new(python.trim());
    let mut command = Command::new(python);
    // Compiled files save three quarters of each start of moto. They are not written beside the scripts.
    command.env_remove("PYTHONDONTWRITEBYTECODE");
    command.env("PYTHONPYCACHEPREFIX", python.with_file_name("compiled"));
    command
}
