"""Lists the public members of a class in each SDK, for the manual's table of features."""

import inspect
import re
import sys
from pathlib import Path

TREE = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TREE / "tools"), str(TREE / "sdk/python/src")]
import stepd  # noqa: E402
import stepd.steps  # noqa: E402
import stepd.testing  # noqa: E402
from source_text import Source  # noqa: E402

CPP = "\n".join(Source(file, file.read_text("utf-8")).code
                for file in sorted((TREE / "sdk/include/stepd").rglob("*.hpp")))
TYPESCRIPT = "\n".join(file.read_text("utf-8")
                       for file in sorted((TREE / "sdk/node/types").glob("*.d.ts"))
                       if file.name != "api.d.ts")
GO = "\n".join(file.read_text("utf-8") for folder in ("sdk/go", "sdk/go/stepdtest")
               for file in sorted((TREE / folder).glob("*.go")) if not file.stem.endswith("_test"))


def cpp_members(owner):
    """Reads the methods and fields that stand at the first level of a public section."""
    found = None
    for kind, body in re.findall(rf"(?ms)^(class|struct) {owner}\b[^;{{]*{{\n(.*?)^}};", CPP):
        public = body.partition("\n private:")[0] if kind == "class" else body
        declarations = re.findall(
            r"(?m)^  (?!using|template|requires|friend|static_assert)[^ }].*", public)
        names = (re.search(r"(\w+)(\(|( =.*|{.*})?;\s*$)", line) for line in declarations)
        found = (found or set()) | {name[1] for name in names if name} - {owner, "delete"}
    return found


def python_members(owner):
    """`Worker.step()` stands for the keyword parameters of that method."""
    first, _, method = owner.removesuffix("()").partition(".")
    kind = next((getattr(module, first) for module in (stepd, stepd.steps, stepd.testing)
                 if hasattr(module, first)), None)
    if kind is None:
        return None
    if method:
        parameters = inspect.signature(getattr(kind, method)).parameters.values()
        return {each.name for each in parameters if each.kind == each.KEYWORD_ONLY}
    fields = (name for base in getattr(kind, "__mro__", ())
              for name in getattr(base, "__annotations__", ()))
    return {name for name in (*dir(kind), *fields) if not name.startswith("_")}


def node_members(owner):
    found = set() if re.search(rf"(?m)^export type {owner}\b", TYPESCRIPT) else None
    for head, body in re.findall(
            rf"(?ms)^(?:export|declare) (?:class|interface) {owner}\b([^{{]*){{\n(.*?)^}}",
            TYPESCRIPT):
        found = (found or set()) | set(re.findall(r"(?m)^  (?:readonly |get )?(\w+)[?(<:]", body))
        while "<" in head:
            head = re.sub(r"<[^<>]*>", "", head)
        for base in re.findall(r"\w+", head.partition(" extends ")[2]):
            found |= node_members(base) or set()
    return found and found - {"constructor"}


def go_members(owner):
    """The members of a type of options are the functions that return it. A function has none."""
    if not re.search(rf"(?m)^(type|func) {owner}\b", GO):
        return None
    found = re.findall(rf"(?m)^func \(\w+ \*?{owner}(?:\[[^]]*])?\) (\w+)", GO)
    if owner.endswith("Option"):
        found = re.findall(rf"(?m)^func (\w+)\(.*\) {owner} {{", GO)
    for body in re.findall(rf"(?ms)^type {owner}\b[^\n]* struct {{\n(.*?)^}}", GO):
        found += ", ".join(re.findall(r"(?m)^\t(\w+(?:, \w+)*)", body)).split(", ")
    return {name for name in found if name[:1].isupper()}


#: Each function returns None if the SDK has no such class.
MEMBERS = {"C++": cpp_members, "Python": python_members, "Node.js": node_members, "Go": go_members}
