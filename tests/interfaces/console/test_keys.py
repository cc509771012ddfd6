"""Keys and values."""

import pytest
from browsing import card, confirm, fill, follow, press, send, succeeded
from playwright.sync_api import expect

HOSTILE = '</textarea>"><img src=x onerror=alert(1)>{key}&#/../?'


def test_an_edit_does_not_overwrite_a_change_that_its_author_has_not_seen(world, visit):
    world.call("PUT", "/api/v1/kv/contested", b"first")
    page = visit(world, "/ui/kv/key?key=contested")
    fill(page, {"Value": "\nmine\n"})
    world.call("PUT", "/api/v1/kv/contested", b"theirs")
    press(page, "Save")
    expect(page.locator("pre")).to_have_text("theirs")
    assert world.call("GET", "/api/v1/kv/contested") == b"theirs"
    press(page, "Save")
    assert world.call("GET", "/api/v1/kv/contested") == b"\nmine\n"


@pytest.mark.parametrize("key", ["watch", "..", HOSTILE])
def test_any_text_is_only_a_key_and_is_seen_live(world, visit, key):
    watcher, page = visit(world, "/ui/kv"), visit(world, "/ui/kv")
    send(page, "Add a key", {"Key": key, "Value": HOSTILE})
    succeeded(page)
    assert world.call("POST", "/read", key) == {"OK": HOSTILE}
    expect(page.locator("h1")).to_have_text(key)
    expect(page.locator("textarea")).to_have_value(HOSTILE)
    expect(card(watcher, "Changes")).to_contain_text(f"put {key} = {HOSTILE}")
    assert page.locator("main img").count() == watcher.locator("main img").count() == 0
    confirm(page, "Remove")
    expect(card(watcher, "Changes")).to_contain_text(f"deleted {key}")


def test_keys_are_browsed_as_folders_and_in_pages(world, visit):
    keys = [f"many/{number:02}" for number in range(50)] + ["many/z/1", "many/z/2", "many/zz"]
    world.call("POST", "/api/v1/kv/txn", {"then": [{"put": {"key": key, "value": ""}} for key in keys]})
    page = visit(world, "/ui/kv", java_script_enabled=False)
    follow(page, "many/")
    expect(page.get_by_label("Prefix")).to_have_value("many/")
    follow(page, "Next")
    expect(page.get_by_role("rowheader")).to_have_text(["z/", "zz"])
    follow(page, "z/")
    expect(page.get_by_role("rowheader")).to_have_text(["1", "2"])
    follow(page, "1")
    follow(page, "← many/z/")
    follow(page, "many/")
    expect(page.get_by_role("rowheader")).to_have_count(50)


def test_values_that_an_editor_would_change_are_only_downloaded(world, visit):
    page = visit(world, "/ui/kv")
    for value in [b"\xff", b"a\r\nb", b"a\0"]:
        world.call("PUT", "/api/v1/kv/binary", value)
        page.goto("/ui/kv/key?key=binary")
        assert page.locator("textarea").count() == 0
        with page.expect_download() as download:
            follow(page, "Download")
        assert download.value.path().read_bytes() == value


def test_an_edited_key_keeps_its_lease(world, visit):
    lease = world.call("POST", "/api/v1/leases", {"ttl_s": 3600})["id"]
    world.call("PUT", f"/api/v1/kv/leased?lease={lease}", b"old")
    page = visit(world, "/ui/kv/key?key=leased")
    fill(page, {"Value": "new"})
    press(page, "Save")
    [item] = world.call("GET", "/api/v1/kv?prefix=leased")["items"]
    assert (item["value"], item["lease"]) == ("new", lease)
