"""Markdown in messages is rendered, and can neither run, load nor stall anything: `make console`."""

from collections.abc import Iterator

import pytest

pytest.importorskip("playwright", reason="NOT CHECKED: the console in a browser; `make console` does, as CI does")

from playwright.sync_api import Page, expect

from tests.console.looking import HOSTILE, call_api, check_looks, open_screen
from tests.server_process import ServerProcess, find_free_port

ANSWER = f"""## Your trip

Take the **early train**, *not* the bus. See [the timetable](https://example.com/trains).

1. Pack
   - tickets
   - a `charger`
2. Leave

| day | from | to | platform | arrival | price | operator |
|---|---|---|---|---|---|---|
| Friday | Lisbon | Évora | 4 | 18:35 | 12 € | {"Comboios" * 4} |

> Be there early.

```python
print("**{"x" * 120}**")
```

![map](https://example.com/map.png) [click](javascript:alert(1)) {HOSTILE}"""

RENDER = """async (text) => {
  const { renderMarkdown } = await import("./console/markdown.js");
  const element = renderMarkdown(text);
  for (const child of element.querySelectorAll("*")) {
    for (const name of ["dir", "title", "target", "rel", "tabindex", "class"]) child.removeAttribute(name);
  }
  return element.innerHTML;
}"""

COUNT_INSERTIONS = """async (text) => {
  const { renderMarkdown } = await import("./console/markdown.js");
  const observer = new MutationObserver(() => {});
  const createElement = document.createElement.bind(document);
  document.createElement = (tag) => {
    const element = createElement(tag);
    observer.observe(element, { childList: true, attributeFilter: ["dir"] });
    return element;
  };
  renderMarkdown(text);
  delete document.createElement;
  const directed = new Set();
  const counts = { before: 0, after: 0 };
  for (const { type, target, addedNodes } of observer.takeRecords()) {
    if (type === "attributes") directed.add(target);
    else if (target.dir === "auto") counts[directed.has(target) ? "after" : "before"] += addedNodes.length;
  }
  return counts;
}"""
"""Return how many children were inserted into elements before and after these got dir="auto"."""


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerProcess]:
    """A node with an answer in Markdown."""
    with ServerProcess(tmp_path_factory.mktemp("node"), find_free_port(), {"ENGRAM_FRONTS": "0"}) as server:
        messages = [{"role": "user", "content": "Plan **my** trip."}, {"role": "assistant", "content": ANSWER}]
        call_api(server, "POST", "/sessions/trip/messages", {"messages": messages, "session": {"user_id": "ann"}})
        yield server


def test_a_message_is_rendered_without_images_or_scripts(page: Page) -> None:
    message = open_screen(page, "#/sessions/trip").locator(".message.assistant .markdown")

    expect(message.locator("strong")).to_have_text(["Your trip", "early train"])
    expect(message.locator("a")).to_have_text(["the timetable", "map"])
    expect(message.locator("a").first).to_have_attribute("rel", "noopener noreferrer")
    expect(message.locator("img, script")).to_have_count(0)
    check_looks(page, "markdown")


def test_a_context_and_the_details_of_a_message_show_the_plain_text(page: Page) -> None:
    expect(open_screen(page, "#/sessions/trip/context").locator(".sheet")).to_contain_text("Take the **early train**")

    message = open_screen(page, "#/sessions/trip").locator(".message.assistant")
    message.get_by_label("Details of this message").click()
    message.get_by_text("Plain text").click()

    assert message.locator(".box pre").inner_text() == ANSWER
    check_looks(page, "message-menu")


RENDERED = {
    "**a *b* c** ~~d~~ _e_ `*f*`": "<p><strong>a <em>b</em> c</strong> <del>d</del> <em>e</em> <code>*f*</code></p>",
    "***a***": "<p><strong><em>a</em></strong></p>",
    "a\nb\n\nc": "<p>a\nb</p><p>c</p>",
    r"\*a\*": "<p>*a*</p>",
    "3. a\n   - b\n7. c": '<ol><li value="3"><p>a</p><ul><li><p>b</p></li></ul></li><li value="7"><p>c</p></li></ol>',
    "> a\n---": "<blockquote><p>a</p></blockquote><hr>",
    "```js\n<b>\n\n# a": "<pre>&lt;b&gt;\n\n# a</pre>",
    "a | b\n-|-\n1 | 2": "<div><table><tr><th>a</th><th>b</th></tr><tr><td>1</td><td>2</td></tr></table></div>",
    "(see https://a.example/b).": '<p>(see <a href="https://a.example/b">https://a.example/b</a>).</p>',
    "[a](https://a.example/b_(c))": '<p><a href="https://a.example/b_(c)">a</a></p>',
    "[a](mailto:a@a.example)": '<p><a href="mailto:a@a.example">a</a></p>',
}

UNCHANGED = [
    "snake_case_name, __init__, 2*3*4, 2 * 3 * 4, #1, C:\\temp",
    "[a](javascript:alert(1)) [a](JaVaScRiPt:alert(1)) [a](\x01javascript:alert(1)) [a](data:text/html,x)",
    "[a](//a.example) [a](#/users) [a](/export) ![a](file:///a.png)",
    "**a** " * 9000,
]


def test_markdown_becomes_these_elements_and_other_text_stays(page: Page) -> None:
    open_screen(page, "")

    assert {text: page.evaluate(RENDER, text) for text in RENDERED} == RENDERED
    assert [page.evaluate(RENDER, text) for text in UNCHANGED] == [f"<p>{text}</p>" for text in UNCHANGED]


def test_an_element_gets_its_children_before_its_direction(page: Page) -> None:
    """The other order takes quadratic time in Chromium. `benchmarks.speed.bench_markdown` measures the time."""
    open_screen(page, "")

    counts = page.evaluate(COUNT_INSERTIONS, f"{ANSWER}\n\n{'~~a ' * 100}")

    assert counts["before"] > 100
    assert counts["after"] == 0
