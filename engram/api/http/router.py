"""Paths: strict percent-decoding, and the tree that finds a route."""

import re
from urllib.parse import quote, unquote_to_bytes

from engram.api.http.errors import MalformedRequestError, MethodNotAllowedError, UnknownPathError

_BAD_ESCAPE_PATTERN = re.compile(r"%(?![0-9A-Fa-f]{2})")
_ABSOLUTE_URL_PATTERN = re.compile(r"^https?://([^/?#]*)", re.IGNORECASE)


def decode_percent(where: str, text: str) -> str:
    """Return `text` percent-decoded once.

    Raises:
        MalformedRequestError: A `%` is not followed by two hexadecimal digits, or the bytes are not UTF-8.
    """
    if "%" not in text:
        return text
    bad = _BAD_ESCAPE_PATTERN.search(text)
    if bad is not None:
        raise MalformedRequestError(
            f"{where} has {text[bad.start() : bad.start() + 3]!r}; a percent sign takes two hexadecimal digits",
            code="invalid_encoding",
        )
    try:
        return unquote_to_bytes(text.encode("utf-8", "surrogateescape")).decode()
    except UnicodeDecodeError as error:
        raise MalformedRequestError(f"{where} is not UTF-8 at byte {error.start}", code="invalid_encoding") from None


def encode_header(text: str) -> str:
    """Return `text` as a header's value, with percent, space and all but printable ASCII percent-encoded."""
    if text.isascii() and "%" not in text and " " not in text:
        return text
    return quote(text, safe="!\"#$&'()*+,-./:;<=>?@[\\]^_`{|}~")


def split_target(target: str) -> tuple[str, str]:
    """Return path and query of a request target, both as they came; the query without its `?`."""
    if not target.startswith("/"):
        target = _ABSOLUTE_URL_PATTERN.sub("", target, count=1) or "/"
    path, _, query = target.partition("?")
    return path, query


def target_authority(target: str) -> str:
    """Return `host:port` of a request target that is an absolute URL; an empty string for any other."""
    match = _ABSOLUTE_URL_PATTERN.match(target)
    return "" if match is None else match[1]


class PathNode[PathRoute]:
    """A node in the tree of path segments. A path can end here if it has `methods`."""

    __slots__ = ("fixed_children", "methods", "placeholder", "template")

    def __init__(self, template: str) -> None:
        self.template = template
        self.fixed_children: dict[str, PathNode[PathRoute]] = {}
        self.placeholder: PathNode[PathRoute] | None = None
        self.methods: dict[str, PathRoute] = {}

    def route_for_method(self, method: str) -> PathRoute:
        """Return the route for `method`; HEAD is served by GET.

        Raises:
            MethodNotAllowedError: This path takes other methods.
        """
        route = self.methods.get("GET" if method == "HEAD" else method)
        if route is None:
            raise MethodNotAllowedError(
                method, sorted({*self.methods, "HEAD"} if "GET" in self.methods else self.methods)
            )
        return route


class Router[PathRoute]:
    """The routes as a tree of path segments.

    A fixed segment wins over a placeholder, if the rest of the path and the method fit below it: `POST /files/search` searches, and
    `GET /files/search` reads the file of that name.

    Fixed segments are compared as they were sent, not decoded: so a client cannot bypass a proxy's rules for paths.
    """

    def __init__(self) -> None:
        self._root: PathNode[PathRoute] = PathNode("/")

    def add(self, method: str, template: str, route: PathRoute) -> None:
        """Add a route for a path such as `/sessions/{session_id}/messages`."""
        node = self._root
        for segment in template[1:].split("/"):
            if segment.startswith("{"):
                node.placeholder = node.placeholder or PathNode(template)
                node = node.placeholder
            else:
                node = node.fixed_children.setdefault(segment, PathNode(template))
        node.template = template
        assert method not in node.methods, f"{method} {template} stands twice"
        node.methods[method] = route

    def resolve(self, method: str, path: str) -> tuple[PathNode[PathRoute], list[str]]:
        """Return the branch of a request, and the values of its placeholders.

        If no branch has the method, it is the most specific one: the caller refuses the method after it has authenticated the request.

        Raises:
            MalformedRequestError: The percent-encoding is wrong.
            UnknownPathError: No route has this path.
        """
        if not path.startswith("/"):  # the `*` of OPTIONS
            raise UnknownPathError("no route has this path")
        segments = path[1:].split("/")
        routed_method = "GET" if method == "HEAD" else method
        match = _match_segments(self._root, routed_method, segments) or _match_segments(self._root, None, segments)
        if match is None:
            decode_percent("the path", path)  # a malformed path is refused as such
            raise UnknownPathError("no route has this path")
        node, values = match
        return node, [decode_percent("the path", value) for value in values]


def _match_segments[PathRoute](
    node: PathNode[PathRoute], method: str | None, segments: list[str]
) -> tuple[PathNode[PathRoute], list[str]] | None:
    """Return the branch at the end of `segments` that has `method`, or any if that is None, and the values of its placeholders."""
    values: list[str] = []
    for depth, segment in enumerate(segments):
        fixed, placeholder = node.fixed_children.get(segment), node.placeholder
        if fixed is not None and placeholder is None:
            node = fixed
        elif fixed is not None and (below := _match_segments(fixed, method, segments[depth + 1 :])) is not None:
            return below[0], values + below[1]
        elif placeholder is not None:
            node = placeholder
            values.append(segment)
        else:
            return None
    has_method = bool(node.methods) if method is None else method in node.methods
    return (node, values) if has_method else None
