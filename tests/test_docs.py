"""The generated reference is up to date, and references to the manual resolve. `make docs` checks the links within it."""

import inspect
import re
from pathlib import Path

import pytest
from prometheus_client.metrics import MetricWrapperBase

from engram import errors
from engram.api import fair_queue
from engram.api.handler_services import REQUEST_WAIT_S
from engram.api.handlers.deletions import LARGE_ERASURE_WAIT_FACTOR
from engram.api.http.responses import PROBLEMS
from engram.api.memory.knowledge import STATEMENTS_MAX
from engram.file_formats.extractor import PARSER_LIMITS
from engram.files.passages import PASSAGE_BYTES
from engram.observability.metrics import Metrics
from engram.recall.context.packing.tool_calls import PICTURE_TOKENS
from engram.recall.prompt.look_ups import prompt_reader
from engram.recall.prompt.look_ups.definition import LOOK_UPS_MAX
from engram.recall.prompt.look_ups.reader import LIST_TOKENS, SEARCH_TOKENS
from engram.recall.prompt.look_ups.selection import COUNTED_MAX
from engram.recall.ranking.query_vectors import QUERY_CHARS_MAX
from engram.recall.text import instructions
from engram.settings.catalog import SETTINGS
from engram.workers.embedding import message_chunks, recall_vectors
from engram_client import Session
from tools.reference import cli_page, events_page, metrics_page, settings_page
from tools.reference.markup import BANNER
from tools.reference.pages import DOCS, render_all_pages

PROJECT = Path(__file__).parents[1]
FOLDERS = ("", "benchmarks", "client", "client-ts", "deploy/helm/engram", "tests", "tests/everyday")
PAGES_OUTSIDE_SITE = sorted(page for folder in FOLDERS for page in (PROJECT / folder).glob("*.md"))
PAGES = [*PAGES_OUTSIDE_SITE, *sorted(DOCS.glob("*.md"))]
WRITTEN_REFERENCE = [DOCS / f"{name}.md" for name in ("contexts", "rules", "rules-integrations", "rules-operations")]

REFERRING_FOLDERS = ("engram", "client", "deploy", "examples", "tests", "tools", "scripts", "benchmarks")
"""Folders whose files refer to pages of the manual, such as `docs/api.md`."""


def count_prose_words(text: str) -> int:
    return len(re.sub(r"(?ms)^```.*?^```$", "", text).split())


