"""Answers a look-up that is made by itself, outside a prompt."""

from typing import Annotated, NamedTuple

from msgspec import Meta, Struct

from engram.recall.context.layout.response_items import Item
from engram.recall.context.request import ContextRequest
from engram.recall.context.steps import ContextSteps
from engram.recall.prompt.look_ups.arguments import LookUp
from engram.recall.prompt.look_ups.page import Shown
from engram.recall.prompt.look_ups.reader import LookUpSource, read_result


class LookUpRequest(NamedTuple):
    """A look-up, and the prompt without a question whose scope and admission it has."""

    look_up: LookUp
    context: ContextRequest
    tokens_max: int
    limit: int | None


class LookUpResult(Struct, frozen=True, kw_only=True):
    """What a model would get for a call of `search_memory`."""

    text: Annotated[str, Meta(description="for the model: what was found, the lines, and how to get the rest")]
    tokens: Annotated[int, Meta(description="its length in cl100k_base tokens")]
    message_count: Annotated[int, Meta(description="how many messages match in all; null: too many to count")] | None
    passage_count: Annotated[int, Meta(description="the same for passages of files")] | None
    items: Annotated[
        list[Item],
        Meta(
            description="the lines with their `text`: matches, the best first and each with its exchange, and then guesses"
        ),
    ]
    next_offset: (
        Annotated[
            int, Meta(description="the `offset` of the next page, or null; beside messages, it is not for passages")
        ]
        | None
    )
    index: Annotated[int, Meta(description="the log index that it read at: a value for `as_of`")]
    degraded: Annotated[bool, Meta(description="true: not all of the memory could be searched")] = False


async def read_look_up(steps: ContextSteps, request: LookUpRequest) -> LookUpResult:
    """Return the result for a model that has nothing else."""
    inputs = steps.build_inputs(request.context, await steps.loader.load(request.context))
    source = LookUpSource(steps, await steps.recall(inputs), limit=request.limit)
    result = await read_result(request.look_up, source, Shown(), request.tokens_max)
    return LookUpResult(
        text=result.text,
        tokens=result.tokens,
        message_count=result.counts.messages,
        passage_count=result.counts.passages,
        items=list(result.ranked_items),
        next_offset=result.next_offset,
        index=steps.log_index,
        degraded=result.degraded,
    )
