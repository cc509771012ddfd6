"""The record sets of a zone."""

from browsing import card, confirm, create, fill, follow, press, row, succeeded
from harness import eventually
from playwright.sync_api import expect
from servers import DNS, dig


def test_a_record_is_added_found_changed_paused_and_deleted(world, visit):
    def resolves_to(address):
        eventually(f"the answer {address!r}", lambda: dig(world.powerdns.port, "xn--czrs0t.example.org") == address)

    page = visit(world, "/ui/dns/zone?zone=example.org")
    follow(page, "Add a record set")
    fill(page, {"Name": "商店", "Value": "192.0.2"})
    press(page, "Create")
    expect(page.locator("[aria-invalid]")).to_have_value("192.0.2")
    fill(page.get_by_role("group", name="Values 1"), {"Value": "192.0.2.21"})
    create(page, {})
    resolves_to("192.0.2.21")

    fill(page, {"Name or value": "商"})
    press(page, "Filter")
    expect(card(page, "Desired records").get_by_role("rowheader")).to_have_text(["商店.example.org"])
    follow(page, "商店.example.org")
    fill(page.get_by_role("group", name="Values 1"), {"Value": "192.0.2.22"})
    press(page, "Save")
    succeeded(page)
    resolves_to("192.0.2.22")

    found = row(page, "xn--czrs0t.example.org A default")
    press(found, "Pause")
    expect(page.get_by_role("status")).to_contain_text("clients get no A record")
    resolves_to("")
    press(found, "Resume")
    resolves_to("192.0.2.22")
    confirm(found, "Delete")
    expect(card(page, "Desired records")).to_contain_text("Nothing matches")
    assert world.call("GET", f"{DNS}/zones/example.org/record-sets?find=192.0.2.22")["total"] == 0
