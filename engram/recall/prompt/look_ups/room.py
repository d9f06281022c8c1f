"""Divides the room for results among the look-ups of a turn.

The rest of a prompt is packed first, and leaves a reserve. So a look-up changes nothing before it, and caching and
Claude's thinking hold. Each prompt goes through the turn's steps again, and so arrives at the same earlier results. Only
when they outgrow their room do these shrink, and the thinking up to there is dropped.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import reduce
from typing import Final

from engram.recall.prompt.look_ups.arguments import ArgumentError, LookUp, parse_look_up
from engram.recall.prompt.look_ups.definition import LOOK_UPS_MAX
from engram.recall.prompt.look_ups.notes import NO_ROOM
from engram.recall.prompt.look_ups.page import Result, Shown
from engram.recall.prompt.look_ups.steps import CallKey, LookUpCall, ModelStep

RESULT_TOKENS_MIN: Final = 250
ERROR_TOKENS: Final = 60

NEEDED_SHARE: Final = 1 / 3
"""Of the reserve. If less is free for a look-up, earlier results shrink ..."""

SHRUNK_SHARE: Final = 2 / 5
"""... to this share of the room."""

LIMIT_NOTICE: Final = "No more look-ups are allowed. Go on with what you have."
REPEAT_NOTICE: Final = "You have this call's result above. Use it, or change the call."
"""Like `NOT_KEPT`, each of these fits into what `count_look_up_tokens` sets aside."""

type ResultReader = Callable[[LookUpCall, LookUp, Shown, int], Awaitable[Result]]


class TurnResults:
    """The results that a prompt shows at a step of its turn."""

    def __init__(
        self, read: ResultReader, reserve: int, earlier: Mapping[CallKey, Result], count_tokens: Callable[[str], int]
    ) -> None:
        self.own: dict[CallKey, Result] = {}
        self.earlier = dict(earlier)
        """Those of a finished turn. They give way first, and never change what the turn's own have."""
        self._read = read
        self._reserve = reserve
        self._count_tokens = count_tokens
        self._answered: dict[LookUp, LookUpCall] = {}
        self._count = 0

    async def add_step(self, step: ModelStep, list_shown: Callable[[], Shown], room: int) -> bool:
        """Answer the look-ups of a step, so that all results fit into `room`. Return whether an older one has changed."""
        calls = step.look_ups
        allowed = calls[: max(LOOK_UPS_MAX - self._count, 0)]
        needed = min(sum(map(self._estimate_need, allowed)), self._reserve // 2)
        has_changed = _sum_tokens(self.own) + needed > room
        if has_changed:
            await self._shrink(list_shown(), int(room * SHRUNK_SHARE) if allowed else self._reserve)
        if allowed:
            await self._answer_all(allowed, list_shown(), room)
        self.own |= {each.key: Result(LIMIT_NOTICE, 0) for each in calls[len(allowed) :]}
        self._count = step.count_in_a_row(self._count)
        if allowed and self._count == LOOK_UPS_MAX:
            last = self.own[allowed[-1].key]
            self.own[allowed[-1].key] = last._replace(
                text=f"{last.text}\n{LIMIT_NOTICE}" if last.tokens else LIMIT_NOTICE
            )
        while self.earlier and _sum_tokens(self.own) + _sum_tokens(self.earlier) > room:
            del self.earlier[next(iter(self.earlier))]
            has_changed = True
        return has_changed

    def _estimate_need(self, call: LookUpCall) -> int:
        try:
            is_repeat = parse_look_up(call.call.arguments) in self._answered
        except ArgumentError:
            return ERROR_TOKENS
        return 0 if is_repeat else max(int(self._reserve * NEEDED_SHARE), RESULT_TOKENS_MIN)

    async def _shrink(self, shown: Shown, room: int) -> None:
        """Keep the best lines of the latest results."""
        latest_first = [each for each in reversed(self._answered.values()) if self.own[each.key].items]
        self.own = {}
        self._answered = {}
        await self._answer_all(latest_first[: min(room // RESULT_TOKENS_MIN, LOOK_UPS_MAX)][::-1], shown, room)

    async def _answer_all(self, calls: Sequence[LookUpCall], shown: Shown, room: int) -> None:
        for number, call in enumerate(calls):
            free_tokens = room - _sum_tokens(self.own)
            share = min(max(free_tokens // (len(calls) - number), RESULT_TOKENS_MIN), free_tokens)
            self.own[call.key] = await self._answer(call, shown, share, free_tokens)

    async def _answer(self, call: LookUpCall, shown: Shown, share: int, free_tokens: int) -> Result:
        try:
            look_up = parse_look_up(call.call.arguments)
        except ArgumentError as error:
            result = Result(str(error), self._count_tokens(str(error)))
        else:
            if look_up in self._answered:
                return Result(REPEAT_NOTICE, 0)
            shown = reduce(Shown.union, (each.shown for each in self.own.values()), shown)
            result = await self._read(call, look_up, shown, share)
            if result.tokens <= free_tokens and NO_ROOM not in result.text:
                self._answered[look_up] = call
        return result if result.tokens <= free_tokens else Result(NO_ROOM, 0)


def _sum_tokens(results: Mapping[CallKey, Result]) -> int:
    return sum([result.tokens for result in results.values()])
