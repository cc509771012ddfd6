"""The guard around Lexicon's writes. No offered vendor trips it, so it runs natively with sloppy ones."""

import importlib
import sys
from types import SimpleNamespace
from unittest.mock import MagicMock, patch

import pytest

UPDATES = {
    "in place": lambda it: it._put("/records/17", {"value": "new"}),
    "deletes first": lambda it: (it._delete("/records/17"), it._post("/records", {"value": "new"})),
    "replaces a set": lambda it: it._put("/records/www", {"value": "new"}),
    "another id": lambda it: it._put("/records/170", {"value": "192.0.2.17"}),
    "only says so": lambda it: True,
}


@pytest.fixture(scope="module")
def base(plugin):
    host = {name: MagicMock() for name in ["portolan_requests", "requests.adapters", "wit_world.exports"]}
    folders = [str(plugin.parent), str(plugin.parent / ".venv/libraries")]
    with patch.dict(sys.modules, host), patch.object(sys, "path", sys.path + folders):
        return importlib.import_module("vendors.base")


@pytest.mark.parametrize("kind", UPDATES)
def test_only_one_request_that_names_the_record_is_sent(base, kind):
    class Sloppy(base.Vendor):
        ENDPOINT, CREDENTIALS, commit = "", {}, MagicMock()
        authenticate = configure_parser = create_record = delete_record = get_ns_domains = None

        def update_record(self, *_):
            UPDATES[kind](self)

    vendor = Sloppy({}, "scratch.test", "")
    record = SimpleNamespace(id="[17, {}]", name="www.scratch.test", rtype="A", ttl=60, content="192.0.2.17")
    if kind == "in place":
        vendor.update(record)
        vendor.commit.assert_called_once_with("PUT", "/records/17", {"value": "new"}, None)
    else:
        pytest.raises(base.Failure, vendor.update, record)
        vendor.commit.assert_not_called()
