//! The commands that the README and the pages in `docs` show, pasted into bash, and what they print.
//!
//! The table `tours!` has a test for each tour and procedure. A block without a language shows what the commands
//! above it print; `…` in it stands for any text.

mod examples;
mod guides;
mod machine;
mod three_machines;

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use portolan_tests::PATIENCE;

use self::machine::{FAILED, Machine, ROOT};

/// Commands that no tour runs, and why.
const NOT_RUN: [(&str, &str); 4] = [
    (
        "portolan shard set shop/cart 1 --nodes",
        "it needs a lost shard, and `incidents::lost_servers` runs it",
    ),
    ("make run", "the tours begin with it"),
    ("make targets", "they are installed already"),
    ("make test", "it runs the tours"),
];

/// The sections that other tests run, because they need several machines or a package registry.
const ELSEWHERE: [(&str, &str); 2] = [three_machines::SECTION, POLICY];
pub(crate) const POLICY: (&str, &str) = ("README.md", "Write a migration policy");

/// How long to wait between two attempts.
const PAUSE: Duration = Duration::from_millis(500);

/// An account at a DNS service, as the pages name its files.
const ACCOUNT: &str = "make run; echo an-id >ID; echo a-key >KEY
portolan dns provider set ali --plugin alidns --zone example.com \
  --credential-file access-key-id=ID --credential-file access-key-secret=KEY
echo 'mail 600 A 192.0.2.25' >example.com.zone";

/// Four shards with a replica each, which have copied their masters. Masters vote only for a replica that they know.
const CLUSTER: &str = "make run; make valkey
portolan cluster create shop/cart --nodes-per-shard 2 --nodes $(echo 127.0.0.1:700{1..8} | tr ' ' ,)
sleep 5; portolan cluster show shop/cart --status | grep -c ' up$' | grep 8
for port in 700{1..8}; do redis-cli -p $port cluster nodes; done | grep -c slave | grep 32";

/// A node whose DNS steering can be imported, and a Redis cluster of one node.
const OTHER_TOOLS: &str =
    "make run; ip address add 192.0.2.7 dev lo; ip address add 10.0.0.1 dev lo; echo a-secret >F
PORTOLAN_CONTRACT_SECRET_FILE=F portolan serve --data node --listen 192.0.2.7:44443 --insecure &>node.log &
redis-server --bind 10.0.0.1 --port 6666 --cluster-enabled yes --protected-mode no &>redis.log &
sleep 5; portolan site set sh --line CT --server http://192.0.2.7:44443
redis-cli -h 10.0.0.1 -p 6666 cluster addslotsrange 0 16383";

/// Defines a test for each row, which calls [`follow`] with it.
macro_rules! tours {
    ($($test:ident($page:literal, $sections:tt, $before:expr);)+) => {
        /// Each page, and sections of it that a test runs.
        const TOURS: &[(&str, &[&str])] = &[$(($page, &$sections)),+];

        $(#[test]
        fn $test() {
            follow($page, &$sections, $before);
        })+
    };
}

