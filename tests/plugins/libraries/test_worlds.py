"""In every world, an exception becomes a failure of the interface. The Python build names native code."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from harness import ROOT
from stand_in import Server

SOURCES = Path(__file__).parent / "worlds"


class Scripted(Server):
    """Answers with each of `statuses` once, and then with success."""

    def __init__(self):
        self.statuses = []
        super().__init__()

    def answer(self, _request):
        return self.statuses.pop(0) if self.statuses else 200, "the reason", ("retry-after", "30")


@pytest.fixture
def run(portolan):
    """Runs a command of `plugin` against a service that answers with these statuses."""
    with Scripted() as service:

        def command(line, *statuses):
            service.statuses = list(statuses)
            account = f"--setting url={service.url} --host {service.url} --credential-env token=api-key"
            return portolan(f"plugin {line} {account}", fails=bool(statuses))

        yield command


@pytest.fixture(scope="module")
def build(portolan, tmp_path_factory):
    """Builds a plugin whose source is replaced with the file of that name in the folder `worlds`."""
    installed = []

    def plugin(language, world, source):
        folder, tools = tmp_path_factory.mktemp(world) / "acme", {}
        portolan(f"plugin new --lang {language} --world {world} {folder}")
        if language == "go":
            tools["GO"] = subprocess.check_output([ROOT / "tests/tools/conda.sh", "go"], text=True).strip()
            tools["GOCACHE"] = str(ROOT / "target/tmp/authors/go")
        else:
            (folder / source).rename(folder / "template.js")
            shutil.copy(SOURCES / "js/library.js", folder)
            if installed:
                installed.pop().rename(folder / "node_modules")
            installed.append(folder / "node_modules")
        shutil.copy(SOURCES / language / source, folder)
        portolan(f"plugin build {folder}", **tools)
        return folder / "plugin.wasm"

    return plugin


@pytest.mark.parametrize("language", ["js", "go"])
def test_a_notifier_needs_no_code_for_errors(build, run, language):
    plugin = build(language, "notifier", f"notifier.{language}")
    # The suite answers 401, 429 with Retry-After, 503 and 504 itself.
    assert "passes the conformance suite" in run(f"test {plugin}")
    assert "the service answers 502" in run(f"run {plugin} deliver", 502, 400)


def test_a_provider_of_record_sets_in_quickjs_reports_the_refusal(build, run):
    zones = f"run {build('js', 'dns-provider', 'provider.js')} zones"
    for status, kind in [(401, "refuses the credential"), (429, "throttled"), (500, "failed for now")]:
        assert f"{kind}: the service answers {status}: the reason" in run(zones, status)


def test_a_site_resource_in_quickjs_reports_the_refusal(build, run):
    observe = f"run {build('js', 'site-resource', 'resource.js')} observe"
    assert "the service answers 401: the reason" in run(observe, 401)


def test_an_exception_of_a_policy_in_quickjs_fails_the_suite_with_its_place(build, portolan):
    printed = portolan(f"plugin test {build('js', 'steering-policy', 'policy.js')}", fails=True)
    assert re.search(r"the suite fails: .*invalid: uncaught TypeError.*policy\.js:3", printed), printed


@pytest.fixture(scope="module")
def python_folder(portolan, tmp_path_factory):
    folder = tmp_path_factory.mktemp("python") / "acme"
    portolan(f"plugin new --lang python {folder}")
    subprocess.run(["make", "--silent", ".venv/bin/componentize-py"], cwd=folder, check=True)
    return folder


@pytest.fixture(scope="module")
def call_natively(portolan, python_folder):
    """Compiling a plugin in Python takes a minute, so the other worlds run natively, with their real bindings."""

    def call(world, arguments):
        folder = python_folder.with_name(world)
        if not folder.exists():
            portolan(f"plugin new --lang python --world {world} {folder}")
            generate = [python_folder / ".venv/bin/componentize-py", "-d", "wit", "bindings", "bindings"]
            subprocess.run(generate, cwd=folder, check=True)
        # -S leaves out the packages of these tests.
        command = [sys.executable, "-S", SOURCES / "python/call.py", *arguments.split()]
        return subprocess.check_output(command, env={"PYTHONPATH": f"{folder}:{folder}/bindings"}, text=True)

    return call


@pytest.mark.parametrize(
    ("world", "arguments", "expected"),
    [
        ("records-provider", "provider.Records.describe", "Failure_Invalid.*a mistake"),
        ("records-provider", "provider.Records.check_records", "Objection.*a mistake"),
        ("dns-provider", "provider.Provider.read 403", "Error_Auth.*the reason"),
        ("dns-provider", "provider.Provider.read 429", "Error_Throttled.*retry_after_ms=30000"),
        ("dns-provider", "provider.Provider.read 500", "Error_Transient"),
        ("dns-provider", "provider.Provider.apply 409", "^Error_Conflict"),
        ("dns-provider", "provider.Provider.apply 200 409", r"^\[Err.*UnknownOutcome.*Err.*UnknownOutcome"),
        ("dns-provider", "provider.Provider.attempts 500 200", r"^\[Err.*UnknownOutcome.*Ok"),
        ("dns-provider", "provider.Provider.attempts 200 409", r"^\[Ok.*Err.*Conflict"),
        ("dns-provider", "provider.Provider.attempts 429", r"^\[Err.*Throttled.*Err.*Throttled"),
        ("notifier", "notifier.Notify.deliver 401", "Failure_Permanent.*the reason"),
        ("notifier", "notifier.Notify.deliver 429", "Failure_Throttled.*retry_after_ms=30000"),
        ("notifier", "notifier.Notify.deliver 503", "Failure_Transient"),
        ("notifier", "notifier.Notify.deliver 503 502 400", "Failure_UnknownOutcome.*502"),
        ("notifier", "notifier.Notify.deliver 200", "Failure_UnknownOutcome.*a mistake"),
        ("site-resource", "plugin.Control.observe 401", "Failure_Permanent.*the reason"),
        ("site-resource", "plugin.Control.move_to 500 400", "Failure_Transient.*500"),
        ("steering-policy", "policy.Policy.steer", r"Error_Invalid.*ValueError: a mistake at \S*call.py:\d+ in fail"),
    ],
)
def test_an_exception_in_python_becomes_the_failure_of_its_world(call_natively, world, arguments, expected):
    printed = call_natively(world, arguments)
    assert re.search(expected, printed), printed


def test_the_python_build_names_the_package_that_needs_native_code(portolan, python_folder):
    (python_folder / "requirements.txt").write_text("pydantic==2.14.4\n")
    source = python_folder / "provider.py"
    source.write_text(f"from pydantic import BaseModel\n{source.read_text()}")
    printed = portolan(f"plugin build {python_folder}", fails=True)
    assert "cannot run native code, and this package needs it: pydantic_core, required by pydantic" in printed
