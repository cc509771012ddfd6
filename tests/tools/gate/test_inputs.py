"""The inputs that the gate derives: for Portolan's own suites, and in a small workspace."""

import pytest
import suites
from inputs import DAEMON, DAEMON_CRATE, EMBEDDED, Graph
from mirror import git
from stages import Suite, with_needs

# The suites that start no daemon.
WITHOUT_DAEMON = {"wit", "gate"}


@pytest.fixture(scope="module")
def graph(pytestconfig):
    return Graph(pytestconfig.rootpath.parent)


@pytest.fixture(scope="module")
def reached(graph):
    """The suites that a file is an input of, each with its distance."""
    inputs = {suite.name: graph.inputs(suite) for suite in suites.OTHERS}
    return lambda file: {name: own[file] for name, own in inputs.items() if file in own}


@pytest.mark.parametrize(
    ("file", "suite"),
    [
        ("host/clusters/engine/src/lib.rs", "sites"),
        ("host/dns/health/src/lib.rs", "sites"),
        ("tests/blackbox/scene.rs", "sites"),
        ("tests/stand-ins/vendors/src/lib.rs", "dns"),
        ("host/group/consensus/src/lib.rs", "clusters"),
        ("host/group/consensus/src/lib.rs", "dns"),
        ("host/group/consensus/src/lib.rs", "sites"),
        ("host/histogram/Cargo.toml", "group"),
        ("wit/dns-0.3.0/provider.wit", "dns"),
        ("tests/plugins/hostile/guest-steering/src/lib.rs", "dns"),
        ("tests/support/harness/knot.rs", "dns"),
        ("tests/support/harness/large_zone.sql", "console"),
        ("docs/runbook.md", "monitoring"),
    ],
)
def test_what_a_suite_uses_is_nearer_than_the_rest_of_the_daemon(reached, file, suite):
    assert reached(file)[suite] < DAEMON


@pytest.mark.parametrize(
    ("file", "suite"),
    [
        ("host/clusters/engine/src/lib.rs", "clusters"),
        ("host/dns/health/src/lib.rs", "dns"),
        ("host/group/consensus/src/lib.rs", "group"),
        ("tests/stand-ins/vendors/src/lib.rs", "providers"),
    ],
)
def test_a_file_is_nearest_to_the_suite_whose_subject_it_is(reached, file, suite):
    assert [name for name, distance in reached(file).items() if distance == 0] == [suite]


def test_a_suite_that_starts_the_daemon_depends_on_all_of_it(graph, reached):
    starting = {suite.name for suite in suites.OTHERS} - WITHOUT_DAEMON
    for folder in graph.crates:
        if folder.startswith(("host/", "plugins/")):
            assert starting <= reached(f"{folder}/Cargo.toml").keys(), folder


@pytest.mark.parametrize("file", ["CONTRIBUTING.md", "fuzz/src/main.rs", "tests/faults/consensus/main.rs"])
def test_a_file_that_no_suite_uses_reaches_only_the_tests_of_the_gate(reached, file):
    assert list(reached(file)) == ["gate"]


def test_every_file_of_the_product_is_an_input_of_some_suite(graph, reached):
    product = [name for name in graph.files if name.startswith(("host/", "plugins/", "wit/"))]
    # The unit tests read the page and the build reads the settings, and every run of the gate has both.
    assert [name for name in product if list(reached(name)) == ["gate"]] == ["host/README.md", "host/clippy.toml"]


def test_every_pattern_names_a_file(graph):
    patterns = [DAEMON_CRATE, *EMBEDDED, *EMBEDDED.values()]
    patterns += [it for stage in with_needs(suites.OTHERS) for it in stage.files]
    patterns += [it for suite in suites.OTHERS for it in suite.subject + suite.distant]
    assert [it for it in patterns if not graph.matching(it)] == []


def manifest(name, more=""):
    return f'[package]\nname = "{name}"\nversion = "0.1.0"\nedition = "2021"\n{more}'


