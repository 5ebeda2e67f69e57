"""The modules of the Python package import each other in one direction only."""

import ast
import graphlib
import sys
from importlib.util import resolve_name

sys.dont_write_bytecode = True
from applications import TREE  # noqa: E402
from case import case, main, require  # noqa: E402


def imports_in(source, package, modules):
    """This includes imports in functions, under TYPE_CHECKING and through `import_module`."""
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Import(names):
                yield from (alias.name for alias in names)
            case ast.ImportFrom(module, names, level):
                base = resolve_name("." * level + (module or ""), package)
                for alias in names:
                    yield name if (name := f"{base}.{alias.name}") in modules else base
            case ast.Call(ast.Attribute(attr="import_module") | ast.Name("import_module"),
                          [ast.Constant(name), *_]):
                yield resolve_name(name, package)


def cycle_in(sources):
    """`sources` has the text of each file by its dotted path. The result is empty or one cycle."""
    modules = {path.removesuffix(".__init__"): path for path in sources}
    graph = {module: sorted(imports_in(sources[path], path.rpartition(".")[0], modules))
             for module, path in modules.items()}
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        return error.args[1][::-1]
    return []


@case("the modules of the Python package have no import cycle", ())
def _(daemon):
    root = TREE / "sdk/python/src"
    sources = {".".join(file.relative_to(root).with_suffix("").parts): file.read_text("utf-8")
               for file in sorted(root.glob("stepd/**/*.py"))}
    require("stepd.worker" in sources, f"the package is not in {root}")
    cycle = cycle_in(sources)
    require(not cycle, " imports ".join(cycle) + ": move what they share into a module below them")


@case("an import cycle in Python is found in each form of import", ())
def _(daemon):
    sources = {"shop.__init__": "from .upper import name", "shop.upper": "from . import lower"}
    require(not cycle_in(sources | {"shop.lower": "import json"}), "a sound package has a cycle")
    for source in ("import shop.upper", "from shop.upper import name", "from . import upper",
                   "from . import name", "lazy from .upper import name",
                   "def late():\n from .upper import name",
                   "if TYPE_CHECKING:\n from .upper import name",
                   "importlib.import_module('.upper', __package__)"):
        require(cycle_in(sources | {"shop.lower": source}), f"no cycle is found with: {source}")


if __name__ == "__main__":
    sys.exit(main())
