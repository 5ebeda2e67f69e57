"""Models of Pydantic 1 and 2, which is not imported here."""

import datetime
import decimal
import json
from collections.abc import Callable
from typing import Any


def is_model(kind: Any) -> bool:
    return isinstance(kind, type) and any(
        base.__name__ == "BaseModel" and base.__module__.startswith("pydantic.")
        for base in kind.__mro__)


def model_schema(kind: Any, schema_of: Callable[[Any], dict[str, Any]]) -> dict[str, Any]:
    """The types of the fields. The model checks its constraints when it is loaded.

    Pydantic's own schemas have keywords that stepd refuses, and those of version 1 omit null.
    """
    is_new = hasattr(kind, "model_validate")
    fields = kind.model_fields if is_new else kind.__fields__
    if "__root__" in fields or getattr(kind, "__pydantic_root_model__", False):
        return {}
    properties: dict[str, Any] = {}
    required = []
    for name, field in fields.items():
        if is_new:
            is_required = field.is_required() and field.validation_alias in (None, name)
            converts = any(hasattr(each, "__get_pydantic_core_schema__") for each in field.metadata)
            schema = {} if converts else schema_of(field.annotation)
        else:
            is_required = field.required is True and field.alias == name
            schema = schema_of(field.annotation | None if field.allow_none and isinstance(
                field.annotation, type) else field.annotation)
        properties[field.alias or name] = schema
        if is_required:
            required.append(name)
    return {"type": "object", "properties": properties, "required": required}


def load_model(kind: Any, value: Any) -> Any:
    """The ValueError omits the input, which may be a secret."""
    try:
        if hasattr(kind, "model_validate"):
            return kind.model_validate_json(json.dumps(value))
        return kind.parse_obj(value)
    except ValueError as error:
        problems: list[dict[str, Any]] = getattr(error, "errors", list)()
        raise ValueError("; ".join(": ".join([*map(str, each["loc"]), each["msg"]])
                                   for each in problems) or str(error)) from None


def dump_model(model: Any) -> Any:
    if hasattr(model, "model_dump"):
        return model.model_dump(mode="json", by_alias=True)

    def encode(value: Any) -> Any:
        """Version 1 would write both as floats."""
        if isinstance(value, decimal.Decimal):
            return format(value, "f")
        if isinstance(value, datetime.timedelta):
            return f"{value.total_seconds():f}"
        return model.__json_encoder__(value)

    return json.loads(model.json(by_alias=True, encoder=encode))
