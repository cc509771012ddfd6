//! `portolan init`: founds a group without starting its daemon, and prints the first administrator's token.
//!
//! The printed connection settings always include the group's certificate authority, because every listener accepts
//! TLS, even on loopback.

use std::io::{Write as _, stderr};
use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::Context as _;
use clap::Args;
use portolan_access::FirstToken;
use portolan_commands::session::SERVER_VARIABLE;
use portolan_commands::{CA_VARIABLE, TOKEN_VARIABLE};
use portolan_consensus::Founding;
use serde_json::json;

use crate::options::Options;

/// The flags of `portolan init`. They mean the same as those of `portolan serve`.
#[derive(Debug, Args)]
pub struct Init {
    /// The configuration file (TOML) [env: PORTOLAN_CONFIG]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The data directory, which must be empty [default: ./portolan-data]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// The address that the daemon will listen on [default: 127.0.0.1:8420]
    #[arg(long, value_name = "IP:PORT")]
    listen: Option<SocketAddr>,
    /// The address at which other members and clients will reach the daemon [default: the listen address]
    #[arg(long, value_name = "HOST:PORT")]
    advertise: Option<String>,
    /// The first member's id [default: 1]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i64).range(1..))]
    id: Option<i64>,
}

impl Init {
    /// Creates the group. Returns the `export` lines that let a shell connect to it, and prints instructions to stderr.
    ///
    /// # Errors
    /// If an option is wrong, or the data directory is not empty or cannot be written.
    pub fn run(self, as_json: bool) -> anyhow::Result<String> {
        let serve = self.serve_command();
        let options = Options {
            config: self.config,
            data: self.data,
            listen: self.listen,
            advertise: self.advertise,
            id: self.id,
            ..Options::default()
        };
        let config = options.load()?.config;
        let founding = Founding::begin(&config.data)?;
        // Write the token before the group is created, so that the command can be repeated if it is interrupted in
        // between.
        let token = FirstToken::leave_in(founding.path())
            .with_context(|| format!("cannot write into {}", config.data.display()))?;
        let founded = founding.finish(config.id)?;

        let address = config.advertise.unwrap_or(config.listen.to_string());
        if as_json {
            let (server, ca) = (format!("https://{address}"), founded.authority.to_string());
            let json =
                json!({"id": founded.id, "server": server, "ca": ca, "token": token.expose()});
            return Ok(format!("{json:#}\n"));
        }
        // Not `eprintln`, which panics if stderr cannot be written.
        let _ = writeln!(
            stderr(),
            "{} is member {} of a new group. Start it with:\n\n  {serve}\n\nThe first administrator's token is \
             shown only now. These lines let a shell use it:\n",
            config.data.display(),
            founded.id
        );
        Ok(format!(
            "export {SERVER_VARIABLE}=https://{address}\nexport {CA_VARIABLE}={}\nexport {TOKEN_VARIABLE}={}\n",
            founded.authority,
            token.expose()
        ))
    }

    /// The command that starts the daemon, with the options that were given here.
    fn serve_command(&self) -> String {
        let path = |path: &PathBuf| path.display().to_string();
        let given = [
            ("--config", self.config.as_ref().map(path)),
            ("--data", self.data.as_ref().map(path)),
            ("--listen", self.listen.map(|listen| listen.to_string())),
            ("--advertise", self.advertise.clone()),
        ];
        let mut command = "portolan serve".to_owned();
        for (flag, value) in given {
            if let Some(value) = value {
                command.push_str(&format!(" {flag} {}", quoted(&value)));
            }
        }
        command
    }
}

/// Quotes `text` for a shell, if it has special characters.
fn quoted(text: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._:-[]".contains(c);
    match text.chars().all(is_plain) {
        true => text.to_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::cli::{Cli, Command};

    fn init(arguments: &[&str]) -> Init {
        let arguments = ["portolan", "init"].iter().chain(arguments);
        match Cli::try_parse_from(arguments).unwrap().command {
            Command::Init(init) => init,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn the_suggested_serve_command_repeats_the_given_flags() {
        let given = init(&["--data", "/var/lib/my data", "--listen", "127.0.0.1:1"]);
        let command = "portolan serve --data '/var/lib/my data' --listen 127.0.0.1:1";
        assert_eq!(given.serve_command(), command);
        assert_eq!(init(&[]).serve_command(), "portolan serve");
    }

    #[test]
    fn a_group_is_founded_once_and_its_token_is_in_no_file() {
        let home = tempfile::tempdir().unwrap();
        let data = home.path().join("data");
        let data = data.to_str().unwrap();
        let lines = init(&["--data", data, "--advertise", "m1.example:8420"]).run(false);
        let lines = lines.unwrap();
        let server = "export PORTOLAN_SERVER=https://m1.example:8420\n";
        assert!(lines.starts_with(server), "{lines}");
        assert!(lines.contains("export PORTOLAN_CA=sha256:"), "{lines}");
        let token = lines.lines().last().unwrap().split('=').next_back().unwrap();
        assert!(token.starts_with("ptl_"), "{lines}");
        for entry in std::fs::read_dir(data).unwrap() {
            let file = std::fs::read(entry.unwrap().path()).unwrap_or_default();
            assert!(!String::from_utf8_lossy(&file).contains(token));
        }
        let again = init(&["--data", data]).run(false).unwrap_err().to_string();
        assert!(again.contains("belongs to member 1 already"), "{again}");
    }
}
