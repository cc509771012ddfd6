"""The command line as an author has it, with a cache of compiled plugins that the whole run shares."""

import shlex
import subprocess

import pytest
from harness import PORTOLAN, ROOT, environment
from stand_in import CREDENTIALS


@pytest.fixture(scope="session")
def cache(tmp_path_factory):
    return tmp_path_factory.mktemp("cache")


@pytest.fixture(scope="session")
def portolan(cache):
    """Returns all that a command has printed. Each credential is in the variable of its name."""

    def run(line, fails=False, **variables):
        variables = environment(**{"XDG_CACHE_HOME": str(cache), **CREDENTIALS, **variables})
        ran = subprocess.run([PORTOLAN, *shlex.split(line)], env=variables, capture_output=True, text=True)
        printed = ran.stdout + ran.stderr
        assert (ran.returncode != 0) == fails, printed
        assert not any(it in printed for it in CREDENTIALS.values())
        return printed

    return run


@pytest.fixture(scope="session")
def plugin(portolan):
    """The plugin `lexicon`."""
    portolan(f"plugin build {ROOT}/plugins/lexicon")
    return ROOT / "plugins/lexicon/plugin.wasm"
