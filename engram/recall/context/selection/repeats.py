"""Proposes the repeats of matches and guesses. From the indexes alone. Pure.

They are ranked as one, so that forty reminders push out nothing else. But three coffees are three coffees, so packing
shows all of them if they fit. Unless they match clearly, they must fit into the room of guesses. A short reply repeats
only those to the same question, and repeated tool calls and system messages stay folded.
"""

from collections.abc import Collection, Mapping, Sequence
from datetime import tzinfo

from msgspec.structs import replace

from engram.recall.context.selection.guess_ranking import SPEAKER_TOKENS, add_neighbours, mark_eligible_rows
from engram.recall.ranking.candidates import RankedCandidates, RepeatGroup, SelectedRow, Selection
from engram.recall.ranking.dedup import find_repeats


def add_repeats(
    selection: Selection[SelectedRow],
    candidates: RankedCandidates,
    own_sessions: Collection[int],
    clear_tokens: int,
    other_tokens: int,
    time_zone: tzinfo,
) -> Selection[SelectedRow]:
    """Return a selection with its repeats. Those of clear matches, and the others, are read for so many tokens."""
    timeline = candidates.timeline
    leads = [each for each in (*selection.matches, *selection.guesses) if _may_stand_for_others(each)]
    groups = find_repeats(timeline.frame, candidates.shapes, [each.row for each in leads])
    if not groups:
        return selection
    is_eligible = mark_eligible_rows(candidates, own_sessions)
    # Actions have a small share of their own, and each chat has a copy of the system prompt. These stay folded.
    may_unfold = (timeline.by_user | is_eligible) & ~timeline.frame.is_action
    remaining_tokens = {True: clear_tokens, False: other_tokens}
    group_by_lead: dict[int, RepeatGroup] = {}
    first_rows: set[int] = set()
    repeats: list[SelectedRow] = []
    for lead in leads:
        group = groups.get(lead.row)
        if group is None or group.item(0) in first_rows:
            continue
        first_rows.add(group.item(0))
        least_tokens = int((timeline.term_counts[group] + SPEAKER_TOKENS).sum())
        rows = [group.item(0), group.item(-1)]
        if least_tokens <= remaining_tokens[lead.is_clear] and may_unfold[group].all():
            remaining_tokens[lead.is_clear] -= least_tokens
            rows = group.tolist()
        keys = list(map(timeline.find_key, rows))
        group_by_lead[lead.row] = RepeatGroup(timeline.list_local_times_ms(group, time_zone), keys)
        repeats += [SelectedRow(row, lead.reason, None, lead.characters_max, lead.fit) for row in rows]

    # The guesses have a ranking of their own, in which another row may lead a match's group.
    second_leads = groups.keys() - group_by_lead.keys()
    guesses = [
        each for each in selection.guesses if (each.row if each.anchor is None else each.anchor) not in second_leads
    ]
    return selection._replace(
        matches=_attach_groups(selection.matches, group_by_lead),
        guesses=_attach_groups(guesses, group_by_lead),
        repeats=add_neighbours(repeats, timeline, is_eligible),
    )


def _attach_groups(rows: Sequence[SelectedRow], groups: Mapping[int, RepeatGroup]) -> list[SelectedRow]:
    return [
        replace(each, repeats=groups[each.row]) if each.row in groups and _may_stand_for_others(each) else each
        for each in rows
    ]


def _may_stand_for_others(selected: SelectedRow) -> bool:
    return selected.reason in {"match", "guess"} and selected.anchor is None and selected.characters_max is not None