tours! {
    the_tour_of_the_readme(
        "README.md", ["Quick start", "Call it with curl", "Drop in a provider"], "echo an-id >ID; echo a-key >KEY"
    );
    the_tour_of_keys(
        "docs/keys.md",
        ["One key", "Lists", "Transactions", "Watches", "Leases and locks", "The KV contract"], "make run"
    );

    clusters_every_day("docs/clusters.md", ["Everyday tasks"], CLUSTER);
    topologies("docs/clusters.md", ["Topology"], CLUSTER);

    zones_sites_and_services("docs/dns-steering.md", [
        "Set up a zone, a site and a service",
        "Take a site out of service",
        "Point a name at a database",
        "Two sites and no third: survivor mode",
    ], ACCOUNT);
    a_zone_file("docs/dns-records.md", ["Import and export"], ACCOUNT);
    a_grant("docs/dns-providers.md", ["Grant hosts"], ACCOUNT);
    the_embedded_dns_server("docs/dns-server.md", ["Serve a zone"], "make run");

    trouble_and_webhooks(
        "docs/monitoring.md", ["Status", "Webhooks"],
        "make run; echo https://chat.example/hook >F"
    );
    tokens_and_roles("docs/access.md", ["Tokens and roles"], "make run");
    an_installation("docs/install.md", ["Without a package"], "");
    members_come_and_go(
        "docs/members.md", ["Start a group of three", "Grow", "Shrink", "Replace a member"], ""
    );
    a_lost_majority("docs/backup.md", ["docs/members.md#Start a group of three", "Lose a majority"], "");
    a_backup("docs/backup.md", ["docs/members.md#Start a group of three", "Back up", "Restore"], "");
    a_rotation(
        "docs/secrets.md",
        ["docs/members.md#Start a group of three", "Certificates", "Rotate the cluster key"], ""
    );
    an_upgrade("docs/upgrade.md", ["docs/members.md#Start a group of three", "One member at a time"], "");

    the_configuration("docs/configuration.md", ["Configuration"], "cp examples/portolan.toml .");
    coming_from_other_tools("docs/coming-from.md", ["CocoaSyncer", "kvrocks-controller"], OTHER_TOOLS);
}

/// A block of commands, and what it prints, if the page shows that.
#[derive(Debug, Default, PartialEq, Eq)]
struct Step {
    section: String,
    commands: String,
    output: Option<String>,
}

/// The steps of a page, without the commands that are [`NOT_RUN`].
fn steps(page: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = vec![];
    let mut section = "";
    let mut is_under_commands = false;
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        let Some(language) = line.strip_prefix("```") else {
            if line.starts_with('#') {
                section = line.trim_start_matches(['#', ' ']);
            }
            is_under_commands &= line.is_empty();
            continue;
        };
        let block = lines.by_ref().take_while(|line| *line != "```");
        if language == "sh" {
            let is_run = |line: &&str| !NOT_RUN.iter().any(|(it, _)| line.starts_with(it));
            steps.push(Step {
                section: section.to_owned(),
                commands: block.filter(is_run).collect::<Vec<_>>().join("\n"),
                output: None,
            });
        } else {
            let text = block.collect::<Vec<_>>().join("\n");
            match steps.last_mut() {
                Some(step) if language.is_empty() && is_under_commands => step.output = Some(text),
                _ => assert!(!language.is_empty(), "no command prints this:\n{text}"),
            }
        }
        is_under_commands = language == "sh";
    }
    steps
}

impl Step {
    /// The commands before the last `sleep`, and those after it.
    fn around_sleep(&self) -> (&str, &str) {
        let Some((before, rest)) = self.commands.rsplit_once("sleep ") else {
            return (&self.commands, "");
        };
        let (_seconds, after) = rest.split_once([';', '\n']).unwrap_or((rest, ""));
        (before, after)
    }

    /// Whether all commands succeeded, and printed what the page shows.
    fn is_done(&self, printed: &str) -> bool {
        let shown = self.output.as_ref();
        !printed.contains(FAILED) && shown.is_none_or(|shown| matches(shown, printed))
    }

    /// Runs the commands, and returns what they print. Readers sleep as long as the page says; here, what follows
    /// the `sleep` is repeated until it is done.
    fn run(&self, machine: &mut Machine) -> String {
        let (once, again) = self.around_sleep();
        let first = machine.run(once);
        let began = Instant::now();
        loop {
            let printed = [first.clone(), machine.run(again)].concat().join("\n");
            if self.is_done(&printed) {
                return printed;
            }
            assert!(
                !again.is_empty() && began.elapsed() < PATIENCE,
                "{self:#?}\nprinted:\n{printed}\n\n{}",
                machine.logs()
            );
            sleep(PAUSE);
        }
    }
}

