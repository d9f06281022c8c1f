"""The first hits are read again, and those that answer the query come first; without an answer in time all stay as they were."""

import asyncio
from collections.abc import Sequence

import pytest

from engram.errors import UnavailableError
from engram.recall.hits.search_types import SearchRequest, SearchResult
from engram.recall.ranking import rerank
from engram.recall.ranking.rerank import PASSAGE_BYTES, RERANKED_HITS, logit_to_lift, select_best_passage
from engram.recall.text.terms import extract_query_terms
from tests.recall import conversation
from tests.recall.conversation import MemoryReads
from tests.recall.test_search import StageRecorder, hit_texts, open_searcher


class KeywordReranker:
    """A reranker for which the one text that has a word in it is the answer."""

    def __init__(self, keyword: str, *, responds: bool = True, is_busy: bool = False) -> None:
        self.read: list[str] = []
        self.is_closed = False
        self._keyword = keyword
        self._responds = responds
        self._is_busy = is_busy

    async def logits(self, _query: str, texts: Sequence[str]) -> Sequence[float]:
        self.read += texts
        if self._is_busy:
            raise UnavailableError("busy")
        if not self._responds:
            await asyncio.Event().wait()
        return [8.0 if self._keyword in text else -8.0 for text in texts]

    def close(self) -> None:
        self.is_closed = True


async def search_with_reranker(
    reranker: KeywordReranker | None, request: SearchRequest, contents: Sequence[str], name: str | None = None
) -> SearchResult:
    reads = MemoryReads()
    for text in contents:
        ordinal = reads.add_message(text)
        messages = reads.held[1].messages
        messages[ordinal] = messages[ordinal]._replace(name=name)
    async with open_searcher(reads, stages=StageRecorder(), reranker=reranker) as searcher:
        return await searcher.search([reads.row()], request)


BOATS = ["a boat, a boat", "the boat is blue", "his boat sank", "tea", "she rows a boat to work"]
REQUEST = SearchRequest("Who has a boat?", top_k=3, now_ms=None, explain=True)


async def test_the_answer_comes_first_although_it_was_beyond_top_k() -> None:
    plain = await search_with_reranker(None, REQUEST, BOATS)

    reread = await search_with_reranker(KeywordReranker("rows"), REQUEST, BOATS)

    assert BOATS[4] not in hit_texts(plain)[:1]
    assert hit_texts(reread)[0] == BOATS[4]
    assert len(reread.hits) == 3
    assert [hit.score for hit in reread.hits] == sorted((hit.score for hit in reread.hits), reverse=True)


async def test_explain_has_the_stage_and_what_it_added() -> None:
    result = await search_with_reranker(KeywordReranker("rows"), REQUEST, BOATS)

    assert result.explained is not None
    assert "rerank" in result.explained.took_ms
    assert result.explained.beyond_top_k == 2
    explained = [hit.explained for hit in result.hits if hit.explained is not None]
    assert [each.rank for each in explained] == [1, 2, 3]
    assert [each.lifts["reranker"] for each in explained] == [logit_to_lift(8.0, REQUEST.query, "user"), 0.0, 0.0]
    assert [each.total for each in explained] == pytest.approx(
        [sum(each.lifts.values()) for each in explained], abs=1e-5
    )


async def test_only_the_first_hits_are_read_and_stay_before_the_others() -> None:
    marking = KeywordReranker("boat 0 ")
    contents = [f"boat {number} " + "tea " * number for number in range(RERANKED_HITS + 5)]

    plain = await search_with_reranker(None, REQUEST._replace(top_k=RERANKED_HITS + 5), contents)
    reread = await search_with_reranker(marking, REQUEST._replace(top_k=RERANKED_HITS + 5), contents)

    assert marking.read == hit_texts(plain)[:RERANKED_HITS]
    assert hit_texts(reread)[RERANKED_HITS:] == hit_texts(plain)[RERANKED_HITS:]


async def test_a_search_can_opt_out_of_reranking() -> None:
    marking = KeywordReranker("rows")

    plain, without = (
        await search_with_reranker(None, REQUEST, BOATS),
        await search_with_reranker(marking, REQUEST._replace(rerank=False), BOATS),
    )

    assert (without.hits, marking.read) == (plain.hits, [])


def test_an_assistants_message_is_lifted_less_unless_the_query_asks_what_it_said() -> None:
    whole = logit_to_lift(2.0, "Which boat?", "user")

    assert logit_to_lift(2.0, "Which boat?", "assistant") == pytest.approx(whole / 2)
    assert logit_to_lift(2.0, "Which boat did you recommend?", "assistant") == whole


async def test_the_reranker_reads_who_speaks() -> None:
    marking = KeywordReranker("boat")

    await search_with_reranker(marking, REQUEST, ["the boat is blue"], name="Ann")

    assert [text.partition(", ")[2] for text in marking.read] == ["Ann: the boat is blue"]


@pytest.mark.parametrize(
    ("text", "when_ms", "read"),
    [
        ("Ann: I'm sure I left my boat here", 0, "1 January 1970, Ann: Ann is sure Ann left Ann's boat here"),
        ("Ann: It is myth", 2**63 - 1, "Ann: It is myth"),
        ("I left my boat here", 0, "I left my boat here"),
    ],
)
def test_what_is_said_under_a_name_is_read_with_its_day_and_in_the_third_person(
    text: str, when_ms: int, read: str
) -> None:
    assert rerank.format_reranker_input(conversation.make_message(0, text, when_ms=when_ms), {}) == read


@pytest.mark.slow
@pytest.mark.parametrize("marking", [KeywordReranker("rows", responds=False), KeywordReranker("rows", is_busy=True)])
async def test_hits_keep_their_order_when_the_reranker_does_not_respond(
    marking: KeywordReranker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rerank, "TIMEOUT_S", 0.2)

    plain, reread = (
        await search_with_reranker(None, REQUEST, BOATS),
        await search_with_reranker(marking, REQUEST, BOATS),
    )

    assert reread.hits == plain.hits
    assert not reread.degraded
    assert marking.is_closed


@pytest.mark.parametrize("query", ["Where is the boat?", "Wo ist das Boot von Ann?"])
def test_of_a_long_text_the_part_with_the_querys_words_is_read(query: str) -> None:
    weights = dict.fromkeys(extract_query_terms(query, words_max=9).values(), 1.0)
    text = (
        "We had tea and cake, and then more tea. " * 20
        + "The boat, das Boot, is at the lake. "
        + "Then it rained. " * 20
    )

    part = select_best_passage(text, weights)

    assert "boat" in part
    assert len(part.encode()) <= PASSAGE_BYTES
    assert select_best_passage("short", weights) == "short"


def test_logits_below_the_minimum_give_the_same_lift() -> None:
    assert logit_to_lift(-4.0, "", "user") == logit_to_lift(-11.3, "", "user") == 0.0
    assert logit_to_lift(1.04, "", "user") == logit_to_lift(1.0, "", "user") == pytest.approx(1.5)
