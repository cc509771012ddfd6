"""The plugin `lexicon`, as it ships, against a stand-in for each of its vendors."""

import copy
import json
import shutil
import socket
from contextlib import ExitStack

import pytest
from harness import Daemon, eventually, free_port
from lexicon_vendors import VENDORS
from stand_in import CREDENTIALS, USER, ZONE, Record

MAIN, SPARE = "127.0.0.2", "127.0.0.3"
each_vendor = pytest.mark.parametrize("vendor", VENDORS, indirect=True)


def only(*names):
    return pytest.mark.parametrize("vendor", names, indirect=True)


@pytest.fixture
def vendor(request):
    """Its zone has more than two pages of other people's records. `flags` describe the account."""
    with VENDORS[request.param]() as server:
        for number in range(45):
            server.store(Record(f"host-{number}", "A", f"192.0.2.{number}", 3600))
        server.store(Record("www", "TXT", '"a neighbour"', 3600))
        server.store(Record(f"www.{ZONE}", "A", MAIN, 3600))
        server.publish()
        settings = {"vendor": request.param, "username": USER, "endpoint": server.url}
        flags = [f"--setting {name}={it}" for name, it in settings.items()]
        flags += [f"--credential-env {it}={it}" for it in CREDENTIALS]
        server.flags = f"--zone {ZONE} --host {server.url} {' '.join(flags)}"
        yield server


@pytest.fixture
def read(portolan, plugin, vendor):
    return lambda **options: portolan(f"plugin run {plugin} read {vendor.flags}", **options)


@each_vendor
def test_the_conformance_suite_passes_and_leaves_other_records_alone(portolan, plugin, vendor):
    before = copy.deepcopy(vendor.records)
    assert "passes the conformance suite" in portolan(f"plugin test {plugin} {vendor.flags}")
    assert vendor.records == before


@each_vendor
def test_a_list_is_whole_or_fails(vendor, read):
    listed = read().splitlines()
    assert len(listed) == 47 and f"www.{ZONE}.{ZONE} A 3600s {MAIN}" in listed
    last = vendor.requests[-1].target
    for wrong in [(404, ""), (200, "<html>Back soon</html>"), (200, {"message": "busy"}), (200, "null")]:
        vendor.fault = lambda request, _, wrong=wrong: request.target == last and wrong
        assert "the service answers" in read(fails=True)


@only("namecom", "scaleway", "dnsmadeeasy")
def test_a_list_whose_last_page_is_empty_fails(vendor, read):
    def shrink(request, answer):
        if request.query.get("page") == "2":
            return 200, {name: [] if isinstance(it, list) else it for name, it in answer[1].items()}

    vendor.fault = shrink
    assert "the service answers 500" in read(fails=True)


@only("porkbun")
@pytest.mark.parametrize("wrong_id", ["1001", "", None, "../1001"])
def test_an_id_that_could_name_another_record_fails_the_list(vendor, read, wrong_id):
    vendor.records[1000].more = {"id": wrong_id, "notes": "differs"}
    assert ("the same id" if wrong_id == "1001" else "an incomplete record") in read(fails=True)


@only("namesilo")
def test_relative_and_absolute_names_read_alike(vendor, read):
    vendor.store(Record("", "MX", "mail.example.net", 3600, 10))
    absolute = read()
    vendor.lists_relative_names = True
    assert read() == absolute and f"{ZONE} MX 3600s 10 mail.example.net" in absolute.splitlines()


@only("ovh", "dnsmadeeasy")
def test_a_target_without_a_final_dot_is_in_the_zone(vendor, read):
    vendor.store(Record("docs", "CNAME", "www", 3600))
    assert f"docs.{ZONE} CNAME 3600s www.{ZONE}" in read().splitlines()


@each_vendor
def test_a_wrong_credential_and_a_refused_write_are_reported(portolan, plugin, vendor, read):
    assert "refuses the credential" in read(fails=True, **{"api-key": "another-key"})
    vendor.refuses_writes = True
    assert "400" in portolan(f"plugin test {plugin} {vendor.flags}", fails=True)


