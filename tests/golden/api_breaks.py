"""Finds the changes between two OpenAPI documents that would break a program written against the older one.

A valid request must stay valid, and a response must keep everything that it had. Additions are not breaking: new routes,
optional parameters, fields and enum values.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

Json = dict[str, Any]

LOWER_LIMITS: Final = ("minimum", "exclusiveMinimum", "minLength", "minItems", "minProperties")
UPPER_LIMITS: Final = ("maximum", "exclusiveMaximum", "maxLength", "maxItems", "maxProperties")

TEXTS: Final = (
    "a", "Z", "0", "-", "_", "a-1_B", "a b", " a", "a/b", "a.b", "a:b", "a@b.example", "a\tb", "é", "名前", "🚀", "\u2028", "%", "'", '"', "<", "\\",
    "2026-05-02T08:30:00Z", "2026-05-02t08:30:00.123456789+05:30", "2026-05-02 08:30:00-08:00", "Shared", "private",
    "node.example:7000", "10.0.0.1:65535", "[::1]:3000", "metadata.plan", "metadata.a b", "session_id", "agent_id", "user_id",
    "role", "name", "timestamp", "FactPinned", "MessageAppended,SessionDeleted",
)  # fmt: skip
"""Sample strings that show whether a changed pattern accepts less than before."""

WIDTHS: Final = ("int64", "double")
"""Formats that accept every number that this server supports."""

_code = re.compile(r"`(\w+)`: ")
"""Matches the problem codes in the description of a response."""


def find_api_breaks(old: Json, new: Json) -> list[str]:
    """Return each part of the API in `old` that is missing from `new` or has changed its meaning, without duplicates."""
    comparison = _Comparison(old, new)
    breaks: list[str] = []
    for path, methods in old["paths"].items():
        for method, operation in methods.items():
            new_operation = new["paths"].get(path, {}).get(method)
            breaks += comparison.operation(f"{method.upper()} {path}", operation, new_operation)
    return list(dict.fromkeys(breaks))


class _Comparison:
    def __init__(self, old: Json, new: Json) -> None:
        self._old = old
        self._new = new
        self._schemas: dict[tuple[str, str, bool], list[str]] = {}
        """What was found in schemas with a name. One that has itself in it is there, and empty, while it is compared."""

    def operation(self, name: str, old: Json, new: Json | None) -> Iterator[str]:
        if new is None:
            yield f"{name} is gone"
            return
        for key in ("operationId", "tags"):  # what generated clients call their methods and classes after
            if new[key] != old[key]:
                yield f"{name}: {key} is {new[key]!r}, was {old[key]!r}"
        yield from self._parameters(name, old, new)
        yield from self._body(name, old.get("requestBody"), new.get("requestBody"))
        for status, response in old["responses"].items():
            yield from self._response(f"{name}: {status}", response, new["responses"].get(status))

    def _parameters(self, name: str, old: Json, new: Json) -> Iterator[str]:
        was, now = (
            {
                (each["in"], each["name"]): each
                for each in (_resolve_ref(document, part) for part in operation["parameters"])
            }
            for document, operation in ((self._old, old), (self._new, new))
        )
        for key, parameter in now.items():
            if parameter.get("required") and not was.get(key, {}).get("required"):
                yield f"{name}: needs {key[0]} parameter {key[1]!r}"
        for key, parameter in was.items():
            if key not in now:
                yield f"{name}: {key[0]} parameter {key[1]!r} is gone"
            else:
                where = f"{name}: {key[0]} parameter {key[1]!r}"
                yield from self._schema(where, parameter["schema"], now[key]["schema"], is_request=True)

    def _body(self, name: str, old: Json | None, new: Json | None) -> Iterator[str]:
        if new is not None and new.get("required") and not (old or {}).get("required"):
            yield f"{name}: needs a body"
        if old is not None:
            content = {} if new is None else new["content"]
            yield from self._content(f"{name}: body", old["content"], content, is_request=True)

    def _response(self, name: str, old: Json, new: Json | None) -> Iterator[str]:
        codes = set(_code.findall(old["description"])) - set(_code.findall("" if new is None else new["description"]))
        yield from (f"{name}: code {code!r} is gone" for code in sorted(codes))
        if new is None:
            yield f"{name} is gone"
            return
        yield from (
            f"{name}: header {header!r} is gone" for header in old.get("headers", {}) if header not in new["headers"]
        )
        yield from self._content(name, old.get("content", {}), new.get("content", {}), is_request=False)

    def _content(self, name: str, old: Json, new: Json, *, is_request: bool) -> Iterator[str]:
        for kind, media in old.items():
            if kind not in new:
                yield f"{name}: {kind} is gone"
            else:
                yield from self._schema(f"{name}: {kind}", media["schema"], new[kind]["schema"], is_request=is_request)

    def _schema(self, where: str, old: Json, new: Json, *, is_request: bool) -> Iterator[str]:
        """Compare two schemas: each variant of the old one must have a counterpart in the new one."""
        if is_request and "default" in old and new.get("default") != old["default"]:
            yield f"{where}: default is {new.get('default')!r}, was {old['default']!r}"
        was, now = list(_schema_variants(self._old, old)), list(_schema_variants(self._new, new))
        for form in was:
            alike = [
                list(self._form(where, form, other, is_request=is_request))
                for other in now
                if _covers(form, other, is_request=is_request)
            ]
            yield from min(alike, key=len, default=[f"{where}: {_kind(form)} is gone"])
        if not is_request:
            more = [_kind(form) for form in now if not any(_covers(form, other, is_request=True) for other in was)]
            yield from (f"{where}: may be {kind} now" for kind in more)

    def _form(self, where: str, old: Json, new: Json, *, is_request: bool) -> Iterator[str]:
        """Compare two schemas of one type."""
        if "$ref" not in old:
            yield from self._unnamed(where, old, new, is_request=is_request)
            return
        key = (old["$ref"], new.get("$ref", where), is_request)
        if key not in self._schemas:
            self._schemas[key] = []
            name, now = (str(each.get("$ref", old["$ref"])).rpartition("/")[2] for each in (old, new))
            name = name if name == now else f"{name}, now {now},"
            where = f"{name} in {'requests' if is_request else 'answers'}"
            self._schemas[key] = list(self._unnamed(where, old, new, is_request=is_request))
        yield from self._schemas[key]

    def _unnamed(self, where: str, old: Json, new: Json, *, is_request: bool) -> Iterator[str]:
        yield from _value_changes(where, old, new)
        yield from _narrowed_constraints(where, old, new) if is_request else _format_changes(where, old, new)
        yield from self._fields(where, old, new, is_request=is_request)
        if "items" in old:
            yield from self._schema(f"{where}[]", old["items"], new.get("items", {}), is_request=is_request)

    def _fields(self, where: str, old: Json, new: Json, *, is_request: bool) -> Iterator[str]:
        was, now = set(old.get("required", ())), set(new.get("required", ()))
        if is_request:
            yield from (f"{where}: needs {name!r}" for name in sorted(now - was))
        else:
            yield from (
                f"{where}: {name!r} may be missing now" for name in sorted(was - now) if name in new["properties"]
            )
        for group in ("properties", "patternProperties"):
            new_fields = new.get(group, {})
            for name, field in old.get(group, {}).items():
                if name not in new_fields:
                    yield f"{where}.{name} is gone"
                else:
                    yield from self._schema(f"{where}.{name}", field, new_fields[name], is_request=is_request)
        others, others_now = old.get("additionalProperties", True), new.get("additionalProperties", True)
        if others_now is False and others is not False and is_request:
            yield f"{where}: takes no other fields now"
        elif isinstance(others, dict) and isinstance(others_now, dict):
            yield from self._schema(f"{where}.*", others, others_now, is_request=is_request)
        if is_request and "propertyNames" in new:
            names = {"type": "string", **old.get("propertyNames", {})}
            yield from _narrowed_constraints(f"{where}: names of fields", names, new["propertyNames"])


def _resolve_ref(document: Json, part: Json) -> Json:
    """Return `part` merged with the target of its `$ref`, keeping the `$ref` key."""
    if "$ref" not in part:
        return part
    target: Any = document
    for name in part["$ref"].removeprefix("#/").split("/"):
        target = target[name]
    return {**target, **part}


def _schema_variants(document: Json, schema: Json) -> Iterator[Json]:
    """Yield the single-type schemas that make up `schema`."""
    schema = _resolve_ref(document, schema)
    rest = {key: value for key, value in schema.items() if key not in {"anyOf", "oneOf"}}
    if rest != schema:
        for option in (*schema.get("anyOf", ()), *schema.get("oneOf", ())):
            yield from _schema_variants(document, {**rest, **_resolve_ref(document, option)})
    elif isinstance(schema.get("type"), list):
        yield from ({**schema, "type": kind} for kind in schema["type"])
    else:
        yield schema


def _kind(form: Json) -> str:
    """Return the type of a schema. An enum without a declared type holds strings."""
    return str(form.get("type", "string" if "enum" in form else "anything"))


def _covers(form: Json, other: Json, *, is_request: bool) -> bool:
    """Return whether the type of `other` accepts values of the type of `form`. For a response the direction is reversed."""
    pair = (_kind(form), _kind(other)) if is_request else (_kind(other), _kind(form))
    return pair[0] == pair[1] or pair[1] == "anything" or pair == ("integer", "number")


def _value_changes(where: str, old: Json, new: Json) -> Iterator[str]:
    if "enum" in old and "enum" in new:
        yield from (f"{where}: {value!r} is gone" for value in old["enum"] if value not in new["enum"])


def _format_changes(where: str, old: Json, new: Json) -> Iterator[str]:
    """Yield changes to the format or encoding of a string in a response."""
    for key in ("format", "contentEncoding"):
        if key in old and new.get(key) != old[key]:
            yield f"{where}: {key} is {new.get(key)!r}, was {old[key]!r}"


def _narrowed_constraints(where: str, old: Json, new: Json) -> Iterator[str]:
    """Yield the constraints that now reject values that were accepted before."""
    if "enum" in new and "enum" not in old:
        yield f"{where}: takes only {new['enum']!r} now"
    for names, sign in ((LOWER_LIMITS, 1), (UPPER_LIMITS, -1)):
        for name in names:
            was, now = old.get(name), new.get(name)
            if now is not None and (was is None or sign * now > sign * was):
                yield f"{where}: {name} is {now}, was {was}"
    if new.get("format") not in {None, old.get("format"), *WIDTHS}:
        yield f"{where}: takes only {new['format']} now"
    refused = _find_newly_rejected_text(old, new)
    if refused is not None:
        yield f"{where}: no longer takes {refused!r}"


def _find_newly_rejected_text(old: Json, new: Json) -> str | None:
    """Return a string that `old` accepts and the pattern of `new` rejects."""
    if new.get("pattern") in {None, old.get("pattern")}:
        return None
    accepted = [text for text in old.get("enum", TEXTS) if re.search(old.get("pattern", ""), text)]
    assert accepted, f"add a text to TEXTS that fits {old['pattern']}"
    return next((text for text in accepted if not re.search(new["pattern"], text)), None)


def find_removed_or_changed(old: Any, new: Any, where: str = "") -> Iterator[str]:
    """Yield the parts of plain data that were removed or changed. A mapping may gain keys, and a list may gain items."""
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        for key, value in old.items():
            if key not in new:
                yield f"{where}{key} is gone"
            else:
                yield from find_removed_or_changed(value, new[key], f"{where}{key}: ")
    elif isinstance(old, list) and isinstance(new, list):
        yield from (f"{where}{item} is gone" for item in _missing(old, new))
    elif old != new:
        yield f"{where}{new!r}, was {old!r}"


def _missing(old: Iterable[Any], new: list[Any]) -> Iterable[Any]:
    return (item for item in old if item not in new)
