"""The commands in docs/http.md generate clients from the daemon's description, and the clients can call the daemon."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from harness import ROOT, Daemon, environment

HERE = Path(__file__).parent
# Less work for the same code: no optimising compiler for runs of seconds, and no pages or empty tests.
JAVA = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -DapiDocs=false -DmodelDocs=false -DapiTests=false -DmodelTests=false"


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    """Runs a shell command in a folder that has the generated clients, and the programs of `callers`."""
    tools = subprocess.run([HERE / "setup.sh"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()
    variables = environment(PATH=f"{tools}:{os.environ['PATH']}", JAVA_TOOL_OPTIONS=JAVA, no_proxy="127.0.0.1")
    folder = shutil.copytree(HERE / "callers", tmp_path_factory.mktemp("clients"), dirs_exist_ok=True)
    (folder / "node_modules").symlink_to(ROOT / "target/clients-tools/node_modules")

    def run(command):
        done = subprocess.run(["bash", "-ec", command], cwd=folder, env=variables, capture_output=True, text=True)
        assert done.returncode == 0, f"{command}\n{done.stdout[-5000:]}\n{done.stderr[-5000:]}"

    section = (ROOT / "docs/http.md").read_text().split("\n## Generate a client\n")[1]
    commands = re.search(r"```bash\n(.*?)```", section, re.DOTALL)[1]
    with Daemon(folder / "daemon") as daemon:
        # The daemon makes the description at the first request, and one generator waits only five seconds.
        daemon.call("GET", "/openapi.json")
        run(commands.replace("http://127.0.0.1:8420", daemon.url))
    return run


@pytest.fixture(scope="module")
def compiled(run):
    run("tsc --strict --skipLibCheck --target es2022 --module commonjs --esModuleInterop --outDir built use_*.ts")


@pytest.fixture
def url(tmp_path):
    with Daemon(tmp_path) as daemon:
        yield daemon.url


def test_the_client_of_openapi_python_client_works(run, url):
    run(f"PYTHONPATH=portolan-client python use_openapi_python_client.py {url}")


def test_the_python_of_openapi_generator_works(run, url):
    run(f"PYTHONPATH=python python use_openapi_generator.py {url}")


def test_the_types_of_openapi_typescript_work(run, compiled, url):
    run(f"node built/use_openapi_typescript.js {url}")


def test_the_typescript_of_openapi_generator_works(run, compiled, url):
    run(f"node built/use_openapi_generator.js {url}")
