"""A zone comes from a vendor's table, and leaves as a file."""

from browsing import card, fill, inspect, press
from harness import Daemon, eventually, free_port
from playwright.sync_api import expect
from servers import DNS, dig

TABLE = """记录类型,主机记录,解析线路,记录值,MX优先级,TTL值,状态(暂停/正常),备注
A,www,默认,192.0.2.1,,600,正常,官网
A,www,中国电信,192.0.2.2,,600,正常,
A,bad,默认,192.0.2,,600,正常,
"""


def test_a_table_in_gbk_is_imported_after_its_diff_and_exported(tmp_path, keep, visit):
    port = free_port()
    daemon = keep(Daemon(tmp_path, "--dns-listen", f"127.0.0.1:{port}"))
    daemon.call("PUT", f"{DNS}/providers/own", {"plugin": "local", "zones": ["shop.test"]})
    page = visit(daemon, "/ui/dns/import?zone=shop.test")
    file = {"name": "a.csv", "mimeType": "text/csv", "buffer": TABLE.encode("gbk")}
    page.locator("input[type=file]").set_input_files(file)
    press(page, "Preview")
    expect(card(page, "Cannot be imported")).to_contain_text("row 4, column D (记录值)")
    expect(page.get_by_role("button", name="Import", exact=True)).to_have_count(0)

    page.get_by_label("Skip entries").check()
    fill(page, {"Records that the file does not have": "true"})
    press(page, "Preview")
    inspect(page, "import")
    old = {"name": "old", "type": "A", "ttl": 60, "values": ["192.0.2.9"]}
    daemon.call("PUT", f"{DNS}/zones/shop.test/records", {"records": [old]})
    press(page, "Import")
    expect(page.get_by_role("alert").first).to_contain_text("nothing was changed")

    press(page, "Preview")
    expect(card(page, "What the import would change")).to_contain_text("old.shop.test")
    press(page, "Import")
    expect(card(page, "Proposed services")).to_contain_text("www.shop.test")
    eventually("the record", lambda: dig(port, "www.shop.test") == "192.0.2.1")
    with page.expect_download() as export:
        page.get_by_role("link", name="Table (CSV)").click()
    assert export.value.suggested_filename == "shop.test.csv"
    assert "www,A,CT,192.0.2.2,600" in export.value.path().read_text("utf-8-sig")
