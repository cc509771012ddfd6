"""Members, plugins, backups and the explorer."""

import base64
import shutil
from urllib.parse import urlencode

from browsing import card, confirm, fill, follow, press, row, send, succeeded
from harness import PLUGINS, PORTOLAN, Daemon, eventually
from playwright.sync_api import expect
from servers import PATIENT, Standby, output

DROP = """(zone, [name, content]) => {
    const dataTransfer = new DataTransfer();
    dataTransfer.items.add(new File([Uint8Array.from(atob(content), (byte) => byte.charCodeAt(0))], name));
    zone.dispatchEvent(new DragEvent("drop", { dataTransfer, bubbles: true }));
}"""


def test_the_overview_tells_of_a_lost_quorum_and_then_that_it_is_out_of_date(tmp_path, keep, visit):
    first = keep(Daemon(tmp_path / "1", **PATIENT))
    second = keep(Daemon(tmp_path / "2", "--join", first.address, **PATIENT))
    page = visit(first, "/ui/members")
    confirm(row(page, 2), "Demote")
    expect(row(page, 2)).to_contain_text("learner")
    confirm(row(page, 2), "Promote")
    follow(page, "Overview")
    expect(page.locator(".verdict")).to_contain_text("Nothing is in trouble")

    second.kill()
    expect(page.locator('[data-key^="no-leader"], [data-key^="no-quorum"]').first).to_be_visible()
    first.kill()
    expect(page.get_by_role("alert")).to_contain_text("This page is out of date")
    expect(card(page, "Members")).to_contain_text("not ready")


def test_a_standby_is_added_made_leader_and_removes_the_founder(tmp_path, keep, visit):
    first = keep(Daemon(tmp_path / "1", **PATIENT))
    second = keep(Standby(tmp_path / "2", 2))
    page = visit(first, "/ui/members")
    send(page, "Add a standby", {"Id": 2, "Address": second.address, "Code": second.code})
    succeeded(page)
    eventually("the new member", lambda: second.call("GET", "/readyz") is not None)
    confirm(row(page, 2), "Promote")
    confirm(row(page, 2), "Make leader")

    page = visit(second, "/ui/members")
    expect(row(page, 2).locator("td").first).to_have_text("leader")
    confirm(row(page, 1), "Remove")
    expect(page.locator("tbody th small")).to_have_text([second.address])


def test_an_invitation_is_shown(world, visit):
    page = visit(world, "/ui/members")
    send(page, "Invite a member", {})
    expect(page.locator("main")).to_contain_text("--join portolan-invite-")


def test_a_held_version_is_accepted_and_rolled_back(world, visit):
    def version():
        return world.call("GET", "/api/v1/plugins/even-slots")["version"]

    before = version()
    page = visit(world, "/ui/plugins")
    expect(page.locator("del")).to_contain_text(before)
    expect(page.locator("ins")).to_contain_text("+ 9.")
    confirm(page, "Accept")
    eventually("the new version", lambda: version().startswith("9."))
    follow(page, "even-slots")
    confirm(page, "Roll back")
    eventually("the old version", lambda: version() == before)


def test_a_plugin_is_installed_by_dropping_its_file(tmp_path, keep, visit):
    page = visit(keep(Daemon(tmp_path)), "/ui/plugins")

    def install(component):
        page.locator(".drop").evaluate(DROP, ["drain.wasm", base64.b64encode(component).decode()])
        page.get_by_role("button", name="Install").click()

    install(b"no component")
    expect(page.locator("output.danger")).to_contain_text("not a WebAssembly component")
    install((PLUGINS / "drain.wasm").read_bytes())
    expect(page.locator("h1")).to_have_text("drain")
    expect(card(page, "Plugin")).to_contain_text("1: ready")


def test_a_required_signature_is_uploaded_with_its_plugin(tmp_path, keep, visit):
    plugin = shutil.copy(PLUGINS / "drain.wasm", tmp_path)
    key = output(PORTOLAN, "plugin", "keygen", tmp_path / "key")
    output(PORTOLAN, "plugin", "sign", plugin, "--key", tmp_path / "key")
    config = tmp_path / "portolan.toml"
    config.write_text(f'plugins_keys = ["{key}"]\nplugins_require_signature = true')
    daemon = keep(Daemon(tmp_path, "--config", config))
    page = visit(daemon, "/ui/plugins")

    def install(*files):
        page.get_by_label("Drop a .wasm file").set_input_files(files)
        page.get_by_role("button", name="Install").click()

    install(plugin)
    expect(page.locator("output.danger")).to_contain_text("sign")
    install(f"{plugin}.minisig", plugin)
    expect(page.locator("h1")).to_have_text("drain")
    expect(card(page, "Plugin")).to_contain_text(daemon.call("GET", "/api/v1/plugins/drain")["signed_by"])


def test_a_downloaded_backup_is_whole_and_the_key_is_rotated(world, visit):
    page = visit(world, "/ui/backups")
    with page.expect_download() as download:
        follow(page, "Download a backup")
    assert "rows" in output(PORTOLAN, "backup", "--verify", download.value.path())
    before = world.call("GET", "/api/v1/key")["keys"]
    confirm(page, "Rotate the key")
    eventually("a new key", lambda: world.call("GET", "/api/v1/key")["keys"] != before)


def test_the_explorer_sends_requests_and_cuts_streams_off(world, visit):
    page = visit(world, "/docs?find=namespaces")
    page.locator('a[href$="method=post&path=%2Fapi%2Fv1%2Fnamespaces"]').click()
    fill(page, {"Body": '{"namespace": "explored"}'})
    for status in ["201 Created", "409 Conflict"]:
        press(page, "Send")
        press(page, "Send")
        expect(card(page, "Answer")).to_contain_text(status)

    page.goto("/docs?method=get&path=/api/v1/dns/events")
    fill(page, {"watch": "true"})
    press(page, "Send")
    expect(card(page, "Answer")).to_contain_text("text/event-stream")
    expect(card(page, "Answer")).to_contain_text("Only its beginning is shown")


def test_the_explorer_renders_every_operation(world):
    paths = world.call("GET", "/openapi.json")["paths"]
    for path, item in paths.items():
        for method in item.keys() - {"parameters"}:
            assert b"Possible answers" in world.call("GET", f"/docs?{urlencode({'method': method, 'path': path})}")
