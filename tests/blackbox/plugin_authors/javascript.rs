//! What an author in JavaScript takes for granted: randomness, `console`, decoding, and the text of an exception.

use std::fs;
use std::path::{Path, PathBuf};

use portolan_tests::binary;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;
use tokio::process::Command;

use super::{make, printed};
use crate::access::ran;
use crate::tours;

/// A new plugin, whose source is wrapped by the file of the same name in the folder `javascript`.
struct Probed {
    home: TempDir,
    folder: PathBuf,
}

impl Probed {
    async fn new(flags: &str, source: &str) -> Self {
        let home = TempDir::new().unwrap();
        let folder = home.path().join("acme");
        let new = format!("plugin new {flags} {}", folder.display());
        ran(&new, &[]).await.done();
        let probes =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("blackbox/plugin_authors/javascript");
        fs::rename(folder.join(source), folder.join("template.js")).unwrap();
        fs::copy(probes.join(source), folder.join(source)).unwrap();
        Self { home, folder }
    }

    /// What `make` prints for this target.
    async fn make(&self, target: &str) -> String {
        printed(make(self.home.path(), &self.folder, target)).await
    }

    /// The log and the error of a call of `list-zones`.
    async fn zones(&self, origin: &str, path: &str) -> String {
        let line = format!(
            "plugin run {}/plugin.wasm zones --setting url={origin}/{path} --host {origin} \
             --credential-env token=TOKEN",
            self.folder.display()
        );
        let cache = self.home.path().to_str().unwrap();
        let variables = [("XDG_CACHE_HOME", cache), ("TOKEN", "some-token")];
        ran(&line, &variables).await.stderr
    }

    async fn probe(&self, name: &str) -> String {
        self.zones("http://127.0.0.1", name).await
    }
}

#[track_caller]
fn assert_has(printed: &str, expected: &[&str]) {
    for text in expected {
        assert!(printed.contains(text), "no {text:?} in {printed}");
    }
}

/// Answers one request with an error page in Latin-1.
async fn answer_in_latin_1(listener: TcpListener) {
    let mut stream = BufReader::new(listener.accept().await.unwrap().0);
    let mut line = String::new();
    while stream.read_line(&mut line).await.unwrap() > "\r\n".len() {
        line.clear();
    }
    let response = b"HTTP/1.1 403 Forbidden\r\ncontent-length: 12\r\n\r\nacc\xe8s refus\xe9";
    stream.write_all(response).await.unwrap();
}

/// Builds a provider, and checks what both engines have in common.
async fn checked_provider(language: &str) -> Probed {
    let plugin = Probed::new(&format!("--lang {language}"), "provider.js").await;
    assert_has(&plugin.make("plugin.wasm").await, &["is the plugin acme"]);

    let random = async || -> Vec<String> {
        let log = plugin.probe("random").await;
        let (_, values) = log.split_once("random: ").expect(&log);
        values.split(' ').take(4).map(str::to_owned).collect()
    };
    let (first, second) = (random().await, random().await);
    let all_differ = first.iter().zip(&second).all(|(one, other)| one != other);
    assert!(all_differ, "{first:?} {second:?}");
    let groups: Vec<&str> = first[2].split('-').collect();
    let lengths: Vec<usize> = groups.iter().map(|group| group.len()).collect();
    assert_eq!(lengths, [8, 4, 4, 4, 12]);
    assert!(groups[2].starts_with('4') && groups[3].starts_with(['8', '9', 'a', 'b']));

    let console = [
        "INFO portolan::plugin: at the top level",
        r#"WARN portolan::plugin: zone has 2 {big: 1, map: [["a", null]], self: {"#,
        "ERROR portolan::plugin: TypeError: logged",
        "half �",
    ];
    assert_has(&plugin.probe("console").await, &console);
    assert_has(&plugin.probe("text").await, &["text: é中😀� �a �� ��� é"]);
    // The first example of FIPS 180-2, B.1.
    assert_has(&plugin.probe("digest").await, &["ba7816bf8f01cfea"]);
    let mistake = ["failed for now: uncaught TypeError", "provider.js:"];
    assert_has(&plugin.probe("mistake").await, &mistake);
    let string = ["failed for now: uncaught a bare string"];
    assert_has(&plugin.probe("string").await, &string);

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(answer_in_latin_1(listener));
    let refused = ["refuses the credential", "acc�s refus�"];
    assert_has(&plugin.zones(&origin, "api").await, &refused);
    plugin
}

#[tokio::test]
#[ignore = "it needs Node.js: `make examples`"]
async fn a_provider_in_quickjs_has_the_usual_globals_and_is_told_what_it_lacks() {
    let plugin = checked_provider("js").await;
    assert_has(&plugin.probe("subtle").await, &["import digest, hmac or sign"]);
    assert_has(&plugin.probe("promise").await, &["listZones returns a promise"]);

    fs::write(plugin.folder.join("provider.js"), "Math.random();").unwrap();
    assert_has(&plugin.make("plugin.wasm").await, &["take random values in a function"]);
}

#[tokio::test]
#[ignore = "it needs Node.js, and compiling it takes a minute: `make examples`"]
async fn a_provider_with_fetch_has_the_usual_globals_and_may_await() {
    let plugin = checked_provider("js-fetch").await;
    for probe in ["subtle", "promise"] {
        let log = plugin.probe(probe).await;
        assert!(log.contains("top level") && !log.contains("uncaught"), "{log}");
    }
    assert_has(&plugin.probe("rejection").await, &["uncaught RangeError: later"]);
}

#[tokio::test]
#[ignore = "it needs Node.js: `make examples`"]
async fn a_policy_logs_and_stays_reproducible() {
    let policy = Probed::new("--policy --lang js", "policy.js").await;
    let printed = policy.make("test").await;
    let expected = [
        "random: 0.053803 0.132061",
        "epoch: 1970-01-01T00:00:00.000Z",
        "a policy has no crypto",
        "the plan is valid",
    ];
    assert_has(&printed, &expected);
    let calls = printed.matches(expected[1]).count();
    assert_eq!(printed.matches(expected[0]).count(), calls);
    assert_eq!(printed.matches("a policy has no clock").count(), 3 * calls);
}

#[tokio::test]
#[ignore = "it installs a compiler from npm: `make examples`"]
async fn the_policy_of_the_readme_builds_and_shows_its_plan() {
    let (home, (commands, shown)) = (TempDir::new().unwrap(), tours::shown_in(tours::POLICY));
    let path =
        format!("{}:{}", binary().parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut bash = Command::new("bash");
    bash.args(["-c", &commands]).current_dir(home.path()).env_remove("MAKEFLAGS");
    bash.env("PATH", path).env("XDG_CACHE_HOME", home.path());
    let said = printed(bash).await;
    assert_eq!(
        said.trim_end(),
        shown,
        "{}",
        fs::read_to_string(home.path().join("mine/build.log")).unwrap()
    );
}
