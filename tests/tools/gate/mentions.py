"""Reads from source which files it opens or embeds, and which modules a file in Python imports."""

import ast
import posixpath
import re
from collections.abc import Iterator

# Each expression finds paths that are relative to one place: the file, its crate, or the top of the checkout.
FROM_FILE = re.compile(r'(?:include(?:_str|_bytes)?!\(\s*|#\[path = )"([^"\n]+)"')
FROM_CRATE = re.compile(r'"CARGO_MANIFEST_DIR"\)(?:,\s*|\)\s*\.join\(\s*)"/?([^"\n]+)"|"(?:\{\w*\})?/?(\.\./[^"\n]+)"')
FROM_TOP = re.compile(r'(?:"\{ROOT\}/|\bROOT(?: / f?|\.glob\(|\)\s*\.join\(\s*)")([^"\s]+)"')


def paths(file: str, source: str, crate_folder: str) -> Iterator[str]:
    """Patterns of the paths that a file spells out, from the top of the checkout. A placeholder becomes `*`."""
    places = [(FROM_FILE, posixpath.dirname(file)), (FROM_CRATE, crate_folder), (FROM_TOP, "")]
    for expression, place in places:
        for found in expression.finditer(source):
            written = re.sub(r"\{[^}]*\}", "*", found[found.lastindex or 0])
            path = posixpath.normpath(posixpath.join(place, written))
            # A folder above the file, or a path that is all placeholder, is only the start of a computed path.
            if path != "." and not file.startswith(f"{path}/") and not path.startswith("*"):
                yield path


def python_imports(source: str) -> set[str]:
    """The modules that the source may import, with slashes for dots. A relative import begins with `./`."""
    try:
        nodes = list(ast.walk(ast.parse(source)))
    except (SyntaxError, ValueError):
        # The file is an input itself, and its suite will report the error.
        return set()
    found = set()
    for node in nodes:
        if isinstance(node, ast.Import | ast.ImportFrom):
            start, package = "", []
            if isinstance(node, ast.ImportFrom):
                start = "./" + "../" * (node.level - 1) if node.level else ""
                package = node.module.split(".") if node.module else []
            for alias in node.names:
                parts = package + alias.name.split(".")
                found |= {start + "/".join(parts[: length + 1]) for length in range(len(parts))}
    return found
