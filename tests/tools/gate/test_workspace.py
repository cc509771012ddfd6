"""What cargo builds when no crate is named."""

import json
import subprocess


def test_every_crate_of_the_host_is_a_default_member(pytestconfig):
    root = pytestconfig.rootpath.parent
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"], cwd=root))
    default = {it["manifest_path"] for it in metadata["packages"] if it["id"] in metadata["workspace_default_members"]}
    manifests = subprocess.check_output(["git", "ls-files", "host/*/Cargo.toml"], cwd=root, text=True).split()
    assert manifests
    assert [it for it in manifests if str(root / it) not in default] == [], "add them to default-members in Cargo.toml"
