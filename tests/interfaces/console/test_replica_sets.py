"""Replica sets of real Redis servers: placement, maintenance, Sentinel and TLS."""

import subprocess

import pytest
from browsing import card, confirm, create, fill, follow, inspect, press, row, send, succeeded, unfold
from harness import Daemon, eventually
from playwright.sync_api import expect
from servers import CART, CART_QUERY, Standalone, cluster_is_up

NEW_PAGE = "/ui/clusters/new?namespace=shop"
CART_PAGE = f"/ui/clusters/cluster?{CART_QUERY}"

AUTHORITY = """[ca]
default_ca = own
[own]
database = index
new_certs_dir = .
rand_serial = yes
default_md = sha256
copy_extensions = copy
policy = names
[names]
commonName = supplied
"""


@pytest.fixture
def daemon(tmp_path, keep):
    # A loaded machine must not change the master.
    daemon = keep(Daemon(tmp_path, PORTOLAN_SHARDS_AUTOMATIC_FAILOVER="false"))
    daemon.call("POST", "/api/v1/namespaces", {"namespace": "shop"})
    return daemon


def old_certificate(folder):
    """The files of a self-signed certificate that ends in five days after many years, and of its key."""
    (folder / "ca.conf").write_text(AUTHORITY)
    (folder / "index").touch()
    for command in [
        """req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out request.pem -subj /CN=db
            -addext subjectAltName=IP:127.0.0.1,DNS:db.test""",
        """ca -config ca.conf -batch -notext -selfsign -keyfile key.pem -in request.pem -out certificate.pem
            -startdate 20200101000000Z -days 5""",
    ]:
        subprocess.run(["openssl", *command.split()], cwd=folder, check=True)
    return folder / "certificate.pem", folder / "key.pem"


def test_a_replica_set_is_created_placed_drained_and_resumed(daemon, visit, keep, tmp_path):
    first, second = keep(Standalone(tmp_path)), keep(Standalone(tmp_path))
    page = visit(daemon, NEW_PAGE)
    form = card(page, "From empty servers")
    unfold(form, "Sites and priorities", {"Address": first.address, "Site": "east", "Priority": 10})
    create(form, {"Name": "cart", "Mode": "replica-set", "Nodes": first.address})
    follow(page, "cart")
    send(page, "Add a replica", {"Address": second.address, "Site": "west", "Priority": 0})
    expect(row(page, first.address)).to_contain_text("Site east · Priority 10")
    expect(row(page, second.address)).to_contain_text("Site west · Priority 0")
    cards = ["Cluster", "What the shards hold", "Nodes", "Topology", "Last events"]
    # The chart of the lag appears with its first samples.
    expect(page.locator("main h2", has_not_text="Lag of")).to_have_text(cards)
    expect(page.locator("[data-error]")).to_have_count(0)
    follow(page, second.address)
    send(page, "Change site and priority", {"Priority": ""})
    expect(row(page, second.address).locator("th small")).to_have_text("Site west")

    page.goto(CART_PAGE)
    eventually("the replica", lambda: cluster_is_up(daemon, CART))
    confirm(row(page, first.address), "Drain")
    assert second.ask("role").startswith("master")
    expect(row(page, first.address)).to_contain_text("drained")
    eventually("the new replica", lambda: cluster_is_up(daemon, CART))
    follow(page, "Overview")
    expect(page.locator(".verdict h2")).to_have_text("Nothing is in trouble")
    page.get_by_role("link", name="Resume the node").click()
    press(row(page, first.address), "Resume")
    succeeded(page)
    expect(row(page, first.address)).not_to_contain_text("drained")

    daemon.call("PUT", f"{CART}/settings", {"max_fill_percent": 70, "failover_after": 9})
    follow(page, "Settings")
    fill(page, {"Home site": "west", "Most lag for readers": 4096, "Master name": "main", "Replicas needed": 1})
    press(page, "Save")
    stored = daemon.call("GET", f"{CART}/settings")["data"]["settings"]
    assert {name: value for name, value in stored.items() if value} == {
        "max_fill_percent": 70,
        "failover_after": 9,
        "home_site": "west",
        "replica_max_lag": 4096,
        "sentinel_name": "main",
        "min_replicas_to_write": 1,
    }


def test_a_replica_set_is_taken_over_from_a_sentinel_that_still_acts(daemon, visit, keep, tmp_path):
    master = keep(Standalone(tmp_path))
    sentinel = keep(Standalone(tmp_path, f"sentinel monitor main 127.0.0.1 {master.port} 1", is_sentinel=True))
    page = visit(daemon, NEW_PAGE)
    fill(card(page, "From Sentinel"), {"Name": "cart", "One of the Sentinels": sentinel.address, "Master name": "main"})
    press(page, "Import from Sentinel")
    expect(page.locator("main")).to_contain_text("appendonly is off")
    follow(page, "shop/cart")
    expect(row(page, master.address)).to_contain_text("master")
    expect(card(page, "Cluster")).to_contain_text("Sentinel")
    follow(page, master.address)
    confirm(page, "Drain by force")
    confirm(page, "Resume by force")
    follow(page, "← shop/cart")
    press(page, "中文")
    assert page.locator("#content [lang=en]").all_inner_texts() == []


def test_tls_is_set_replaced_and_switched_off_and_its_key_is_never_shown(daemon, visit, keep, tmp_path):
    files = old_certificate(tmp_path)
    certificate, key = (file.read_text() for file in files)
    node = keep(Standalone(tmp_path, tls=files))
    tls = {"Certificate authority": certificate, "Client certificate": certificate, "Private key": key}
    page = visit(daemon, NEW_PAGE)
    fill(card(page, "From a running cluster"), {"Name": "cart", "One of its nodes": node.address, "TLS": "on"} | tls)
    press(page, "Import")
    succeeded(page)
    follow(page, "Overview")
    expect(page.locator(".trouble").filter(has_text="ends within 5 days")).to_have_count(3)
    follow(page, "shop/cart")
    inspect(page, "replica-set")

    follow(page, "Settings")
    fill(page, tls | {"Server name": "other.test", "Client certificate": certificate + key})
    press(page, "Replace TLS")
    expect(page.get_by_role("alert")).to_contain_text(node.address)
    assert key.splitlines()[2] not in page.content()
    # The form has kept the key, sealed.
    fill(page, {"Server name": "db.test"})
    press(page, "Replace TLS")
    succeeded(page)
    expect(card(page, "Certificates")).to_contain_text("db.test")

    follow(page, "Settings")
    send(page, "Switch TLS off", {})
    press(page, "Switch TLS off")
    expect(page.get_by_role("alert")).to_contain_text(node.address)
    page.get_by_label("Even if a node").last.check()
    confirm(page, "Switch TLS off")
    expect(card(page, "Certificates")).to_have_count(0)


def test_a_watched_set_is_previewed_taken_over_and_given_back(daemon, visit, keep, tmp_path):
    server = keep(Standalone(tmp_path))
    daemon.call("POST", f"{CART}/import", {"nodes": [server.address], "mode": "watch"})
    page = visit(daemon, CART_PAGE)
    follow(page, "What managing changes")
    expect(card(page, "Preview")).to_contain_text("proc-title-template")
    confirm(page, "Start managing")
    assert daemon.call("GET", f"{CART}/mode")["data"]["mode"] == "manage"
    page = visit(daemon, CART_PAGE)
    confirm(page, "Only watch")
    expect(page.locator("main")).to_contain_text("user default")
    assert daemon.call("GET", f"{CART}/mode")["data"]["mode"] == "watch"
