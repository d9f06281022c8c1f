"""The console and a session of 100 000 messages: how much it asks for, and how much stands in the page.

Prints how long a person waits, which is told and not asserted: the machine may have other work.

    make console ARGS='tests/console/test_long_session.py -s'
"""

import json
import re
import statistics
import sys
import urllib.request
from collections.abc import Iterator

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Browser, Error, Page, expect

from benchmarks.measurement.cpu_time import wait_idle
from engram.events import MessageAppended, Role
from engram.import_export.export_format import ExportHeader, ExportWriter
from tests.console.looking import open_screen
from tests.server_process import ServerProcess, find_free_port

MESSAGES = 100_000
IN_ENTRY = 4
ROWS_MAX = 300
REQUESTS_MAX = 6
"""A browser has six connections to a node: what a moment needs goes out at once."""
LATER = re.compile("/context|limit=50")
"""What is asked for once the messages are seen: the context, and messages beyond the screen."""
TIMES = 6
START_MS = 1_700_000_000_000

SEEN = """async (id) => {
  const begun = performance.now();
  location.hash = `#/sessions/long?m=${id}`;
  const frame = () => new Promise(requestAnimationFrame);
  do await frame();
  while (document.querySelector("main[aria-busy]") || !document.querySelector(`main .here[id="m-${id}"]`));
  return performance.now() - begun;
}"""
"""Go to the moment after a message, and return the milliseconds until it is drawn."""


NOUNS = ("train", "hotel", "ticket", "garden", "engine", "recipe", "letter", "bicycle", "ladder", "violin", "window")
LOCATIONS = (
    "Porto",
    "Leeds",
    "Oslo",
    "Graz",
    "Lyon",
    "Bergen",
    "Turin",
    "Ghent",
    "Cork",
    "Basel",
    "Riga",
    "Vilnius",
    "Sofia",
)
DOINGS = ("lost", "painted", "repaired", "sold", "found", "measured", "forgotten")


