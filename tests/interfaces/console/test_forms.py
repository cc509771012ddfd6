"""The forms that create and edit documents. All of them work without a script."""

import json
import re
import socket
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from browsing import confirm, create, fill, follow, inspect, press, row, succeeded
from harness import DIRECT, Daemon, eventually
from playwright.sync_api import expect
from servers import DNS

ROLES = "/api/v1/access/roles"
CHECK = {"type": "https", "host": "shop.test", "status": ["200", "301-302"], "min_days": 7, "body": "a\nb"}
DETECT = [{"method": "interface", "name": "lo", "suffix": "::1234"}, {"method": "command", "command": "wan"}]
# The path of each document, its page, and what it has.
DOCUMENTS = [
    (f"{DNS}/providers/own", "dns/edit-provider", {
        "plugin": "local", "zones": ["forms.test"], "settings": {"ns": ["a", "b"], "ttl": 60},
        "verify": {"enabled": False, "subnets": {"CT": "192.0.2.0/24"}},
    }),
    (f"{DNS}/sites/sh", "dns/edit-site", {
        "name": "上海 <b>", "lines": ["CU", {"line": "CT", "priority": 7}], "addresses": {"ipv4": ["127.0.0.2"]},
        "fallback": None, "weight": 3, "check": CHECK, "intent": "forced-up",
    }),
    (f"{DNS}/sites/home", "dns/edit-site", {"member": 1, "addresses": {"ipv6": {"detect": DETECT}}}),
    (f"{DNS}/services/shop", "dns/edit-service", {
        "zone": "forms.test", "record": "www", "types": ["A"], "target": {"sites": ["home", "sh"]}, "spread": True,
        "fail_back": "02:00-04:00 Asia/Shanghai",
        "overrides": {"sh": {"lines": ["default"], "weight": 2}, "home": {"lines": [], "fallback": None}},
    }),
    (f"{DNS}/services/db", "dns/edit-service", {
        "zone": "forms.test", "record": "db", "target": {"namespace": "shop", "cluster": "cart", "shard": 0},
    }),
    (f"{ROLES}/team", "role", {"rules": [{"scope": "keys", "verbs": ["read"], "only": ["a b/*", "c,d"]}]}),
]  # fmt: skip


@pytest.fixture(scope="module")
def daemon(tmp_path_factory):
    with Daemon(tmp_path_factory.mktemp("forms")) as daemon, socket.create_server(("127.0.0.2", 0)) as checked:
        CHECK["port"] = checked.getsockname()[1]
        for path, _, document in DOCUMENTS:
            eventually(path, lambda path=path, document=document: daemon.call("PUT", path, document))
        yield daemon


def etag(daemon, path):
    with DIRECT.open(daemon.url + path) as answer:
        return answer.headers["etag"]


def test_a_form_that_is_saved_unchanged_changes_nothing(daemon, visit):
    page = visit(daemon, "/ui/dns/new-site", java_script_enabled=False)
    for path, editor, _ in DOCUMENTS:
        before = etag(daemon, path)
        page.goto(f"/ui/{editor}?name={path.rsplit('/', 1)[1]}")
        press(page, "Save")
        succeeded(page)
        assert etag(daemon, path) == before, path


def test_an_error_is_at_its_field_in_rows_and_folds(daemon, visit):
    page = visit(daemon, "/ui/dns/new-site")
    invalid = page.locator("[aria-invalid]")
    fill(page, {"Code": "sh", "Name": "Shenzhen", "Member": 1, "Source of IPv4": "detected"})
    page.get_by_label("China Mobile").check()
    first, second = [page.get_by_role("group", name=f"Detection of IPv4 {number}") for number in [1, 2]]
    fill(first, {"Method": "interface", "Interface": "lo"})
    press(page, "Add a method")
    expect(second.get_by_role("combobox").first).to_be_focused()
    fill(second, {"Method": "sources"})
    second.get_by_text("Other pages").click()
    fill(second, {"Pages": "https://one.test\nftp://two.test"})
    press(page, "Create")
    expect(invalid).to_be_focused()
    expect(invalid).to_have_accessible_description("is neither http nor https")
    assert page.get_by_role("alert").get_by_role("link").get_attribute("href") == "#" + invalid.get_attribute("id")
    inspect(page, "form-error")

    press(second, "Remove this row")
    press(page, "Create")
    expect(invalid).to_have_value("sh")
    expect(invalid).to_have_accessible_description("It exists already.")
    fill(first, {"Method": "push"})
    fill(page, {"Code": "sz", "Member": ""})
    # Enter sends the form, although other buttons come first.
    with page.expect_navigation():
        invalid.press("Enter")
    succeeded(page)
    site = daemon.call("GET", f"{DNS}/sites/sz")
    assert (site["name"], site["lines"]) == ("Shenzhen", [{"line": "CMCC", "priority": 100}])
    assert site["addresses"] == {"ipv4": {"detect": [{"method": "push"}]}}


