"""Reads the outlines of a long run: of as many steps as could be lines, and of the user's earlier messages."""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from itertools import chain, pairwise
from typing import Final

from engram.projections.primary.rows import SessionRow
from engram.projections.primary.turns import list_system_messages, list_turn_starts
from engram.recall.context.conversation_reader import MessageReads
from engram.recall.prompt.chat.chat import WINDOW_COUNT_MAX, Chat, OpenTurn
from engram.recall.prompt.chat.hidden_turns import HiddenTurns, describe_posts
from engram.recall.prompt.chat.sensitive_turns import SensitiveMessageFinder
from engram.recall.prompt.run.run import Run, split_into_steps
from engram.recall.prompt.steps.outlines import Outline, Outliner
from engram.session_ids import is_default_session

PAGE_MESSAGES: Final = 16
"""Outlines are cached in pages, and the last page is outlined anew for each step."""

ANCHOR_PAGES_MIN: Final = 16
ANCHOR_TOKENS_PER_PAGE: Final = 1_024
"""Batches begin anew every so many pages, and less often in a large room. So a run need not be read from its start."""

LINES_SHARE_MAX: Final = 2 / 3
"""Of the room: no more steps are read than would fill this as lines."""

EARLIER_REQUESTS_MAX: Final = 256
"""The user's messages that are read from before the oldest step that could be a line."""

EARLIER_KEPT_MAX: Final = 64
"""The same for the app's messages, and for the steps of the tools that it wants kept."""

PLAN_MESSAGES: Final = 2
"""The first words after a request may follow an item with reasoning."""

type _PageReader = Callable[[range], Awaitable[Sequence[Outline]]]


async def read_run(
    reads: MessageReads,
    session: SessionRow,
    ordinals: range,
    chat: Chat,
    outliner: Outliner,
    finder: SensitiveMessageFinder,
    turn: OpenTurn,
) -> Run:
    """Return the run that the messages at `ordinals` make. How far back it goes changes only with its anchor."""
    read_page = partial(reads.derive_from_messages, session, derive=outliner)
    period = PAGE_MESSAGES * max(chat.room // ANCHOR_TOKENS_PER_PAGE, ANCHOR_PAGES_MIN)
    anchor = ordinals[-1] // period * period
    start, latest = await _read_latest(read_page, ordinals, anchor, chat.room)
    all_requests = await reads.find_ordinals(session, ordinals.stop, list_turn_starts)
    requests = [ordinal for ordinal in all_requests if ordinal in ordinals]
    earlier = await _read_exchanges(read_page, [ordinal for ordinal in requests if ordinal < start], start)
    system = await reads.find_ordinals(session, start, list_system_messages)
    for kept in system, [each for each in chat.kept_calls if each < start]:
        earlier |= await _read_steps(read_page, [each for each in kept[-EARLIER_KEPT_MAX:] if each in ordinals], start)
    outlines = [each for each in (*map(earlier.__getitem__, sorted(earlier)), *latest) if each.ordinal in ordinals]
    outlines = [each for each in outlines if each.tokens or each.kind != "system"]  # a framework's data

    read_ordinals = [each.ordinal for each in outlines]
    sensitive: list[int] = []
    for page in _list_pages(read_ordinals, chat.hidden.running_start):  # a run goes further back than its chat
        sensitive += await reads.derive_from_messages(session, page, finder)
    private = await _find_hidden(reads, session, read_ordinals, chat.hidden._replace(sensitive=sensitive))

    pairs = pairwise([ordinals.start - 1, *read_ordinals])
    gaps = {later for before, later in pairs if before in private or before + 1 < min(later, start)}
    if len(requests) < len(all_requests):
        gaps.update(read_ordinals[:1])
    shown = (each for each in outlines if each.ordinal not in private and each.ordinal not in turn.foreign_ordinals)
    steps = split_into_steps(shown, gaps, ordinals.stop if turn.question is None else turn.question.ordinal)
    is_endless = is_default_session(session.session_id)
    return Run(steps, anchor, task=requests[0] if requests and not is_endless else None)


async def _find_hidden(
    reads: MessageReads, session: SessionRow, ordinals: Sequence[int], hidden: HiddenTurns
) -> set[int]:
    """Return those of the ordinals that leave the window. The last message never does."""
    if not (hidden.has_marks and ordinals):
        return set()
    pages = _list_pages(ordinals, ordinals[-1] + 1)
    posts = [await reads.derive_from_messages(session, page, describe_posts) for page in pages]
    return hidden.select(list(chain(*posts))).intersection(ordinals[:-1])


def _list_pages(ordinals: Sequence[int], end: int) -> list[range]:
    """Return the pages that have these ordinals, up to `end`."""
    starts = sorted({ordinal // PAGE_MESSAGES * PAGE_MESSAGES for ordinal in ordinals if ordinal < end})
    return [range(start, min(start + PAGE_MESSAGES, end)) for start in starts]


async def _read_latest(read_page: _PageReader, ordinals: range, anchor: int, room: int) -> tuple[int, list[Outline]]:
    """Return an ordinal, and all messages from there on. The lines of those before the anchor would fill their room."""
    pages: list[Sequence[Outline]] = []
    line_tokens = 0
    start = ordinals.stop
    while start > max(ordinals.start, anchor - 2 * WINDOW_COUNT_MAX) and line_tokens <= room * LINES_SHARE_MAX:
        page = range((start - 1) // PAGE_MESSAGES * PAGE_MESSAGES, start)
        pages.append(await read_page(page))
        start = page.start
        if start < anchor:
            line_tokens += sum([each.line_tokens for each in pages[-1]])
    return start, list(chain(*reversed(pages)))


async def _read_exchanges(read_page: _PageReader, requests: Sequence[int], end: int) -> dict[int, Outline]:
    """Return the first and the latest of the requests, each with the replies next to it that come before `end`."""
    outlines: dict[int, Outline] = {}
    for ordinal in sorted({*requests[:1], *requests[-EARLIER_REQUESTS_MAX:]}):
        page = await read_page(range(ordinal - 1, min(ordinal + 1 + PLAN_MESSAGES, end)))
        if _is_bare_screenshot(page, ordinal):
            continue
        outlines |= {each.ordinal: each for each in page if each.ordinal == ordinal or each.kind == "reply"}
    return outlines


def _is_bare_screenshot(page: Sequence[Outline], ordinal: int) -> bool:
    return any(
        before.kind == "result" and each.short_text == "" for before, each in pairwise(page) if each.ordinal == ordinal
    )


async def _read_steps(read_page: _PageReader, ordinals: Sequence[int], end: int) -> dict[int, Outline]:
    """Return the messages of the steps that have these ordinals, up to `end`."""
    near = [max(ordinal + distance, 0) for ordinal in ordinals for distance in (-PAGE_MESSAGES, 0, PAGE_MESSAGES)]
    pages = [await read_page(page) for page in _list_pages(near, end)]
    steps = (step.messages for step in split_into_steps(chain(*pages), ()))
    return {each.ordinal: each for step in steps if any(each.ordinal in ordinals for each in step) for each in step}