WORKSPACE = {
    "Cargo.toml": '[workspace]\nresolver = "2"\nmembers = ["host/*", "tests"]\n',
    "host/top/Cargo.toml": manifest(
        "top", '[dependencies]\nbase.path = "../base"\n[dev-dependencies]\nstub.path = "../stub"\n'
    ),
    "host/top/src/lib.rs": "",
    "host/base/Cargo.toml": manifest("base"),
    "host/base/src/lib.rs": 'const TEXT: &str = include_str!("../../../docs/text.md");\n',
    "host/base/tests/own.rs": "",
    "host/stub/Cargo.toml": manifest("stub"),
    "host/stub/src/lib.rs": "",
    "docs/text.md": "",
    "tests/Cargo.toml": manifest(
        "our-tests",
        """[lib]\npath = "harness/lib.rs"\n[[test]]\nname = "stories"\npath = "stories/main.rs"
           [dev-dependencies]\nfake = { package = "stub", path = "../host/stub" }\n""",
    ),
    "tests/harness/lib.rs": "pub use fake::Fake;\npub use other::Other;\npub use server::{Server, start as begin};\n",
    "tests/harness/server.rs": "pub struct Server;\n",
    "tests/harness/methods.rs": "impl Server {\n}\n",
    "tests/harness/other.rs": "macro_rules! needs_other {\n}\n",
    "tests/stories/main.rs": "",
    "tests/stories/story.rs": "",
    "tests/stories/story/part.rs": "",
    "tests/stories/scene.rs": "use super::stage::Stage;\n",
    "tests/stories/stage/mod.rs": "",
    "tests/support/python/harness.py": "import wire\n",
    "tests/support/python/wire.py": "",
    "tests/support/python/unused.py": "",
    "tests/ui/test_pages.py": "import json\nfrom harness import Daemon\n",
}


@pytest.fixture
def derive(tmp_path):
    """The inputs of a subject in the small workspace, in which one file has been given other text."""

    def derive(subject, file=None, text=""):
        git(tmp_path, "init", "--quiet")
        for name, content in (WORKSPACE | ({file: text} if file else {})).items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(content)
        return Graph(tmp_path).inputs(Suite("suite", ":", "tests", subject=(subject,)))

    return derive


def test_a_crate_brings_its_dependencies_without_their_tests(derive):
    assert derive("host/top", "host/base/src/new.rs") == {
        "host/top/Cargo.toml": 0,
        "host/top/src/lib.rs": 0,
        "host/base/Cargo.toml": 1,
        "host/base/src/lib.rs": 1,
        "host/base/src/new.rs": 1,
        "docs/text.md": 2,
    }


SCENE = {"tests/stories/scene.rs": 1, "tests/stories/stage/mod.rs": 2}
SERVER = {"tests/harness/lib.rs": 1, "tests/harness/server.rs": 1, "tests/harness/methods.rs": 2}
STUB = {"host/stub/Cargo.toml": 1, "host/stub/src/lib.rs": 1}


@pytest.mark.parametrize(
    ("source", "added"),
    [
        ("// use crate::scene::Scene;", {}),
        ("mod inner {\n    use super::*;\n}", {}),
        ("use crate::scene::Scene;", SCENE),
        ("use super::super::scene;", SCENE),
        ("use crate::{\n    scene::{self as it, Scene},\n    story::part,\n};", SCENE),
        ("fn story() { crate::scene::begin(); }", SCENE),
        ("use our_tests::Server;", SERVER),
        ("use our_tests::begin;", SERVER),
        ("our_tests::needs_other!();", {"tests/harness/lib.rs": 1, "tests/harness/other.rs": 1}),
        ("use our_tests::*;", {name: 1 for name in WORKSPACE if name.startswith("tests/harness/")}),
        ("use fake::Fake;", STUB),
        ("use our_tests::Fake;", STUB | {"tests/harness/lib.rs": 1}),
        ('concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/text.md")', {"docs/text.md": 1}),
        ('format!("{ROOT}/docs/{page}.md")', {"docs/text.md": 1}),
    ],
)
def test_a_story_brings_what_its_submodules_use(derive, source, added):
    own = {"tests/stories/story.rs": 0, "tests/stories/story/part.rs": 0}
    crate = {"tests/stories/main.rs": 2, "tests/Cargo.toml": 2}
    assert derive("tests/stories/story.rs", "tests/stories/story/part.rs", source) == own | crate | added


def test_a_suite_in_python_brings_its_imports(derive):
    assert derive("tests/ui", "tests/ui/test_broken.py", "def (") == {
        "tests/ui/test_broken.py": 0,
        "tests/ui/test_pages.py": 0,
        "tests/support/python/harness.py": 1,
        "tests/support/python/wire.py": 2,
    }
