"""Passages of files in a context."""

from collections.abc import Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from engram.projections.primary.rows import MessageRow
from engram.recall.context.inputs import ContextInputs
from engram.recall.context.layout.render import (
    FILES_HEADING,
    GUESSES_NOTICE,
    LINE_JOINER,
    TextSection,
    format_timestamp,
)
from engram.recall.context.layout.response_items import Item
from engram.recall.context.layout.sections import ListSection
from engram.recall.context.message_recall import MessageSearcher
from engram.recall.context.packing.budget_fill import LINE_OVERHEAD_TOKENS
from engram.recall.files.selection import ChosenPassage, PassageQuery

FILES_TOKENS_MAX: Final = 2_000
"""What files get in all, unless the question names one."""

FILES_SHARE: Final = 1 / 2
"""Their share of the budget before messages get theirs."""

GUESSES_TOKENS_MAX: Final = 500
"""What files get of the unused budget if no passage fits the question."""

GUESSES_SHARE: Final = 1 / 3
"""Of what the conversation and the fitting passages leave: the share of guessed messages if a passage fits, else of guessed passages."""

TOPIC_MESSAGES: Final = 3
PASTED_TOKENS_MIN: Final = 200
"""A file is "this" in so many of the user's messages after its upload, unless one of them is a long text itself."""


class FilesSection(NamedTuple):
    """The section, if there are passages."""

    sections: tuple[ListSection, ...] = ()
    degraded: bool = False
    models: Sequence[str] = ()


class _PassagePiece(NamedTuple):
    text: str
    tokens: int
    log_index: int
    chosen: ChosenPassage


class _PassageSection(ListSection, frozen=True, kw_only=True):
    """Its `heading`, for which tokens are set aside, may have the notice of guesses. That is shown only together with one."""

    rows: Sequence[_PassagePiece]

    @property
    def text_section(self) -> TextSection:
        return super().text_section._replace(heading=_choose_heading(self.rows))


async def read_files_section(searcher: MessageSearcher, inputs: ContextInputs) -> FilesSection:
    """Return the passages of the user's and the agent's files that the question needs, in the order of their files."""
    request, sessions = inputs.request, inputs.sources.file_sessions
    if not sessions or inputs.question is None or request.max_tokens <= 0:
        return FilesSection()
    query = PassageQuery(
        inputs.question.text,
        inputs.now_ms,
        request.max_tokens,
        is_filtered=request.files == "relevant",
        is_broad=inputs.guess_tokens > 0,
        request=inputs.question.own_text,
        topic_index=_find_topic_index(inputs.sources.recent),
        recall_horizon=inputs.recall_horizon,
        explain=request.explain,
    )
    selection = await searcher.select_passages(sessions, query)
    if not selection.passages:
        return FilesSection((), selection.degraded, selection.models)
    pieces = [
        _PassagePiece(each.passage.text, each.passage.tokens, each.passage.log_index, each)
        for each in selection.passages
    ]
    tokens_max = request.max_tokens if selection.names_file else FILES_TOKENS_MAX
    match_tokens, tokens_max = _limit_guesses(pieces, inputs, tokens_max)
    if match_tokens < FILES_TOKENS_MAX:  # there is room for all that fit, and no guess may take it
        pieces.sort(key=attrgetter("chosen.is_guess"))
    section = _PassageSection(
        name="files",
        heading=_choose_heading(pieces),
        rows=sorted(pieces, key=attrgetter("chosen.passage.file", "chosen.position")),
        by_priority=pieces,
        format_prefix=_format_prefix,
        get_id=attrgetter("chosen.passage.line_id"),
        build_item=_build_item,
        token_budget=lambda max_tokens: min(int(max_tokens * FILES_SHARE), match_tokens),
        tokens_max=tokens_max,
    )
    return FilesSection((section,), selection.degraded, selection.models)


def _find_topic_index(recent: Sequence[MessageRow]) -> int:
    """Return the log index before which a file is no longer what the user calls "this"."""
    messages = [row for row in recent if row.role == "user"]
    later_topics = [*messages[:-TOPIC_MESSAGES], *(row for row in messages if row.tokens >= PASTED_TOKENS_MIN)]
    return max((row.log_index for row in later_topics), default=0)


def _limit_guesses(pieces: Sequence[_PassagePiece], inputs: ContextInputs, tokens_max: int) -> tuple[int, int]:
    """Return the tokens that the section may take before messages, which guesses do not raise, and those that it may have in all."""
    matches = [piece for piece in pieces if not piece.chosen.is_guess]
    if len(matches) == len(pieces):
        return tokens_max, tokens_max
    match_tokens = inputs.count_tokens(_choose_heading(pieces)) if matches else 0
    match_tokens += sum(
        [piece.tokens + inputs.count_tokens(_format_prefix(piece)) + LINE_OVERHEAD_TOKENS for piece in matches]
    )
    unused_tokens = inputs.request.max_tokens - match_tokens - sum([row.tokens for row in inputs.sources.recent])
    share = 1 - GUESSES_SHARE if matches else GUESSES_SHARE
    total_tokens = match_tokens + int(share * max(unused_tokens, 0))
    return min(match_tokens, tokens_max), min(total_tokens, tokens_max if matches else GUESSES_TOKENS_MAX)


def _choose_heading(pieces: Sequence[_PassagePiece]) -> str:
    has_guesses = any(piece.chosen.is_guess for piece in pieces)
    return FILES_HEADING + LINE_JOINER + GUESSES_NOTICE if has_guesses else FILES_HEADING


def _format_prefix(piece: _PassagePiece) -> str:
    passage = piece.chosen.passage
    source = ", ".join(
        filter(None, [passage.file, f"page {passage.page}" if passage.page else "", " > ".join(passage.headings)])
    )
    return f"- [{' '.join(source.split())}] "  # a name may have line breaks that are no control characters


def _build_item(piece: _PassagePiece, _session_id: str) -> Item:
    _, session, passage, is_guess = piece.chosen
    return Item(
        id=passage.line_id,
        tokens=passage.tokens,
        session_id="",
        index=passage.log_index,
        timestamp=format_timestamp(passage.when_ms),
        file=passage.file,
        page=passage.page,
        heading=passage.heading,
        headings=passage.headings or None,
        text=passage.text,
        user_id=session.user_id,
        agent_id=session.agent_id,
        guess=is_guess,
    )
