"""Reads situation files; README.md beside this module describes the notation."""

import itertools
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from textwrap import dedent
from typing import Final, NamedTuple

from tests.everyday.situation import Entry, Expectation, Session, Situation

FOLDER: Final = Path(__file__).parent / "situations"
TALK: Final = Path(__file__).parent / "talk"

ROLES: Final = frozenset({"user", "assistant", "system", "tool", "pinned", "calls"})
SECTION_PATTERN: Final = "facts|summary|memories|conversation"
NOWHERE: Final = Session("", "")
LONG_AGO: Final = datetime(1, 1, 1, tzinfo=UTC)
MINUTE: Final = timedelta(minutes=1)
GAPS: Final = {
    "minute": MINUTE,
    "hour": timedelta(hours=1),
    "day": timedelta(days=1),
    "week": timedelta(weeks=1),
    "month": timedelta(days=30),
}

_DAY = re.compile(r"(?P<day>\d{4}-\d\d-\d\d)(?: (?P<time>\d\d:\d\d))?(?P<rest>(?:, (?:session|user|agent) [^,]+)*)")
_TIMES = re.compile(
    r"(?P<count>\d+) times(?:, an? (?P<gap>minute|hour|day|week|month) apart)?(?P<apart>, each in a session of its own)?:"
)
_TALK = re.compile(r"(?P<count>\d+) messages of (?P<name>\w+)(?:, (?P<a_day>\d+) a day)?")
_SUMMARIZED: Final = "the conversation is summarized"
_SETTING = re.compile(r"(?P<name>query|scope|budget): (?P<value>.+)")
_EXPECTATION = re.compile(
    r"(?P<kind>shows|at most|not|line|quoted|outdated|said by [^:]+?|memories|small talk)(?: (?P<number>\d+) of)?"
    rf"(?: in (?P<place>{SECTION_PATTERN}))?(?: at (?P<budget>\d+))?: (?P<words>.+)"
)
_SPOKEN = re.compile(r"(?P<speaker>[^\s:{][^:{]{0,30}):(?: (?P<text>.*))?")
_CHANGING = re.compile(r"\{(?:(?P<first>\d+)\+|(?P<choices>[^{}\"]*\|[^{}\"]*))\}")
_REPEATED_LINE = re.compile(r"\((?P<count>\d+) times\) (?P<text>.+)")


class NotationError(Exception):
    """A line of a situation file cannot be parsed. The message names the file and the line."""


class Block(NamedTuple):
    """A line, and the indented ones below it without their indentation."""

    line: int
    head: str
    below: Sequence[tuple[int, str]]

    @property
    def folded(self) -> str:
        """The whole block joined into one line."""
        return " ".join(" ".join([self.head, *(text for _, text in self.below)]).split())


def split_blocks(lines: Sequence[tuple[int, str]]) -> Iterator[Block]:
    """Yield the blocks of numbered lines that are not indented, or all indented alike."""
    for number, (line, text) in enumerate(lines):
        if not text or text[0] == " ":
            continue
        end = number + 1
        while end < len(lines) and (not lines[end][1] or lines[end][1][0] == " "):
            end += 1
        below = lines[number + 1 : end]
        while below and not below[-1][1]:
            below = below[:-1]
        plain = dedent("\n".join(text for _, text in below)).split("\n")
        yield Block(line, text, [(line, text) for (line, _), text in zip(below, plain, strict=bool(below))])


def expand_placeholders(text: str, turn: int) -> str:
    """Expand the placeholders for repetition `turn`, counted from 0: `{7+}` counts up from 7, and `{a|b}` cycles."""

    def value(match: re.Match[str]) -> str:
        if match["first"]:
            return str(int(match["first"]) + turn)
        choices = match["choices"].split("|")
        return choices[turn % len(choices)]

    return _CHANGING.sub(value, text)


def parse_message_text(first: str, below: Sequence[str], turn: int) -> str:
    """Return a message's text: joined into one line if it begins on the speaker's line, else with its line breaks kept."""
    lines = []
    for line in filter(None, [first, *below]) if first else below:
        repeated = _REPEATED_LINE.fullmatch(line)
        if repeated:
            lines += [expand_placeholders(repeated["text"], number) for number in range(int(repeated["count"]))]
        else:
            lines.append(expand_placeholders(line, turn))
    return " ".join(" ".join(lines).split()) if first else "\n".join(lines)


