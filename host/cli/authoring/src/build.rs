//! `portolan plugin build` and `dev`. Both run the Makefile in the plugin's folder, which calls the compiler for the
//! plugin's language.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};
use std::{env, fs, thread};

use clap::Args;
use portolan_commands::session::Connection;
use portolan_commands::session::terminal::{print_error, print_next};
use portolan_sandbox::{Inspected, inspect};

use crate::error::AuthorError;
use crate::output::Output;

const PLUGIN: &str = "plugin.wasm";
/// The folders that builds write to, besides hidden ones.
const BUILT: [&str; 4] = ["target", "node_modules", "__pycache__", "bindings"];
const LOOK_EVERY: Duration = Duration::from_millis(300);

/// The flags of `portolan plugin build`.
#[derive(Debug, Args)]
pub struct Build {
    /// A folder from `portolan plugin new`
    #[arg(value_name = "DIR", default_value = ".")]
    folder: PathBuf,
    #[command(flatten)]
    output: Output,
}

/// The flags of `portolan plugin dev`.
#[derive(Debug, Args)]
pub struct Dev {
    #[command(flatten)]
    build: Build,
    /// Copy each new build to this plugin directory [default: install it with `portolan plugin install`]
    #[arg(long, value_name = "DIR")]
    into: Option<PathBuf>,
}

impl Build {
    pub(crate) fn run(self) -> Result<String, AuthorError> {
        self.check_folder()?;
        let (file, plugin) = self.make()?;
        Ok(self.output.plugin(&file, &plugin))
    }

    fn check_folder(&self) -> Result<(), AuthorError> {
        match self.folder.join("Makefile").is_file() {
            true => Ok(()),
            false => Err(AuthorError::Argument(format!(
                "{} has no Makefile; `portolan plugin new` creates a folder with one",
                self.folder.display()
            ))),
        }
    }

    fn make(&self) -> Result<(PathBuf, Inspected), AuthorError> {
        let mut make = Command::new("make");
        make.args(["--silent", PLUGIN]).current_dir(&self.folder);
        run("make", make.env("PORTOLAN", this_program()))?;
        let file = self.folder.join(PLUGIN);
        let component = fs::read(&file).map_err(AuthorError::file("read", &file))?;
        let plugin = inspect(&component).map_err(AuthorError::component(&file))?;
        Ok((file, plugin))
    }
}

impl Dev {
    /// Rebuilds the plugin on each change, until interrupted or until stdout is closed. After a failed build, the
    /// daemon keeps the previous version.
    pub(crate) fn run(self, connection: &Connection) -> Result<String, AuthorError> {
        self.build.check_folder()?;
        let (mut built_from, mut running) = (BTreeMap::new(), String::new());
        loop {
            // Read the modification times before the build, so that a file saved during the build triggers another one.
            let now = sources(&self.build.folder);
            if now != built_from {
                built_from = now;
                match self.swap(&mut running, connection) {
                    Ok(Some(line)) if print_next(line.as_str()).is_err() => return Ok(line),
                    Ok(_) => {}
                    Err(error) => print_error(&format!("{error}; waiting for the next change")),
                }
            }
            thread::sleep(LOOK_EVERY);
        }
    }

    /// Builds the plugin and hands it to the daemon, unless its digest equals `running`.
    fn swap(
        &self,
        running: &mut String,
        connection: &Connection,
    ) -> Result<Option<String>, AuthorError> {
        let (file, plugin) = self.build.make()?;
        if plugin.digest == *running {
            return Ok(None);
        }
        match &self.into {
            Some(directory) => {
                let target = directory.join(format!("{}.wasm", plugin.manifest.name));
                let part = target.with_extension("part");
                let copied = fs::copy(&file, &part).and_then(|_| fs::rename(&part, &target));
                copied.map_err(AuthorError::file("write", &target))?;
            }
            None => {
                let mut install = Command::new(this_program());
                install.args(connection.server_flags());
                install.args(["plugin", "install"]).arg(&file);
                run("portolan plugin install", &mut install)?;
            }
        }
        running.clone_from(&plugin.digest);
        Ok(Some(self.build.output.plugin(&file, &plugin)))
    }
}

fn this_program() -> PathBuf {
    env::current_exe().unwrap_or_else(|_| "portolan".into())
}

/// Runs a program with all of its output on standard error, so that standard output can be JSON.
fn run(name: &str, command: &mut Command) -> Result<(), AuthorError> {
    let status = command.stdout(io::stderr()).status();
    let status = status.map_err(AuthorError::file("run", Path::new(name)))?;
    match status.success() {
        true => Ok(()),
        false => Err(AuthorError::Program(name.to_owned())),
    }
}

/// The modification time of each source file in `folder`, without hidden files and build output.
fn sources(folder: &Path) -> BTreeMap<PathBuf, Option<SystemTime>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with('.') || name.ends_with(".wasm") || BUILT.contains(&&*name) {
            continue;
        }
        if entry.file_type().is_ok_and(|it| it.is_dir()) {
            found.extend(sources(&entry.path()));
        } else {
            let changed = fs::metadata(entry.path()).and_then(|it| it.modified());
            found.insert(entry.path(), changed.ok());
        }
    }
    found
}
