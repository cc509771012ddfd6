"""One subclass of Lexicon's provider for each vendor that is offered."""

import sys
from importlib.util import find_spec, module_from_spec

# Lexicon's own __init__ is not run. It loads the command line, which needs a resolver and files.
if spec := find_spec("lexicon"):
    sys.modules["lexicon"] = module_from_spec(spec)