def test_an_edit_clears_fields_and_overwrites_no_change_of_others(daemon, visit):
    page = visit(daemon, "/ui/dns/edit-site?name=sh", java_script_enabled=False)
    for label, value in [("IPv4", "127.0.0"), ("Another line", "nowhere")]:
        fill(page, {"IPv4": "127.0.0.2", label: value})
        press(page, "Save")
        expect(page.locator("[aria-invalid]")).to_have_value(value)
    fill(page, {"Another line": "", "Weight": "", "Check by": "tcp"})
    page.get_by_label("China Unicom").uncheck()
    daemon.call("PATCH", f"{DNS}/sites/sh", {"name": "Pudong"})
    press(page, "Save")
    expect(page.locator(".conflict")).to_contain_text("Pudong")
    assert daemon.call("GET", f"{DNS}/sites/sh")["weight"] == 3
    press(page, "Save")
    succeeded(page)
    site = daemon.call("GET", f"{DNS}/sites/sh")
    assert (site["name"], site["intent"], site["fallback"], site.get("weight")) == ("Pudong", "forced-up", None, None)
    assert (site["check"]["type"], site["check"]["port"], site["check"].get("host")) == ("tcp", CHECK["port"], None)
    assert site["lines"] == [{"line": "CT", "priority": 7}]

    page.goto("/ui/role?name=team")
    fill(page, {"Description": "mine"})
    rules = [{"scope": "status", "verbs": ["read"]}]
    daemon.call("PUT", f"{ROLES}/team", {"rules": rules})
    press(page, "Save")
    press(page, "Save")
    role = daemon.call("GET", f"{ROLES}/team")
    assert (role["description"], role["rules"]) == ("mine", rules)


def test_a_confirmation_counts_what_would_go(daemon, visit):
    page = visit(daemon, "/ui/dns/new-site", java_script_enabled=False)
    daemon.call("POST", "/api/v1/access/tokens", {"name": "ci", "role": "team"})
    eventually("an owner", lambda: daemon.call("GET", f"{DNS}/services/shop")["served_by"])
    for path, effect in [
        ("dns/site?name=sh", "Services that lose this site: 1 (shop)"),
        ("dns/service?name=shop", "Record sets that are deleted: 1, with values: 1"),
        ("dns/provider?name=own", "Services that no longer fail over there: 2"),
        ("tokens", "Tokens that have this role: 1 (ci)"),
    ]:
        page.goto(f"/ui/{path}")
        press(page, "Remove")
        assert effect in page.inner_text("form:has(.question)")


def test_a_webhook_is_added_edited_tested_and_removed_and_never_shows_its_secrets(daemon, keep, visit):
    received = []

    class Robot(BaseHTTPRequestHandler):
        def do_POST(self):
            received.append((self.path, json.loads(self.rfile.read(int(self.headers["content-length"])))))
            self.send_response(200)
            self.end_headers()

    robot = keep(HTTPServer(("127.0.0.1", 0), Robot))
    page = visit(daemon, "/ui/webhooks", java_script_enabled=False)
    follow(page, "Add a webhook")
    fill(page, {"Name": "on-call", "URL": f"http://127.0.0.1:{robot.server_port}/secret-path"})
    page.get_by_text("Only some troubles").click()
    page.get_by_label("backup-failed").check()
    press(page, "Create")
    expect(page.locator("[aria-invalid]")).to_have_accessible_description(re.compile("may have a private address"))
    assert "secret-path" not in page.content()
    page.get_by_label("private address").and_(page.get_by_role("checkbox")).check()
    create(page, {})

    follow(row(page, "on-call"), "Edit")
    assert "secret-path" not in page.content()
    page.get_by_text("Your own message").click()
    fill(page, {"Text": "{kind} of {subject}"})
    press(page, "Save")
    threading.Thread(target=robot.handle_request, daemon=True).start()
    press(row(page, "on-call"), "Send a test")
    succeeded(page)
    assert [(path, body["text"]) for path, body in received] == [("/secret-path", "test of on-call")]
    confirm(row(page, "on-call"), "Remove")
    assert daemon.call("GET", "/api/v1/webhooks") == {"webhooks": []}
