"""Writes the API reference of the Python, Node.js and Go packages from their declarations."""

import ast
import json
import os
import re
import subprocess
import textwrap
from collections.abc import Iterator
from pathlib import Path

from .reference_pages import anchor, page

SDK = Path(__file__).resolve().parents[2] / "sdk"
PYTHON_MODULES = ("__init__", "steps", "testing", "django", "django_tasks", "pydantic_ai")
NODE_FILES = {"index": "The client and its errors", "jobs": "Jobs", "worker": "Workers",
              "steps": "Steps and step servers", "workflow": "Workflow functions",
              "instances": "Instances", "values": "Values", "testing": "Testing"}
# A declaration begins with its comment, and reaches to the next one that is exported.
NODE_DECLARATION = re.compile(
    r"(?ms)^((?:/\*\*(?:(?!\*/).)*\*/\n)?"
    r"export (?:abstract )?(?:class|interface|type|function|const) (\w+))")
SPECIAL_METHODS = ("__init__", "__call__")
COLUMNS = 80

FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
Function = ast.FunctionDef | ast.AsyncFunctionDef


def module_body(module: str) -> list[ast.stmt]:
    return ast.parse((SDK / f"python/src/stepd/{module}.py").read_bytes()).body


def definition_of(module: str, name: str) -> tuple[str, ast.stmt] | None:
    """Follows imports and aliases, and returns the module and statement that define the name."""
    for node in reversed(module_body(module)):
        if isinstance(node, (ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)):
            if node.name == name:
                return module, node
        if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == name:
            return module, node
        if isinstance(node, ast.ImportFrom) and node.level == 1 and node.module:
            for alias in node.names:
                if (alias.asname or alias.name) == name:
                    return definition_of(node.module, alias.name)
    return None


def signature(function: Function, variables: dict[str, str]) -> str:
    """`variables` has the types that a subclass gives to the type variables of its base."""
    decorators = [f"@{name}\n" for name in map(ast.unparse, function.decorator_list)
                  if name in ("property", "classmethod", "staticmethod")]
    arguments = re.sub(r"^(self|cls)(, /)?(, |$)", "", ast.unparse(function.args))
    head = f"{'async ' * isinstance(function, ast.AsyncFunctionDef)}def {function.name}("
    result = f" -> {ast.unparse(function.returns)}" if function.returns else ""
    text = re.sub(r"\w+", lambda word: variables.get(word[0], word[0]),
                  f"{head}{arguments.replace('=', ' = ')}){result}")
    # A line may break only after a comma outside square brackets.
    joined = re.sub(r"(?<!,) |\[(?:[^][]|\[(?:[^][]|\[[^][]*])*])*]",
                    lambda part: part[0].replace(" ", "\0"), text)
    lines = textwrap.fill(joined, COLUMNS, subsequent_indent="    ", break_long_words=False,
                          break_on_hyphens=False)
    return "".join(decorators) + lines.replace("\0", " ")


def describe_function(title: str, function: Function, variables: dict[str, str]) -> list[str]:
    return [title, f"```python\n{signature(function, variables)}\n```",
            ast.get_docstring(function) or ""]


def members_of(module: str, kind: ast.ClassDef, variables: dict[str, str]) -> dict[str, list[str]]:
    """Returns the text of each public method, also of those from bases that are not exported."""
    members: dict[str, list[str]] = {}
    for base in kind.bases:
        name = ast.unparse(base).partition("[")[0]
        owner, parent = definition_of(module, name) or ("", None)
        if isinstance(parent, ast.ClassDef) and owner.startswith("_"):
            generic = [each for each in parent.bases if ast.unparse(each).startswith("Generic")]
            given = zip(type_arguments(generic[0]), type_arguments(base)) if generic else ()
            members |= members_of(owner, parent,
                                  {key: variables.get(value, value) for key, value in given})
    for node in kind.body:
        if isinstance(node, FUNCTIONS) and (node.name[0] != "_" or node.name in SPECIAL_METHODS):
            if not any(ast.unparse(each).endswith(".setter") for each in node.decorator_list):
                members[node.name] = describe_function("", node, variables)
    return members


def type_arguments(base: ast.expr) -> list[str]:
    if not isinstance(base, ast.Subscript):
        return []
    return list(map(ast.unparse,
                    base.slice.elts if isinstance(base.slice, ast.Tuple) else [base.slice]))


