"""The history of a zone, and reverts."""

from browsing import fill, follow, inspect, press, succeeded
from harness import Daemon
from playwright.sync_api import expect
from servers import DNS

RECORDS = f"{DNS}/zones/undo.test/records"


def test_a_change_is_undone_and_a_zone_goes_back_to_a_time(tmp_path, keep, visit):
    daemon = keep(Daemon(tmp_path))
    page = visit(daemon, "/ui/")
    daemon.call("PUT", f"{DNS}/providers/embedded", {"plugin": "local", "zones": ["undo.test"]})

    def want(address):
        daemon.call("PUT", RECORDS, {"records": [{"name": "www", "type": "A", "ttl": 60, "values": [address]}]})

    def wanted():
        return daemon.call("GET", RECORDS)["records"][0]["values"]

    want("192.0.2.1")
    want("192.0.2.2")
    page.goto("/ui/dns/zone?zone=undo.test")
    follow(page, "Undo")
    expect(page.locator("ins")).to_contain_text("192.0.2.1")
    want("192.0.2.3")
    press(page, "Revert")
    expect(page.get_by_role("alert")).to_contain_text("has changed since the preview")
    inspect(page, "revert")
    page.get_by_label("Overwrite what has changed since").check()
    press(page, "Revert")
    succeeded(page)
    assert wanted() == ["192.0.2.1"]

    follow(page, "History")
    expect(page.locator("tbody tr").first).to_contain_text("Revert of")
    inspect(page, "history")
    second = daemon.call("GET", f"{DNS}/zones/undo.test/changes")["entries"][-2]
    follow(page, str(second["id"]))
    expect(page.locator("del")).to_contain_text("192.0.2.1")
    inspect(page, "change")
    page.go_back()
    fill(page, {"Time": second["at_ms"]})
    press(page, "Preview")
    press(page, "Revert")
    assert wanted() == ["192.0.2.2"]
