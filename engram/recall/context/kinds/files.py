"""Passages of files in a context.

The recall model judges by the nearest passage whether a request is about the files. Files that it has not read count as
doubtful, and so do an owner's small files if together they fit into `GUESSES_TOKENS_MAX`. A context without guesses has
no guessed passages. Dates in names and headings count here, but not in searches.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from operator import attrgetter
from typing import Final, NamedTuple

from msgspec.structs import replace

from engram.projections.primary.rows import MessageRow, SessionRow
from engram.projections.primary.speaker_role import has_user_text
from engram.recall.context.inputs import ContextInputs
from engram.recall.context.layout.render import (
    FILES_HEADING,
    GUESSES_NOTICE,
    INDENT,
    LINE_JOINER,
    TextSection,
    add_shared_owner,
    format_date,
    format_timestamp,
)
from engram.recall.context.layout.response_items import Item
from engram.recall.context.layout.sections import ListSection, OwnedLines
from engram.recall.context.message_recall import MessageSearcher
from engram.recall.context.packing.budget_fill import LINE_OVERHEAD_TOKENS
from engram.recall.context.selection.carried_passages import carry_passages, list_followed_requests
from engram.recall.context.selection.query import ContextQuery
from engram.recall.files.index import FileDetails
from engram.recall.files.relevance import GUESSES_TOKENS_MAX
from engram.recall.files.selection import ChosenPassage, PassageQuery, PassageSelection
from engram.recall.hits.search_types import Passage
from engram.util.time_zones import get_region, to_local_ms

FILES_TOKENS_MAX: Final = 2_000
"""What files get in all, unless the question names one."""

FILES_SHARE: Final = 1 / 2
"""Their share of the budget before messages get theirs."""

RELATED_SHARE: Final = 1 / 2
"""Of what the conversation leaves: the share of related files before guessed messages, if no passage fits."""

UNRELATED_REPORTED_MAX: Final = 10
"""The best passages of unrelated files, which `omitted` lists as `threshold`."""

GUESSES_SHARE: Final = 1 / 3
"""Of what the conversation and the fitting passages leave: the share of guessed messages if a passage fits, else of guessed passages."""

TOPIC_MESSAGES: Final = 3
PASTED_TOKENS_MIN: Final = 200
"""A file is "this" in so many of the user's messages after its upload, unless one of them is a long text itself."""

NAME_TOKENS_MIN: Final = 16
"""The least that a file takes in a list of names."""
EARLIER_REQUESTS_MAX: Final = 6
"""A follow-up keeps the file of one of so many messages before it."""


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
    day: str
    needed_count: int
    """With fewer passages of its file, a notice counts them. A strict context needs only those that fit, unless the file is named."""
    has_reference: bool


class _PassageSection(ListSection, frozen=True, kw_only=True):
    """Its `heading`, for which tokens are set aside, has the notices that may be needed. Those that are shown follow from the rows."""

    rows: Sequence[_PassagePiece]
    named_files: Collection[tuple[int, str]]

    @property
    def text_section(self) -> TextSection:
        counts = Counter(row.chosen.file_key for row in self.rows)
        notices = {row.chosen.file_key: _format_notice(row, counts[row.chosen.file_key]) for row in self.rows}.values()
        heading = _choose_heading(self.rows, sum(key not in counts for key in self.named_files))
        return super().text_section._replace(heading=LINE_JOINER.join([heading, *filter(None, notices)]))

    def join(self, later: ListSection) -> ListSection:
        assert isinstance(later, _PassageSection), "it has the same name"
        return replace(super().join(later), named_files={*self.named_files, *later.named_files})

    def split_by_owner(self) -> OwnedLines:
        of_user = [row for row in self.rows if row.chosen.session.user_id is not None]
        of_app = [row for row in self.rows if row.chosen.session.user_id is None]
        missing = set(self.named_files).difference(row.chosen.file_key for row in self.rows)
        return OwnedLines(
            replace(self, rows=of_user, named_files=missing).text_section,
            replace(self, rows=of_app, named_files=() if of_user else missing).text_section,
        )


async def read_files_section(searcher: MessageSearcher, inputs: ContextInputs) -> FilesSection:
    """Return the passages of the user's and the agent's files that the question needs, in the order of their files."""
    if not inputs.sources.file_sessions or inputs.question is None or inputs.request.max_tokens <= 0:
        return FilesSection()
    selection = await _select_passages(searcher, inputs, inputs.question)
    if not selection.passages and not selection.unrelated:
        return FilesSection((), selection.degraded, selection.models)
    return FilesSection((_build_section(selection, inputs),), selection.degraded, selection.models)


