"""Reads from Rust source which modules it uses. It relies on the layout that rustfmt gives the source."""

import posixpath
import re
from collections.abc import Callable, Iterator
from functools import cached_property

# The segments of a path such as `crate::scene::Scene`.
RustPath = tuple[str, ...]

COMMENT = re.compile(r"^\s*//.*", re.MULTILINE)
USE = re.compile(r"\buse\s+([\w\s:{},*]+);")
REEXPORT = re.compile(r"^pub(?:\([\w ]+\))? use\s+([\w\s:{},*]+);", re.MULTILINE)
QUALIFIED = re.compile(r"\b\w+(?:::\w+)+")
INLINE_MODULE = re.compile(r"^(?:pub\S* )?mod \w+ \{\n.*?^\}", re.MULTILINE | re.DOTALL)
DEFINITION = re.compile(
    r"^(?:pub\S* )?(?:(?:async |const )?fn|struct|enum|trait|type|const|static|macro_rules!) (\w+)", re.MULTILINE
)
IMPLEMENTATION = re.compile(r"^impl(?:<.*?>)? (?:.* for )?(?:\w+::)*(\w+)", re.MULTILINE)


def use_tree(tree: str) -> Iterator[tuple[RustPath, str]]:
    """Each path of a `use`, and the name that it gets: `a::{b, c as d}` has `a::b` as `b`, and `a::c` as `d`."""
    prefixes: list[RustPath] = [()]
    for words, end in re.findall(r"([^{},]*)([{},]|$)", tree):
        written, *alias = re.split(r"\s+as\s+", words)
        own = tuple(re.findall(r"\w+|\*", written))
        path = prefixes[-1] + (() if own == ("self",) and prefixes[-1] else own)
        if end == "{":
            prefixes.append(path)
            continue
        if own:
            yield path, alias[0].strip() if alias else path[-1]
        if end == "}" and len(prefixes) > 1:
            prefixes.pop()


def used_paths(source: str) -> set[RustPath]:
    """The paths in `use` declarations and in expressions, as seen from the module of the file."""
    source = COMMENT.sub("", source)
    source = INLINE_MODULE.sub(lambda it: re.sub(r"(?<!::)\bsuper::", "self::", it[0]), source)
    imported = [it for tree in USE.findall(source) for it in use_tree(tree)]
    written = [tuple(it.split("::")) for it in QUALIFIED.findall(USE.sub("", source))]
    return {*written, *(path for path, _ in imported)}


class ModuleTree:
    """The modules of one library or program."""

    def __init__(self, top: str, files: list[str], read: Callable[[str], str]) -> None:
        self.top, self.read = top, read
        folder = posixpath.dirname(top) + "/"
        self.modules: dict[str, RustPath] = {
            name: tuple(name.removeprefix(folder).removesuffix(".rs").removesuffix("/mod").split("/"))
            for name in files
            if name.startswith(folder) and name.endswith(".rs")
        } | {top: ()}
        self.files = {module: name for name, module in self.modules.items()}

    @cached_property
    def reexports(self) -> dict[str, RustPath]:
        """What the top module exports from elsewhere, by name."""
        return {name: path for tree in REEXPORT.findall(self.read(self.top)) for path, name in use_tree(tree)}

    @cached_property
    def definitions(self) -> dict[str, set[str]]:
        """The names that each file defines."""
        return {name: set(DEFINITION.findall(self.read(name))) for name in self.modules}

    @cached_property
    def implementations(self) -> dict[str, set[str]]:
        """The types of other files to which each file adds methods."""
        return {name: set(IMPLEMENTATION.findall(self.read(name))) - own for name, own in self.definitions.items()}

    def paths_in(self, file: str) -> set[RustPath]:
        """The paths that a file uses. The re-exports of the top module count only for those who import them."""
        source = self.read(file)
        return used_paths(REEXPORT.sub("", source) if file == self.top else source)

    def extensions_of(self, file: str) -> list[str]:
        """The files that add methods to the types of a file. A caller of these methods does not import the files."""
        return [name for name, types in self.implementations.items() if types & self.definitions[file]]

    def absolute(self, file: str, path: RustPath) -> RustPath | None:
        """A path that a file uses, as seen from the top module. None if the path leads out of this tree."""
        module = self.modules[file]
        if path[0] == "crate":
            return path[1:]
        if path[0] not in ("self", "super") and (*module, path[0]) not in self.files:
            return None
        while path and path[0] in ("self", "super"):
            module, path = module[:-1] if path[0] == "super" else module, path[1:]
        return module + path

    def resolve(self, path: RustPath) -> list[str] | RustPath:
        """The files behind a path from the top module, or the path in another crate if the top re-exports that."""
        if path and path[:1] not in self.files and path[0] in self.reexports:
            source = self.reexports[path[0]] + path[1:]
            inner = self.absolute(self.top, source)
            if inner is None:
                return source
            path = inner
        for length in range(len(path), 0, -1):
            if path[:length] in self.files:
                return [self.files[path[:length]]]
        # The top module has its own items and all exported macros. A glob or an unknown name may mean any file.
        defining = [name for name, names in self.definitions.items() if path and path[0] in names]
        return defining or list(self.modules)
