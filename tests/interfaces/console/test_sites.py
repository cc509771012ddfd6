"""Whole sites: an evacuation with real Redis servers and what webhooks hear of it; hooks, credentials and windows."""

import json
import threading
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from browsing import card, confirm, create, fill, follow, inspect, press, row, send, succeeded
from harness import Daemon, eventually, free_port
from playwright.sync_api import expect
from servers import CART, DNS, PATIENT, Standalone, cluster_is_up, dig

SITE_PAGE = "/ui/sites/site?name=sh"
QUESTION = "Is PostgreSQL promoted?"


@pytest.fixture
def daemon(tmp_path, keep):
    """`sh` serves www.shop.test, and `bj` is its spare."""
    port = free_port()
    options = {"PORTOLAN_DNS_LISTEN": f"127.0.0.1:{port}", "PORTOLAN_SHARDS_AUTOMATIC_FAILOVER": "false"}
    daemon = keep(Daemon(tmp_path, **options, **PATIENT))
    daemon.answer = lambda: dig(port, "www.shop.test")
    daemon.call("PUT", f"{DNS}/providers/here", {"plugin": "local", "zones": ["shop.test"]})
    for code, lines, address in [("sh", ["default"], "127.0.0.2"), ("bj", [], "127.0.0.3")]:
        daemon.call("PUT", f"{DNS}/sites/{code}", {"lines": lines, "addresses": {"ipv4": [address]}})
    daemon.call("PUT", f"{DNS}/services/www", {"zone": "shop.test", "record": "www", "types": ["A"], "ttl": 1})
    eventually("the record", lambda: daemon.answer() == "127.0.0.2")
    return daemon


@pytest.fixture
def hears(daemon):
    """Waits until a webhook has got a message with this state, kind and subject."""
    heard = []

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self):
            message = json.loads(self.rfile.read(int(self.headers["content-length"])))
            heard.append("{state} {kind} {subject}".format(**message))
            self.send_response(204)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        daemon.call(
            "PUT", "/api/v1/webhooks/ops", {"url": f"http://127.0.0.1:{server.server_port}", "allow_private": True}
        )
        yield lambda message: eventually(message, lambda: message in heard)
        server.shutdown()


def plan_is(page, state):
    expect(page.locator(".facts .badge").first).to_have_text(state)


def kinds(daemon):
    # On a busy machine, members seem too far apart.
    return {trouble["kind"] for trouble in daemon.call("GET", "/api/v1/status")["troubles"]} - {"raft-profile"}