/// Whether a text is as shown, where `…` stands for anything.
fn matches(shown: &str, text: &str) -> bool {
    let Some((before, after)) = shown.split_once('…') else {
        return shown == text;
    };
    text.strip_prefix(before).is_some_and(|rest| {
        let mut ends = rest.char_indices().map(|(at, _)| at).chain([rest.len()]);
        ends.any(|end| matches(after, &rest[end..]))
    })
}

fn read(page: &str) -> String {
    fs::read_to_string(format!("{ROOT}/{page}")).expect("read the page")
}

/// The commands of a section with one block, and what they print.
pub(crate) fn shown_in((page, section): (&str, &str)) -> (String, String) {
    let step = steps(&read(page))
        .into_iter()
        .find(|it| it.section == section)
        .expect("the section has commands");
    (step.commands, step.output.expect("the page shows what they print"))
}

/// Runs the commands `before`, and then those in the sections of a page. `PAGE#SECTION` is one of another page.
fn follow(page: &str, sections: &[&str], before: &str) {
    let mut machine = Machine::start();
    let before = Step { commands: before.to_owned(), ..Step::default() };
    before.run(&mut machine);
    for &section in sections {
        let (page, section) = section.split_once('#').unwrap_or((page, section));
        let steps = steps(&read(page));
        let steps = steps.iter().filter(|step| step.section == section);
        let steps: Vec<&Step> = steps.collect();
        assert!(!steps.is_empty(), "{page} has no commands in {section:?}");
        for step in steps {
            step.run(&mut machine);
        }
    }
}

#[test]
fn every_command_is_in_a_tour() {
    let docs = fs::read_dir(format!("{ROOT}/docs")).expect("list the pages");
    let docs = docs.map(|file| file.expect("a file").file_name());
    let docs = docs.map(|name| format!("docs/{}", name.display()));
    let pages = docs.filter(|page| page.ends_with(".md"));
    for page in pages.chain(["README.md".to_owned()]) {
        for step in steps(&read(&page)) {
            let Step { section, commands, .. } = &step;
            let mut tours = TOURS.iter().filter(|(of, _)| *of == page);
            let is_elsewhere = ELSEWHERE.contains(&(page.as_str(), section.as_str()));
            assert!(
                commands.is_empty()
                    || is_elsewhere
                    || tours.any(|(_, sections)| sections.contains(&&**section)),
                "add {section:?} of {page} to `tours!`, or its commands to `NOT_RUN`"
            );
            // Tours are pasted, and an interactive zsh does not know comments.
            let is_pasted = section.starts_with("A tour");
            assert!(!is_pasted || !commands.contains(" #"), "{commands}");
        }
    }
}

#[test]
fn steps_are_found_with_what_they_print() {
    let page = "# A\n\n```sh\nmake test  # all\nls; sleep 3; ct\ncu\n```\n\n```\na …\n```\n\n\
                ```text\n# no\n```\n## B: c\n```sh\nls\n```\ntext\n";
    let step = |section: &str, commands: &str, output: Option<&str>| Step {
        section: section.to_owned(),
        commands: commands.to_owned(),
        output: output.map(str::to_owned),
    };
    let found = steps(page);
    let first = step("A", "ls; sleep 3; ct\ncu", Some("a …"));
    assert_eq!(found, [first, step("B: c", "ls", None)]);
    assert_eq!(found[0].around_sleep(), ("ls; ", " ct\ncu"));
    assert_eq!(found[1].around_sleep(), ("ls", ""));
    assert!(found[0].is_done("a b") && !found[0].is_done("b"));
    assert!(!found[1].is_done(&format!("a\n{FAILED} ls")));
}

#[test]
fn an_ellipsis_stands_for_anything() {
    for (shown, text, is_same) in [
        ("a", "a", true),
        ("a", "ab", false),
        ("a…", "a", true),
        ("…\nb … d", "é\nb c d", true),
        ("…b", "b c b", true),
        ("…b", "b c", false),
    ] {
        assert_eq!(matches(shown, text), is_same, "{shown:?} and {text:?}");
    }
}
