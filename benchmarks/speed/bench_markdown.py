"""Does the console render Markdown in linear time?

    make .venv/browser.stamp
    .venv/browser/bin/python -m benchmarks.speed.bench_markdown    needs Chromium; writes nothing

Each unit is repeated to 32 short texts, and to one that is as long as all of them. Measured is the processor time of
the page's thread, without layout. The ratio is about 1 for linear time, and up to 32 for quadratic time.
"""

import shutil
import tempfile
from pathlib import Path

from playwright.sync_api import Page, sync_playwright
from rich.console import Console
from rich.table import Table

from tests.server_process import ServerProcess, find_free_port

CHARACTERS = 48_000
SHORT_TEXTS = 32
ROUNDS = 3

SPAN_UNITS = ("*", " *a", "**a ", "**a *", " _a", "`", "`a` ", "`1` ", "~", "~~a ")
LINK_UNITS = ("[", "[a](", "[a](b(c)", "http://(", "http://.")
BLOCK_UNITS = (" ", "> ", "- ", "- a\n  ", "|", "|-\n", "\n")

RENDER = """async ([text, count]) => {
  const { renderMarkdown } = await import("./console/markdown.js");
  for (let number = 0; number < count; number++) document.body.appendChild(renderMarkdown(text)).remove();
}"""


def measure_ms(page: Page, unit: str, text_count: int) -> float:
    """Return the least time for rendering `CHARACTERS` characters in so many texts."""
    text = unit * (CHARACTERS // text_count // len(unit)) + "\0"
    devtools = page.context.new_cdp_session(page)
    devtools.send("Performance.enable")

    def read_thread_time_s() -> float:
        metrics = devtools.send("Performance.getMetrics")["metrics"]
        return next(float(each["value"]) for each in metrics if each["name"] == "ThreadTime")

    times_s = []
    for _ in range(ROUNDS):
        start_s = read_thread_time_s()
        page.evaluate(RENDER, [text, text_count])
        times_s.append(read_thread_time_s() - start_s)
    devtools.detach()
    return 1000 * min(times_s)


def main() -> None:
    """Print a row for each unit."""
    table = Table("unit", f"{SHORT_TEXTS} short texts, ms", "one long text, ms", "ratio")
    with (
        tempfile.TemporaryDirectory() as folder,
        ServerProcess(Path(folder), find_free_port()) as node,
        sync_playwright() as playwright,
    ):
        path = shutil.which("chromium") or shutil.which("google-chrome")
        page = playwright.chromium.launch(executable_path=path).new_page()
        page.goto(node.url)
        for unit in (*SPAN_UNITS, *LINK_UNITS, *BLOCK_UNITS):
            short_ms = measure_ms(page, unit, SHORT_TEXTS)
            long_ms = measure_ms(page, unit, 1)
            table.add_row(repr(unit), f"{short_ms:.1f}", f"{long_ms:.1f}", f"{long_ms / short_ms:.1f}")
    Console(markup=False).print(table)


if __name__ == "__main__":
    main()
