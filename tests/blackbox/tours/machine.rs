//! A machine of its own for each tour, or several on a network, with a bash in a checkout that is built.

use std::env;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use portolan_tests::{Network, binary, built_plugins, compiled_plugins};
use tempfile::TempDir;

/// The repository.
pub(super) const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// What bash prints before a command that has failed.
pub(super) const FAILED: &str = "== failed:";

/// Namespaces make the machine: everything that runs there ends with its bash.
const PROCESSES: [&str; 4] = ["--mount-proc", "--pid", "--fork", "--kill-child"];

/// On a machine without a network, every port is free, and nothing leaves it.
const ALONE: [&str; 2] = ["--map-root-user", "--net"];

/// What bash runs first.
const SETUP: &str = r#"
ip link set lo up
unset ${!PORTOLAN_@}
export PORTOLAN_SANDBOX_CACHE_DIR=$COMPILED_PLUGINS
trap 'echo "$FAILED $BASH_COMMAND"' ERR
# A refused request is a failure.
curl() { command curl --fail-with-body "$@"; }
# As in a terminal of its own, and without installing plugins and packages. Returns when the server is ready.
make() {
  command make -o plugins -o packages "$@" &>"$1.log" &
  until grep -qsE 'is ready|(is|are) running' "$1.log"; do
    kill -0 $! || return
    sleep 0.1
  done
}
"#;

/// The machine and its bash.
pub(super) struct Machine {
    bash: Child,
    input: Option<ChildStdin>,
    output: BufReader<ChildStdout>,
    home: TempDir,
}

impl Machine {
    /// A machine without a network.
    pub(super) fn start() -> Self {
        // The machine has no way out to install Valkey. If this fails, `make valkey` says why.
        let valkey = format!("{ROOT}/tests/servers/valkey/install.sh");
        let _ = Command::new(valkey).stdout(Stdio::null()).status();
        let mut unshare = Command::new("unshare");
        unshare.args(ALONE);
        Self::with(unshare, |bash| bash)
    }

    /// A machine that is a host of a network.
    pub(super) fn on(network: &Network, host: u8) -> Self {
        Self::with(Command::new("unshare"), |bash| network.on(host, &bash))
    }

    /// `unshare` gets a bash to run, and `place` has it run somewhere.
    fn with(mut unshare: Command, place: impl FnOnce(Command) -> Command) -> Self {
        let home = TempDir::new().expect("create a temporary directory");
        let programs = home.path().join("target/debug");
        fs::create_dir_all(&programs).expect("create a directory");
        fs::create_dir(home.path().join("plugins")).expect("create a directory");
        for (path, target) in [
            ("target/debug/portolan", binary()),
            ("target/debug/powerdns", env!("CARGO_BIN_EXE_powerdns").into()),
            ("target/debug/valkey", env!("CARGO_BIN_EXE_valkey").into()),
            // Everything is built already.
            ("target/debug/cargo", "/bin/true".into()),
            ("plugins/dist", built_plugins()),
            ("examples", format!("{ROOT}/examples").into()),
            ("Makefile", format!("{ROOT}/Makefile").into()),
        ] {
            symlink(target, home.path().join(path)).expect("create a link");
        }

        let path = env::var("PATH").expect("a PATH");
        unshare
            .args(PROCESSES)
            .args(["bash", "--noprofile", "--norc"])
            .env("PATH", format!("{}:{path}", programs.display()))
            .env("TMPDIR", home.path())
            .env("XDG_CONFIG_HOME", home.path())
            .env("COMPILED_PLUGINS", compiled_plugins())
            .env("FAILED", FAILED);
        let mut bash = place(unshare)
            .current_dir(home.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("run unshare (package util-linux)");
        let mut machine = Self {
            input: bash.stdin.take(),
            output: BufReader::new(bash.stdout.take().expect("its output")),
            bash,
            home,
        };
        machine.run(SETUP);
        machine
    }

    /// The directory in which its bash has started.
    pub(super) fn home(&self) -> &Path {
        self.home.path()
    }

    /// The lines that commands print.
    pub(super) fn run(&mut self, commands: &str) -> Vec<String> {
        const END: &str = "== the end of what was printed ==";
        let input = self.input.as_mut().expect("it listens");
        writeln!(input, "{commands}\nprintf '\\n%s\\n' '{END}'").expect("bash runs");
        let lines = (&mut self.output).lines().map(|line| line.expect("text"));
        let mut lines: Vec<String> = lines.take_while(|line| line != END).collect();
        // The end begins a line of its own, whether or not there was one.
        if lines.last().is_some_and(String::is_empty) {
            lines.pop();
        }
        lines
    }

    /// The ends of the servers' logs.
    pub(super) fn logs(&mut self) -> String {
        self.run("tail -n 40 *.log */*.log 2>/dev/null || true").join("\n")
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // The end of its input ends bash, and with it the machine.
        self.input = None;
        let _ = self.bash.wait();
    }
}