def test_a_site_is_evacuated_switched_off_without_an_alarm_and_returned(daemon, hears, visit, keep, tmp_path):
    invitation = daemon.call("POST", "/api/v1/members/invitations", {"learner": True, "valid_ms": 600_000})[
        "invitation"
    ]
    learner = keep(Daemon(tmp_path / "2", "--join", invitation, **PATIENT))
    here, there = keep(Standalone(tmp_path)), keep(Standalone(tmp_path))
    placement = {here.address: {"site": "sh"}, there.address: {"site": "bj"}}
    daemon.call("POST", "/api/v1/namespaces", {"namespace": "shop"})
    cluster = {"name": "cart", "mode": "replica-set", "nodes": list(placement), "placement": placement}
    daemon.call("POST", "/api/v1/namespaces/shop/clusters", cluster)
    daemon.call(
        "PUT", "/api/v1/site-hooks/dba", {"when": "before", "phase": "data", "on": "evacuate", "approval": QUESTION}
    )
    page = visit(daemon, "/ui/dns/edit-site?name=sh")
    page.get_by_text("More settings").click()
    fill(page, {"Further members": 2})
    press(page, "Save")
    follow(page, "Readiness and evacuation")
    expect(card(page, "What if it died now?")).to_contain_text("Not detected")
    hears("firing site-at-risk sh")
    eventually("the replica", lambda: cluster_is_up(daemon, CART))

    send(page, "Plan an evacuation", {"Taken over by": "bj"})
    plan_is(page, "proposed")
    expect(card(page, "Forecast")).to_contain_text("sh → bj")
    expect(card(page, "Forecast")).to_contain_text(there.address)
    confirm(page, "Apply")
    plan_is(page, "awaits approval")
    expect(page.locator("#content .notice")).to_contain_text(QUESTION)
    assert daemon.answer() == "127.0.0.3" and here.ask("role").startswith("master")
    hears("firing site-approval sh plan 1 dba")
    page.reload()
    inspect(page, "evacuation")
    token = daemon.call("POST", "/api/v1/access/tokens", {"name": "wall", "role": "reader"})["token"]
    for_reader = page.request.get(SITE_PAGE, headers={"Authorization": f"Bearer {token}"}).text()
    assert "awaits approval" in for_reader and 'name="request"' not in for_reader

    confirm(page, "Approve")
    plan_is(page, "done")
    assert there.ask("role").startswith("master")
    expect(card(page, "Report")).to_contain_text("shop/cart")
    hears("resolved site-moving sh plan 1")

    learner.kill()
    eventually(
        "a long silence", lambda: daemon.call("GET", "/api/v1/status")["group"]["members"][1]["heard_ms"] > 10_000
    )
    eventually("only the notice", lambda: kinds(daemon) == {"site-evacuated"})
    eventually("the metric", lambda: b'portolan_member_evacuated{member="2"} 1' in daemon.call("GET", "/metrics"))

    page.goto(SITE_PAGE)
    page.locator("summary", has_text="Plan the return").click()
    page.get_by_label("In spite of risks").check()
    press(page, "Plan the return")
    confirm(page, "Apply")
    plan_is(page, "done")
    assert daemon.answer() == "127.0.0.2" and here.ask("role").startswith("master")
    assert "member-silent" in kinds(daemon)
    hears("resolved site-evacuated sh")

    page.goto("/ui/dns/edit-service?name=www")
    page.get_by_text("Serve it where the masters").click()
    fill(page, {"Followed namespace": "shop", "Followed cluster": "cart"})
    press(page, "Save")
    expect(page.locator("main")).to_contain_text("It follows the masters of shop/cart.")
    press(page, "中文")
    for path in [SITE_PAGE, "/ui/sites/check?name=sh", "/ui/sites/plans", "/ui/sites/plan?id=1"]:
        assert page.goto(path).ok
        assert page.locator("#content [lang=en]").all_inner_texts() == [], path


def test_a_plan_is_rejected_skipped_paused_and_rolled_back(daemon, hears, visit):
    page = visit(daemon, "/ui/sites/hooks")
    for name, when in [("first", "before"), ("second", "after")]:
        follow(page, "Add a hook")
        create(
            page,
            {
                "Name": name,
                "Plans": "evacuate",
                "Phase": "traffic",
                "Runs": when,
                "Kind": "approval",
                "Question": "<b>Go?",
            },
        )
    follow(page, "Sites")
    press(row(page, "sh"), "Plan an evacuation")
    confirm(page, "Apply")
    expect(page.locator("#content .notice")).to_contain_text("<b>Go?")
    confirm(page, "Reject")
    hears("firing site-plan-failed sh plan 1 first")
    confirm(page, "Skip the step")
    plan_is(page, "awaits approval")
    assert daemon.answer() == "127.0.0.3"
    press(page, "Pause")
    plan_is(page, "paused")
    press(page, "Resume")
    plan_is(page, "awaits approval")
    confirm(page, "Roll back")
    expect(page.locator("h1")).to_have_text("Plan 2")
    plan_is(page, "done")
    assert daemon.answer() == "127.0.0.2"


