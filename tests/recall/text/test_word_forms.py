# ruff: noqa: RUF001 - other scripts
"""Forms of a word find each other in languages that share their letters with others. The samples are model-written."""

from itertools import permutations

import pytest

from engram.inference.lexicon import get_lexicon
from engram.recall.ranking.rank import parse_query
from engram.recall.text.languages import detect_language
from engram.recall.text.terms import count_terms, extract_query_terms, split_words

PARADIGMS = [
    # Ukrainian
    "стіна стіни стіні стіною стінами стін",
    "дієта дієти дієту дієтою",
    "плівка плівки плівці плівок",
    "рука руки руці руками",
    "стіл стола столі столом столів",
    "ніч ночі ночей ночами",
    "замок замка замком замків",
    "альбом альбоми альбомі альбомом",
    "знання знанням знань",
    "якість якості якістю",
    "здоров'я здоровʼя здоров’ям",
    "зелений зелена зелені зеленого зеленими",
    "малювати малюю малює малював малювала",
    "сміятися сміється сміявся сміялася",
    # Belarusian
    "вуліца вуліцы вуліцу вуліцай вуліцах",
    "стол стала сталом сталоў",
    "хата хаты хаце хатамі",
    "думаць думаю думае думаў думалі",
    # Bulgarian, Macedonian
    "стена стената стени стените",
    "ключ ключът ключа ключове ключовете",
    "леб лебот лебови лебовите",
    # Arabic
    "سيارة السيارة سيارتي وبسيارتها لسيارتنا بالسيارة سيارات",
    "بيت البيت بيتي ببيتنا وبيتهم للبيت",
    "أخت الأخت أختي لأختي وأختها اختي",
    "قطة القطة قطتي لقطتي",
    "شتاء الشتاء وبشتائنا",
    "كتاب الْكِتَاب لكتابك وكتابه",
    # Hebrew
    "ספר הספר בספר ובספרים ספרי שהספר סֵפֶר",
    "חתולה החתולה לחתולה חתולות חתולתי",
    # Persian
    "کتاب کتابم کتابها کتاب\u200cهایم کتابمان کتابی",
    "دوست دوستم دوستان دوستانش",
    # Polish, Czech
    "książka książki książkę książkami",
    "řeka řeky řeku řekou",
]


def finds(query: str, message: str) -> bool:
    parsed = parse_query(query, 0)
    return not count_terms(split_words(message), []).counts.keys().isdisjoint({*parsed.terms.values(), *parsed.forms})


@pytest.mark.parametrize("paradigm", PARADIGMS, ids=range(len(PARADIGMS)))
def test_each_form_finds_the_others(paradigm: str) -> None:
    pairs = permutations(paradigm.split(), 2)
    # One word with a Polish or Czech letter is taken for a name.
    context = "" if paradigm[0] > "\u0400" else " proszę může"

    assert [(query, message) for query, message in pairs if not finds(query + context, message)] == []


@pytest.mark.parametrize(
    ("query", "message"),
    [("стіна", "стіл"), ("віза", "ваза"), ("машина", "Маша"), ("بيتي", "بنتي"), ("سيارتي", "طائرتي"), ("הספר", "הכפר")],
)
def test_other_words_stay_apart(query: str, message: str) -> None:
    assert not finds(query, message)


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("Де мої ключі і що це?", "ключі"),
        ("وماذا عن سيارتي ومتى؟", "سيارتي"),
        ("ואיפה הספר שלי?", "הספר"),
        ("این کتاب از کجا است؟", "کتاب"),
    ],
)
def test_function_words_are_no_terms(query: str, expected: str) -> None:
    assert [*extract_query_terms(query, words_max=9)] == [expected]


@pytest.mark.parametrize(
    "text", ["Ми були у лікаря на вулиці", "Он не был на работе и у врача", "Той не се върна от работа за да спи"]
)
def test_its_neighbours_are_not_taken_for_serbian(text: str) -> None:
    assert detect_language(split_words(text), 1) != "serbian"


def test_a_polish_name_leaves_a_text_english() -> None:
    assert detect_language(split_words("Trains to Łódź"), 1) == "english"


@pytest.mark.parametrize(("word", "meaning"), [("بشتائنا", "winter"), ("لجامعتهم", "university"), ("ובספרים", "books")])
def test_a_word_with_attached_parts_has_its_meaning(word: str, meaning: str) -> None:
    assert meaning in [each for entry in get_lexicon().find_words(word) for each in entry.meanings]