def _message(number: int) -> MessageAppended:
    noun, location, doing = NOUNS[number % 11], LOCATIONS[number // 11 % 13], DOINGS[number // 143 % 7]
    text = f"{('Where is', 'Here is', 'By noon we saw')[number % 3]} the {noun} that was {doing} in {location}."
    role: Role = "assistant" if number % 2 else "user"
    at_ms = START_MS + 60_000 * (number // IN_ENTRY)  # all events of an entry have one time
    return MessageAppended(session_id="long", at_ms=at_ms, message_id=f"m{number}", role=role, text=text, tokens=9)


def _export() -> Iterator[bytes]:
    writer = ExportWriter()
    yield writer.encode_header(
        ExportHeader(engram="0", created_at_ms=START_MS, store_id="s", cluster_id="c", after=0, session_id=None)
    )
    for first in range(0, MESSAGES, IN_ENTRY):
        yield writer.encode_entry(first + 1, [_message(number) for number in range(first, first + IN_ENTRY)])
    yield writer.encode_trailer(MESSAGES)


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A node that knows one long session."""
    settings = {"ENGRAM_FRONTS": "0", "SUMMARIZER": "off"}
    with ServerProcess(tmp_path_factory.mktemp("long"), find_free_port(), settings) as server:
        headers = {"Content-Type": "application/x-ndjson"}
        request = urllib.request.Request(
            f"{server.url}/import", method="POST", data=b"".join(_export()), headers=headers
        )
        urllib.request.urlopen(request, timeout=900).close()
        urllib.request.urlopen(f"{server.url}/sessions/long/context", timeout=900).close()  # once its index is there
        wait_idle(server)
        yield server


@pytest.fixture
def page(browser: Browser, node: ServerProcess) -> Iterator[Page]:
    """A page of a browser that knows nothing yet."""
    with browser.new_context(viewport={"width": 1280, "height": 900}, base_url=node.url) as context:
        yield context.new_page()


def _report_times(what: str, times_ms: list[float]) -> None:
    lower = statistics.quantiles(times_ms, n=4)[0]
    sys.stdout.write(
        f"\n{what}: {lower:.0f} ms, the lower quartile of {len(times_ms)}; the longest {max(times_ms):.0f} ms\n"
    )


@pytest.mark.node
@pytest.mark.timeout(1200)
@pytest.mark.long
def test_any_moment_of_a_long_session_takes_one_round_of_requests(
    browser: Browser, node: ServerProcess, page: Page
) -> None:
    first = [_first_look(browser, node) for _ in range(TIMES)]
    open_screen(page, "#/sessions/long")
    requested_urls: list[str] = []
    page.on("request", lambda request: requested_urls.append(request.url))
    moments = []
    with urllib.request.urlopen(f"{node.url}/sessions/long/outline?parts={TIMES + 2}") as response:
        points = json.load(response)["points"]
    for point in points[1:-1]:
        requested_urls.clear()
        moments.append(page.evaluate(SEEN, point["id"]))
        expect(page.locator("aside:not([aria-busy])")).to_contain_text("Known on")

        assert len([url for url in requested_urls if "/sessions/long" in url and not LATER.search(url)]) <= REQUESTS_MAX

    frames = page.evaluate(SCROLL)

    _report_times("the page is seen after", first)
    _report_times("another moment is seen after", moments)
    sys.stdout.write(f"scrolling draws {frames:.0f} frames a second\n")


SCROLL = """() => new Promise((resolve) => {
  const times = [];
  const step = (now) => {
    times.push(now);
    scrollBy(0, 30);
    now - times[0] < 5000 ? requestAnimationFrame(step) : resolve(1000 * (times.length - 1) / (now - times[0]));
  };
  requestAnimationFrame(step);
})"""
"""Scroll by two screens a second, and return how many frames a second that took."""

FIRST = """() => new Promise((resolve) => {
  const look = () => requestAnimationFrame(document.querySelector("main .message") ? seen : look);
  const seen = () => resolve(performance.now());
  look();
})"""
"""Return when the first row is drawn, as the page itself sees it: to look from outside takes long."""


def _first_look(browser: Browser, node: ServerProcess) -> float:
    """Return the milliseconds until a person who never was here sees the latest messages."""
    with browser.new_context(base_url=node.url) as context:
        page = context.new_page()
        page.goto("/#/sessions/long", wait_until="commit")
        return float(page.evaluate(FIRST))


@pytest.mark.node
@pytest.mark.timeout(1200)
def test_a_long_way_through_a_session_and_back_leaves_few_rows_and_misses_none(page: Page) -> None:
    open_screen(page, "#/sessions/long")
    while (loaded := _numbers(page))[0] > MESSAGES - WAY:
        _press(page, "Home", loaded[0] - 1)
    while (loaded := _numbers(page))[-1] < MESSAGES - 1:
        _press(page, "End", loaded[-1] + 1)

    assert page.evaluate("document.querySelectorAll('*').length") < ELEMENTS_MAX


WAY = 1_000
ELEMENTS_MAX = 5_000


def _press(page: Page, key: str, number: int) -> None:
    """Press a key, and wait until a message stands in the page."""
    page.keyboard.press(key)
    try:
        page.locator(f"#m-m{number}").wait_for(state="attached")
    except Error as error:
        ends = page.locator("main .end").all_inner_texts()
        raise AssertionError(
            f"no message {number} after {key}, but {_numbers(page)[::299]}; the ends say {ends}"
        ) from error


def _numbers(page: Page) -> list[int]:
    """Return which messages stand in the page; they are few, and none between them is missing."""
    row_ids = page.locator("main .message").evaluate_all("rows => rows.map((row) => row.id)")
    numbers = [int(name.removeprefix("m-m")) for name in row_ids]

    assert 0 < len(numbers) <= ROWS_MAX, page.inner_text("main")[:500]
    assert numbers == list(range(numbers[0], numbers[0] + len(numbers)))
    return numbers
