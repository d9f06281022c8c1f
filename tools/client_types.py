"""Write what the TypeScript client knows of the API from the document that a node gives of itself.

    python -m tools.client_types

`client-ts/src/wire.ts` gets an interface for each schema in the OpenAPI document, `routes.ts` a constant for each route. A test
generates them again and compares.
"""

import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from textwrap import wrap
from typing import Any

from engram import __version__
from engram.api.openapi.document import build_openapi_document
from engram.api.routes import ROUTES
from tools.client_wire import OMITTED_DESCRIPTIONS
from tools.client_wire import RENAMED as RENAMED_IN_PYTHON

type Schema = Mapping[str, Any]

FOLDER = Path(__file__).parents[1] / "client-ts" / "src"

RENAMED = {**RENAMED_IN_PYTHON, "SessionIfNew": "Owner"}
"""Schemas that the client's callers see under a better name."""

COMMENT_CHARACTERS_MAX = 112

_HEAD = "// Made from a node's OpenAPI document by tools/client_types.py: change it there.\n"

_ROUTES_HEAD = f"""\
{_HEAD}
/** Method, path with `{{}}` for each id, and whether only the leader answers it. */
export type Route = readonly [method: string, path: string, isWrite: boolean];

"""

_PRIMITIVE_TYPES = {"string": "string", "integer": "number", "number": "number", "boolean": "boolean", "null": "null"}


def generate_modules() -> Mapping[Path, str]:
    """Return the text of each module."""
    document = json.loads(build_openapi_document(ROUTES, version=__version__))
    schemas = document["components"]["schemas"]
    interfaces = "\n".join("".join(_render_interface(name, schema)) for name, schema in schemas.items())
    return {
        FOLDER / "wire.ts": f"{_HEAD}\n{interfaces}",
        FOLDER / "routes.ts": _ROUTES_HEAD + "".join(_render_routes(document)),
    }


def _render_interface(name: str, schema: Schema) -> Iterator[str]:
    yield _render_comment(schema.get("description", ""), "")
    yield f"export interface {RENAMED.get(name, name)} {{\n"
    for field, each in schema["properties"].items():
        parts = (each, *each.get("anyOf", ()))
        yield _render_comment(next((part["description"] for part in parts if "description" in part), ""), "  ")
        yield f"  {field}{'' if field in schema.get('required', ()) else '?'}: {_render_type(each)};\n"
    yield "}\n"


def _render_comment(description: str, indent: str) -> str:
    if description in OMITTED_DESCRIPTIONS:
        return ""
    text = " ".join(description.split()).replace("*/", "* /")
    text = f"{text[0].upper()}{text[1:]}{'' if text.endswith('.') else '.'}"
    lines = wrap(text, COMMENT_CHARACTERS_MAX)
    if len(lines) == 1:
        return f"{indent}/** {text} */\n"
    return "\n".join([f"{indent}/**", *(f"{indent} * {line}" for line in lines), f"{indent} */\n"])


def _render_type(schema: Schema) -> str:
    """Return the type of a value."""
    match schema:
        case {"$ref": str(reference)}:
            name = reference.rpartition("/")[2]
            return RENAMED.get(name, name)
        case {"enum": list(words)}:
            return " | ".join(map(json.dumps, words))
        case {"anyOf": list(parts)} | {"oneOf": list(parts)}:
            return " | ".join(dict.fromkeys(map(_render_type, parts)))
        case {"type": "array"}:
            return f"Array<{_render_type(schema.get('items', {}))}>"
        case {"type": "object"}:
            return f"Record<string, {_render_type(schema.get('additionalProperties') or {})}>"
        case _:
            types = schema.get("type", [])
            words = [types] if isinstance(types, str) else types
            return " | ".join(dict.fromkeys(_PRIMITIVE_TYPES[word] for word in words)) or "unknown"


def _render_routes(document: Schema) -> Iterator[str]:
    """Yield a constant for each route, so that bundlers leave out those that are not used."""
    for path, operations in document["paths"].items():
        path_template = re.sub(r"{[^}]*}", "{}", path)
        for method, operation in operations.items():
            is_write = str("307" in operation["responses"]).lower()
            name = operation["operationId"].upper()
            yield f'export const {name}: Route = ["{method.upper()}", "{path_template}", {is_write}];\n'


def main() -> None:
    """Write the modules."""
    for path, text in generate_modules().items():
        path.write_text(text)


if __name__ == "__main__":
    main()
