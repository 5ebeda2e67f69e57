"""Writes the C++ structs of the API's requests and responses, and the routes that use them.

usage: python3 -m api.cpp_types structs|codecs|declarations|routes

CMake puts each output into a template in host/operations or host/features.
"""

import json
import re
import sys
from typing import NamedTuple

from .package_types import kinds_of, response_schemas, values_of
from .table import Json, Table, component, name_in

SIMPLE_TYPES = {"string": "std::string", "integer": "Integer", "number": "double",
                "boolean": "bool"}
QUERY_TYPES = {"string": "std::string", "integer": "std::uint64_t", "boolean": "bool",
               "array": "std::vector<std::string>"}
KEYWORDS = ("catch", "class", "default", "delete", "else", "if", "new", "not", "this")
# A list of these keeps its items as text. A plan has a StepPlan in place of a FlowBodyStep. An
# Entry has ten times the size of its text, and the order of its fields depends on its type.
KEPT_AS_TEXT = ("FlowBodyStep", "Entry")


class Field(NamedTuple):
    key: str
    kind: str
    is_required: bool = True
    initial: str = ""

    @property
    def name(self) -> str:
        return self.key + "_" * (self.key in KEYWORDS)

    def declaration(self) -> str:
        is_plain = self.is_required or self.kind == "Json"
        kind = self.kind if is_plain else f"std::optional<{self.kind}>"
        return f"  {kind} {self.name}{{{self.initial}}};\n"


def pascal_case(name: str) -> str:
    return "".join(word.capitalize() for word in name.split("_"))


class Structs:
    """A nested object gets the name of its parent and its field, such as `JobOrigin`.

    A list's item gets the singular. Objects with the same fields are one struct.
    """

    def __init__(self, table: Table) -> None:
        self._table = table
        self._names: dict[str, str] = {}
        self._by_fields: dict[tuple[Field, ...], str] = {}
        self.fields: dict[str, list[Field]] = {}
        self.definitions: dict[str, str] = {}
        for name in ["Job", "Progress", "Chunk", *response_schemas(table)]:
            self.type_of(table.schemas[name], name)

    def type_of(self, schema: Json, name: str) -> str:
        if "$ref" in schema:
            return (self.type_of(self._table.schemas[name_in(schema)], name_in(schema))
                    if schema["$ref"].startswith("#") else "Json")
        choices = [each for each in schema.get("oneOf", []) if each != {"type": "null"}]
        if len(choices) == 1:
            return f"std::optional<{self.type_of(choices[0], name)}>"
        values = values_of(schema)
        kinds = [kind for kind in kinds_of(schema) if kind != "null"]
        if values:
            kinds = ["boolean" if isinstance(values[0], bool) else "string"]
        kind = self._kind(kinds[0], schema, name) if len(kinds) == 1 else "Json"
        is_nullable = "null" in kinds_of(schema) or None in values
        return f"std::optional<{kind}>" if is_nullable and kind != "Json" else kind

    def _kind(self, kind: str, schema: Json, name: str) -> str:
        if kind == "array":
            item = re.sub("s$", "", re.sub("ies$", "y", name))
            item += "Item" * (item in self._table.schemas)
            inner = self.type_of(schema.get("items", {}), item)
            return f"std::vector<{'Json' if inner in KEPT_AS_TEXT else inner}>"
        if kind != "object":
            return SIMPLE_TYPES[kind]
        if "properties" not in schema:
            values = schema.get("additionalProperties")
            return f"Map<{self.type_of(values, name)}>" if isinstance(values, dict) else "Json"
        if name not in self.definitions:
            self._define(schema, name)
        return self._names[name]

    def _define(self, schema: Json, name: str) -> None:
        fields = []
        for key, field in schema["properties"].items():
            nested = name + pascal_case(key)
            nested += "Field" * (nested in self._table.schemas)
            is_required = key in schema.get("required", ())
            initial = json.dumps(field["const"]) if is_required and "const" in field else ""
            fields.append(Field(key, self.type_of(field, nested), is_required, initial))
        self._names[name] = first = self._by_fields.setdefault(tuple(fields), name)
        if first != name:
            self.definitions[name] = f"using {name} = {first};\n"
            return
        self.fields[name] = fields
        self.definitions[name] = (
            f"struct {name} {{\n{''.join(map(Field.declaration, fields))}}};\n"
            f"void write(text::JsonWriter& json, const {name}& value);\n"
            f"void read(std::string_view json, {name}& value);\n")

    def codecs(self) -> str:
        text = ""
        for name, fields in self.fields.items():
            keys = ", ".join(f'"{field.key}"' for field in fields)
            text += f"void write(JsonWriter& json, const {name}& value) {{\n"
            text += "  json.begin_object();\n"
            for field in fields:
                writer = "write_field" if field.is_required else "write_if_present"
                text += f'  {writer}(json, "{field.key}", value.{field.name});\n'
            text += "  json.end_object();\n}\n"
            text += f"void read(std::string_view json, {name}& value) {{\n"
            text += f"  constexpr std::string_view names[]{{{keys}}};\n"
            text += f"  std::string_view fields[{len(fields)}];\n"
            text += "  text::find_fields(json, names, fields);\n"
            for at, field in enumerate(fields):
                text += f'  read_field(fields[{at}], "{field.key}", value.{field.name});\n'
            text += "}\n"
        return text


