"""Unions in JSON schemas, written so that generators of clients understand them.

msgspec writes an `anyOf` with a schema for each type. From that openapi-generator makes classes, none for null, and lists of such
classes that its clients cannot decode. So here several plain types are one list of types, null stands outside of other unions, and
array items are described by `not` and the types that they cannot have.

A body that has one of several forms is a `oneOf`: from an `anyOf`, the generator for TypeScript makes one class that requires the
fields of all.
"""

from typing import Any, Final

JSON_TYPES: Final = ("string", "integer", "number", "boolean", "null", "array", "object")
SCALAR_SCHEMAS: Final = tuple({"type": name} for name in JSON_TYPES[:5])
NULL_SCHEMA: Final = {"type": "null"}

NUMBER_FORMATS: Final = {"integer": "int64", "number": "double"}
"""Formats of numbers. Without one, languages that know several sizes take 32 bits."""


def disambiguate_schemas(schemas: dict[str, Any]) -> None:
    """Change schemas that are similar, so that each body matches exactly one.

    Generated clients choose the first schema, by name, whose required fields are present. So that one gets all fields of the other.
    """
    for wider, other in (("ChatMessage", "NewMessage"), ("SessionMade", "SessionView")):
        if wider in schemas:
            schemas[wider]["properties"] = {**schemas[other]["properties"], **schemas[wider]["properties"]}
    if "ChatMessage" in schemas:
        chat, plain = ({"$ref": f"#/components/schemas/{name}"} for name in ("ChatMessage", "NewMessage"))
        schemas["ChatMessage"]["not"] = plain
        schemas["NewMessages"]["properties"]["messages"]["items"] = {"oneOf": [plain, chat]}


def add_explicit_types(schema: Any) -> Any:
    """Return a schema, or a part of a document, with a type added to enums and to items, and a `format` to numbers."""
    if isinstance(schema, list):
        return [add_explicit_types(part) for part in schema]
    if not isinstance(schema, dict):
        return schema
    kind = schema.get("type")
    additions: dict[str, Any] = {}
    if isinstance(schema.get("enum"), list) and kind is None:
        additions = {"type": "boolean" if schema["enum"] == [False] else "string"}
    elif kind == "array" and not schema.keys() & {"items", "prefixItems"}:
        additions = {"items": {}}
    elif isinstance(kind, str) and kind in NUMBER_FORMATS:
        additions = {"format": NUMBER_FORMATS[kind]}
    return {key: add_explicit_types(part) for key, part in schema.items()} | additions


def rewrite_unions(schema: Any, *, is_item: bool = False) -> Any:
    """Return a schema, or a part of a document, with its unions rewritten for generators. It accepts the same values."""
    if isinstance(schema, list):
        return [rewrite_unions(part) for part in schema]
    if not isinstance(schema, dict):
        return schema
    rest = {key: rewrite_unions(part, is_item=key == "items") for key, part in schema.items()}
    options = rest.pop("anyOf", None)
    if options is None:
        return rest
    match options:
        # Otherwise the generator for Go treats every enum with the same words as nullable.
        case [{"enum": words, **about}, {"type": "null"}] if rest.get("default") is None:
            return {**rest, **about, "type": ["string", "null"], "enum": [*words, None]}
    return {**rest, **_rewrite_union(options, is_item=is_item)}


def _rewrite_union(options: list[Any], *, is_item: bool) -> dict[str, Any]:
    others = [option for option in options if option != NULL_SCHEMA]
    if all(option.keys() == {"enum"} for option in options):
        return {"enum": [word for option in options for word in option["enum"]]}
    if len(others) > 1 and all(option in SCALAR_SCHEMAS for option in options):
        types = [option["type"] for option in options]
        if is_item and "number" in types:  # else whole numbers could not be told from others
            return {"not": {"type": [name for name in JSON_TYPES if name not in {*types, "integer"}]}}
        return {"type": types}
    return {"anyOf": [{"anyOf": others}, NULL_SCHEMA] if len(others) > 1 and NULL_SCHEMA in options else options}