async def _select_passages(
    searcher: MessageSearcher, inputs: ContextInputs, question: ContextQuery
) -> PassageSelection:
    request = inputs.request
    sessions = inputs.sources.file_sessions
    query = PassageQuery(
        question.text,
        inputs.now_ms,
        request.max_tokens,
        is_filtered=request.files == "relevant",
        is_broad=inputs.guess_tokens > 0,
        request=question.own_text,
        topic_index=_find_topic_index(inputs.sources.recent),
        recall_horizon=inputs.recall_horizon,
        explain=request.explain,
        local_now_ms=to_local_ms(inputs.now_ms, inputs.sources.time_zone),
        region=get_region(inputs.sources.time_zone),
        is_about_period=question.is_only_about_period,
        earlier_requests=_list_earlier_requests(inputs),
        shared_users=inputs.sources.shared.keys(),
    )
    selection = await searcher.select_passages(sessions, query)
    if selection.relevance is None or selection.named_files or not query.is_filtered:
        return selection
    if request.query_source != "chat":  # the earlier turns cannot be analysed
        return selection
    # A client's own query of a session is a search, and follows up on nothing.
    conversation = inputs.sources.recent if question.message else inputs.sources.previous_turns
    alone = query._replace(request=None, is_about_period=False, earlier_requests=())
    earlier = [
        await searcher.select_passages(sessions, alone._replace(text=row.text))
        for row in list_followed_requests(question, conversation)
        if row.tokens < PASTED_TOKENS_MIN
    ]
    return carry_passages(selection, earlier, question)


def _build_section(selection: PassageSelection, inputs: ContextInputs) -> ListSection:
    pieces = list(_build_pieces(selection, inputs))
    unrelated = list(_build_pieces(PassageSelection(selection.unrelated[:UNRELATED_REPORTED_MAX]), inputs))
    is_related = selection.relevance == "related"
    tokens_max = inputs.request.max_tokens if selection.named_files else FILES_TOKENS_MAX
    match_tokens, tokens_max = _limit_guesses(pieces, inputs, tokens_max)
    if is_related and not match_tokens:
        tokens_max = max(tokens_max, _limit_related_guesses(inputs))
    if match_tokens < FILES_TOKENS_MAX:  # there is room for all that fit, and no guess may take it
        pieces.sort(key=attrgetter("chosen.is_guess"))
    return _PassageSection(
        name="files",
        heading=_choose_heading(pieces, len(selection.named_files) - 1),
        named_files=selection.named_files,
        rows=sorted(pieces, key=attrgetter("chosen.passage.file", "chosen.position")),
        by_priority=pieces,
        format_prefix=_format_prefix,
        format_notice=_format_notice,
        get_id=attrgetter("chosen.passage.line_id"),
        build_item=_build_item,
        shared_owners=_list_shared_owners([*pieces, *unrelated], inputs),
        token_budget=lambda max_tokens: min(int(max_tokens * FILES_SHARE), match_tokens),
        tokens_max=tokens_max,
        final_tokens_max=FILES_TOKENS_MAX if is_related else 0,
        unrelated_rows=unrelated,
        is_guess=attrgetter("chosen.is_guess"),
    )


def _list_shared_owners(pieces: Sequence[_PassagePiece], inputs: ContextInputs) -> dict[int, str]:
    get_owner = inputs.sources.get_shared_owner
    return {piece.log_index: owner for piece in pieces if (owner := get_owner(piece.chosen.session))}


def _list_earlier_requests(inputs: ContextInputs) -> list[str]:
    if inputs.request.query_source != "chat":
        return []
    rows = inputs.sources.recent or inputs.sources.previous_turns
    texts = [row.text for row in reversed(rows) if has_user_text(row) and row.tokens < PASTED_TOKENS_MIN]
    return [text for text in texts if inputs.question and text != inputs.question.own_text][:EARLIER_REQUESTS_MAX]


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
    owners = _list_shared_owners(matches, inputs)
    prefixes = [add_shared_owner(_format_prefix(each), owners.get(each.log_index)) for each in matches]
    texts = [*prefixes, *set(map(_format_notice, matches))]
    match_tokens += sum(map(inputs.count_tokens, texts)) + sum([each.tokens + LINE_OVERHEAD_TOKENS for each in matches])
    unused_tokens = inputs.request.max_tokens - match_tokens - sum([row.tokens for row in inputs.sources.recent])
    share = 1 - GUESSES_SHARE if matches else GUESSES_SHARE
    total_tokens = match_tokens + int(share * max(unused_tokens, 0))
    return min(match_tokens, tokens_max), min(total_tokens, tokens_max if matches else GUESSES_TOKENS_MAX)