@dataclass(slots=True)
class SituationParser:
    """Builds a situation from the lines below its title."""

    path: Path
    session: Session = NOWHERE
    at: datetime = LONG_AGO
    entries: list[Entry] = field(default_factory=list)
    expectations: list[Expectation] = field(default_factory=list)
    settings: dict[str, str] = field(default_factory=dict)
    sessions: int = 0
    summarized: int | None = None
    """How many entries there were when the conversation was summarized."""

    def parse_lines(self, lines: Sequence[tuple[int, str]], turn: int = 0) -> None:
        """Parse `lines`. `turn` is the number of times they have been repeated before."""
        for block in split_blocks(lines):
            if block.head == _SUMMARIZED:
                self.summarized = len(self.entries)
            elif not any(reads(block, turn) for reads in self._block_parsers()):
                raise self.error(block.line, f"cannot read {block.head!r}")

    def _block_parsers(self) -> Sequence[Callable[[Block, int], bool]]:
        return (
            self._parse_day,
            self._parse_repetition,
            self._parse_filler_talk,
            self._parse_setting,
            self._parse_expectation,
            self._parse_message,
        )

    def error(self, line: int, what: str) -> NotationError:
        """Return a NotationError for `line`."""
        return NotationError(f"{self.path}:{line}: {what}")

    def _parse_day(self, block: Block, turn: int) -> bool:
        match = _DAY.fullmatch(block.head)
        if match is None:
            return False
        at = datetime.fromisoformat(f"{match['day']}T{match['time'] or '09:00'}:00+00:00")
        if at < self.at:
            raise self.error(block.line, f"{block.head} is before {self.at}, which stands above it")
        self.at = at
        named = dict(part.split(" ", 1) for part in match["rest"].split(", ")[1:])
        self._open_session(named.get("session"), named.get("user", "the user"), named.get("agent"))
        return True

    def _open_session(self, name: str | None, user: str, agent: str | None) -> None:
        self.sessions += 1
        self.session = Session(name or f"session {self.sessions}", user, agent)

    def _parse_repetition(self, block: Block, turn: int) -> bool:
        match = _TIMES.fullmatch(block.head)
        if match is None:
            return False
        for number in range(int(match["count"])):
            begun = self.at
            if match["apart"]:
                self._open_session(None, self.session.user, self.session.agent)
            self.parse_lines(block.below, number)
            self.at = max(self.at, begun + GAPS[match["gap"]]) if match["gap"] else self.at
        return True

    def _parse_filler_talk(self, block: Block, turn: int) -> bool:
        match = _TALK.fullmatch(block.head)
        if match is None:
            return False
        path = TALK / f"{match['name']}.txt"
        if not path.exists():
            raise self.error(block.line, f"there is no {path}")
        lines = list(enumerate(path.read_text().splitlines(), 1))
        talk = SituationParser(path, self.session, self.at)
        for number in itertools.count():
            if len(talk.entries) >= int(match["count"]):
                break
            talk.parse_lines(lines, number)
        a_day = int(match["a_day"] or match["count"])
        for first in range(0, int(match["count"]), a_day):
            if match["a_day"]:
                self._open_session(None, self.session.user, self.session.agent)
            self._copy_entries(talk.entries[first : min(first + a_day, int(match["count"]))])
            self.at += GAPS["day"] if match["a_day"] else MINUTE
        return True

    def _copy_entries(self, entries: Sequence[Entry]) -> None:
        """Copy `entries` into the current session as filler, starting at the current time."""
        begun = self.at
        for number, entry in enumerate(entries):
            self.entries.append(replace(entry, session=self.session, at=begun + number * MINUTE, is_filler=True))

    def _parse_setting(self, block: Block, turn: int) -> bool:
        match = _SETTING.fullmatch(block.folded)
        if match is None:
            return False
        self.settings[match["name"]] = match["value"]
        return True

    def _parse_expectation(self, block: Block, turn: int) -> bool:
        match = _EXPECTATION.fullmatch(block.folded)
        if match is None:
            return False
        self.expectations.append(
            Expectation(
                kind=match["kind"],
                words=[words.strip() for words in match["words"].split(" | ")],
                number=int(match["number"] or 1),
                section=match["place"],
                budget=int(match["budget"]) if match["budget"] else None,
            )
        )
        return True

    def _parse_message(self, block: Block, turn: int) -> bool:
        match = _SPOKEN.fullmatch(block.head)
        if match is None or not self.session.name:
            return False
        speaker = match["speaker"]
        if speaker not in ROLES and speaker[0].islower():
            return False
        text = parse_message_text(match["text"] or "", [text for _, text in block.below], turn)
        role, name = (speaker, None) if speaker in ROLES else ("user", speaker)
        self.entries.append(Entry(self.session, self.at, role, text, name))
        self.at += MINUTE
        return True


def parse_situation(path: Path, lines: Sequence[tuple[int, str]]) -> Situation:
    """Parse one situation. `lines` runs from its title up to the next title."""
    (line, title), rest = lines[0], lines[1:]
    body = next((number for number, (_, text) in enumerate(rest) if _DAY.fullmatch(text)), len(rest))
    parser = SituationParser(path)
    parser.parse_lines(rest[body:])
    why = " ".join(text for _, text in rest[:body] if text)
    if not (why and parser.sessions and parser.expectations):
        raise parser.error(line, "a situation says why it matters, what was said on a day, and what is expected")
    parsed = Situation(
        title=title.removeprefix("# "),
        why=why,
        path=path,
        line=line,
        entries=parser.entries,
        query_session=parser.session,
        query_time=parser.at,
        expectations=parser.expectations,
        query=parser.settings.get("query"),
        scope=parser.settings.get("scope", "user"),
        summarized=parser.summarized,
    )
    if "budget" in parser.settings:
        parsed = replace(parsed, budgets=[int(budget) for budget in parser.settings["budget"].split(",")])
    return parsed


def load_situations(folder: Path = FOLDER) -> list[Situation]:
    """Return the situations of all files in `folder`.

    Raises:
        NotationError: A line cannot be parsed, or two situations have the same title.
    """
    loaded: list[Situation] = []
    for path in sorted(folder.glob("*.txt")):
        lines = [(line, text.rstrip()) for line, text in enumerate(path.read_text().splitlines(), 1)]
        titles = [number for number, (_, text) in enumerate(lines) if text.startswith("# ")]
        loaded += [
            parse_situation(path, lines[begin:end])
            for begin, end in zip(titles, [*titles[1:], len(lines)], strict=True)
        ]
    seen: dict[str, Situation] = {}
    for one in loaded:
        if seen.setdefault(one.title, one) is not one:
            raise NotationError(
                f"{one.path}:{one.line}: {seen[one.title].path}:{seen[one.title].line} has this title, too"
            )
    return loaded
