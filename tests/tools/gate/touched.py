"""The stages of `make check`: the format, and clippy and the tests for what a change touches.

The change is all that differs between the work tree and the commit at which it left a base. It touches:

- all tests of each crate in which it changes a file;
- in `tests`, whose tests take too long for that, those of the modules that it changes;
- the tests of the documentation, if it changes a page;
- the linters of the other languages, if it changes a file that is neither Rust nor a page.
"""

import shlex
from pathlib import Path

import changes
import suites
import workspace
from stages import Stage


def tests_of(file: Path, crates: dict[Path, str]) -> tuple[str, str] | None:
    """The crate to build for a file, and the filter for its tests."""
    if file.suffix == ".md":
        return "portolan", "(package(=portolan) & test(/^documentation::/))"
    folder = next((folder for folder in file.parents if folder in crates), None)
    if folder is None or (folder == Path("tests") and file.suffix != ".rs"):
        return None
    crate = crates[folder]
    if folder != Path("tests"):
        return crate, f"package(={crate})"
    for program in (folder / it for it in suites.PROGRAMS):
        if file.is_relative_to(program):
            module = file.relative_to(program).with_suffix("").parts[0]
            return crate, f"(binary_id(/::{program.name}$/) & test(/^{module}::/))"
    return crate, "none()"


def stages(root: Path, base: str | None) -> list[Stage]:
    crates = {Path(folder): crate.name for folder, crate in workspace.crates(root).items()}
    # These only build for WebAssembly. They count as files of the tests that load them.
    crates = {folder: name for folder, name in crates.items() if folder.parent != Path("tests/plugins/hostile")}
    files = [Path(name) for name in changes.since(root, base or changes.upstream(root) or "HEAD")]
    touched = {tests for file in files if (tests := tests_of(file, crates))}
    chosen = [suites.FORMAT]
    if any(file.suffix not in (".rs", ".md", ".toml", ".lock") for file in files):
        chosen.append(suites.LINTERS)
    if any(file.name in ("Cargo.toml", "Cargo.lock", "deny.toml") for file in files):
        chosen.append(suites.LICENCES)
    if touched:
        names = {crate for crate, _ in touched}
        # These start the daemon.
        if names & {"portolan-tests", "portolan-faults"}:
            names.add("portolan")
        selection = " ".join(f"--package={name}" for name in sorted(names)) + f" {suites.CLIPPY}"
        wanted = shlex.quote(" | ".join(sorted({tests for _, tests in touched})))
        needs = (suites.SERVERS, suites.PLUGINS)
        build = Stage("clippy", f"cargo build --keep-going --lib --tests {selection}", "build", needs)
        chosen.append(Stage("tests", suites.nextest(f"{selection} --no-tests=pass -E {wanted}"), "tests", (build,)))
    return chosen