def describe_class(title: str, module: str, kind: ast.ClassDef) -> Iterator[str]:
    bases = [text for text in map(ast.unparse, kind.bases) if not text.startswith("Requests")]
    fields = [f"\n    {ast.unparse(node)}" for node in kind.body
              if isinstance(node, ast.AnnAssign) and ast.unparse(node)[0] != "_"]
    head = f"class {kind.name}" + f"({', '.join(bases)})" * bool(bases) + ":" * bool(fields)
    yield from (title, f"```python\n{head}{''.join(fields)}\n```", ast.get_docstring(kind) or "")
    members = members_of(module, kind, {})
    constructor = members.pop("__init__", [])
    # Only the package makes the objects that belong to a function's replay.
    yield from () if "replay:" in "".join(constructor) else constructor
    for name, paragraphs in sorted(members.items()):
        yield from (f"#### `{kind.name}.{name}`", *paragraphs)


def python_page() -> str:
    paragraphs = ["This page lists the public names of the package `stepd`. See also the "
                  "[guide](../guides/python.md) and the [options and limits](packages.md). "
                  "`stepd.api` has a `TypedDict` for each [response](schemas.md)."]
    described: set[tuple[str, int]] = set()
    for module in PYTHON_MODULES:
        paragraphs.append(f"## Module `{f'stepd.{module}'.removesuffix('.__init__')}`")
        exported = ast.unparse((definition_of(module, "__all__") or ("", ast.Pass()))[1])
        for name in sorted(re.findall(r"'(\w+)'", exported)):
            owner, node = definition_of(module, name) or ("", ast.Pass(lineno=0))
            if (owner, node.lineno) in described:
                original = getattr(node, "name", name)
                paragraphs += [f"### `{name}`", f"The same as [`{original}`](#{anchor(original)})."]
            elif isinstance(node, ast.ClassDef):
                paragraphs += describe_class(f"### `{name}`", owner, node)
            elif isinstance(node, FUNCTIONS):
                paragraphs += describe_function(f"### `{name}`", node, {})
            else:
                paragraphs += [f"### `{name}`", f"```python\n{ast.unparse(node)}\n```"]
            described.add((owner, node.lineno))
    return page("Python API", paragraphs)


def node_page() -> str:
    entries = json.loads((SDK / "node/package.json").read_bytes())["exports"]
    paragraphs = ["This page lists the declarations of the package `stepd`, which has the entries "
                  + ", ".join(f"`stepd{name[1:]}`" for name in entries) + ". See also the "
                  "[guide](../guides/node.md) and the [options and limits](packages.md). "
                  "The namespace `api` has a type for each [response](schemas.md)."]
    for file, title in NODE_FILES.items():
        text = (SDK / f"node/types/{file}.d.ts").read_text("utf-8")
        text = re.sub(r'(?m)^(import|export) [^;(]*from "[^"]+";\n', "", text)
        if file == "index":
            filters = (SDK / "node/types/api.d.ts").read_text("utf-8")
            text += re.findall(r"(?ms)^export interface JobFilter .*?^}\n", filters)[0]
        paragraphs.append(f"## {title}")
        parts = NODE_DECLARATION.split(text)
        if parts[0].strip():
            paragraphs.append(f"```ts\n{parts[0].strip()}\n```")
        for head, name, rest in zip(parts[1::3], parts[2::3], parts[3::3]):
            paragraphs += [f"### `{name}`", f"```ts\n{head}{rest.rstrip()}\n```"]
    return page("Node.js API", paragraphs)


def go_page(go: Path) -> str:
    body = subprocess.check_output([go, "run", Path(__file__).with_name("go_page.go")],
                                   cwd=SDK / "go", env=os.environ | {"GOWORK": "off"}, text=True)
    # Go indents a comment's code with tabs, and the site knows only fenced code.
    body = re.sub(r"(?m)^\t.*\n(\n?\t.*\n)*",
                  lambda code: f"```go\n{textwrap.dedent(code[0]).expandtabs(4)}```\n", body)
    return page("Go API", [
        "This page lists the exported names of the Go module, as `go doc` does. See also the "
        "[guide](../guides/go.md) and the [features by language](languages.md). "
        "The package `api` has a type for each [response](schemas.md).", body.strip()])