class TestGeneratedPages:
    @pytest.mark.slow
    def test_committed_pages_are_up_to_date(self) -> None:
        texts = {page.name: page.read_text(encoding="utf-8") for page in DOCS.glob("*.md")}
        committed = {name: text for name, text in texts.items() if text.startswith(f"{BANNER}\n")}

        generated = render_all_pages()

        stale = [name for name in sorted({*committed, *generated}) if committed.get(name) != generated.get(name)]
        assert stale == [], "run `make reference`"

    def test_printed_defaults_parse_to_the_real_defaults(self) -> None:
        with_default = [setting for setting in SETTINGS if setting.default not in (None, {}, frozenset())]

        parsed = {each.name: each.parse(settings_page.format_default(each).strip("`")) for each in with_default}

        assert parsed == {setting.name: setting.default for setting in with_default}

    def test_settings_show_their_range_and_whether_they_are_secret(self) -> None:
        page = settings_page.render_page()

        assert "### `ENGRAM_VERIFY_HOUR`\n\nDefault: `3`. Range: 0 to 23.\n" in page
        assert "### `NODE_ID`\n\nDefault: unset. Range: 1 or more.\n" in page
        assert "### `REDIS_URL`\n\nDefault: unset. *Secret.*\n" in page

    def test_metrics_page_lists_every_registered_metric_once(self) -> None:
        instruments = [each for each in vars(Metrics(version="0")).values() if isinstance(each, MetricWrapperBase)]
        families = [family for instrument in instruments for family in instrument.describe()]
        suffixes = {"counter": "_total", "info": "_info"}

        listed = re.findall(r"^\| `(engram_\w+)", metrics_page.render_page(), re.MULTILINE)

        assert sorted(listed) == sorted(family.name + suffixes.get(family.type, "") for family in families)

    @pytest.mark.parametrize(
        "usage",
        [
            "engram diff [--url URL | --data-dir FOLDER]\n    (--user ID | --session ID | --namespace LABELS) [--from INDEX|TIME]\n",
            "engram import FILE... [--url URL | --data-dir FOLDER] [--on-conflict stop|skip]\n",
            "engram cluster transfer [ID] [--url URL] [--key-file FILE]\n",
            "engram cluster recover [--data-dir FOLDER] [--others-are-lost]\n",
        ],
    )
    def test_usage_of_a_command_does_not_depend_on_the_terminal(
        self, usage: str, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setenv("COLUMNS", "30")

        assert usage in cli_page.render_page()

    @pytest.mark.slow
    def test_event_fields_have_their_type_and_docstring(self) -> None:
        page = events_page.render_page()

        assert "| `tokens` | integer | cl100k_base tokens of `text`. |" in page
        assert "| `limits` *optional* | [TenantLimits](#tenantlimits) | None: unchanged. |" in page


class TestWrittenReference:
    def test_the_rules_stay_short(self) -> None:
        assert sum(count_prose_words(page.read_text(encoding="utf-8")) for page in DOCS.glob("rules*.md")) <= 8_000

    @pytest.mark.parametrize(
        ("phrase", "limit"),
        [
            ("attached file counts as {} tokens", PICTURE_TOKENS),
            ("a query's first {} characters", QUERY_CHARS_MAX),
            ("in messages of up to {} characters", instructions.CHARACTERS_MAX),
            ("holds {} statements", STATEMENTS_MAX),
            ("forgetting a user takes over {} seconds", REQUEST_WAIT_S * LARGE_ERASURE_WAIT_FACTOR),
            ("A passage has up to {} bytes", PASSAGE_BYTES),
            ("A parser has {} seconds", PARSER_LIMITS.time_s),
            ("the first {} bytes of an assistant's message", message_chunks.ANSWER_BYTES_MAX),
            ("and {} characters of any other", recall_vectors.MESSAGE_CHARACTERS_MAX),
            ("handles {} requests at a time", fair_queue.ACTIVE_REQUESTS_MAX),
            ("after waiting {} seconds", fair_queue.QUEUE_TIMEOUT_S),
            ("if {} of its tenant's are ahead of it", fair_queue.QUEUED_PER_TENANT_MAX),
        ],
    )
    def test_its_limits_are_those_of_the_code(self, phrase: str, limit: float) -> None:
        text = " ".join(word for page in WRITTEN_REFERENCE for word in page.read_text(encoding="utf-8").split())
        number = f"{limit:,g}".replace(",", " ")

        assert phrase.format(number) in text


def test_the_guide_lists_every_option_of_prompt() -> None:
    section = (DOCS / "chat.md").read_text(encoding="utf-8").split("## All options of `prompt`")[1].split("\n## ")[0]

    listed = re.findall(r"^\| `(\w+)`", section, re.MULTILINE)

    assert sorted(listed) == sorted(inspect.signature(Session.prompt).parameters.keys() - {"self"})


def test_the_limits_of_look_ups_are_those_of_the_code() -> None:
    text = re.sub(r"(?<=\d) (?=\d)", "", (DOCS / "rules.md").read_text(encoding="utf-8"))
    phrases = [
        f"must be at least {prompt_reader.MAX_TOKENS_MIN}.",
        f"at most {prompt_reader.RESERVE_TOKENS_MAX} tokens",
        f"A search returns up to {SEARCH_TOKENS} tokens, and a list {LIST_TOKENS}.",
        f"After {LOOK_UPS_MAX} look-ups",
        f"up to {COUNTED_MAX}, and",
    ]

    assert [phrase for phrase in phrases if phrase not in text] == []


class TestErrors:
    def test_every_code_that_an_error_can_have_has_a_status(self) -> None:
        error_codes = (
            self.codes(errors.RequestError) | self.codes(errors.UnavailableError) | {errors.TimedOutError.code}
        )

        assert error_codes - {errors.RequestError.code} <= PROBLEMS.keys()

    def codes(self, base: type[errors.EngramError]) -> set[str]:
        """Return the codes of the subclasses of `base` in `engram.errors`, which holds the errors that cross packages."""
        kinds = [kind for kind in vars(errors).values() if isinstance(kind, type) and issubclass(kind, base)]
        return {kind.code for kind in kinds if kind is not base}


def anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub generates for the headings of `page`."""
    prose = re.sub(r"^```.*?^```$", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)
    headings = re.findall(r"^#+ (.+)$", prose, re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def link_resolves(target: Path, anchor: str) -> bool:
    """Return whether `target` exists and, if `anchor` is given, has that heading."""
    return target.exists() and (not anchor or anchor in anchors(target))


class TestPages:
    def test_the_manual_stays_short(self) -> None:
        texts = [page.read_text(encoding="utf-8") for page in DOCS.glob("*.md")]
        written = [text for text in texts if not text.startswith(BANNER)]

        assert len(written) <= 32
        assert sum(map(count_prose_words, written)) <= 27_000

    @pytest.mark.parametrize("page", PAGES_OUTSIDE_SITE, ids=lambda page: page.relative_to(PROJECT).as_posix())
    def test_links_outside_the_site_resolve(self, page: Path) -> None:
        links = re.findall(r"\]\((?!https?://)([^)#\s]*)#?([^)\s]*)\)", page.read_text())

        assert [link for link in links if not link_resolves(page.parent / link[0] if link[0] else page, link[1])] == []

    @pytest.mark.slow
    def test_pages_referenced_by_other_files_exist(self) -> None:
        files = [path for folder in REFERRING_FOLDERS for path in (PROJECT / folder).rglob("*") if path.suffix != ".js"]
        files = [path for path in files if path.is_file() and {"golden", "node_modules"}.isdisjoint(path.parts)]
        files += [PROJECT / ".env.example", PROJECT / "Makefile", PROJECT / "CHANGELOG.md", *PROJECT.glob("*.yml")]
        named = {
            link
            for path in files
            for link in re.findall(rb"\bdocs/([a-z-]+\.md)(?:#([a-z0-9_-]+))?", path.read_bytes())
        }

        assert len(named) > 10
        assert [(page, at) for page, at in named if not link_resolves(DOCS / page.decode(), at.decode())] == []

    @pytest.mark.parametrize("page", PAGES, ids=lambda page: page.relative_to(PROJECT).as_posix())
    def test_every_make_target_that_is_named_exists(self, page: Path) -> None:
        targets = set(re.findall(r"^([a-z0-9-]+):", (PROJECT / "Makefile").read_text(), re.MULTILINE))

        assert set(re.findall(r"`make ([a-z0-9-]+)", page.read_text())) <= targets
