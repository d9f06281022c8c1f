"""A rule that cannot read a language takes nothing away. The texts are model-written."""

# ruff: noqa: RUF001 - letters of other scripts

from datetime import UTC, datetime

import pytest

from engram.recall.context.selection.query import build_context_query
from engram.recall.text.corrections import is_separate_statement, may_correct
from engram.recall.text.questions import QuestionDetector
from engram.recall.text.requests import may_decide_foreign_order
from engram.recall.text.small_talk import is_mere_reply, is_small_talk, lacks_subject, needs_previous_turns
from engram.recall.text.translation import is_foreign

NOW_MS = int(datetime(2026, 12, 3, 12, tzinfo=UTC).timestamp() * 1000)


@pytest.mark.parametrize(
    "text",
    ["你好，几点", "谢谢，我饿了", "谢谢，今天呢？", "你好，痱", "こんにちは、何時？", "ありがとう、薬は", "안녕 약", "hi ยา", "مرحبا، كم؟",
     "नमस्ते दवा", "Merhaba alerjim", "привет сколько", "Привет, как?", "Gracias, ¿mañana?", "Wie war das?"],
)  # fmt: skip
def test_a_greeting_hides_nothing_that_follows_it(text: str) -> None:
    query = build_context_query(text, [], [], NOW_MS, UTC)

    assert query is not None
    assert query.takes_guesses


@pytest.mark.parametrize(
    "text", ["谢谢你啦！", "你好吗？", "谢谢，再见", "ありがとうございます", "Привет, как дела?", "Hola, ¿qué tal?"]
)
def test_a_whole_formula_is_small_talk(text: str) -> None:
    assert is_small_talk(text)


@pytest.mark.parametrize(
    "text", ["Расскажи подробнее.", "Ага, первый", "再多说点。", "行，开始吧。", "もっと詳しく", "Evet lütfen"]
)
def test_a_short_reply_is_searched_with_the_previous_turns(text: str) -> None:
    assert lacks_subject(text)


@pytest.mark.parametrize("text", ["Где лежат ключи?", "车在哪里？"])
def test_a_request_that_only_seems_short_keeps_its_own_search(text: str) -> None:
    assert needs_previous_turns(text)
    assert not lacks_subject(text)


@pytest.mark.parametrize("text", ["再说痱", "ฉันแพ้อะไร"])
def test_what_the_lexicon_lacks_counts_as_a_subject(text: str) -> None:
    assert not lacks_subject(text)


@pytest.mark.parametrize(
    ("text", "first_day"),
    [
        ("我们昨天聊了什么", "12-02"),
        ("我们周一讨论了什么？", "11-30"),
        ("我前天说了什么？", "12-01"),
        ("Что я говорил три дня назад?", "11-30"),
        ("Что мы обсуждали на прошлой неделе?", "11-23"),
        ("А в пятницу?", "11-27"),
        ("Was haben wir am Montag besprochen?", "11-30"),
    ],
)
def test_a_question_in_another_language_gets_its_period(text: str, first_day: str) -> None:
    query = build_context_query(text, [], [], NOW_MS, UTC)

    assert query is not None
    assert [f"{datetime.fromtimestamp(span.start_ms / 1000, UTC):%m-%d}" for span in query.period] == [first_day]
    assert query.takes_guesses


@pytest.mark.parametrize(
    ("query", "text"),
    [
        ("vegan", "Veganım, ne pişirebilirim?"),
        ("过敏", "我对花生过敏 能吃什么？"),
        ("过敏", "我没有任何过敏"),
        ("แพ้", "ฉันแพ้ถั่ว กินอะไรดี"),
    ],
)
def test_a_statement_is_not_taken_for_a_mere_question(query: str, text: str) -> None:
    assert not QuestionDetector(query).is_only_question(text)


@pytest.mark.parametrize(
    ("earlier", "text"), [("我住在北京", "我搬去上海了"), ("Ben Ankara'da yaşıyorum", "Ben İzmir şehrine yerleştim")]
)
def test_the_same_first_word_does_not_make_a_statement_separate(earlier: str, text: str) -> None:
    assert not is_separate_statement(text, earlier)


@pytest.mark.parametrize(("earlier", "text"), [("会议在周三", "抱歉，其实是明天"), ("ประชุมวันพุธ", "ขอโทษ ไม่ใช่")])
def test_a_foreign_message_may_correct(earlier: str, text: str) -> None:
    assert may_correct(text, earlier)


def test_an_order_in_any_language_keeps_an_answer_that_does_more_than_assent() -> None:
    assert may_decide_foreign_order("İptal edemem.", "Siparişimi iptal et")
    assert may_decide_foreign_order("できません。", "注文をキャンセルして")
    assert not may_decide_foreign_order("好的。", "猫睡着了")


def test_units_do_not_make_an_english_text_foreign() -> None:
    assert not any(map(is_foreign, ["180c in f", "14 m/s in mph"]))


def test_any_question_mark_makes_a_reply_a_question() -> None:
    assert not is_mere_reply("ok？")
