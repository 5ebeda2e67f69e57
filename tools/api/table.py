"""Expands host/operations/operations.json and openapi.json, as the README beside them describes.

usage: table.py entries|document

CMake compiles both outputs into stepd and stepctl, and tools/generate reads the same data.
"""

import json
import sys
from pathlib import Path
from typing import Any

Json = dict[str, Any]

FOLDER = Path(__file__).resolve().parents[2] / "host/operations"
TAGS_WITHOUT_TENANT = ("plugins", "access", "host")
REFUSALS: dict[int | str, str] = {503: "AskAgain", 507: "NoRoom"}


def component(kind: str, name: str) -> Json:
    return {"$ref": f"#/components/{kind}/{name}"}


def name_in(reference: Json) -> str:
    return str(reference["$ref"]).rpartition("/")[2]


def with_content(message: Json) -> Json:
    """Moves the schema of a request or response under its content type."""
    if "schema" not in message:
        return message
    schema = message["schema"]
    if isinstance(schema, str):
        schema = {"$ref": schema} if schema.startswith("/") else component("schemas", schema)
    rest = {key: value for key, value in message.items() if key not in ("type", "schema")}
    return rest | {"content": {message.get("type", "application/json"): {"schema": schema}}}


def as_field(parameter: Json) -> Json:
    """Returns the field that stands for a query parameter in a body. A list may be one value."""
    schema = parameter["schema"]
    if schema.get("type") == "array":
        schema = {"anyOf": [schema["items"], schema | {"minItems": 1}]}
    return {"description": parameter["description"], **schema}


class Table:
    """`entries` has the complete operations by id, and `document` the API as OpenAPI 3.1."""

    def __init__(self) -> None:
        self.document: Json = json.loads((FOLDER / "openapi.json").read_bytes())
        self.groups: Json = self.document.pop("x-groups")
        self.parameters: Json = self.document["components"]["parameters"]
        self.schemas: Json = self.document["components"]["schemas"]
        self.flags = {name: each.pop("x-flags", {}) for name, each in self.parameters.items()}
        self.meanings = {name: each.pop("x-meanings", {}) for name, each in self.schemas.items()}
        self.entries: Json = {}
        for name, entry in json.loads((FOLDER / "operations.json").read_bytes()).items():
            self.entries[name] = self._with_shared(self._with_inherited(entry))
        self._add_fields(self.schemas)
        # With `wait`, the response to a submit has the fields of the job, too.
        for name, schema in self.schemas["Job"]["properties"].items():
            self.schemas["Submitted"]["properties"].setdefault(name, schema)
        paths: dict[str, Any] = {}
        self.document["paths"] = paths
        for name, entry in self.entries.items():
            method, path = entry["at"].split()
            paths.setdefault(path, {})[method.lower()] = self._operation(name, entry)

    def resolved(self, value: Json) -> Json:
        """Follows a reference to a component. Keys beside the reference take precedence."""
        if not value.get("$ref", "").startswith("#/components/"):
            return value
        kind, name = value["$ref"].split("/")[2:]
        rest = {key: each for key, each in value.items() if key != "$ref"}
        return self.resolved(self.document["components"][kind][name]) | rest

    def operation(self, name: str) -> Json:
        method, path = self.entries[name]["at"].split()
        return dict(self.document["paths"][path][method.lower()])

    def ungrouped(self, parameters: list[Any]) -> list[Any]:
        found = []
        for each in parameters:
            if isinstance(each, dict) or each in self.parameters:
                found.append(each)
            elif each in self.groups:
                found += self.ungrouped(self.groups[each])
            else:
                raise SystemExit(f'openapi.json has no parameter or group "{each}"; add it there')
        return found

    def _with_inherited(self, entry: Json) -> Json:
        whole = {key: value for key, value in self.entries.get(entry.get("like", ""), {}).items()
                 if key not in ("description", "does", "examples", "notes", "raw")}
        for key, value in entry.items():
            merges = isinstance(value, dict) and isinstance(whole.get(key), dict)
            whole[key] = whole[key] | value if merges else value
        return whole

    def _with_shared(self, entry: Json) -> Json:
        parameters = self.ungrouped(entry.get("parameters", []))
        body = self.schemas[entry["body"]] if isinstance(entry.get("body"), str) else {}
        flags: Json = {}
        for each in parameters + self.ungrouped(body.get("x-fields", [])):
            flags |= self.flags[each] if isinstance(each, str) else {}
        return entry | {"parameters": parameters, "flags": flags | entry.get("flags", {})}

    def _add_fields(self, schemas: Json) -> None:
        for schema in schemas.values():
            self._add_fields(schema.get("properties", {}))
            if "x-fields" in schema:
                shared = [self.parameters[name] for name in self.ungrouped(schema.pop("x-fields"))]
                schema["properties"] = ({each["name"]: as_field(each) for each in shared}
                                        | schema.get("properties", {}))

    def _operation(self, name: str, entry: Json) -> Json:
        operation = {"operationId": name, "summary": entry["summary"], "tags": [entry["tag"]],
                     "x-role": entry["role"]}
        if "description" in entry:
            operation["description"] = entry["description"]
        subject = entry["at"].partition("{")[2].partition("}")[0]
        implied = [subject] * bool(subject) + ["tenant"] * (entry["tag"] not in TAGS_WITHOUT_TENANT)
        if parameters := implied + entry["parameters"]:
            operation["parameters"] = [
                component("parameters", each) if isinstance(each, str) else {"in": "query"} | each
                for each in parameters]
        if "body" in entry:
            operation["requestBody"] = self._body(entry["body"])
        responses = {
            status: component("responses", each) if isinstance(each, str) else with_content(each)
            for status, each in entry["answers"].items()}
        for status in [*entry.get("refusals", []), "default"]:
            responses[str(status)] = component("responses", REFUSALS.get(status, "Problem"))
        return operation | {"responses": responses}

    def _body(self, given: str | Json) -> Json:
        """A body is optional only if it is an object without required fields."""
        body = with_content({"schema": given} if isinstance(given, str) else given)
        schema = self.resolved(next(iter(body["content"].values()))["schema"])
        is_optional = "properties" in schema and "required" not in schema
        return body if is_optional else body | {"required": True}


if __name__ == "__main__":
    if sys.argv[1:] not in (["entries"], ["document"]):
        sys.exit(__doc__)
    print(json.dumps(getattr(Table(), sys.argv[1]), separators=(",", ":")))
