"""Budget allocation: chooses what goes into a context, by value and cost. Pure.

Facts, summaries and memories are included whole or not at all. The user's last message and the newest exchange are always included: if they
do not fit, they are shortened.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from engram.projections.primary.rows import MessageRow
from engram.recall.context.budget import Choice, TokenAllowance
from engram.recall.context.inputs import ContextCandidates, identity, near_enough
from engram.recall.context.render import GAP
from engram.recall.context.sections import SectionName
from engram.recall.context.token_costs import Costs
from engram.recall.search_types import Hit

MEMORIES_SHARE: Final = 1 / 3
"""Share for memories of the budget left after facts and the last exchange: a handful of memories in a small budget."""

ASKED_MEMORIES_SHARE: Final = 9 / 10
"""Share for memories of the budget left after facts, when the client gives a query. At 2 000 tokens, a share of 3/4 loses 1 % more of the
gold turns that were found (`benchmarks/recall/context_quality.py`)."""

SUMMARIES_SHARE: Final = 1 / 4
"""Share of the budget left after facts and the last exchange, and after memories if there is a query."""

FACTS_SHARE: Final = 1 / 2
"""Share for core facts of the budget left after the user's last message, before the conversation and memories get theirs."""

WISHES_SHARE: Final = 1 / 8
"""Share of the budget for standing instructions."""

TODAY_SHARE: Final = 1 / 4
"""Share of the budget for the date, which takes 14 tokens."""

KNOWN_SHARE: Final = 1 / 10
"""Share of the budget for the knowledge section, ..."""

KNOWN_TOKENS: Final = 60
"""... the minimum, where half of the budget allows it: two or three lines, ..."""

KNOWN_TOKENS_MAX: Final = 400
"""... and the maximum, about twenty lines: each costs time in every context, and the first ones match the question best."""

TASK_SHARE: Final = 1 / 4
"""Share of the budget that is reserved for the user's last message before facts are added, ..."""

TASK_TOKENS: Final = 64
"""... and the minimum: a question of forty words."""

SHORTENED_SHARE: Final = 1 / 2
"""Share of the remaining budget that a long message gets at first. At the end it gets what is left over."""

LONG_TOKENS: Final = 200
"""A longer message, such as a pasted log or a long answer, is shortened so that older messages still fit."""

TURN_TOKENS_MIN: Final = 10
"""Minimum for a shortened message: fewer tokens show nothing of it."""

OTHERS_TOKENS_MIN: Final = 32
"""Minimum for a shortened message that the agent does not need to continue; with fewer tokens it is left out."""

STEPS: Final = 64
"""Number of lengths that a shortened message can have in one budget."""

FIRST_HITS: Final = 10

SHORT_TOKENS: Final = 50
"""A message of up to this many tokens is added right after its anchor hit."""

NOTHING_SPOKEN: Final[Mapping[tuple[int, int], Sequence[MessageRow]]] = {}

LINE_TOKENS: Final = 20
"""Estimated cost of a memory in addition to its text, for weighing rank against cost."""