class Route:
    """The function that serves an operation, and the types of its request and response."""

    def __init__(self, table: Table, structs: Structs, name: str) -> None:
        entry, operation = table.entries[name], table.operation(name)
        self.name = name
        self.function: str = entry.get("function", name)
        self.is_raw = bool(entry.get("raw"))
        self.request = pascal_case(self.function) + "Request"
        self.query = [self._parameter(table, each)
                      for each in map(table.resolved, operation.get("parameters", []))
                      if each["in"] == "query"]
        self.is_later = bool(entry.get("later"))
        self.body_limit: str = entry.get("body_limit", "output" * ("body" in entry))
        body = operation.get("requestBody", {}).get("content", {}).get("application/json")
        if "read_as" in entry:
            body = entry["read_as"] and {"schema": component("schemas", entry["read_as"])}
        self.body = structs.type_of(body["schema"], self.request + "Body") if body else ""
        self.statuses = list(entry["answers"])
        contents = [table.resolved(operation["responses"][status]).get("content", {})
                    for status in self.statuses]
        self.responses = list(dict.fromkeys(
            "api::" + structs.type_of(content.get("application/json", {}).get("schema", {}),
                                      pascal_case(self.function) + "Response")
            for content in contents))

    @staticmethod
    def _parameter(table: Table, parameter: Json) -> Field:
        schema = table.resolved(parameter["schema"])
        has_value = (parameter.get("required", False) or schema["type"] == "array"
                     or schema["type"] == "integer" and "default" in schema)
        return Field(parameter["name"], QUERY_TYPES[schema["type"]], has_value)

    def request_fields(self) -> str:
        fields = self.query + [Field("body", self.body)] * bool(self.body)
        return "".join(map(Field.declaration, fields))

    def declaration(self) -> str:
        if self.is_raw:
            return f"[[nodiscard]] Answer {self.function}(const Scope& scope, Request& request);\n"
        response = ", ".join(self.responses)
        if len(self.responses) > 1:
            response = f"std::variant<{response}>"
        if len(self.statuses) > 1:
            response = f"api::WithStatus<{response}>"
        if self.is_later:
            response = f"Eventual<{response}>"
        return (f"[[nodiscard]] {response} {self.function}(const Scope& scope, "
                f"const api::{self.request}& request);\n")

    def row(self) -> str:
        if self.is_raw:
            return f'Served{{"{self.name}", {self.function}}},\n'
        reads = [f'request.query.read("{field.key}", typed.{field.name});' for field in self.query]
        if self.body_limit:
            reads += [f"typed.body_text = body_text(scope, request, BodyLimit::{self.body_limit});"]
        reads += ["read_body(scope, typed, typed.body);"] * bool(self.body)
        status = f", {self.statuses[0]}" * (len(self.statuses) == 1)
        call = f"{self.function}(scope, typed)"
        answer = f"{call}.answer" if self.is_later else f"reply_of({call}{status})"
        return "\n  ".join([
            f'Served{{"{self.name}", [](const Scope& scope, Request& request) -> Answer {{',
            f"api::{self.request} typed{{request}};", *reads, f"return {answer};\n}}}},\n"])


def requests(routes: list[Route]) -> str:
    """Requests with the same fields are one struct, so that their functions can share code."""
    first_names = {"": "Target"}
    definitions: dict[str, str] = {}
    for route in routes:
        if route.is_raw:
            continue
        fields = route.request_fields()
        first = first_names.setdefault(fields, route.request)
        definitions.setdefault(
            route.request, f"struct {first} : Target {{\n{fields}}};\n" if first == route.request
            else f"using {route.request} = {first};\n")
    return "".join(definitions.values())


def main() -> None:
    table = Table()
    structs = Structs(table)
    routes = [Route(table, structs, name) for name in table.entries]
    outputs = {
        "structs": "".join(structs.definitions.values()) + requests(routes),
        "codecs": structs.codecs(),
        "declarations": "".join(dict.fromkeys(route.declaration() for route in routes)),
        "routes": "".join(route.row() for route in routes)}
    if len(sys.argv) != 2 or sys.argv[1] not in outputs:
        sys.exit(__doc__)
    print(outputs[sys.argv[1]])


if __name__ == "__main__":
    main()
