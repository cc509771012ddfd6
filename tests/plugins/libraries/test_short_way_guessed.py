"""A provider on an unchanged library from PyPI, and one from npm, have no code for errors. The vendors are guessed."""

import json
import shutil
import subprocess
import time
from pathlib import Path

import pytest
from library_vendors import Cloudflare, DigitalOcean
from stand_in import KEY, ZONE, Record

SOURCES = Path(__file__).parent / "short_way"
VENDORS = {"python": DigitalOcean, "js-fetch": Cloudflare}
BROKEN = 500, {"message": "out of order"}


def throttled(pause):
    return 429, {"message": "slow down"}, ("retry-after", pause)


@pytest.fixture(scope="module", params=VENDORS)
def language(request):
    return request.param


@pytest.fixture(scope="module")
def built(portolan, language, tmp_path_factory):
    folder = tmp_path_factory.mktemp(language) / "acme"
    portolan(f"plugin new --lang {language} {folder}")
    shutil.copytree(SOURCES / language, folder, dirs_exist_ok=True)
    manifest = folder / "manifest.json"
    manifest.write_text(manifest.read_text().replace('["header"]', '["header", "query", "body"]'))
    if language == "js-fetch":
        subprocess.run(["npm", "install", "--no-audit", "--no-fund", "cloudflare@7.3.0"], cwd=folder, check=True)
    portolan(f"plugin build {folder}")
    return folder / "plugin.wasm"


@pytest.fixture
def vendor(language):
    with VENDORS[language]() as server:
        yield server


@pytest.fixture
def run(portolan, built, vendor):
    """Runs `test`, or a function of `plugin run`. `habit` chooses one in the plugin, and "library" is none."""

    def command(function, habit="library", **options):
        vendor.requests.clear()
        start = f"test {built}" if function == "test" else f"run {built} {function}"
        account = f"--setting url={vendor.url}/{habit} --host {vendor.url} --credential-env token=api-key"
        return portolan(f"plugin {start} --zone {ZONE} {account}", **options)

    return command


def always(vendor, answer):
    vendor.fault = lambda *_: answer


def once(vendor, answer, method="GET"):
    answers = [answer]
    vendor.fault = lambda request, _: request.method == method and answers and answers.pop()


def test_the_conformance_suite_passes(run, vendor):
    assert "passes the conformance suite" in run("test")
    assert not vendor.records


@pytest.mark.parametrize("habit", ["library", "wrapping", "swallowing"])
def test_a_wrong_credential_is_reported_in_the_vendors_words(run, habit):
    printed = run("zones", habit, fails=True, **{"api-key": "another-key"})
    assert "refuses the credential: the service answers 401" in printed and "Unable to authenticate you" in printed


@pytest.mark.parametrize("habit", ["library", "hasty", "sleepy", "swallowing"])
@pytest.mark.parametrize("pause", ["30", "Fri, 31 Dec 9999 23:59:59 GMT"])
def test_a_long_pause_is_left_to_the_daemon(run, vendor, habit, pause):
    always(vendor, throttled(pause))
    assert "throttled: the service answers 429" in run("zones", habit, fails=True)
    assert len(vendor.requests) == 1


def test_the_daemon_learns_how_long_to_pause(run, vendor):
    once(vendor, throttled("30"), "POST")
    assert "asked for a pause of 30s" in run("test", fails=True)


def test_a_retry_waits_for_a_short_pause(run, vendor):
    arrivals = []

    def for_a_second(*_):
        arrivals.append(time.monotonic())
        return arrivals[-1] < arrivals[0] + 1 and throttled("1")

    vendor.fault = for_a_second
    assert run("zones", "hasty") == f"{ZONE}\n"
    assert len(vendor.requests) == 2


@pytest.mark.parametrize("habit", ["library", "sleepy", "swallowing"])
def test_a_servers_error_fails_a_read_for_now(run, vendor, habit):
    always(vendor, BROKEN)
    assert "failed for now: the service answers 500" in run("zones", habit, fails=True)


def test_a_list_whose_later_page_fails_is_not_taken_for_whole(run, vendor):
    """python-digitalocean returns the pages that it has got."""
    for number in range(7):
        vendor.store(Record(f"host-{number}", "A", "192.0.2.1", 60))
    assert len(run("read").splitlines()) == 7
    vendor.fault = lambda request, _: request.query.get("page") == "2" and throttled("30")
    assert "throttled" in run("read", fails=True)


def test_a_refusal_that_was_handled_is_not_blamed(run, vendor):
    assert run("zones", "probing") == run("zones", "tolerant") == f"{ZONE}\n"
    once(vendor, BROKEN)
    assert run("zones", "hasty") == f"{ZONE}\n"


def test_a_refusal_is_found_behind_a_good_response_if_the_exception_has_its_status(run, vendor):
    once(vendor, (403, "forbidden"))
    assert "refuses the credential: the service answers 403" in run("zones", "tidy", fails=True)


def test_another_exception_is_reported_with_its_message_and_place(run, language):
    source = next((SOURCES / language).glob("provider.*"))
    line = next(number for number, it in enumerate(source.read_text().splitlines(), 1) if '"a mistake"' in it)
    error = run("zones", "mistaken", fails=True).splitlines()[-1]
    assert "failed for now: uncaught" in error and "Error: a mistake" in error and f"{source.name}:{line}" in error
    assert "404" not in error


@pytest.mark.parametrize("habit", ["library", "hasty", "swallowing", "checking"])
@pytest.mark.parametrize("answer", [BROKEN, (None, "")], ids=["500", "lost"])
def test_a_write_that_may_have_been_made_stays_unknown_and_is_not_repeated(run, vendor, habit, answer):
    once(vendor, answer, "POST")
    assert 'answered "the outcome is unknown: ' in run("test", habit, fails=True)
    assert [it.method for it in vendor.requests].count("POST") == 1


def test_a_missing_grant_is_named(portolan, built, vendor):
    account = f"--setting url={vendor.url}/library --credential-env token=api-key"
    printed = portolan(f"plugin run {built} zones {account}", fails=True)
    assert printed.endswith(f"to grant it: --host {vendor.url}\n") and "crashed" not in printed


@pytest.mark.parametrize("language", ["python"], indirect=True)
@pytest.mark.parametrize("client", ["urllib", "urllib3", "httpx"])
def test_pythons_other_clients_send_the_credential_and_report_refusals(portolan, built, run, vendor, client):
    assert run("zones", client) == f"{ZONE}\n"
    (request,) = vendor.requests
    assert request.query == json.loads(request.body) == {"key": KEY}
    always(vendor, throttled("30"))
    assert "throttled: the service answers 429" in run("zones", client, fails=True)
    always(vendor, (None, ""))
    printed = run("zones", client, fails=True)
    assert "failed for now" in printed and "uncaught" not in printed

    # A request for HTTPS reaches the daemon too, although this Python has no TLS.
    secure = vendor.url.replace("http:", "https:")
    account = f"--setting url={secure}/{client} --credential-env token=api-key"
    assert f"to grant it: --host {secure}" in portolan(f"plugin run {built} zones {account}", fails=True)
