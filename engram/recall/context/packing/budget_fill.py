"""Budget allocation: chooses what goes into a context, by value and cost. Pure.

Facts, summaries and memories are included whole or not at all. The user's last message and the newest exchange are always included: if they
do not fit, they are shortened.

Unused room goes to more facts, memories and summaries, then to long answers, clear matches and their repeats,
the messages of a period that the request names, guesses, and last to more passages of related files. `omitted` does not list older messages that the search did not offer.
"""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from itertools import accumulate, chain
from typing import Final

from msgspec import structs

from engram.projections.primary.rows import MessageKey, MessageRow, message_key
from engram.recall.context.layout.render import GAP_MARKER
from engram.recall.context.layout.sections import SectionName
from engram.recall.context.layout.token_costs import TokenCosts
from engram.recall.context.packing.allocation import BudgetAllocation, TokenAllowance
from engram.recall.context.packing.candidates import ContextCandidates, Repeats
from engram.recall.hits.search_types import SearchHit

MEMORIES_SHARE: Final = 1 / 3
"""Share for memories of the budget left after facts and the last exchange: a handful of memories in a small budget."""

QUERY_MEMORIES_SHARE: Final = 9 / 10
"""Share for memories of the budget left after facts, when the client gives a query. At 2 000 tokens, a share of 3/4 loses 1 % more of the
gold turns that were found (`benchmarks/recall/context_quality.py`)."""

SUMMARIES_SHARE: Final = 1 / 4
"""Share of the budget left after facts and the last exchange, and after memories if there is a query."""

OPENING_SHARE: Final = 3 / 4
"""Share of the budget that the session's opening system messages get at first. At the end they get what is left over."""

WHOLE_WINDOW_SHARE: Final = 3 / 4
"""Beside a block, the conversation comes whole and before the memories, if it takes at most this share of what facts and files leave."""

FACTS_SHARE: Final = 1 / 2
"""Share for core facts of the budget left after the user's last message, before the conversation and memories get theirs."""

INSTRUCTIONS_SHARE: Final = 1 / 8
"""Share of the budget for standing instructions."""

TODAY_SHARE: Final = 1 / 4
"""Share of the budget for the date, which takes 14 tokens."""

PROFILE_TOKENS_MAX: Final = 600
"""What the profile gets in all: its share of the budget, and later what memories and conversation leave. About thirty lines."""

TASK_SHARE: Final = 1 / 4
"""Share of the budget that is reserved for the user's last message before facts are added, ..."""

TASK_TOKENS_MIN: Final = 64
"""... and the minimum: a question of forty words."""

SHORTENED_SHARE: Final = 1 / 2
"""Share of the remaining budget that a long message gets at first. At the end it gets what is left over."""

LONG_MESSAGE_TOKENS: Final = 200
"""A longer message, such as a pasted log or a long answer, is shortened so that older messages still fit."""

TURN_TOKENS_MIN: Final = 10
"""Minimum for a shortened message: fewer tokens show nothing of it."""

OPTIONAL_TURN_TOKENS_MIN: Final = 32
"""Minimum for a shortened message that the agent does not need to continue; with fewer tokens it is left out."""

LENGTH_STEPS: Final = 64
"""Number of lengths that a shortened message can have in one budget."""

PRIORITY_HITS: Final = 10

SHORT_MESSAGE_TOKENS: Final = 50
"""A message of up to this many tokens is added right after its anchor hit."""

SMALL_REST_TOKENS: Final = 150
"""A passage that lacks no more becomes whole."""

CARRIED_TOKENS_MAX: Final = 1_500
"""For the memories of the requests that a question follows up on. They leave it half of what is free.

With 1 000, twice as many follow-ups lost what their request had needed.
"""

NO_CONVERSATION_PARTS: Final[Mapping[MessageKey, Sequence[MessageRow]]] = {}

LINE_OVERHEAD_TOKENS: Final = 20
"""Estimated cost of a memory in addition to its text, for weighing rank against cost."""