@pytest.mark.parametrize(
    ("name", "reason"),
    [
        ("namecheap", "deletes a record there before"),
        ("gandi", "can overwrite other records"),
        ("netcup", "not been shown to be safe"),
        ("porkbunn", "does not know it"),
        ("Name.com", "needs the setting `username`"),
    ],
)
def test_other_vendors_are_refused_with_the_reason(portolan, plugin, name, reason):
    flags = f"--setting vendor={name} --credential-env api-key=api-key"
    assert reason in portolan(f"plugin run {plugin} zones {flags}", fails=True)


@pytest.fixture(scope="module")
def group(portolan, plugin, cache, tmp_path_factory):
    """Runs commands at three members, into whose plugin directory the file was dropped while they ran."""
    directory = tmp_path_factory.mktemp("plugins")
    portolan(f"plugin compile {plugin}", PORTOLAN_SANDBOX_CACHE_DIR=f"{cache}/portolan")
    with ExitStack() as stack:

        def start(*arguments):
            folder = tmp_path_factory.mktemp("member")
            caches = {"XDG_CACHE_HOME": str(cache), "PORTOLAN_SANDBOX_CACHE_DIR": str(folder / "compiled")}
            return stack.enter_context(Daemon(folder, "--plugins", directory, *arguments, **caches))

        first = start()
        for _ in range(2):
            start("--join", first.call("POST", "/api/v1/members/invitations", {"valid_ms": 600_000})["invitation"])
        eventually(
            "three voters",
            lambda: "learner" not in [it["role"] for it in first.call("GET", "/api/v1/members")["members"]],
        )
        shutil.copy(plugin, directory / "lexicon.wasm")
        eventually("the plugin", lambda: '"lexicon"' in json.dumps(first.call("GET", "/api/v1/plugins")))
        yield lambda line, **options: portolan(line, PORTOLAN_SERVER=first.address, **options)


@pytest.fixture
def bound(group, vendor):
    group(f"dns provider set account --plugin lexicon {vendor.flags}")
    yield group
    for service in json.loads(group("dns service list --json"))["services"]:
        group(f"dns service delete {service['name']} --keep-records")
    group("dns provider delete account --force")


@each_vendor
def test_a_name_fails_over_in_place(bound, vendor):
    others, port, ttl = copy.deepcopy(vendor.records), free_port(), vendor.TTLS[0]
    remark = {"Porkbun": {"notes": "the shop"}, "Scaleway": {"comment": "the shop"}}.get(type(vendor).__name__, {})
    vendor.store(Record("www", "A", MAIN, ttl, more=remark))
    vendor.publish()
    # OVH's stand-in takes the change, and then fails to publish it.
    vendor.failing_refreshes = 1
    with socket.create_server((SPARE, port), backlog=4096):
        with socket.create_server((MAIN, port), backlog=4096):
            bound(f"dns failover www.{ZONE} main={MAIN} spare={SPARE} --check-tcp {port} --ttl 30")
        eventually("the spare", lambda: vendor.history("www")[-1] == [(SPARE, ttl)])
        assert vendor.history("www") == [[(MAIN, ttl)], [(SPARE, ttl)]]
        assert list(vendor.records.values()) == [*others.values(), Record("www", "A", SPARE, ttl, more=remark)]


@pytest.mark.parametrize(
    ("vendor", "fields"),
    [
        ("cloudns", {"failover": "1"}),
        ("scaleway", {"geo_ip_config": {"default": MAIN}}),
        ("dnsmadeeasy", {"source": 0}),
    ],
    indirect=["vendor"],
)
def test_a_record_that_the_vendor_steers_is_not_taken_over(bound, vendor, fields):
    vendor.store(Record("www", "A", MAIN, 3600, more=fields))
    with socket.create_server((MAIN, port := free_port())):
        refusal = bound(f"dns failover www.{ZONE} main={MAIN} spare={SPARE} --check-tcp {port} --ttl 60", fails=True)
    assert "in the vendor's console" in refusal and vendor.history("www") == [[(MAIN, 3600)]]


@only("namesilo")
def test_the_forecast_allows_for_the_time_that_namesilo_takes_to_publish(bound, vendor):
    port = free_port()
    with socket.create_server((SPARE, port), backlog=4096), socket.create_server((MAIN, port), backlog=4096):
        bound(f"dns failover www.{ZONE} main={MAIN} spare={SPARE} --check-tcp {port} --ttl 3600")
        plan = json.loads(bound("site evacuate main --json"))
    assert [it["provider_ms"] for it in plan["forecast"]["lines"]] == [900_000]
