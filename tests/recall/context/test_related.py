"""What has nothing to do with the question stays out of a context."""

from engram.recall.context.question import Question
from engram.recall.context.related import related, told_of_self, understood
from engram.recall.search_types import Candidates
from tests.recall.rows import hit, message


def found(*fits: float, messages: int = 30, names_speaker: bool = False) -> Candidates:
    return Candidates([(1, place) for place in range(len(fits))], fits, messages, names_speaker)


def kept(result: Candidates, *, is_personal: bool = False) -> list[int]:
    hits, others = related(result, Question("", None, is_personal), (), len(result.fits))
    assert sorted([*hits, *others]) == list(range(len(result.fits)))
    return list(hits)


def test_a_question_about_the_world_finds_only_what_clearly_fits() -> None:
    assert kept(found(1.9, 1.2, 0.4)) == []
    assert kept(found(3.0, 1.2, 0.4)) == [0]
    assert kept(found(6.0, 1.8, 0.4)) == [0, 1]


def test_a_question_about_a_person_also_finds_what_fits_little() -> None:
    assert kept(found(0.9, 0.8, 0.2, 0.1, 0.7), is_personal=True) == [0, 1, 2, 4]


def test_of_more_messages_more_fit_is_asked_for() -> None:
    fits = (9.0, 8.0, 7.0, 1.9)

    assert kept(found(*fits, messages=30), is_personal=True) == [0, 1, 2, 3]
    assert kept(found(*fits, messages=3_000), is_personal=True) == [0, 1, 2]


def test_people_who_talk_to_one_another_use_few_words_of_a_question() -> None:
    assert kept(found(9.0, 1.4, 1.4, 1.4, 1.4, 0.2, names_speaker=True, messages=3_000)) == [0, 1, 2, 3, 4]


def test_what_the_conversation_has_takes_no_place_of_others() -> None:
    hits, others = related(found(9.0, 8.0, 7.0, 6.0), Question("", None, is_personal=True), {(1, 1)}, 2)

    assert (list(hits), list(others)) == ([0, 1, 2], [])


def test_the_question_itself_is_no_measure_for_its_answers() -> None:
    """Who sends what the user said as the query finds that first."""
    asked = found(9.9, 9.9, 0.9, 0.8, 0.1)._replace(repeats={0, 1})

    assert kept(asked, is_personal=True) == [0, 1, 2, 3, 4]
    assert kept(asked._replace(repeats=()), is_personal=True) == [0, 1]


def test_an_answer_without_its_question_says_nothing() -> None:
    question, answer = (
        hit(message(4, "When is the deadline of the tax return?")),
        hit(message(5, "31 July.", "assistant")),
    )
    alone, told = hit(message(9, "Fantastic!", "assistant")), hit(message(12, "Fantastic!"))

    assert understood([answer, alone, question, told]) == [answer, question, told]


def test_a_portrait_is_made_of_what_people_say_of_themselves() -> None:
    says = hit(message(1, "I work as a nurse."))
    others = [
        hit(message(2, "I work as an assistant, not as a lawyer.", "assistant")),
        hit(message(3, "Fix this sentence: he go home.")),
        hit(message(4, "Where do I work?")),
    ]

    assert told_of_self([*others, says]) == [says]