def test_credentials_hooks_and_windows_are_created_edited_and_removed(daemon, visit):
    page = visit(daemon, "/ui/sites/new-credential")
    create(page, {"Name": "db", "Server": "https://db.test", "Value": "Bearer hush"})
    follow(page, "Add a hook")
    create(page, {"Name": "promote", "URL": "https://db.test/promote", "Credential": "db", "Deadline": "1m 30s"})
    assert daemon.call("GET", "/api/v1/site-hooks/promote")["call"] == {
        "url": "https://db.test/promote",
        "credential": "db",
    }
    inspect(page, "hooks")
    follow(row(page, "promote"), "Edit")
    fill(page, {"Kind": "approval", "Question": "Done?"})
    press(page, "Save")
    expected = {"name": "promote", "when": "before", "phase": "data", "approval": "Done?", "timeout_ms": 90_000}
    assert daemon.call("GET", "/api/v1/site-hooks/promote") == expected
    follow(row(page, "db"), "Edit")
    assert "hush" not in page.content()
    follow(page, "← Hooks")
    confirm(row(page, "db"), "Remove")

    page.goto("/ui/sites/new-window")
    fill(
        page,
        {"Name": "power", "Site": "sh", "Opens": "cron", "Cron": "0 2 29 2 *", "Time zone": "Mars", "Duration": "2h"},
    )
    press(page, "Create")
    expect(page.locator("#invalid")).to_have_value("Mars")
    create(page, {"Time zone": "Asia/Shanghai"})
    inspect(page, "windows")
    follow(page, "Edit")
    fill(page, {"Opens": "once", "Date and time": "2100-01-01 08:00"})
    press(page, "Save")
    succeeded(page)
    expect(row(page, "power").locator("time")).to_have_attribute("datetime", "2100-01-01T00:00:00Z")
    confirm(page, "Remove")
    assert daemon.call("GET", "/api/v1/site-windows")["windows"] == []


def test_a_resource_is_created_moved_edited_and_removed(daemon, visit):
    active = ["127.0.0.2"]

    class Instance(BaseHTTPRequestHandler):
        def do_GET(self):
            is_standby = self.path == "/status" and self.server.server_address[0] not in active
            self.send_response(503 if is_standby else 200)
            self.end_headers()

        def do_POST(self):
            self.rfile.read(int(self.headers["content-length"]))
            active[:] = [self.server.server_address[0]]
            self.do_GET()

        def log_message(self, *_):
            pass

    with ExitStack() as stack:
        names = []
        for address in ["127.0.0.2", "127.0.0.3"]:
            server = stack.enter_context(HTTPServer((address, 0), Instance))
            threading.Thread(target=server.serve_forever).start()
            stack.callback(server.shutdown)
            names.append(f"{address}:{server.server_port}")
        urls = [f"http://{name}" for name in names]
        page = visit(daemon, "/ui/sites/resources")
        follow(page, "Add a resource")
        follow(page, "http")
        fields = {"Name": "queue", "instances": ", ".join(urls), "lossless": "true", "authorization": "Bearer hush"}
        create(page, fields | {"Host": urls[0]})
        expect(page.locator("#content .notice")).to_contain_text(f"portolan site resource grant queue {urls[1]}")
        resource = daemon.call("GET", "/api/v1/site-resources/queue")["resource"]
        daemon.call("PUT", "/api/v1/site-resources/queue", resource | {"hosts": urls})
        expect(row(page, names[0])).to_contain_text("active")
        inspect(page, "resources")
        page.get_by_text("Move it").first.click()
        press(page, "Move it")
        expect(row(page, names[1])).to_contain_text("active")
        follow(page, "Edit")
        assert "hush" not in page.content()
        fill(page, {"After a loss": "ask"})
        press(page, "Save")
        stored = daemon.call("GET", "/api/v1/site-resources/queue")["resource"]
        assert stored == resource | {"hosts": urls, "on_loss": "ask"}
        confirm(page, "Remove")
        assert daemon.call("GET", "/api/v1/site-resources")["resources"] == []
