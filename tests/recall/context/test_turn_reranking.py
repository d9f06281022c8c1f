"""The best turns are read again by the reranker; without its answer they stay as they were."""

from collections.abc import Sequence

import pytest

from engram.inference.tokens import load_encoding
from engram.recall.context.selection.exclusions import NO_EXCLUSIONS, Exclusions
from engram.recall.context.selection.turn_reranking import RERANKED_TURNS, TurnReranking
from engram.recall.context.selection.turns import TurnOptions, TurnSelector
from engram.recall.hits.search_types import SearchHit, SearchRequest
from engram.recall.ranking import rerank
from tests.recall.conversation import MemoryReads
from tests.recall.test_rereading import KeywordReranker
from tests.recall.test_search import open_searcher

QUERY = "celery workers hang after every nightly deploy since the broker moved"
ANSWERS = [
    "Celery workers hang without a heartbeat.",
    "The nightly job is faster now.",
    *(f"Renamed {name}." for name in ("carts", "orders", "users", "prices", "stock", "coupons")),
]
OPTIONS = TurnOptions(2, is_strict=False)


@pytest.fixture(autouse=True)
def loaded_vocabulary() -> None:
    """Read it outside the event loop, as a node does: the rarity of words comes from it."""
    load_encoding()


class ConstantReranker(KeywordReranker):
    """A reranker that likes all texts."""

    async def logits(self, _query: str, texts: Sequence[str]) -> Sequence[float]:
        return [8.0] * len(texts)


async def search_turns(
    reranker: KeywordReranker | None,
    options: TurnOptions = OPTIONS,
    *,
    query: str = QUERY,
    answers: Sequence[str] = ANSWERS,
    without: Exclusions = NO_EXCLUSIONS,
) -> list[SearchHit]:
    reads = MemoryReads()
    for number, answer in enumerate(answers):
        reads.add_message(f"please look into ticket {number} today, customers keep calling support")
        reads.add_message(answer, "assistant")
    selector, reranking = TurnSelector(options, len(answers), 0), TurnReranking(query, options, without)
    request = SearchRequest(query, 60, None, selector=selector.select, rerank_hits=reranking.rerank)
    async with open_searcher(reads, reranker=reranker) as searcher:
        return (await searcher.search([reads.row()], request)).selection.matches


def list_fits(hits: Sequence[SearchHit]) -> dict[str, float]:
    return {hit.message.text: hit.fit for hit in hits if hit.anchor is None and hit.fit is not None}


async def test_the_preferred_turn_moves_up_with_its_prompt() -> None:
    plain = await search_turns(None)
    answer, prompt = (hit.message for hit in plain[8:10])

    hits = await search_turns(KeywordReranker(answer.text))

    assert [hit.message for hit in hits[4:6]] == [answer, prompt]
    assert {text for text, fit in list_fits(hits).items() if fit != list_fits(plain)[text]} == {answer.text}


@pytest.mark.parametrize(("count", "read_count"), [(2, RERANKED_TURNS), (RERANKED_TURNS + 1, RERANKED_TURNS + 1)])
async def test_only_the_best_turns_are_read_each_as_one_text(count: int, read_count: int) -> None:
    reranker = KeywordReranker("nightly")

    await search_turns(reranker, TurnOptions(count, is_strict=False))

    assert len(reranker.read) == read_count
    assert reranker.read[0] == f"please look into ticket 0 today, customers keep calling support\n{ANSWERS[0]}"


async def test_a_turn_that_the_caller_has_takes_no_place() -> None:
    best, reranker = (await search_turns(None))[0], KeywordReranker("nightly")
    without = Exclusions(messages=frozenset({(best.session.session_id, best.message.message_id)}))

    await search_turns(reranker, without=without)

    assert [best.message.text in text for text in reranker.read] == [False] * RERANKED_TURNS


async def test_a_short_query_lifts_less() -> None:
    lifts = [
        list_fits(await search_turns(KeywordReranker("nightly"), query=query))[ANSWERS[1]]
        - list_fits(await search_turns(None, query=query))[ANSWERS[1]]
        for query in ("nightly deploy", QUERY)
    ]

    assert 0 < lifts[0] == pytest.approx(lifts[1] / 4)


async def test_logits_that_are_all_high_lift_nothing_and_strict_needs_a_lift() -> None:
    plain = list_fits(await search_turns(None))

    strict = list_fits(await search_turns(ConstantReranker(""), TurnOptions(2, is_strict=True)))

    assert list_fits(await search_turns(ConstantReranker(""))) == plain
    assert all(strict[text] < fit for text, fit in plain.items())


async def test_too_few_turns_to_compare_are_not_read() -> None:
    reranker, answers, strict = (
        KeywordReranker("nightly"),
        ANSWERS[: RERANKED_TURNS - 1],
        TurnOptions(2, is_strict=True),
    )

    hits = await search_turns(reranker, strict, answers=answers)

    assert (hits, reranker.read) == (await search_turns(None, strict, answers=answers), [])


@pytest.mark.slow
@pytest.mark.parametrize("reranker", [KeywordReranker("job", responds=False), KeywordReranker("job", is_busy=True)])
async def test_turns_keep_their_scores_when_the_reranker_does_not_respond(
    reranker: KeywordReranker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rerank, "TIMEOUT_S", 0.2)
    strict = TurnOptions(2, is_strict=True)

    assert await search_turns(reranker, strict) == await search_turns(None, strict)
