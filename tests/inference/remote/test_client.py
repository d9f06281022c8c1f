"""Where requests go, and how long to wait after a refusal."""

import pytest

from engram.inference.remote.base_url import add_api_version
from engram.inference.remote.client import parse_retry_after_s


@pytest.mark.parametrize(
    ("headers", "expected"),
    [
        ({"retry-after-ms": "20000"}, 20.0),
        ({"retry-after-ms": "1500", "retry-after": "2"}, 1.5),
        ({"retry-after-ms": "soon", "retry-after": "2"}, 2.0),
        ({"retry-after-ms": "nan"}, None),
        ({"retry-after-ms": "86400000"}, None),
    ],
)
def test_retry_after_ms_takes_precedence(headers: dict[str, str], expected: float | None) -> None:
    assert parse_retry_after_s(headers, 0) == expected


@pytest.mark.parametrize(
    ("base_url", "expected"),
    [
        ("https://mine.openai.azure.com/", "https://mine.openai.azure.com/openai/v1"),
        ("https://mine.openai.azure.com/openai/v1/", "https://mine.openai.azure.com/openai/v1/"),
        ("http://localhost:11434", "http://localhost:11434/v1"),
    ],
)
def test_bare_host_gets_the_v1_path(base_url: str, expected: str) -> None:
    assert add_api_version(base_url) == expected
