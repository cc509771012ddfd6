"""In each kit, code that knows nothing of the sandbox sends a placeholder, and the service gets the credential."""

import base64
import json
import re
import shutil
import subprocess
from pathlib import Path
from urllib.parse import parse_qsl

import pytest
from harness import ROOT
from stand_in import KEY, Server

CLIENTS = Path(__file__).parent / "clients"


class Echo(Server):
    def answer(self, request):
        refusals = {"refusing": (418, "a teapot"), "throttling": (429, "slow down", ("retry-after", "30"))}
        return refusals.get(request.path[0], (200, {"zones": ["scratch.test"], "key": KEY}))


@pytest.mark.parametrize(("language", "extension"), [("python", "py"), ("go", "go"), ("js-fetch", "js")])
def test_a_placeholder_becomes_the_credential_where_the_manifest_allows(portolan, tmp_path, language, extension):
    folder, tools = tmp_path / "acme", {}
    portolan(f"plugin new --lang {language} {folder}")
    (folder / f"provider.{extension}").rename(folder / f"example.{extension}")
    shutil.copy(CLIENTS / f"provider.{extension}", folder)
    if language == "python":
        (folder / "requirements.txt").write_text("requests==2.34.2\n")
    if language == "go":
        tools["GO"] = subprocess.check_output([ROOT / "tests/tools/conda.sh", "go"], text=True).strip()
        tools["GOCACHE"] = str(ROOT / "target/tmp/authors/go")
    portolan(f"plugin build {folder}", **tools)

    with Echo() as service:

        def zones(path, **options):
            service.requests.clear()
            account = f"--setting url={service.url}/{path} --host {service.url} --credential-env token=api-key"
            return portolan(f"plugin run {folder}/plugin.wasm zones {account}", **options)

        assert "query" in zones("first", fails=True) and not service.requests

        manifest = folder / "manifest.json"
        manifest.write_text(manifest.read_text().replace('["header"]', '["header", "query", "body"]'))
        portolan(f"plugin build {folder}", **tools)
        assert portolan(f"plugin compile {folder}/plugin.wasm --data {tmp_path}").endswith(": cached\n")

        printed = zones("second")
        with_json, with_form = service.requests
        assert printed.startswith("scratch.test\n")
        assert with_json.query == json.loads(with_json.body) == dict(parse_qsl(with_form.body)) == {"key": KEY}
        assert with_json.headers["x-key"] == f"Key {KEY} {{{{token}}}}"
        assert with_form.headers["authorization"] == "Basic " + base64.b64encode(f"ann:{KEY}".encode()).decode()

        # In a later call, the same placeholder is ordinary text.
        (used,) = re.findall(r"placeholder ([0-9a-f]{32})", printed)
        assert used not in zones(used)
        assert service.requests[0].path == [used]
        assert "418" in zones("refusing", fails=True)
        assert "throttled: the service answers 429: slow down" in zones("throttling", fails=True)
