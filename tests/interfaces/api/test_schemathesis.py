"""Schemathesis with all of its checks, against a daemon that has something of everything and requires a token."""

import os
import subprocess
import sys
from pathlib import Path

from examples import examples

HERE = Path(__file__).parent
TOKEN = "the-token-of-the-administrator-in-this-test"


def test_no_request_gets_an_answer_that_is_not_described(tmp_path):
    (tmp_path / "token").write_text(TOKEN)
    closed = {"PORTOLAN_ACCESS_REQUIRED": "true", "PORTOLAN_ACCESS_ADMIN_TOKEN_FILE": str(tmp_path / "token")}
    with examples(tmp_path, token=TOKEN, **closed) as api:
        api.furnish()
        command = [Path(sys.executable).with_name("schemathesis"), "--config-file", HERE / "schemathesis.toml", "run"]
        command += [f"{api.daemon.url}/openapi.json", "--checks", "all", "--header", f"Authorization: Bearer {TOKEN}"]
        command += os.environ.get("SCHEMATHESIS", "--max-examples 5 --seed 1").split()
        environment = os.environ | {"PYTHONPATH": f"{HERE}:{HERE.parents[1] / 'support/python'}"}
        assert subprocess.run(command, cwd=tmp_path, env=environment).returncode == 0
        assert api.daemon.is_ready()
        assert "panic" not in api.daemon.log.read_text()
