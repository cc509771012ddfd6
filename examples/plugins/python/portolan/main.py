"""The component's entry. It prepares the libraries, imports the plugin's own module, and wraps its functions."""

from importlib import import_module
from importlib.util import find_spec

from wit_world import exports

from portolan.exports import wrap

# For each class that a world exports, the module that implements it.
MODULES = {
    "Records": "provider",
    "Provider": "provider",
    "Notify": "notifier",
    "Control": "plugin",
    "Policy": "policy",
}

# A policy has no network.
if find_spec("wit_world.imports.http"):
    import_module("portolan.clients")

for _name, _module in MODULES.items():
    if hasattr(exports, _name):
        globals()[_name] = wrap(_name, getattr(import_module(_module), _name)())
