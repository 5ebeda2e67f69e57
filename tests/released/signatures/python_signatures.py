"""Prints each way in which a Python package breaks programs written against a released one.

    python3 tests/released/signatures/python_signatures.py RELEASED/sdk/python sdk/python

A name is public if its module and it have no leading underscore, and the module lists it in
`__all__` or, without that list, defines it. So are the members of public classes and of the
classes that they return. Annotations are not compared.
"""

import ast
import dis
import importlib
import inspect
import re
import sys
import types
import typing
from annotationlib import Format
from asyncio import Future
from inspect import Parameter
from pathlib import Path

sys.dont_write_bytecode = True
FRAMEWORKS = ("pytest", "django", "django.db", "django.db.migrations.operations.base",
              "django.core.management.base", "asgiref.sync")
# These run their framework's code when they are imported, so no stand-in will do.
ADAPTERS = ("stepd.django_tasks", "stepd.pydantic_ai")
PROTOCOLS = {f"__{name}__" for name in (
    "init call enter exit aenter aexit await iter next aiter anext getitem len contains").split()}
POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
# Their default is None, which means the released value unless a program states `defaults`.
# tests/clients/one_behaviour_test.py checks that.
DECIDED_BY_DEFAULTS = {"isolate_context"}


class Framework(types.ModuleType):
    """Stands in for Django and pytest, so that the check needs only the standard library."""

    DEFAULT_DB_ALIAS = "default"
    fixture = staticmethod(lambda function: function)

    def __getattr__(self, name):
        if name.startswith("_"):
            raise AttributeError(name)
        return type(name, (), {})


def load(package):
    """Imports the package afresh, and returns its public modules by name."""
    for name in [name for name in sys.modules if name.split(".")[0] == "stepd"]:
        del sys.modules[name]
    typing.clear_overloads()
    source = Path(package, "src")
    sys.path[0] = str(source)
    names = [".".join(file.relative_to(source).with_suffix("").parts).removesuffix(".__init__")
             for file in sorted(source.glob("stepd/**/*.py"))]
    return {name: importlib.import_module(name) for name in names
            if "._" not in name and name not in ADAPTERS}


def is_ours(value):
    return str(getattr(value, "__module__", "")).startswith("stepd")


def public_names(module):
    if hasattr(module, "__all__"):
        return module.__all__
    imported = {alias.asname or alias.name.split(".")[0]
                for node in ast.walk(ast.parse(Path(module.__file__).read_bytes()))
                if isinstance(node, (ast.Import, ast.ImportFrom)) for alias in node.names}
    return [name for name in vars(module) if name not in imported]


def members_of(kind):
    """Returns the class's public members. An attribute of its instances has the value None."""
    members = {}
    for base in filter(is_ours, reversed(kind.__mro__)):
        members |= dict.fromkeys(inspect.get_annotations(base))
        if inspect.isfunction(base.__init__):
            code = list(dis.get_instructions(base.__init__))
            members |= {store.argval: None for owner, store in zip(code, code[1:])
                        if store.opname == "STORE_ATTR" and "self" in owner.argrepr}
        members |= vars(base)
    return {name: value for name, value in members.items() if name in PROTOCOLS or name[0] != "_"}


def signature_of(function):
    """The annotations stay text, because that of `Flow.uuid` in 1.4.0 cannot be evaluated."""
    return inspect.signature(function, annotation_format=Format.STRING)


def describe(path, value, exported):
    """Yields (path, signatures) for a value and its members. Only functions have signatures."""
    function = value.fget if isinstance(value, property) else getattr(value, "__func__", value)
    if inspect.isfunction(function):
        forms = [] if isinstance(value, property) else typing.get_overloads(function) or [function]
        yield path, [(inspect.iscoroutinefunction(it), signature_of(it)) for it in forms]
        for word in re.findall(r"\w+", str(signature_of(function).return_annotation)):
            result = function.__globals__.get(word)
            if inspect.isclass(result) and is_ours(result) and result not in exported:
                for name, member in members_of(result).items():
                    if name != "__init__":
                        yield from describe(f"{path}().{name}", member, [*exported, result])
        return
    yield path, []
    if inspect.isclass(value) and is_ours(value):
        for base in value.__mro__[1:]:
            if base in exported or not is_ours(base):
                yield f"{path} as a subclass of {base.__name__}", []
        for name, member in members_of(value).items():
            # The base class keeps such a method when our override goes.
            if issubclass(value, Future) and name in vars(Future) and name != "__init__":
                continue
            yield from describe(f"{path}.{name}", member, exported)


def interface_of(package, names_in):
    modules = load(package)
    exported = [getattr(module, name, None) for module in modules.values()
                for name in public_names(module) if name[0] != "_"]
    return dict(entry for path, module in modules.items() for name in names_in(module)
                if name[0] != "_"
                for entry in describe(f"{path}.{name}", getattr(module, name), exported))


def calls_of(signature):
    """Yields the fullest and the barest call for each count of positional arguments.

    Each argument's value is the parameter that it is meant for.
    """
    parameters = list(signature.parameters.values())
    positional = [it for it in parameters if it.kind in (*POSITIONAL, it.VAR_POSITIONAL)]
    for count in range(len(positional) + 1):
        rest = parameters[count:]
        if any(it.kind is it.POSITIONAL_ONLY and it.default is it.empty or it.name == "self"
               for it in rest):
            continue
        named = [it for it in rest if it.kind not in (it.POSITIONAL_ONLY, it.VAR_POSITIONAL)]
        required = [it for it in named if it.default is it.empty and it.kind is not it.VAR_KEYWORD]
        for chosen in (named, required):
            yield positional[:count], {it.name: it for it in chosen}


def default_of(parameter):
    return re.sub(r" at 0x\w+", "", repr(parameter.default))


def accepts(signature, released):
    """Returns whether every call of `released` binds to the same parameters and defaults."""
    for values, named in calls_of(released):
        try:
            bound = signature.bind(*values, **named).arguments
        except TypeError:
            return False
        if any(isinstance(it, Parameter) and it.kind is not it.POSITIONAL_ONLY and it.name != name
               for name, it in bound.items()):
            return False
    return all(default_of(it) == default_of(signature.parameters.get(name, it))
               for name, it in released.parameters.items()
               if it.default is not it.empty and name not in DECIDED_BY_DEFAULTS)


def breaks(released, today):
    for path, forms in released.items():
        if path not in today:
            yield f"{path} is gone"
            continue
        if today[path] and not forms:
            yield f"{path} has become a function"
        for was_async, old in forms:
            if not any(is_async == was_async and accepts(new, old)
                       for is_async, new in today[path]):
                yield f"{path} no longer works as {'async ' * was_async}{old}"


if __name__ == "__main__":
    sys.modules.update({name: Framework(name) for name in FRAMEWORKS})
    for line in breaks(interface_of(sys.argv[1], public_names), interface_of(sys.argv[2], dir)):
        print(line)
