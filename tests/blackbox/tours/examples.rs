//! The examples in the help of commands: the scripts in `host/portolan/help`, each on a machine of its own.
//!
//! A script is made of paragraphs. One that begins with `## COMMAND` is the example of that command; the others prepare
//! and check. Two comments are about the last line of a paragraph: `# exit: CODE`, and `# until: CONDITION` for a command
//! that runs until it is ended. One with `# run by: FILE` is left to the test in that file.

use std::fs;
use std::thread;

use portolan_tests::PATIENCE;
use serde_json::{Deserializer, Value};

use super::machine::{FAILED, Machine, ROOT};

/// What scripts may call.
const FUNCTIONS: &str = r#"
set -o pipefail
unset MAKEFLAGS
export XDG_CACHE_HOME=$PWD/cache
mkdir cache; ln -s "$COMPILED_PLUGINS" cache/portolan
eventually() {
  local end=$((SECONDS + PATIENCE))
  until eval "$1" &>eventually.log; do
    ((SECONDS < end)) || return
    sleep 0.1
  done
}
start() {
  portolan serve "$@" &>serve.log &
  eventually 'curl -s http://127.0.0.1:8420/readyz'
}
start_with_zone() {
  start --dns-listen 127.0.0.1:5353 "$@" && portolan dns provider set own --plugin local --zone example.com
}
# Serves this directory on port 8000, and accepts every POST.
web() {
  python3 -c '
from http.server import HTTPServer, SimpleHTTPRequestHandler
class Handler(SimpleHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["content-length"]))
        self.send_response(200)
        self.end_headers()
HTTPServer(("127.0.0.1", 8000), Handler).serve_forever()' &>web.log &
  eventually 'curl -s http://127.0.0.1:8000/'
}
"#;

/// The commands that run a paragraph.
fn commands(paragraph: &str) -> String {
    let comment = |name: &str| paragraph.lines().find_map(|line| line.strip_prefix(name));
    let commands = match (comment("# exit: "), comment("# until: ")) {
        _ if comment("# run by: ").is_some() => String::new(),
        (Some(code), _) => format!("code=0\n{paragraph} || code=$?\ntest $code = {code}"),
        (None, Some(condition)) => format!(
            "{paragraph} &>until.log &\ncondition() {{ {condition}; }}\neventually condition\nkill $!\nwait $! || true"
        ),
        (None, None) => paragraph.to_owned(),
    };
    // They must not read the commands that follow.
    format!("{{ :\n{commands}\n}} </dev/null 2>&1")
}

/// An example of `list` or `show` once more, with `--json` before its noun.
fn with_json(paragraph: &str) -> Option<String> {
    let (title, example) = paragraph.strip_prefix("## ")?.split_once('\n')?;
    let reads = title.ends_with(" list") || title.ends_with(" show");
    let words = example.strip_prefix("portolan ")?;
    (reads && !words.contains(['\n', '|', '>'])).then(|| format!("portolan --json {words}"))
}

/// Runs a script, and returns what has failed first.
fn run(script: &str) -> Result<(), String> {
    let mut machine = Machine::start();
    machine.run(&format!("ROOT='{ROOT}' PATIENCE={}{FUNCTIONS}", PATIENCE.as_secs()));
    for paragraph in script.split("\n\n").map(str::trim) {
        let mut printed = machine.run(&commands(paragraph)).join("\n");
        let mut is_done = !printed.contains(FAILED);
        if let Some(line) = with_json(paragraph).filter(|_| is_done) {
            printed = machine.run(&line).join("\n");
            let mut values = Deserializer::from_str(&printed).into_iter::<Value>();
            is_done = !printed.is_empty()
                && values.all(|it| it.is_ok_and(|it| it.is_object() || it.is_array()));
        }
        // After an error of syntax, bash has ended, and prints nothing any more.
        if !is_done || machine.run("echo alive") != ["alive"] {
            return Err(format!("{paragraph}\nprinted:\n{printed}\n\n{}", machine.logs()));
        }
    }
    Ok(())
}

#[test]
fn every_example_in_the_help_works() {
    let files = fs::read_dir(format!("{ROOT}/host/portolan/help")).unwrap();
    let scripts = files.map(|file| fs::read_to_string(file.unwrap().path()).unwrap());
    // They mostly wait for servers.
    let runs = Vec::from_iter(scripts.map(|script| thread::spawn(move || run(&script))));
    assert!(runs.len() >= 5, "only {} scripts were found", runs.len());
    let failures = Vec::from_iter(runs.into_iter().filter_map(|it| it.join().unwrap().err()));
    assert!(failures.is_empty(), "{}", failures.join("\n\n========\n\n"));
}

#[test]
fn an_example_that_does_not_work_is_noticed() {
    for script in ["true\n\n## a\nfalse\ntrue", "# exit: 6\ntrue", "false | true"] {
        assert!(run(script).is_err(), "{script}");
    }
    assert_eq!(run("# exit: 6\n(exit 6)\n\n# until: true\nsleep 600"), Ok(()));
}