def _limit_related_guesses(inputs: ContextInputs) -> int:
    conversation_tokens = sum([row.tokens for row in (*inputs.sources.opening, *inputs.sources.recent)])
    return min(int(RELATED_SHARE * (inputs.request.max_tokens - conversation_tokens)), FILES_TOKENS_MAX)


def _choose_heading(pieces: Sequence[_PassagePiece], missing_count: int = 0) -> str:
    lines = [FILES_HEADING, GUESSES_NOTICE] if any(piece.chosen.is_guess for piece in pieces) else [FILES_HEADING]
    return LINE_JOINER.join(
        lines + [f"{INDENT}(Further files that did not fit: {missing_count}.)"] * (missing_count > 0)
    )


def _format_notice(piece: _PassagePiece, shown_count: int = 0) -> str:
    """Return the line on a file's age and on what a model does not see of it; without a count, the longest that it can be."""
    details, shown_count = piece.chosen.details, shown_count or max(piece.needed_count - 1, 1)
    # An answer in the memories may quote the earlier version: the date tells which of the two is newer.
    remarks = [f"updated {piece.day}"] * details.is_replacement
    remarks += [f"only {shown_count} of {details.passage_count} passages shown"] * (shown_count < piece.needed_count)
    if unread := ", ".join(f"{kind.replace('_', ' ')} ({count})" for kind, count in details.unread.items()):
        remarks.append(f"not read: {unread}")
    return INDENT + " ".join(f"([{piece.chosen.passage.file}]: {'; '.join(remarks)}.)".split()) if remarks else ""


def _build_pieces(selection: PassageSelection, inputs: ContextInputs) -> Iterator[_PassagePiece]:
    counts, count_tokens = Counter(each.file_key for each in selection.passages), inputs.count_tokens
    for each in selection.passages[: inputs.request.max_tokens // NAME_TOKENS_MIN if selection.lists_files else None]:
        passage, day, chosen = each.passage, format_date(each.passage.when_ms, inputs.sources.time_zone), each
        if selection.lists_files:
            text, line_id = f"(stored {day}; text not shown)", passage.line_id.removesuffix("-0")
            passage = replace(passage, line_id=line_id, text=text, tokens=count_tokens(text), page=None, headings=())
            chosen = each._replace(passage=passage, details=FileDetails())
        needs_whole_file = inputs.request.recall != "strict" or each.file_key in selection.named_files
        needed_count = chosen.details.passage_count if needs_whole_file else counts[each.file_key]
        has_reference = inputs.request.has_memory_tool and not selection.lists_files
        yield _PassagePiece(passage.text, passage.tokens, passage.log_index, chosen, day, needed_count, has_reference)


def _format_prefix(piece: _PassagePiece) -> str:
    return format_passage_prefix(piece.chosen.passage, has_reference=piece.has_reference)


def format_passage_reference(passage: Passage) -> str:
    """Return the name of a passage's file, with its number there."""
    return f"{passage.file}#{passage.line_id.rpartition('-')[2]}"


def format_passage_prefix(passage: Passage, *, has_reference: bool) -> str:
    """Return where a passage is from."""
    name = format_passage_reference(passage) if has_reference else passage.file
    parts = [name, f"page {passage.page}" if passage.page else "", " > ".join(passage.headings)]
    source = ", ".join(filter(None, parts))
    return f"- [{' '.join(source.split())}] "  # a name may have line breaks that are no control characters


def _build_item(piece: _PassagePiece, _session_id: str) -> Item:
    return build_passage_item(piece.chosen.session, piece.chosen.passage, piece.text, is_guess=piece.chosen.is_guess)


def build_passage_item(session: SessionRow, passage: Passage, text: str, *, is_guess: bool = False) -> Item:
    """Return the item of a passage that is shown as `text`."""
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
        text=text,
        user_id=session.user_id,
        project=session.project,
        agent_id=session.agent_id,
        guess=is_guess,
    )
