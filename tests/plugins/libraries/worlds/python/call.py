"""Calls a function of a Python plugin natively, through the kit's entry, and prints its result or its failure.

    call.py MODULE.CLASS.FUNCTION STATUS...

The daemon answers with these statuses, one after another. The function makes a request with urllib for each of them,
and raises an exception after the last. `apply` makes one for each change, and `attempts` is `apply` with `attempt`.
"""

import sys
import urllib.request
from contextlib import suppress
from importlib import import_module
from types import SimpleNamespace
from typing import Any

from componentize_py_types import Err
from wit_world.imports import log

module, interface, function = sys.argv[1].split(".")
statuses = [int(it) for it in sys.argv[2:]]
log.write = lambda *_: None
with suppress(ImportError):
    from wit_world.imports import http

    http.send_parts = lambda _: http.Response(statuses.pop(0), [("retry-after", "30")], b"the reason")


def request() -> None:
    urllib.request.urlopen("http://127.0.0.1/", b"")


class Plugin:
    def __getattr__(self, _name: str) -> Any:
        return self.fail

    def fail(self, *_arguments: Any) -> None:
        while statuses:
            with suppress(OSError):
                request()
        raise ValueError("a mistake")

    def apply(self, _zone: Any, changes: list[Any]) -> Any:
        if function == "attempts":
            return [import_module("portolan.failures").attempt(request) for _ in changes]
        return [request() for _ in changes]


sys.modules[module] = SimpleNamespace(**{interface: Plugin})
plugin = getattr(import_module("portolan.main"), interface)()
try:
    print(getattr(plugin, function.replace("attempts", "apply"))(["an item"], ["a change"] * 2))
except Err as error:
    print(error.value)