def choose(material: ContextCandidates, max_tokens: int, budget: int, costs: Costs) -> Choice:
    """Return the most valuable allocation with an estimated cost of at most `budget` tokens; `max_tokens` is the limit of the context."""
    choice = Choice(budget=budget, costs=costs, material=material)
    is_asked = material.asked is None and bool(material.hits)
    _choose_listed(choice, "wishes", int(max_tokens * WISHES_SHARE))
    task = _cost_of_task(choice, material.task)
    held = min(task, max(int(max_tokens * TASK_SHARE), TASK_TOKENS))
    others = bool(material.hits or material.conversation)
    _choose_listed(choice, "today", int(max_tokens * TODAY_SHARE), held)
    _choose_listed(choice, "core", int((choice.room - held) * (FACTS_SHARE if others else 1)), held)
    _choose_listed(choice, "knowledge", room_for_known(max_tokens), held)
    parts = material.parts[::-1]
    if not is_asked:
        _choose_last(choice, material.task, parts, SHORTENED_SHARE)
    threshold, offered = material.similarity_threshold, (*material.hits, *material.reserve)
    hits = [hit for hit in offered if threshold is None or near_enough(hit, threshold)]
    best, further = _by_value(hits[: material.memories_max]), _by_value(hits[material.memories_max :])
    asked = set() if material.asked is None else {material.asked.text.strip()}
    window = asked | {message.text.strip() for message in (*material.recent, *material.task)}
    spoken = {identity(message): part for part in parts for message in part}
    outside = [hit for hit in best if identity(hit.message) in spoken or hit.message.text.strip() not in window]
    if not is_asked:
        _choose_listed(choice, "summaries", int(choice.room * SUMMARIES_SHARE))
        _choose_memories(choice, outside, material.memories_max, int(choice.room * MEMORIES_SHARE), spoken)
    else:
        newest = _least_of_newest(choice, material)
        # An unanswered message of the user gets tokens reserved for its whole text, if it is not too long.
        held = (
            min(
                _cost_of_task(choice, material.task[-1:]), TASK_TOKENS if newest else max(choice.room // 2, TASK_TOKENS)
            )
            + newest
        )
        room = min(int(choice.room * ASKED_MEMORIES_SHARE), choice.room - held)
        _choose_memories(choice, outside, material.memories_max, room, spoken)
        _choose_listed(choice, "summaries", int(choice.room * SUMMARIES_SHARE))
        _choose_last(choice, material.task, parts, SHORTENED_SHARE)
    _choose_turns(choice, material.task, parts)
    choice.shortened |= choice.beside
    _drop_said(choice)
    choice.texts |= asked
    _choose_listed(choice, "core", choice.room)
    _choose_memories(choice, [*best, *further], material.memories_max, choice.room)
    _choose_listed(choice, "summaries", choice.room)
    _choose_listed(choice, "today", choice.room)
    _lengthen(choice, max_tokens)
    _keep_groups(choice)
    return choice


def room_for_known(max_tokens: int) -> int:
    """Return how many tokens of a budget go to the knowledge section."""
    return min(max(int(max_tokens * KNOWN_SHARE), min(KNOWN_TOKENS, max_tokens // 2)), KNOWN_TOKENS_MAX)


def share_out(room: int, wanted: Sequence[int]) -> list[int]:
    """Split `total_tokens` fairly: small costs are granted in full, the rest in equal shares."""
    given = [0] * len(wanted)
    for done, place in enumerate(sorted(range(len(wanted)), key=wanted.__getitem__)):
        given[place] = min(wanted[place], room // (len(wanted) - done))
        room -= given[place]
    return given


def _shares(room: int, wanted: Sequence[int], leasts: Sequence[int]) -> list[int]:
    """Split `total_tokens` fairly, but give the first up to half (at least `TASK_TOKENS_MIN`), if the others still get their `minimums`."""
    given = share_out(room, wanted)
    if not wanted[1:]:
        return given
    others = sum(min(whole, least) for whole, least in zip(wanted[1:], leasts[1:], strict=False))
    first = min(wanted[0], max(TASK_TOKENS, room // 2), room - others)
    return given if given[0] >= first else [first, *share_out(room - first, wanted[1:])]


def _by_value(hits: Sequence[Hit]) -> list[Hit]:
    """Return `hits`, given best first, in order of their rank times the square root of their cost.

    The product is squared, so that integers are compared. The first `PRIORITY_HITS` come before all others: otherwise many short, barely
    relevant ones would crowd out a long one that has the answer. A short hit with an anchor comes right after that anchor, since it may be a
    correction; a long one after the priority hits.
    """
    keys = {identity(hit.message) for hit in hits if hit.anchor is None}
    order: dict[tuple[int, int], tuple[bool, bool, int, int, bool]] = {}
    for rank, hit in enumerate((hit for hit in hits if hit.anchor not in keys), start=1):
        value = rank * rank * (hit.message.tokens + LINE_TOKENS)
        order[identity(hit.message)] = rank > FIRST_HITS, False, value, rank, False
    for hit in hits:
        if hit.anchor is not None and hit.anchor in keys:
            is_further, _, value, rank, _ = order[hit.anchor]
            order[identity(hit.message)] = is_further, hit.message.tokens > SHORT_TOKENS, value, rank, True
    return sorted(hits, key=lambda hit: order[identity(hit.message)])


def _least_of_newest(choice: Choice, material: ContextCandidates) -> int:
    """Return the minimum cost of the newest message; 0 if that is the user's last one."""
    if not material.recent or (material.task and material.recent[-1].ordinal <= material.task[-1].ordinal):
        return 0
    newest = material.recent[-1]
    least = TURN_TOKENS_MIN + material.structure_tokens.get(newest.ordinal, 0)
    return min(choice.cost_of_turn(newest), least)


def _cost_of_task(choice: Choice, task: Sequence[MessageRow]) -> int:
    return choice.cost_of_heading + sum(map(choice.cost_of_turn, task)) if task else 0


def _choose_listed(choice: Choice, name: SectionName, most: int, held: int = 0) -> None:
    """Add the pieces of a section that fit into `tokens_max`, the most valuable first; `reserved_tokens` of the budget stay free."""
    for listed in choice.material.listed:
        if listed.name != name:
            continue
        shown = choice.listed.setdefault(name, {})
        room = min(choice.room - held, most)
        for row in listed.by_worth:
            if (listed.is_whole and row.tokens > room) or id(row) in shown:
                continue
            cost = choice.costs.line(listed.prefix(row), row.text)
            cost += 0 if shown else choice.costs.heading(listed.heading)
            if cost <= room:
                room -= cost
                choice.spent += cost
                shown[id(row)] = cost


def _drop_said(choice: Choice) -> None:
    """Remove the standing instructions whose messages the conversation includes whole."""
    whole = choice.turns - choice.shortened.keys()
    for listed in choice.material.listed:
        shown = choice.listed.get(listed.name, {})
        for row in listed.rows if shown else ():
            if id(row) in shown and isinstance(row, MessageRow) and identity(row) in whole:
                choice.spent -= shown.pop(id(row))


def _choose_last(
    choice: Choice, task: Sequence[MessageRow], parts: Sequence[Sequence[MessageRow]], share: float
) -> None:
    """Add the user's last message and the newest part of the conversation, shortened to `share` of the remaining tokens if necessary."""
    spoken = {identity(message) for message in task}
    newest = [message for part in parts[:1] for message in part if identity(message) not in spoken]
    # The user's messages right before the last one are added later with the conversation, if it reaches back to them.
    recent = {identity(message) for part in parts for message in part}
    earlier = [message for message in task[-2::-1] if identity(message) not in recent]
    needed = [*task[:-2:-1], *newest[::-1], *earlier]
    _add_turns(choice, [message for message in needed if identity(message) not in choice.turns], share)


def _choose_turns(choice: Choice, task: Sequence[MessageRow], parts: Iterable[Sequence[MessageRow]]) -> None:
    """Add the parts of the conversation, newest first, up to the first that does not fit.

    A long one is shortened, so that older parts still fit.
    """
    waiting = [message for part in parts for message in part if identity(message) not in choice.turns]
    if waiting and all(message.tokens <= LONG_TOKENS for message in waiting) and _add_turns(choice, waiting, None):
        return
    for part in parts:
        others = [message for message in part if identity(message) not in choice.turns]
        if not others:
            continue
        is_new = bool(task) and part[0].ordinal >= task[0].ordinal
        is_long = is_new or any(message.tokens > LONG_TOKENS for message in others)
        room = choice.room - choice.cost_of_heading
        whole = int(room * SHORTENED_SHARE) if is_long else room
        if not _add_turns(choice, others[::-1], SHORTENED_SHARE if is_long else None, OTHERS_TOKENS_MIN, whole):
            return


def _add_turns(
    choice: Choice,
    messages: Sequence[MessageRow],
    share: float | None,
    tokens_min: int = TURN_TOKENS_MIN,
    whole_max: int | None = None,
) -> bool:
    """Add messages to the conversation, the most important first; return whether all of them are included.

    If they cost more than `whole_max` (None: the remaining tokens), they are shortened to `share` of the remaining tokens, or to all of
    these if that is needed for `tokens_min` each; if it is still too little, the last ones are left out. Without a `share`, messages that
    cost too much are not added at all.
    """
    if not messages:  # then there is no heading either
        return True
    room = choice.room - choice.cost_of_heading
    wanted = [choice.cost_of_turn(message) for message in messages]
    cost = sum(wanted)
    if cost <= (room if whole_max is None else whole_max):
        choice.add_turns(messages, cost)
        return True
    if share is None:
        return False
    shared = max(int(room * share), min(room, TASK_TOKENS))
    leasts = [tokens_min + choice.material.structure_tokens.get(message.ordinal, 0) for message in messages]
    for count, some_room in ((len(messages), shared), *((count, room) for count in range(len(messages), 0, -1))):
        given = _shares(some_room, wanted[:count], leasts)
        if _is_whole(choice, messages[:count]) and all(
            one >= min(whole, least) for one, whole, least in zip(given, wanted, leasts, strict=False)
        ):
            choice.add_turns(messages[:count], sum(given))
            for message, whole, room in zip(messages, wanted, given, strict=False):
                if room < whole:
                    choice.shortened[identity(message)] = TokenAllowance(room, whole)
            return count == len(messages)
    return False


def _add_found(choice: Choice, found: MessageRow, part: Sequence[MessageRow], room: int) -> int:
    """Add the part of the conversation that contains `hit_message`, if it fits into `remaining_tokens`; return its cost, or 0.

    The hit is included whole; long messages around it are shortened.
    """
    wanted = {message.ordinal: choice.cost_of_turn(message) for message in part}
    given = dict(wanted)
    for message in part:
        if message.tokens > LONG_TOKENS and message.ordinal != found.ordinal:
            least = OTHERS_TOKENS_MIN + choice.material.structure_tokens.get(message.ordinal, 0)
            given[message.ordinal] = min(wanted[message.ordinal], least)
    cost = sum(given.values())
    if cost + choice.cost_of_heading > room:
        return 0
    spent = choice.spent
    choice.add_turns(part, cost)
    for message in part:
        if given[message.ordinal] < wanted[message.ordinal]:
            choice.beside[identity(message)] = TokenAllowance(given[message.ordinal], wanted[message.ordinal])
    return choice.spent - spent


def _choose_memories(
    choice: Choice,
    hits: Iterable[Hit],
    memories_max: int,
    room: int,
    spoken: Mapping[tuple[int, int], Sequence[MessageRow]] = NOTHING_SPOKEN,
) -> None:
    """Add the memories that are not included yet and fit into `remaining_tokens`, in their order.

    A hit in the conversation is included there, with the rest of its part; `parts_by_key` has these parts.
    """
    for hit in hits:
        if len(choice.memories) == memories_max:
            return
        message = hit.message
        if message.tokens > room or choice.shows(message) or choice.lacks_anchor(hit):
            continue
        part = spoken.get(identity(message))
        if part is not None:
            room -= _add_found(choice, message, part, room)
            continue
        cost = choice.cost_of_memory(message)
        if cost <= room and not choice.lacks_question(message):
            room -= cost
            choice.add_memory(message, cost)


def _lengthen(choice: Choice, max_tokens: int) -> None:
    """Give the unused tokens to shortened messages, the most important first.

    They grow in steps, so that a text is usually the same in the next context and need not be cut and counted again.
    """
    room = min(max_tokens, choice.budget) - choice.spent - choice.costs.heading(GAP) if choice.shortened else 0
    step = max(max_tokens // STEPS, 1)
    for known, (at_first, wanted) in list(choice.shortened.items()):
        given = min(at_first + max(room, 0), wanted)
        room -= given - at_first
        choice.spent += given - at_first
        if given == wanted:
            del choice.shortened[known]
        else:
            choice.shortened[known] = TokenAllowance(max(given - given % step, min(at_first, given)), wanted)


def _is_whole(choice: Choice, messages: Sequence[MessageRow]) -> bool:
    """Return whether adding `messages` leaves every group of a tool call and its results either complete or absent."""
    if not choice.material.groups:
        return True
    shown = {message.ordinal for message in messages} | {ordinal for _, ordinal in choice.turns}
    return all(group <= shown or group.isdisjoint(shown) for group in choice.material.groups)


def _keep_groups(choice: Choice) -> None:
    """Leave out tool calls whose results do not all fit, with these results."""
    for group in choice.material.groups:
        members = {identity(message) for message in choice.material.recent if message.ordinal in group}
        if not members <= choice.turns:
            choice.turns -= members