def estimate_lines(messages: Iterable[MessageRow]) -> int:
    """Return about how many tokens these messages take as memories."""
    return sum([message.tokens + LINE_OVERHEAD_TOKENS for message in messages])


def allocate_budget(candidates: ContextCandidates, max_tokens: int, budget: int, costs: TokenCosts) -> BudgetAllocation:
    """Return the most valuable allocation with an estimated cost of at most `budget` tokens; `max_tokens` is the limit of the context."""
    allocation = BudgetAllocation(budget=budget, costs=costs, candidates=candidates)
    allocation.mark_as_shown(candidates.shown)
    has_query = candidates.question_message is None and bool(candidates.hits)
    parts = candidates.conversation_parts[::-1]
    _add_opening(allocation, parts, max_tokens)
    _fill_leading_sections(allocation, candidates, max_tokens)
    if not has_query:
        _add_latest_turns(allocation, candidates.task, parts, SHORTENED_SHARE)
        _add_rest_of_turn(allocation)
    hits, of_period = candidates.split_hits()
    best = _sort_by_rank_and_cost(hits[: candidates.memories_max])
    further = _sort_by_rank_and_cost(hits[candidates.memories_max :])
    if candidates.is_only_about_period and not candidates.has_further_matches:  # before a long conversation takes all
        best += of_period
    parts_by_key = {message_key(message): part for part in parts for message in part}
    elsewhere = set(map(message_key, candidates.conversation)) - parts_by_key.keys()
    outside = [hit for hit in best if message_key(hit.message) not in elsewhere]
    if not has_query:
        _fill_section(allocation, "summaries", int(allocation.remaining_tokens * SUMMARIES_SHARE))
        memory_tokens = int(allocation.remaining_tokens * MEMORIES_SHARE)
        _add_memories(allocation, outside, candidates.memories_max, memory_tokens, parts_by_key)
    else:
        memory_tokens = _memory_tokens_for_query(allocation, candidates)
        _add_memories(allocation, outside, candidates.memories_max, memory_tokens, parts_by_key)
        _fill_section(allocation, "summaries", int(allocation.remaining_tokens * SUMMARIES_SHARE))
        _add_latest_turns(allocation, candidates.task, parts, SHORTENED_SHARE)
        _add_rest_of_turn(allocation)
    _add_older_turns(allocation, candidates.task, parts)
    allocation.shortened |= allocation.shortened_neighbours
    _drop_instructions_in_conversation(allocation)
    _add_pleas(allocation, budget)
    if candidates.question_message is not None:
        allocation.skipped.add(message_key(candidates.question_message))
    _fill_section(allocation, "core", allocation.remaining_tokens)
    _add_memories(allocation, [*best, *further], candidates.memories_max, allocation.remaining_tokens)
    _spend_rest(allocation, max_tokens)
    _drop_incomplete_tool_groups(allocation)
    return allocation


def _spend_rest(allocation: BudgetAllocation, max_tokens: int) -> None:
    """Give what the memories leave to the sections that have more, and to shortened messages."""
    _fill_section(allocation, "summaries", allocation.remaining_tokens)
    _fill_section(allocation, "today", allocation.remaining_tokens)
    _extend_shortened_messages(allocation, max_tokens)
    _fill_section(allocation, "profile", PROFILE_TOKENS_MAX - sum(allocation.section_costs.get("profile", {}).values()))
    for section in allocation.candidates.sections:
        if section.tokens_max:
            spent = sum(allocation.section_costs.get(section.name, {}).values())
            _fill_section(allocation, section.name, section.tokens_max - spent)


