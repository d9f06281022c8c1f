"""Passages of files in a context."""

from operator import attrgetter
from typing import Final, NamedTuple

from engram.recall.context.inputs import ContextInputs
from engram.recall.context.layout.render import FILES_HEADING, format_timestamp
from engram.recall.context.layout.response_items import Item
from engram.recall.context.layout.sections import ListSection
from engram.recall.context.message_recall import MessageSearcher
from engram.recall.files.selection import ChosenPassage, PassageQuery

FILES_TOKENS_MAX: Final = 2_000
"""What files get in all, unless the question names one."""

FILES_SHARE: Final = 1 / 2
"""Their share of the budget before messages get theirs."""


class FilesSection(NamedTuple):
    """The section, if there are passages."""

    sections: tuple[ListSection, ...] = ()
    degraded: bool = False


class _PassagePiece(NamedTuple):
    text: str
    tokens: int
    log_index: int
    chosen: ChosenPassage


async def read_files_section(searcher: MessageSearcher, inputs: ContextInputs) -> FilesSection:
    """Return the passages of the user's and the agent's files that the question needs, in the order of their files."""
    request, sessions = inputs.request, inputs.sources.file_sessions
    if not sessions or inputs.question is None or request.max_tokens <= 0:
        return FilesSection()
    query = PassageQuery(inputs.question.text, inputs.now_ms, request.max_tokens, request.files == "relevant")
    selection = await searcher.select_passages(sessions, query)
    if not selection.passages:
        return FilesSection(degraded=selection.degraded)
    pieces = [
        _PassagePiece(each.passage.text, each.passage.tokens, each.passage.log_index, each)
        for each in selection.passages
    ]
    tokens_max = request.max_tokens if selection.names_file else FILES_TOKENS_MAX
    section = ListSection(
        name="files",
        heading=FILES_HEADING,
        rows=sorted(pieces, key=attrgetter("chosen.passage.file", "chosen.position")),
        by_priority=pieces,
        format_prefix=_format_prefix,
        get_id=attrgetter("chosen.passage.line_id"),
        build_item=_build_item,
        token_budget=lambda max_tokens: min(int(max_tokens * FILES_SHARE), tokens_max),
        tokens_max=tokens_max,
    )
    return FilesSection((section,), selection.degraded)


def _format_prefix(piece: _PassagePiece) -> str:
    passage = piece.chosen.passage
    place = passage.heading if passage.page is None else f"page {passage.page}"
    source = passage.file if place is None else f"{passage.file}, {place}"
    return f"- [{' '.join(source.split())}] "  # a name may have line breaks that are no control characters


def _build_item(piece: _PassagePiece, _session_id: str) -> Item:
    _, session, passage = piece.chosen
    return Item(
        id=passage.line_id,
        tokens=passage.tokens,
        session_id="",
        index=passage.log_index,
        timestamp=format_timestamp(passage.when_ms),
        file=passage.file,
        page=passage.page,
        heading=passage.heading,
        text=passage.text,
        user_id=session.user_id,
        agent_id=session.agent_id,
    )
