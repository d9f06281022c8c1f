"""A page gives the text that a browser shows."""

import pytest

from engram.errors import UnreadableFileError
from engram.file_formats.extractor import TextExtractor


async def read(data: bytes) -> str:
    return (await TextExtractor().extract("page.html", data)).text


async def test_scripts_styles_the_head_and_the_targets_of_links_are_left_out() -> None:
    page = (
        '<?xml version="1.0"?><html><head><title>Title</title><noscript>Head</noscript><style>p {}</style>'
        '<body><!-- Comment --><script>run()</script><![if x]><p>Ask <a href="/x">pet_desk</a> for con&shy;sent.'
        '<img src="data:image/png;base64,AAAA"><![endif]>'
    )

    assert await read(page.encode()) == "Ask pet_desk for consent."


async def test_a_head_that_is_left_open_does_not_hide_the_page() -> None:
    assert await read(b"<head><title>Title</title><p>Cats") == "Cats"


async def test_end_tags_may_be_left_out() -> None:
    page = b"<ul><li>Cats<li>Dogs</li><li>Fish</ul><table><tr><th>Pet<th>Fee<tr><td>Cat<td>20</table><p>One<p>Two"

    assert await read(page) == "* Cats\n* Dogs\n* Fish\n\n| Pet | Fee |\n| --- | --- |\n| Cat | 20 |\n\nOne\n\nTwo"


async def test_words_of_neighbouring_blocks_stay_apart() -> None:
    assert await read(b"<header>Pets</header><main>Cats</main>") == "Pets\n\nCats"


@pytest.mark.parametrize(
    ("declared", "actual", "text"),
    [
        ("windows-1251", "cp1251", "я"),
        ("iso-8859-1", "cp1252", "5 €"),
        ("iso-8859-1", "utf-8", "café"),
        ("utf-8", "cp1252", "café"),
        ("unheard-of", "cp1252", "café"),
    ],
)
async def test_the_declared_encoding_is_used_unless_it_is_plainly_wrong(declared: str, actual: str, text: str) -> None:
    assert await read(f'<meta charset="{declared}"><p>{text}</p>'.encode(actual)) == text


@pytest.mark.slow
async def test_endless_nesting_is_refused() -> None:
    with pytest.raises(UnreadableFileError, match="nested too deeply"):
        await read(b"<div>" * 10_000 + b"Cats")