def add_long_answers(allocation: BudgetAllocation, spent_max: int) -> BudgetAllocation:
    """Return a finished allocation with whole long answers, for `spent_max` at most. Only memories that fit better come before one."""
    candidates, tokens_left = allocation.candidates, allocation.candidates.long_answer_tokens
    groups = [(hit, group) for group in candidates.long_answers for hit in group if hit.characters_max is None]
    if not groups:
        return allocation
    hits = {message_key(hit.message): hit for hit in (*candidates.reserve, *candidates.hits)}
    matches = {key: hits[key] for key in allocation.memories if key in hits}
    spent = allocation.spent - allocation.memory_tokens
    spent_max -= allocation.costs.count_heading(candidates.guesses_notice)
    result = replace(
        allocation,
        spent=spent,
        memories={},
        memory_tokens=0,
        plea_tokens=0,
        guesses={},
        companions={},
        uncut={},
    )
    _add_pleas(result, allocation.budget)
    for answer, group in groups:
        better = [hit for key, hit in matches.items() if _comes_before(hit, hits.get(hit.anchor or key, hit), answer)]
        _add_memories(result, better, len(result.memories) + len(better), spent_max - result.spent)
        may_be_longer = answer.fit and not result.guesses  # the first, unless the question is a mere lookup
        room = min(spent_max - result.spent, spent_max if may_be_longer else tokens_left)
        spent = result.spent
        for hit in result.add_group(group, room):
            match = matches.get(key := message_key(hit.message), hit)
            result.guesses[key] = structs.replace(
                match, message=hit.message, left_out_tokens=hit.left_out_tokens, rules=hit.rules
            )
        tokens_left -= result.spent - spent
    _add_memories(result, matches.values(), len(result.memories) + len(matches), spent_max - result.spent)
    return result if result.guesses else allocation


def _comes_before(hit: SearchHit, anchor: SearchHit, answer: SearchHit) -> bool:
    """Return whether a memory is safe from a long answer: it is no passage of an answer, and fits better or is there for its time."""
    is_better = anchor.reason != "match" or (anchor.fit or 0.0) >= (answer.fit or 0.0)
    return is_better and not (hit.left_out_tokens and hit.message.role == "assistant")


