"""A client that is generated from the description of a release can call today's daemon."""

import json
import os
import re
import subprocess
from pathlib import Path

import pytest
from harness import ROOT, Daemon, environment

HERE = Path(__file__).parent
DESCRIPTIONS = sorted(ROOT.glob("tests/fixtures/*/openapi.json"))


def respelled(node):
    """The same schema in words that the generator understands: 0.1.0 has `true` for `{}`, and choices of constants."""
    choices = node.get("oneOf", [])
    if choices and all(it.get("type") == "string" and ("const" in it or "enum" in it) for it in choices):
        return {"type": "string", "enum": [word for it in choices for word in it.get("enum", [it.get("const")])]}
    if isinstance(node.get("properties"), dict):
        node["properties"] = {name: {} if it is True else it for name, it in node["properties"].items()}
    return node | {key: {} for key in ["items", "schema"] if node.get(key) is True}


def opened(description):
    """The description with the change that docs/upgrade.md asks of clients that validate."""
    notes = (ROOT / "docs/upgrade.md").read_text().split("\n## Generated clients\n")[1].split("\n## ")[0]
    for name in re.findall(r"^\| `(\w+)` \|", notes, re.MULTILINE):
        if name in description["components"]["schemas"]:
            description["components"]["schemas"][name] = {"type": "string"}
    return description


@pytest.mark.parametrize("file", DESCRIPTIONS, ids=lambda file: file.parent.name)
def test_a_client_of_a_release_reads_todays_answers(file, tmp_path):
    tools = subprocess.run([HERE / "setup.sh"], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()
    variables = environment(PATH=f"{tools}:{os.environ['PATH']}", PYTHONPATH="portolan-client", no_proxy="127.0.0.1")
    description = opened(json.loads(file.read_text(), object_hook=respelled))
    (tmp_path / "openapi.json").write_text(json.dumps(description))
    (tmp_path / "python.yml").write_text("content_type_overrides: {image/svg+xml: text/plain}\npost_hooks: []\n")

    def run(*command):
        done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True)
        assert done.returncode == 0, f"{done.stdout[-5000:]}\n{done.stderr[-5000:]}"

    run("openapi-python-client", "generate", "--path", "openapi.json", "--config", "python.yml")
    with Daemon(tmp_path / "daemon") as daemon:
        daemon.call("PUT", "/api/v1/dns/providers/home", {"plugin": "local", "zones": ["example.test"]})
        daemon.call("PUT", "/api/v1/dns/sites/sh", {"lines": ["default"], "addresses": {"ipv4": ["192.0.2.10"]}})
        daemon.call("PUT", "/api/v1/dns/services/shop", {"zone": "example.test", "record": "shop"})
        daemon.call("POST", "/api/v1/namespaces", {"namespace": "shop"})
        run("python", HERE / "callers/use_release.py", daemon.url)
