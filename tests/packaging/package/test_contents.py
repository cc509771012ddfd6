"""What the packages contain."""

import hashlib
import json
import platform
import tomllib

import pytest
import yaml
from commands import PACKAGE, VERSION, run
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
from harness import PLUGINS, ROOT


def check(folder):
    return run("env", "--chdir", folder, "sha256sum", "--check", "SHA256SUMS")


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
    assert {"wasmtime", "openraft", "aws-lc-rs", "wit-bindgen"} <= by_name.keys()
    assert not {"portolan-tests", "proptest", "serde_derive", "windows-sys", "portolan-sandbox-guest"} & by_name.keys()
    assert [component["name"] for component in components if "licenses" not in component] == []
    for name, file in {"portolan": unpacked / "usr/bin/portolan", "portolan-drain": PLUGINS / "drain.wasm"}.items():
        digest = hashlib.sha256(file.read_bytes()).hexdigest()
        assert by_name[name]["hashes"] == [{"alg": "SHA-256", "content": digest}]
    needed = {reference for entry in bill["dependencies"] for reference in entry["dependsOn"]}
    assert needed == {component["bom-ref"] for component in bill["components"]}


def test_the_checksums_cover_every_file_of_a_release(packages):
    listed = [line.removesuffix(": OK") for line in check(packages).splitlines()]
    assert sorted(listed) == sorted(file.name for file in packages.glob("portolan*"))
    for ending in [".tar.gz", ".deb", ".rpm", ".oci.tar", ".tgz", ".compose.yaml", ".cdx.json"]:
        assert sum(name.endswith(ending) for name in listed) == 1, ending


def test_the_tarball_has_the_program(packages, tmp_path):
    name = f"portolan-{VERSION}-linux-{platform.machine()}"
    run("tar", "--extract", "--file", packages / f"{name}.tar.gz", "--directory", tmp_path)
    files = {file.name for file in (tmp_path / name).iterdir()}
    assert files == {"portolan", "LICENSE", "README.md", "sbom.cdx.json"}
    assert run(tmp_path / name / "portolan", "--version").startswith(f"portolan {VERSION} ")
    (tmp_path / name / "portolan").unlink()


def test_the_files_of_two_architectures_are_merged_unless_they_disagree(tmp_path):
    def built(architecture, chart):
        folder = tmp_path / architecture
        folder.mkdir()
        for name, text in {"p.tgz": chart, "p-1~rc.cdx.json": architecture, f"p-{architecture}.tar": "tar"}.items():
            (folder / name).write_text(text)
        run("sh", "-c", 'cd "$0" && sha256sum p* >SHA256SUMS', folder)
        return folder

    x86, arm = built("x86", "chart"), built("arm", "chart")
    run(PACKAGE / "merge.sh", tmp_path / "both", x86, arm)
    names = ["p-1.rc-arm.cdx.json", "p-1.rc-x86.cdx.json", "p-arm.tar", "p-x86.tar", "p.tgz"]
    assert sorted(check(tmp_path / "both").splitlines()) == [f"{name}: OK" for name in names]

    with pytest.raises(OSError, match="p.tgz differ"):
        run(PACKAGE / "merge.sh", tmp_path / "different", x86, built("other", "another chart"))
    (arm / "p-arm.tar").write_text("damaged")
    with pytest.raises(OSError, match="p-arm.tar: FAILED"):
        run(PACKAGE / "merge.sh", tmp_path / "damaged", x86, arm)


def test_the_sources_have_the_versions_of_the_workspace():
    toolchain = tomllib.loads((ROOT / "rust-toolchain.toml").read_text())["toolchain"]["channel"]
    workflow = yaml.safe_load((ROOT / ".github/workflows/release.yml").read_text())
    assert workflow["jobs"]["build"]["container"] == f"rust:{toolchain}-bookworm"
    chart = yaml.safe_load((PACKAGE / "chart/Chart.yaml").read_text())
    assert (chart["version"], chart["appVersion"]) == (VERSION, VERSION)
    assert f"localhost/portolan:{VERSION}}}" in (PACKAGE / "compose.yaml").read_text()
