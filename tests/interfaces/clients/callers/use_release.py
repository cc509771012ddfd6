"""Calls each operation of a generated client that only reads, at the URL in the first argument."""

import importlib
import inspect
import pkgutil
import sys

from portolan_client import Client, api

# What the test has created, by the name of the parameter.
NAMES = {"zone": "example.test", "code": "sh", "namespace": "shop", "key": "a"}
# A stream, and answers that are text by default. The generator reads each answer as the first of its media types.
NOT_JSON = ("watch_keys", "export_records", "get_metrics")

client, called = Client(sys.argv[1]), 0
for found in pkgutil.walk_packages(api.__path__, f"{api.__name__}."):
    operation = importlib.import_module(found.name)
    if found.ispkg or found.name.endswith(NOT_JSON) or '"method": "get"' not in inspect.getsource(operation):
        continue
    parameters = inspect.signature(operation.sync_detailed).parameters.values()
    needed = [it.name for it in parameters if it.default is it.empty and it.name != "client"]
    if all(name in NAMES for name in needed):
        print(found.name, flush=True)
        # The client raises an error if the answer does not fit its types.
        reply = operation.sync_detailed(client=client, **{name: NAMES[name] for name in needed})
        assert reply.status_code < 500, reply
        called += reply.parsed is not None and reply.status_code == 200
assert called > 20, f"only {called} operations have answered"
