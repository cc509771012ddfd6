"""Other people's crates are compiled once, whichever of ours are selected."""

import json
import subprocess

import pytest

HACK = "portolan-workspace-hack"


@pytest.fixture
def cargo(pytestconfig):
    root = pytestconfig.rootpath.parent
    return lambda *words: subprocess.check_output(["cargo", *words, "--locked"], cwd=root, text=True)


def test_the_hack_asks_for_every_feature_that_the_workspace_does(cargo):
    def features(*selection):
        lines = cargo("tree", "--prefix=none", "--format={p} {f}", *selection).splitlines()
        return {line.removesuffix(" (*)").strip() for line in lines if line and not line.startswith("portolan")}

    assert features("--workspace") == features(f"--package={HACK}"), "see tests/support/workspace-hack/Cargo.toml"


def test_every_crate_with_tests_has_the_hack(cargo):
    packages = json.loads(cargo("metadata", "--no-deps", "--format-version=1"))["packages"]
    tested = [it for it in packages if any(target["test"] for target in it["targets"])]
    without = [it["name"] for it in tested if all(needed["name"] != HACK for needed in it["dependencies"])]
    # The hack depends on it, through openraft.
    assert without == ["base2histogram"]
