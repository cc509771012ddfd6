"""What happens around each function that the daemon calls."""

from collections.abc import Callable
from functools import partial
from importlib import import_module
from typing import Any

from componentize_py_types import Err
from wit_world import exports

from portolan.tracebacks import report


def wrap(name: str, plugin: Any) -> type:
    """A class with the functions of the exported class `name`, in which an exception is a failure and not a crash."""
    interface = import_module(f"wit_world.exports.{name.lower()}")
    call = _call_policy if name == "Policy" else import_module("portolan.failures").call
    # The plugin is no base class, so that the calls among its own methods are not wrapped.
    functions = getattr(exports, name).__abstractmethods__
    return type(name, (), {it: staticmethod(partial(call, interface, it, getattr(plugin, it))) for it in functions})


def _call_policy(interface: Any, name: str, function: Callable[..., Any], *arguments: Any) -> Any:
    try:
        return function(*arguments)
    except BaseException as error:
        if isinstance(error, Err) and isinstance(error.value, interface.Error):
            raise
        text = report(error)
        # `describe` cannot fail. The conformance suite would excuse `unusable`.
        if name == "describe":
            raise
        raise Err(interface.Error_Invalid(text)) from None
