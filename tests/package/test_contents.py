"""What the packages contain."""

import hashlib
import json
import tomllib

import pytest
import yaml
from commands import PACKAGE, run
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
from harness import PLUGINS, ROOT


def test_both_packages_have_completions_manuals_and_monitoring(packages, unpacked):
    in_rpm = run("rpm", "--dbpath", packages / "db", "--query", "--list", "--package", *packages.glob("*.rpm")).split()
    for file in [
        "bash-completion/completions/portolan",
        "fish/vendor_completions.d/portolan.fish",
        "man/man1/portolan.1.gz",
        "man/man1/portolan-serve.1.gz",
        "doc/portolan/LICENSE",
        "doc/portolan/docs/runbook.md",
        "portolan/monitoring/alerts.yml",
        "portolan/monitoring/grafana/portolan-members.json",
    ]:
        assert (unpacked / "usr/share" / file).stat().st_size > 100
        assert f"/usr/share/{file}" in in_rpm
    assert (unpacked / "usr/share/zsh/vendor-completions/_portolan").read_text().startswith("#compdef portolan\n")


def test_the_exposure_of_the_unit_is_at_most_two(unpacked):
    unit = unpacked / "usr/lib/systemd/system/portolan.service"
    # The threshold counts tenths.
    run("systemd-analyze", "security", "--offline=true", "--threshold=20", unit)
    with pytest.raises(OSError, match="Overall exposure level"):
        run("systemd-analyze", "security", "--offline=true", "--threshold=2", unit)


def test_the_sbom_is_valid_and_describes_what_is_shipped(unpacked):
    text = (unpacked / "usr/share/portolan/sbom.cdx.json").read_text()
    assert JsonStrictValidator(SchemaVersion.V1_5).validate_str(text) is None
    bill = json.loads(text)
    components = [bill["metadata"]["component"], *bill["components"]]
    by_name = {component["name"]: component for component in components}
    assert {"wasmtime", "openraft", "ring", "wit-bindgen"} <= by_name.keys()
    assert not {"portolan-tests", "proptest", "serde_derive", "windows-sys", "portolan-sandbox-guest"} & by_name.keys()
    assert [component["name"] for component in components if "licenses" not in component] == []
    for name, file in {"portolan": unpacked / "usr/bin/portolan", "portolan-drain": PLUGINS / "drain.wasm"}.items():
        digest = hashlib.sha256(file.read_bytes()).hexdigest()
        assert by_name[name]["hashes"] == [{"alg": "SHA-256", "content": digest}]
    needed = {reference for entry in bill["dependencies"] for reference in entry["dependsOn"]}
    assert needed == {component["bom-ref"] for component in bill["components"]}


def test_the_image_has_the_versions_of_the_workspace():
    toolchain = tomllib.loads((ROOT / "rust-toolchain.toml").read_text())["toolchain"]["channel"]
    assert f"/rust:{toolchain}-bookworm" in (PACKAGE / "Containerfile").read_text()
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    assert yaml.safe_load((PACKAGE / "kubernetes/kustomization.yaml").read_text())["images"][0]["newTag"] == version