def add_guesses(allocation: BudgetAllocation, spent_max: int) -> None:
    """Add guesses to a finished allocation, until it costs `spent_max` at most. They come last, so they displace nothing."""
    candidates = allocation.candidates
    notice_cost = allocation.costs.count_heading(candidates.guesses_notice)
    spent_max -= notice_cost
    counted_tokens = allocation.memory_tokens - allocation.plea_tokens + notice_cost
    guess_max = allocation.spent + candidates.guess_tokens - counted_tokens
    _add_groups(allocation, candidates.carried, min((spent_max - allocation.spent) // 2, CARRIED_TOKENS_MAX))
    optional_max = spent_max
    matches, of_period = candidates.split_hits()
    if candidates.has_further_matches:
        optional_max -= _measure_small_rests(candidates)
        hits = _sort_by_rank_and_cost(matches)
        clear = [hit for hit in hits if hit.is_clear]
        _add_memories(allocation, clear, len(allocation.memories) + len(clear), spent_max - allocation.spent)
        further_tokens = min(
            optional_max - allocation.spent, candidates.further_match_tokens - allocation.memory_tokens
        )
        _add_memories(allocation, hits, len(allocation.memories) + len(hits), further_tokens)
    spent = allocation.spent
    _unfold(allocation, spent_max, partial(_may_take_free_budget, allocation))
    _add_period(allocation, of_period, optional_max, max(guess_max - spent, 0))
    guess_max = min(guess_max + allocation.spent - spent, optional_max)  # a long log must not push out an allergy
    if candidates.guess_tokens:
        _unfold(allocation, (allocation.spent + guess_max) // 2, lambda repeats: repeats.lead.message.role == "user")
    _add_groups(allocation, [*candidates.long_answers, *candidates.guesses], guess_max - allocation.spent)
    if candidates.guess_tokens:
        _unfold(allocation, guess_max, lambda _: True)
    if allocation.guesses:
        allocation.spent += notice_cost


def _add_period(allocation: BudgetAllocation, hits: Sequence[SearchHit], spent_max: int, guess_tokens: int) -> None:
    """Add messages of the question's period, as many as of guesses. They leave the guesses their tokens, or else half of what is free."""
    candidates, free = allocation.candidates, spent_max - allocation.spent
    if candidates.guesses:
        free -= min(guess_tokens, free // 2)
    if candidates.guess_tokens and candidates.period is not None:
        matches = [allocation.memories[key] for key in candidates.period.keys if key in allocation.memories]
        free = min(free, max(candidates.guess_tokens - estimate_lines(matches), candidates.guess_tokens // 2))
    count_max = len(allocation.memories) + len(hits) if candidates.has_further_matches else candidates.memories_max
    _add_memories(allocation, hits, count_max, free)


def _measure_small_rests(candidates: ContextCandidates) -> int:
    """Return what `complete_passages` may need."""
    hits = chain(candidates.hits, candidates.reserve, *candidates.carried, *candidates.guesses)
    rests = (hit.uncut.tokens - hit.message.tokens for hit in hits if hit.uncut is not None)
    return min(sum(rest for rest in rests if 0 < rest <= SMALL_REST_TOKENS), candidates.completion_tokens)


def _unfold(allocation: BudgetAllocation, spent_max: int, is_eligible: Callable[[Repeats], bool]) -> None:
    """Show the repeats of the memories so far, where all of a group fit."""
    for key, repeats in allocation.candidates.repeats.items():
        is_folded = key in allocation.memories and key not in allocation.unfolded
        if is_folded and repeats.hits is not None and is_eligible(repeats):
            allocation.unfold(key, repeats.hits, spent_max - allocation.spent)


def _may_take_free_budget(allocation: BudgetAllocation, repeats: Repeats) -> bool:
    """The repeats of a clear match may. Those of another share the room of guesses, if there is any."""
    candidates = allocation.candidates
    if candidates.has_match_limit and len(allocation.memories) + len(repeats.hits or ()) > candidates.memories_max:
        return False
    return repeats.lead.is_clear or not candidates.guess_tokens


def extend_sections(allocation: BudgetAllocation, spent_max: int) -> None:
    """Give what the guesses leave of `spent_max` to the sections that can use it."""
    for section in allocation.candidates.sections:
        if section.tokens_max and section.final_tokens_max:
            spent = sum(allocation.section_costs.get(section.name, {}).values())
            _fill_section(allocation, section.name, min(section.final_tokens_max - spent, spent_max - allocation.spent))


def complete_passages(allocation: BudgetAllocation, spent_max: int) -> None:
    """Undo the cuts that save little: "I'll take the first" misleads after a list that lacks its first item."""
    spent_max = min(spent_max, allocation.spent + allocation.candidates.completion_tokens)
    for key, whole in allocation.uncut.items():
        passage = allocation.memories[key]
        if whole.tokens - passage.tokens > SMALL_REST_TOKENS:
            continue
        cost = max(allocation.memory_cost(whole) - allocation.memory_cost(passage), 1)
        if allocation.spent + cost <= spent_max:
            allocation.add_memory(whole, cost)
            allocation.completed.add(key)


def _add_groups(allocation: BudgetAllocation, groups: Iterable[Sequence[SearchHit]], remaining_tokens: int) -> None:
    for group in groups:
        if remaining_tokens < TURN_TOKENS_MIN:
            break
        spent = allocation.spent
        for hit in allocation.add_group(group, remaining_tokens):
            allocation.guesses[message_key(hit.message)] = hit
        remaining_tokens -= allocation.spent - spent


def _add_opening(allocation: BudgetAllocation, parts: Sequence[Sequence[MessageRow]], max_tokens: int) -> None:
    """Add the session's opening system messages, and leave tokens for the current task and the newest of the `parts`."""
    candidates = allocation.candidates
    if not candidates.opening:
        return
    latest = {message.ordinal: message for part in (candidates.task, *parts[:1]) for message in part}
    task_tokens_max = 0 if candidates.has_block else int(max_tokens * SHORTENED_SHARE)
    reserved_tokens = min(_task_cost(allocation, list(latest.values())), max(task_tokens_max, TASK_TOKENS_MIN))
    tokens_max = min(allocation.remaining_tokens - reserved_tokens, int(max_tokens * OPENING_SHARE))
    full_costs = [allocation.turn_cost(message) for message in candidates.opening]
    shares = split_fairly(max(tokens_max, 0), full_costs)
    for message, full_cost, granted in zip(candidates.opening, full_costs, shares, strict=True):
        if granted >= min(full_cost, TURN_TOKENS_MIN + candidates.structure_tokens.get(message.ordinal, 0)):
            allocation.add_turns([message], granted)
            if granted < full_cost:
                allocation.shortened[message_key(message)] = TokenAllowance(granted, full_cost)


def _add_rest_of_turn(allocation: BudgetAllocation) -> None:
    """Add the rest of the turn under way, if it fits whole: an agent that lacks it repeats its work."""
    candidates = allocation.candidates
    if candidates.task:
        missing = [message for message in candidates.turn if message_key(message) not in allocation.turns]
        _add_turns(allocation, missing, None)


def _fill_leading_sections(allocation: BudgetAllocation, candidates: ContextCandidates, max_tokens: int) -> None:
    """Add instructions, the date, facts and the sections that have a budget of their own, with tokens left for the task; then a prompt's window."""
    _fill_section(allocation, "wishes", int(max_tokens * INSTRUCTIONS_SHARE))
    for section in candidates.sections:
        row_costs = allocation.section_costs.get(section.name, {})
        allocation.skipped |= section.find_whole_messages(row for row in section.rows if id(row) in row_costs)
    task_cost = _task_cost(allocation, candidates.task)
    reserved_tokens = min(task_cost, max(int(max_tokens * TASK_SHARE), TASK_TOKENS_MIN))
    _fill_section(allocation, "today", int(max_tokens * TODAY_SHARE), reserved_tokens)
    facts_share = FACTS_SHARE if candidates.hits or candidates.conversation else 1
    _fill_section(
        allocation, "core", int((allocation.remaining_tokens - reserved_tokens) * facts_share), reserved_tokens
    )
    if not candidates.has_hard_limit:  # else they could take the place of the only match
        _add_pleas(allocation, allocation.budget - reserved_tokens, set(map(message_key, candidates.conversation)))
    for section in candidates.sections:
        if section.token_budget is not None:
            _fill_section(allocation, section.name, section.token_budget(max_tokens), reserved_tokens)
    if candidates.has_block:
        window = candidates.conversation[len(candidates.opening) :]
        share = WHOLE_WINDOW_SHARE if candidates.sections or candidates.hits else 1
        _add_turns(allocation, window, None, whole_max=int(allocation.remaining_tokens * share))


def _add_pleas(allocation: BudgetAllocation, spent_max: int, conversation: Collection[MessageKey] = ()) -> None:
    """Add the pleas that fit, except for their messages in the `conversation`, which is added later."""
    for plea in allocation.candidates.pleas:
        outside = [hit for hit in plea if message_key(hit.message) not in conversation]
        allocation.add_plea(outside, spent_max - allocation.spent)


def _memory_tokens_for_query(allocation: BudgetAllocation, candidates: ContextCandidates) -> int:
    """Return the tokens that memories get before the conversation, if the request has a query."""
    remaining = allocation.remaining_tokens
    newest_cost = _newest_message_min_cost(allocation, candidates)
    # An unanswered message of the user gets tokens reserved for its whole text, if it is not too long.
    task_tokens_max = TASK_TOKENS_MIN if newest_cost else max(remaining // 2, TASK_TOKENS_MIN)
    reserved_tokens = min(_task_cost(allocation, candidates.task[-1:]), task_tokens_max) + newest_cost
    return min(int(remaining * QUERY_MEMORIES_SHARE), remaining - reserved_tokens)


def split_fairly(total_tokens: int, full_costs: Sequence[int]) -> list[int]:
    """Split `total_tokens` fairly: small costs are granted in full, the rest in equal shares."""
    granted = [0] * len(full_costs)
    for done, position in enumerate(sorted(range(len(full_costs)), key=full_costs.__getitem__)):
        granted[position] = min(full_costs[position], total_tokens // (len(full_costs) - done))
        total_tokens -= granted[position]
    return granted


def _grant_tokens(
    total_tokens: int, full_costs: Sequence[int], structures: Sequence[int], tokens_min: int
) -> list[int]:
    """Return the tokens of each message, with at least `tokens_min` for its text. Its structure, such as tool calls, cannot be shortened."""
    text_tokens = total_tokens - sum(structures)
    text_costs = [full_cost - structure for full_cost, structure in zip(full_costs, structures, strict=True)]
    granted = _split_favouring_first(text_tokens, text_costs, tokens_min)
    return [tokens + structure for tokens, structure in zip(granted, structures, strict=True)]


def _split_favouring_first(total_tokens: int, full_costs: Sequence[int], tokens_min: int) -> list[int]:
    """Split `total_tokens` fairly, but give the first up to half (at least `TASK_TOKENS_MIN`), if the others still get `tokens_min`."""
    granted = split_fairly(total_tokens, full_costs)
    others_minimum = sum(min(full_cost, tokens_min) for full_cost in full_costs[1:])
    first = min(full_costs[0], max(TASK_TOKENS_MIN, total_tokens // 2), total_tokens - others_minimum)
    return granted if granted[0] >= first else [first, *split_fairly(total_tokens - first, full_costs[1:])]


def _sort_by_rank_and_cost(hits: Sequence[SearchHit]) -> list[SearchHit]:
    """Return `hits`, given best first, in order of their rank times the square root of their cost.

    The product is squared, so that integers are compared. The first `PRIORITY_HITS` come before all others: otherwise many short, barely
    relevant ones would crowd out a long one that has the answer. A short hit with an anchor comes right after that anchor, since it may be a
    correction; a long one after the priority hits.
    """
    keys = {message_key(hit.message) for hit in hits if hit.anchor is None}
    order: dict[MessageKey, tuple[bool, bool, int, int, bool]] = {}
    for rank, hit in enumerate((hit for hit in hits if hit.anchor not in keys), start=1):
        value = rank * rank * (hit.message.tokens + LINE_OVERHEAD_TOKENS)
        order[message_key(hit.message)] = rank > PRIORITY_HITS, False, value, rank, False
    for hit in hits:
        if hit.anchor is not None and hit.anchor in keys:
            is_further, _, value, rank, _ = order[hit.anchor]
            order[message_key(hit.message)] = is_further, hit.message.tokens > SHORT_MESSAGE_TOKENS, value, rank, True
    return sorted(hits, key=lambda hit: order[message_key(hit.message)])


def _newest_message_min_cost(allocation: BudgetAllocation, candidates: ContextCandidates) -> int:
    """Return the minimum cost of the newest message; 0 if that is the user's last one."""
    if not candidates.recent or (candidates.task and candidates.recent[-1].ordinal <= candidates.task[-1].ordinal):
        return 0
    newest = candidates.recent[-1]
    minimum = TURN_TOKENS_MIN + candidates.structure_tokens.get(newest.ordinal, 0)
    return min(allocation.turn_cost(newest), minimum)


def _task_cost(allocation: BudgetAllocation, task: Sequence[MessageRow]) -> int:
    return allocation.heading_cost + sum(map(allocation.turn_cost, task)) if task else 0


def _fill_section(allocation: BudgetAllocation, name: SectionName, tokens_max: int, reserved_tokens: int = 0) -> None:
    """Add the pieces of a section that fit into `tokens_max`, the most valuable first; `reserved_tokens` of the budget stay free."""
    for section in allocation.candidates.sections:
        if section.name != name:
            continue
        row_costs = allocation.section_costs.setdefault(name, {})
        remaining_tokens = min(allocation.remaining_tokens - reserved_tokens, tokens_max)
        format_notice = section.format_notice
        notices = {"", *(format_notice(row) for row in section.rows if id(row) in row_costs)} if format_notice else {""}
        for row in section.by_priority:
            if (section.has_whole_texts and row.tokens > remaining_tokens) or id(row) in row_costs:
                continue
            cost = allocation.costs.count_line(section.format_line_start(row), row.text)
            cost += 0 if row_costs else allocation.costs.count_heading(section.heading)
            if (notice := format_notice(row) if format_notice else "") not in notices:
                cost += allocation.costs.count_heading(notice)
            if cost <= remaining_tokens:
                notices.add(notice)
                remaining_tokens -= cost
                allocation.spent += cost
                row_costs[id(row)] = cost


def _drop_instructions_in_conversation(allocation: BudgetAllocation) -> None:
    """Remove the standing instructions whose messages the conversation includes whole."""
    whole = allocation.turns - allocation.shortened.keys()
    for section in allocation.candidates.sections:
        row_costs = allocation.section_costs.get(section.name, {})
        for row in section.rows if row_costs else ():
            if id(row) in row_costs and isinstance(row, MessageRow) and message_key(row) in whole:
                allocation.spent -= row_costs.pop(id(row))


def _add_latest_turns(
    allocation: BudgetAllocation, task: Sequence[MessageRow], parts: Sequence[Sequence[MessageRow]], share: float
) -> None:
    """Add the user's last message and the newest part of the conversation, shortened to `share` of the remaining tokens if necessary."""
    task_keys = {message_key(message) for message in task}
    newest = [message for part in parts[:1] for message in part if message_key(message) not in task_keys]
    # The user's messages right before the last one are added later with the conversation, if it reaches back to them.
    recent = {message_key(message) for part in parts for message in part}
    earlier = [message for message in task[-2::-1] if message_key(message) not in recent or message.role != "user"]
    needed = [*task[:-2:-1], *newest[::-1], *earlier]
    _add_turns(allocation, [message for message in needed if message_key(message) not in allocation.turns], share)


def _add_older_turns(
    allocation: BudgetAllocation, task: Sequence[MessageRow], parts: Iterable[Sequence[MessageRow]]
) -> None:
    """Add the parts of the conversation, newest first, up to the first that does not fit.

    A long one is shortened, so that older parts still fit.
    """
    pending = [message for part in parts for message in part if message_key(message) not in allocation.turns]
    if (
        pending
        and all(message.tokens <= LONG_MESSAGE_TOKENS for message in pending)
        and _add_turns(allocation, pending, None)
    ):
        return
    for part in parts:
        missing = [message for message in part if message_key(message) not in allocation.turns]
        if not missing:
            continue
        is_new = bool(task) and part[0].ordinal >= task[0].ordinal
        is_long = is_new or any(message.tokens > LONG_MESSAGE_TOKENS for message in missing)
        remaining_tokens = allocation.remaining_tokens - allocation.heading_cost
        whole_max = int(remaining_tokens * SHORTENED_SHARE) if is_long else remaining_tokens
        if not _add_turns(
            allocation, missing[::-1], SHORTENED_SHARE if is_long else None, OPTIONAL_TURN_TOKENS_MIN, whole_max
        ):
            return


def _add_turns(
    allocation: BudgetAllocation,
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
    remaining_tokens = allocation.remaining_tokens - allocation.heading_cost
    full_costs = [allocation.turn_cost(message) for message in messages]
    cost = sum(full_costs)
    if cost <= (remaining_tokens if whole_max is None else whole_max):
        allocation.add_turns(messages, cost)
        return True
    if share is None:
        return False
    shared = max(int(remaining_tokens * share), min(remaining_tokens, TASK_TOKENS_MIN))
    structures = [allocation.candidates.structure_tokens.get(message.ordinal, 0) for message in messages]
    least_costs = (min(cost, tokens_min + structure) for cost, structure in zip(full_costs, structures, strict=True))
    least_totals = [0, *accumulate(least_costs)]
    cuts = allocation.candidates.list_cuts(messages, {ordinal for _, ordinal in allocation.turns})
    counts = [count for count in cuts if least_totals[count] <= remaining_tokens]
    if not counts:
        return False
    count = counts[-1]
    available_tokens = shared if count == len(messages) and least_totals[count] <= shared else remaining_tokens
    granted = _grant_tokens(available_tokens, full_costs[:count], structures[:count], tokens_min)
    allocation.add_turns(messages[:count], sum(granted))
    for message, full_cost, granted_tokens in zip(messages, full_costs, granted, strict=False):
        if granted_tokens < full_cost:
            allocation.shortened[message_key(message)] = TokenAllowance(granted_tokens, full_cost)
    return count == len(messages)


def _add_exchange_with_hit(
    allocation: BudgetAllocation, hit_message: MessageRow, part: Sequence[MessageRow], remaining_tokens: int
) -> int:
    """Add the part of the conversation that contains `hit_message`, if it fits into `remaining_tokens`; return its cost, or 0.

    The hit is included whole; long messages around it are shortened.
    """
    part = [message for message in part if message_key(message) not in allocation.turns]
    full_costs = {message.ordinal: allocation.turn_cost(message) for message in part}
    granted = dict(full_costs)
    for message in part:
        if message.tokens > LONG_MESSAGE_TOKENS and message.ordinal != hit_message.ordinal:
            minimum = OPTIONAL_TURN_TOKENS_MIN + allocation.candidates.structure_tokens.get(message.ordinal, 0)
            granted[message.ordinal] = min(full_costs[message.ordinal], minimum)
    cost = sum(granted.values())
    if cost + allocation.heading_cost > remaining_tokens:
        return 0
    spent = allocation.spent
    allocation.add_turns(part, cost)
    for message in part:
        if granted[message.ordinal] < full_costs[message.ordinal]:
            allocation.shortened_neighbours[message_key(message)] = TokenAllowance(
                granted[message.ordinal], full_costs[message.ordinal]
            )
    return allocation.spent - spent


def _add_memories(
    allocation: BudgetAllocation,
    hits: Iterable[SearchHit],
    memories_max: int,
    remaining_tokens: int,
    parts_by_key: Mapping[MessageKey, Sequence[MessageRow]] = NO_CONVERSATION_PARTS,
) -> None:
    """Add the memories that are not included yet and fit into `remaining_tokens`, in their order.

    A hit in the conversation is included there, with the rest of its part; `parts_by_key` has these parts.
    """
    for hit in hits:
        if allocation.counted_memories >= memories_max:
            return
        message = hit.message
        if message.tokens > remaining_tokens or allocation.includes(message) or allocation.lacks_anchor(hit):
            continue
        part = parts_by_key.get(message_key(message))
        if part is not None:
            remaining_tokens -= _add_exchange_with_hit(allocation, message, part, remaining_tokens)
            continue
        if not allocation.lacks_question(message):
            spent = allocation.spent
            allocation.add_group([hit], remaining_tokens)
            remaining_tokens -= allocation.spent - spent


def _extend_shortened_messages(allocation: BudgetAllocation, max_tokens: int) -> None:
    """Give the unused tokens to shortened messages, the most important first.

    They grow in steps, so that a text is usually the same in the next context and need not be cut and counted again.
    """
    remaining_tokens = (
        min(max_tokens, allocation.budget) - allocation.spent - allocation.costs.count_heading(GAP_MARKER)
        if allocation.shortened
        else 0
    )
    step = max(max_tokens // LENGTH_STEPS, 1)
    for key, (initial_tokens, full_cost) in list(allocation.shortened.items()):
        granted = min(initial_tokens + max(remaining_tokens, 0), full_cost)
        remaining_tokens -= granted - initial_tokens
        allocation.spent += granted - initial_tokens
        if granted == full_cost:
            del allocation.shortened[key]
        else:
            allocation.shortened[key] = TokenAllowance(
                max(granted - granted % step, min(initial_tokens, granted)), full_cost
            )


def _drop_incomplete_tool_groups(allocation: BudgetAllocation) -> None:
    """Leave out tool calls whose results do not all fit, with these results."""
    keys = {message.ordinal: message_key(message) for message in allocation.candidates.recent}
    for group in allocation.candidates.tool_groups:
        members = {keys[ordinal] for ordinal in group}
        if not members <= allocation.turns:
            allocation.turns -= members
