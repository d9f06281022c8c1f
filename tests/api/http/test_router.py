import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.api.http.errors import MalformedRequestError, MethodNotAllowedError, UnknownPathError
from engram.api.http.router import Router, decode_percent, encode_header, split_target
from tests.api.wire import encode_segment


@pytest.fixture
def paths() -> Router[str]:
    paths: Router[str] = Router()
    paths.add("GET", "/sessions", "list")
    paths.add("POST", "/sessions", "create")
    paths.add("GET", "/sessions/{session_id}", "get")
    paths.add("POST", "/sessions/{session_id}/messages", "add")
    paths.add("GET", "/swagger-ui/", "page")
    paths.add("GET", "/swagger-ui/{asset}", "asset")
    paths.add("POST", "/files/search", "search")
    paths.add("GET", "/files/{name}", "read")
    paths.add("POST", "/files/{name}", "append")
    paths.add("DELETE", "/files/{name}", "delete")
    paths.add("PUT", "/files/search/settings", "configure")
    paths.add("GET", "/files/{name}/settings", "settings")
    return paths


MATCHING_PATHS = [
    ("GET", "/sessions", "list", []),
    ("HEAD", "/sessions", "list", []),
    ("GET", "/sessions/s1", "get", ["s1"]),
    ("GET", "/sessions/messages", "get", ["messages"]),
    ("GET", "/sessions/a%2Fb%3F%25", "get", ["a/b?%"]),
    ("GET", "/sessions/%252F", "get", ["%2F"]),
    ("GET", "/sessions/caf%C3%A9+", "get", ["café+"]),
    ("POST", "/sessions//messages", "add", [""]),
    ("GET", "/swagger-ui/", "page", []),
    ("GET", "/swagger-ui/x.js", "asset", ["x.js"]),
    ("POST", "/files/search", "search", []),
    ("GET", "/files/search", "read", ["search"]),
    ("HEAD", "/files/search", "read", ["search"]),
    ("DELETE", "/files/search", "delete", ["search"]),
    ("POST", "/files/%73earch", "append", ["search"]),
    ("GET", "/files/search/settings", "settings", ["search"]),
]


@pytest.mark.parametrize(("method", "path", "route", "segments"), MATCHING_PATHS)
def test_a_path_leads_to_its_route(paths: Router[str], method: str, path: str, route: str, segments: list[str]) -> None:
    branch, actual_segments = paths.resolve(method, path)

    assert (branch.route_for_method(method), actual_segments) == (route, segments)


@pytest.mark.parametrize("path", ["/", "", "/session", "/sessions/s1/", "/sessions/s1/messages/x", "/swagger-ui"])
def test_an_unknown_path_has_no_route(paths: Router[str], path: str) -> None:
    with pytest.raises(UnknownPathError):
        paths.resolve("GET", path)


@pytest.mark.parametrize("path", ["/%73essions", "/sessions/s1/%6Dessages", "/sessions%2Fs1"])
def test_only_ids_may_be_spelt_in_more_than_one_way(paths: Router[str], path: str) -> None:
    with pytest.raises(UnknownPathError):
        paths.resolve("POST", path)


@pytest.mark.parametrize(("path", "allowed"), [("/sessions", ["GET", "HEAD", "POST"]), ("/files/search", ["POST"])])
def test_a_wrong_method_gets_the_allowed_methods(paths: Router[str], path: str, allowed: list[str]) -> None:
    branch, _ = paths.resolve("PUT", path)

    with pytest.raises(MethodNotAllowedError) as caught:
        branch.route_for_method("PUT")

    assert (branch.template, list(caught.value.allowed)) == (path, allowed)


@pytest.mark.parametrize("text", ["%", "%4", "%zz", "a%f", "%ff", "%C3", "%ED%A0%80", "%-1"])
def test_wrong_percent_encoding_is_refused(text: str) -> None:
    with pytest.raises(MalformedRequestError) as caught:
        decode_percent("the path", text)

    assert caught.value.code == "invalid_encoding"


@given(st.text())
def test_a_segment_survives_encoding(text: str) -> None:
    encoded = encode_segment(text)

    assert decode_percent("the path", encoded) == text
    assert not set(encoded) & set("/?# ")


@given(st.text(st.characters(exclude_categories=["Cc", "Cs"])))
def test_an_id_survives_a_header(text: str) -> None:
    encoded = encode_header(text)

    assert decode_percent("the header", encoded) == text
    assert encoded.isascii()
    assert encoded == encoded.strip()


@pytest.mark.parametrize(
    ("target", "path", "query"),
    [
        ("/a?b=c?d", "/a", "b=c?d"),
        ("http://host:3000/a?b", "/a", "b"),
        ("HTTPS://host", "/", ""),
        ("*", "*", ""),
    ],
)
def test_a_target_is_split_at_its_first_question_mark(target: str, path: str, query: str) -> None:
    assert split_target(target) == (path, query)
