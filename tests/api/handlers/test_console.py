"""The console's static files as the node serves them. Their behaviour is tested in a browser (tests/console)."""

import re

import aiohttp
import pytest

from engram.api.handlers.console import ASSETS
from tools.console_types import PATH, render_declarations

SIZE_MAX = 366_500
"""The total size of all files. The first page load needs less than two thirds of it."""


async def test_each_file_is_served_with_a_strict_content_security_policy(http: aiohttp.ClientSession) -> None:
    for path in ("/", *(f"/console/{name}" for name in ASSETS)):
        async with http.get(path, headers={"Accept": "text/html"}) as response:
            assert response.status == 200
            policy = response.headers["Content-Security-Policy"]
            assert policy.startswith("default-src 'none'; script-src 'self';")
            assert "trusted-types 'none'" in policy
            assert response.headers["X-Content-Type-Options"] == "nosniff"


async def test_other_files_of_the_folder_are_not_served(http: aiohttp.ClientSession) -> None:
    for name in ("deno.json", "answers.d.ts", "index.html", "..%2Findex.html"):
        async with http.get(f"/console/{name}") as response:
            assert response.status == 404, name


def test_the_page_is_small_and_names_no_other_host() -> None:
    texts = {name: (asset.body or b"").decode() for name, asset in ASSETS.items()}

    assert sum(map(len, texts.values())) < SIZE_MAX
    for name, text in texts.items():
        links = re.findall(r"https?://(?!www\.w3\.org/2000/svg|\$\{(leader|member)\.http_addr\})\S+", text)
        assert links == [], name
        assert "innerHTML" not in text, name


@pytest.mark.slow
def test_the_generated_response_types_are_up_to_date() -> None:
    assert PATH.read_text() == render_declarations(), "run: python -m tools.console_types"
