"""Tokens, roles, and pages of other sites."""

import re
from http.client import HTTPConnection
from urllib.parse import urlencode

from browsing import card, confirm, create, fill, follow, inspect, press, row, send, sign_in
from harness import Daemon, free_port
from playwright.sync_api import expect
from servers import Web

ADMIN = "ptl_" + "a1b2c3d4e5f" * 4
FORGED = {"request": "POST /api/v1/namespaces", "text:namespace": "forged"}


def status(world, method, path, headers, form=None):
    connection = HTTPConnection(world.daemon.address)
    connection.request(method, path, form and urlencode(form), headers)
    with connection.getresponse() as answer:
        return answer.status


def namespaces(world):
    return world.call("GET", "/api/v1/namespaces")["data"]["namespaces"]


def guarded(folder):
    file = folder / "token"
    file.touch(0o600)
    file.write_text(ADMIN)
    return Daemon(folder, PORTOLAN_ACCESS_REQUIRED="true", PORTOLAN_ACCESS_ADMIN_TOKEN_FILE=str(file))


def test_a_token_signs_in_until_it_is_revoked(tmp_path, keep, visit):
    daemon = keep(guarded(tmp_path))
    admin = visit(daemon, "/ui/tokens")
    inspect(admin, "sign-in")
    assert admin.request.get("/ui/backups/download").status == 401
    assert admin.request.get("/docs").ok
    sign_in(admin, "wrong")
    expect(admin.get_by_role("alert")).to_be_visible()
    sign_in(admin, ADMIN)
    assert {(cookie["httpOnly"], cookie["sameSite"]) for cookie in admin.context.cookies()} == {(True, "Strict")}
    assert ADMIN not in admin.content()

    send(admin, "Create a token", {"Name": "night-shift", "Role": "operator"})
    operator = visit(daemon, "/ui/clusters")
    sign_in(operator, admin.inner_text(".secret"))
    fill(operator, {"Name": "night"})
    press(operator, "Create")
    confirm(row(admin, "night-shift"), "Revoke")
    expect(operator.locator("h1")).to_have_text("Sign in")

    follow(admin, "Audit")
    fill(admin, {"Name, request": "namespaces"})
    press(admin, "Filter")
    expect(admin.locator("tbody tr")).to_contain_text("night-shiftoperator 127.0.0.1")
    press(admin, "Sign out")
    assert admin.context.cookies() == []


def test_a_session_over_tls_uses_http2_and_a_secure_cookie(tmp_path, keep, visit):
    daemon = keep(guarded(tmp_path))
    daemon.url = f"https://{daemon.address}"
    # Chromium does not know the group's authority.
    page = visit(daemon, "/ui/clusters", ignore_https_errors=True)
    sign_in(page, ADMIN)
    assert {cookie["secure"] for cookie in page.context.cookies()} == {True}
    create(page, {"Name": "sealed"})
    expect(card(page, "sealed")).to_be_visible()
    assert page.evaluate("performance.getEntriesByType('navigation')[0].nextHopProtocol") == "h2"
    press(page, "Sign out")
    assert page.context.cookies() == []


def test_a_role_for_one_zone_finds_that_zone_and_no_other(world, visit):
    page = visit(world, "/ui/tokens")
    follow(page, "Add a role")
    fill(page, {"Name": "one-zone", "Scope": "dns", "Only these": "Example.com"})
    for verb in ["reading", "changing"]:
        page.get_by_label(verb).check()
    press(page, "Create")
    expect(page.locator("[aria-invalid]")).to_have_accessible_description(re.compile("lower case"))
    create(page, {"Only these": "example.com"})
    follow(page, "Sign in")
    sign_in(page, world.token("one-zone", "one-zone"))
    press(page, "Open")
    expect(page.locator("h1")).to_have_text("example.com")
    assert page.goto("/ui/dns/zone?zone=example.org").status == 403

    page.goto("/ui/dns/new-service")
    fill(page, {"Name": "own", "Record": "own", "Zone": "example.org"})
    press(page, "Create")
    expect(page.locator("[aria-invalid]")).to_have_value("example.org")
    create(page, {"Zone": "example.com"})
    confirm(page, "Remove")


def test_forged_requests_change_nothing_on_a_daemon_without_tokens(world):
    for headers, expected in [
        ({}, 403),
        ({"Origin": "null"}, 403),
        ({"Origin": "http://evil.test"}, 403),
        ({"Origin": "http://127.0.0.1:1"}, 403),
        ({"Origin": world.url, "Sec-Fetch-Site": "same-site"}, 403),
        ({"Origin": world.url, "Authorization": f"Bearer {world.reader}"}, 403),
        # DNS rebinding.
        ({"Origin": "http://evil.test", "Host": "evil.test", "Sec-Fetch-Site": "same-origin"}, 421),
    ]:
        for path in ["/ui/clusters", "/docs", "/ui/plugins/install?name=forged"]:
            assert status(world, "POST", path, headers, FORGED) == expected, (path, headers)
    for path in ["/ui/", "/ui/backups/download"]:
        assert status(world, "GET", path, {"Host": "evil.test"}) == 421
    assert "forged" not in namespaces(world)

    assert status(world, "POST", "/ui/clusters", {"Origin": world.url}, FORGED | {"text:namespace": "own"}) == 303
    assert "own" in namespaces(world)


def test_another_site_can_link_to_the_console_but_not_send_its_forms(world, browser, keep, tmp_path):
    fields = "".join(f'<input name="{name}" value="{value}">' for name, value in FORGED.items())
    target = f"{world.url}/ui/clusters"
    html = f'<form method="post" action="{target}">{fields}<button>Win</button></form><a href="{target}">Look</a>'
    (tmp_path / "index.html").write_text(html)
    port = free_port()
    keep(Web(tmp_path, "127.0.0.2", port))
    page = keep(browser.new_context()).new_page()
    page.goto(f"http://127.0.0.2:{port}")
    press(page, "Win")
    assert "forged" not in namespaces(world)
    page.go_back()
    follow(page, "Look")
    follow(page, "Continue to the console")
    expect(page.locator("h1")).to_have_text("Clusters")
