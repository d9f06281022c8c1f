"""The first hits are read again, and those that answer the query come first; without an answer in time all stay as they were."""

import asyncio
from collections.abc import Sequence

import pytest

from engram.errors import UnavailableError
from engram.recall.ranking import rerank
from engram.recall.ranking.rerank import HITS, PASSAGE_BYTES, lift, passage
from engram.recall.search_types import SearchRequest, SearchResult
from engram.recall.text.terms import query_terms
from tests.recall import conversation
from tests.recall.conversation import MemoryReads
from tests.recall.test_search import Stages, searcher_of, texts


class Marking:
    """A reranker for which the one text that has a word in it is the answer."""

    def __init__(self, answer: str, *, answers: bool = True, is_busy: bool = False) -> None:
        self.read: list[str] = []
        self.is_closed = False
        self._answer = answer
        self._answers = answers
        self._is_busy = is_busy

    async def logits(self, _query: str, texts: Sequence[str]) -> Sequence[float]:
        self.read += texts
        if self._is_busy:
            raise UnavailableError("busy")
        if not self._answers:
            await asyncio.Event().wait()
        return [8.0 if self._answer in text else -8.0 for text in texts]

    def close(self) -> None:
        self.is_closed = True


async def found(
    reranker: Marking | None, asked: SearchRequest, said: Sequence[str], name: str | None = None
) -> SearchResult:
    reads = MemoryReads()
    for text in said:
        ordinal = reads.say(text)
        messages = reads.held[1].messages
        messages[ordinal] = messages[ordinal]._replace(name=name)
    async with searcher_of(reads, stages=Stages()) as searcher:
        searcher.reranker = reranker
        return await searcher.search([reads.row()], asked)


BOATS = ["a boat, a boat", "the boat is blue", "his boat sank", "tea", "she rows a boat to work"]
ASKED = SearchRequest("Who has a boat?", top_k=3, now_ms=None, explain=True)


async def test_the_answer_comes_first_although_it_was_beyond_top_k() -> None:
    plain = await found(None, ASKED, BOATS)

    reread = await found(Marking("rows"), ASKED, BOATS)

    assert BOATS[4] not in texts(plain)[:1]
    assert texts(reread)[0] == BOATS[4]
    assert len(reread.hits) == 3
    assert [hit.score for hit in reread.hits] == sorted((hit.score for hit in reread.hits), reverse=True)


async def test_explain_has_the_stage_and_what_it_added() -> None:
    result = await found(Marking("rows"), ASKED, BOATS)

    assert result.explained is not None
    assert "rerank" in result.explained.took_ms
    assert result.explained.beyond_top_k == 2
    explained = [hit.explained for hit in result.hits if hit.explained is not None]
    assert [each.rank for each in explained] == [1, 2, 3]
    assert [each.lifts["reranker"] for each in explained] == [lift(8.0, ASKED.query, "user"), 0.0, 0.0]
    assert [each.total for each in explained] == pytest.approx(
        [sum(each.lifts.values()) for each in explained], abs=1e-5
    )


async def test_only_the_first_hits_are_read_and_stay_before_the_others() -> None:
    marking = Marking("boat 0 ")
    said = [f"boat {number} " + "tea " * number for number in range(HITS + 5)]

    plain = await found(None, ASKED._replace(top_k=HITS + 5), said)
    reread = await found(marking, ASKED._replace(top_k=HITS + 5), said)

    assert marking.read == texts(plain)[:HITS]
    assert texts(reread)[HITS:] == texts(plain)[HITS:]


async def test_a_search_can_do_without_it() -> None:
    marking = Marking("rows")

    plain, without = await found(None, ASKED, BOATS), await found(marking, ASKED._replace(rerank=False), BOATS)

    assert (without.hits, marking.read) == (plain.hits, [])


def test_an_assistants_message_is_lifted_less_unless_the_query_asks_what_it_said() -> None:
    whole = lift(2.0, "Which boat?", "user")

    assert lift(2.0, "Which boat?", "assistant") == pytest.approx(whole / 2)
    assert lift(2.0, "Which boat did you recommend?", "assistant") == whole


async def test_the_reranker_reads_who_speaks() -> None:
    marking = Marking("boat")

    await found(marking, ASKED, ["the boat is blue"], name="Ann")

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
    assert rerank.as_read(conversation.said(0, text, when_ms=when_ms), {}) == read


@pytest.mark.parametrize("marking", [Marking("rows", answers=False), Marking("rows", is_busy=True)])
async def test_without_an_answer_the_hits_stay_in_their_order(
    marking: Marking, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rerank, "TIMEOUT_S", 0.2)

    plain, reread = await found(None, ASKED, BOATS), await found(marking, ASKED, BOATS)

    assert reread.hits == plain.hits
    assert not reread.degraded
    assert marking.is_closed


@pytest.mark.parametrize("query", ["Where is the boat?", "Wo ist das Boot von Ann?"])
def test_of_a_long_text_the_part_with_the_querys_words_is_read(query: str) -> None:
    weights = dict.fromkeys(query_terms(query, words_max=9).values(), 1.0)
    text = (
        "We had tea and cake, and then more tea. " * 20
        + "The boat, das Boot, is at the lake. "
        + "Then it rained. " * 20
    )

    part = passage(text, weights)

    assert "boat" in part
    assert len(part.encode()) <= PASSAGE_BYTES
    assert passage("short", weights) == "short"


def test_marks_below_the_least_say_the_same() -> None:
    assert lift(-4.0, "", "user") == lift(-11.3, "", "user") == 0.0
    assert lift(1.04, "", "user") == lift(1.0, "", "user") == pytest.approx(1.5)
