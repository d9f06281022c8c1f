"""Languages: real sentences are found by other forms of their words, in scripts of all kinds, and English stays English."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from benchmarks.recall.ranking import rank_indexes
from engram.recall.ranking.rank import parse_query
from engram.recall.text.languages import ENGLISH, FUNCTION_WORDS_BY_LANGUAGE, detect_language
from engram.recall.text.terms import count_terms, extract_query_terms, hash_terms, split_words
from tests.recall.conversation import DAY_MS, START_MS, build_index, make_message

# A message, others of its language beside it, and a question with other forms of its words.
TALKS = {
    "German": (
        "Ich habe gestern zwei Hunde und viele Bücher gekauft",
        ["Wir fahren morgen mit dem Zug nach Berlin", "Das Wetter ist heute sehr schön"],
        "Welchen Hund habe ich mit dem Buch gekauft?",
    ),
    "French": (
        "Nous avons acheté une petite maison près de la rivière",
        ["Le chat dort sur le canapé", "Je voudrais apprendre la guitare avec mon frère"],
        "Quelles maisons avons nous dans la région des rivières ?",
    ),
    "Spanish": (
        "Mis hermanas trabajan en un hospital y son enfermeras",
        ["El perro está en el jardín", "Compré los libros para la escuela"],
        "¿Dónde trabaja mi hermana, que es enfermera?",
    ),
    "Russian": (
        "Моя сестра купила новые книги про путешествия",
        ["Вчера мы ходили в кино", "Сегодня очень холодная погода"],
        "Какую книгу купил мой брат, про путешествие?",
    ),
    "Chinese": (
        "我昨天在北京买了一只黑色的猫",
        ["今天的天气非常好", "我们明天去上海看电影"],
        "北京的猫是什么颜色?",
    ),
    "Japanese": (
        "妹は京都で日本語を教えています",
        ["昨日は雨が降りました", "新しい車を買いました"],
        "京都で何を教えている?",
    ),
    "Thai": (
        "ฉันเลี้ยงแมวสีดำที่บ้าน",
        ["วันนี้อากาศร้อนมาก", "พรุ่งนี้เราจะไปทะเล"],
        "แมวสีอะไร",
    ),
    "Korean": (
        "저는 고양이를 두 마리 키워요",
        ["오늘은 날씨가 좋아요", "내일 서울에 갑니다"],
        "고양이가 몇 마리예요?",
    ),
    "Hindi": (
        "मेरी बहन दिल्ली में किताबें बेचती है",
        ["आज मौसम बहुत अच्छा है", "कल हम फिल्म देखने जाएंगे"],
        "दिल्ली में किताब कौन बेचता है?",
    ),
    "Arabic": (
        "اشتريت كتابا جديدا عن تاريخ بغداد",
        ["الطقس جميل اليوم", "سنذهب غدا الى البحر"],
        "ما هو الكتاب عن تاريخ بغداد؟",
    ),
}


@pytest.mark.parametrize("language", TALKS)
def test_a_message_is_found_by_other_forms_of_its_words(language: str) -> None:
    message, others, question = TALKS[language]
    index = build_index([make_message(n, text, when_ms=n * DAY_MS) for n, text in enumerate([*others, message])])

    first, second = rank_indexes([index], parse_query(question, START_MS), lambda _: None, 2)

    assert first.ordinal == len(others)
    assert first.score > second.score


@pytest.mark.parametrize(
    ("text", "query"),
    [
        ("das Café in Zürich", "cafe zurich"),
        ("Straße", "strasse"),
        ("L'hôtel est fermé", "hotel"),
        ("cafe\u0301", "café"),
        ("ＡＢＣ会社", "abc"),
        ("ёлка", "елка"),
        ("猫が好き", "猫"),
        ("ភាសាខ្មែរ", "ខ្មែរ"),
        ("ພາສາລາວ", "ລາວ"),
        ("မြန်မာစာ", "မြန်မာ"),
    ],
)
def test_accents_widths_and_missing_spaces_do_not_matter(text: str, query: str) -> None:
    assert set(extract_query_terms(query, words_max=99).values()) & set(count_terms(split_words(text), []).counts)


@pytest.mark.parametrize(
    ("text", "language"),
    [
        ("Wo habe ich meine Schlüssel verloren?", "german"),
        ("Où sont les clés que nous avons perdues ?", "french"),
        ("¿Dónde están mis llaves?", "spanish"),
        ("Onde estão as minhas chaves? Eu não sei", "portuguese"),
        ("Dove sono le mie chiavi della macchina?", "italian"),
        ("Waar heb ik mijn sleutels en het boek?", "dutch"),
        ("Var är mina nycklar och hur var det?", "swedish"),
        ("Hvad har jeg købt og hvornår var det?", "danish"),
        ("Hva har jeg kjøpt og når var det?", "norwegian"),
        ("Missä minun avaimet ovat ja milloin?", "finnish"),
        ("Hol vannak a kulcsok, és miért nem itt?", "hungarian"),
        ("Unde sunt cheile mele și când?", "romanian"),
        ("Benim anahtarlar nerede ve ne için?", "turkish"),
        ("On són les meves claus i per què?", "catalan"),
        ("Di mana kunci saya dan kapan hilang?", "indonesian"),
        ("Где су моји кључеви и шта је то?", "serbian"),  # noqa: RUF001
        ("मेरो चाबी कहाँ छ र किन?", "nepali"),
        ("Where are my keys in Los Angeles and Des Moines?", ENGLISH),
        ("He said der Mann, and she did not know what that was", ENGLISH),
        ("the hat on the war, so die in it", ENGLISH),
        ("", ENGLISH),
    ],
)
def test_the_language_is_detected_by_its_function_words(text: str, language: str) -> None:
    assert detect_language(split_words(text), 2) == language


@pytest.mark.parametrize(
    ("text", "expected"),
    [("私は何の本が好きですか", {"私", "本", "好"}), ("我的猫叫什么名字", {"猫", "叫", "名", "字"})],
)
def test_grammar_of_scripts_without_spaces_is_no_term(text: str, expected: set[str]) -> None:
    assert {word for word in extract_query_terms(text, words_max=99) if len(word) == 1} - {"何"} == expected


def test_one_foreign_word_in_a_query_changes_nothing() -> None:
    assert extract_query_terms("Los Angeles trips", words_max=9)["angeles"] == hash_terms(["angeles"])[0]


def test_a_row_keeps_its_english_forms_and_its_length_in_any_language() -> None:
    text_words = split_words("Ich habe gestern zwei Hunde gekauft")

    row = count_terms(text_words, [])

    assert set(hash_terms(text_words)) <= set(row.counts)
    assert row.length == len(hash_terms(text_words))
    assert set(hash_terms(["gekauft", "hunde"], "german")) <= set(row.counts)


def test_small_words_of_the_querys_language_are_no_terms() -> None:
    assert set(extract_query_terms("Wo habe ich meine Schlüssel verloren?", words_max=9)) == {"schlüssel", "verloren"}


def test_every_list_has_words_of_its_own() -> None:
    assert [
        name for name, small in FUNCTION_WORDS_BY_LANGUAGE.items() if detect_language(sorted(small), 2) != name
    ] == []


@given(st.text())
def test_any_text_is_cut_the_same_way_each_time_and_into_short_words(text: str) -> None:
    text_words = split_words(text)

    assert text_words == split_words(text)
    assert all(word and not word.isspace() for word in text_words)
    assert all(0 <= term < 2**32 for term in count_terms(text_words, []).counts)


def test_languages_that_share_letters_have_their_own_word_forms() -> None:
    """A Serbian's books are found by one book; Russian rules do not know that ending."""
    counts = count_terms(
        split_words(
            "\u041e\u0432\u043e \u0441\u0443 \u043c\u043e\u0458\u0435 \u043a\u045a\u0438\u0433\u0430\u043c\u0430"
        ),
        [],
    ).counts

    assert hash_terms(["\u043a\u045a\u0438\u0433\u0430"], "serbian")[0] in counts
    assert hash_terms(["\u043a\u045a\u0438\u0433\u0430"])[0] not in counts


@pytest.mark.parametrize("text", ["¿Pago de alquiler ahora?", "Ile tabletek rano?", "Na czym gra Ola i ja?"])
def test_a_word_that_many_languages_have_makes_no_text_one_of_the_rarer_ones(text: str) -> None:
    assert detect_language(split_words(text), 1) == ENGLISH
