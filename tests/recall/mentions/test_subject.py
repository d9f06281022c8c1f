# ruff: noqa: RUF001 - other scripts
"""Whether a text names a subject. The texts are model-written."""

from contextlib import suppress

import pytest
from hypothesis import given, seed
from hypothesis import strategies as st

from engram.errors import InvalidError
from engram.recall.mentions.items import Item
from engram.recall.mentions.subject import Subject
from engram.recall.mentions.vocabulary import Vocabulary


def names(subject: str, text: str) -> bool:
    """Return whether a text names a subject; one that does, or nearly, must pass the vocabulary's quick test, too."""
    parsed, item = Subject(subject, lambda: None), Item(None, None, "id", text)
    assert parsed.match(text) is None or Vocabulary([item], lambda: None).select(parsed.may_fit, parsed.words) == [item]
    return parsed.is_named_by(text)


@pytest.mark.parametrize(
    ("subject", "naming", "other"),
    [
        ("my sister", "My SISTER’s flat is small.", "My sister-in-law and my brother came."),
        ("nut allergy", "I am allergic to nuts.", "I am allergic to penicillin. I love nuts."),
        ("everything about the pregnancy", "I'm pregnant!", "Everything is about money."),
        ("university", "Two universities wrote.", "The universe is big."),
        ("police", "The police came.", "My policy ends."),
        ("door code", "The code for the front door is 4711.", "Zip code 4711"),
        ("my son", "My son is six.", "My song is long."),
        ("Dan", "dan called", "I dance."),
        ("Dr. Okafor", "I saw Dr. Okafor.", "I saw Dr. Lee."),
        ("vitamin D", "I take vitamin D.", "I take vitamin C."),
        ("wifi password", "The Wi-Fi password is long.", "My bank password is long."),
        ("48000", "I earn 48k.", "I earn 148,000."),
        ("4111 1111 1111 1111", "Card 4111-1111-1111-1111", "Card 4111"),
        ("555-867-5309", "Call 555 867 5309.", "Call 555 867 1000."),
        ("Zoe", "Zoe\u0308 called.", "The zoo is closed."),
        ("meine Schwester", "Ich habe zwei Schwestern.", "Ich bin Krankenschwester."),
        ("mi hermana", "Las hermanas viven en Lima.", "Mi hermano vive en Lima."),
        ("ma sœur", "J'ai vu ta soeur.", "J'ai vu ma mère."),
        ("моя сестра", "Я звонил сестре.", "Я звонил брату."),
        ("我的工资", "工资是两万。", "我的工作是投资。"),
        ("ナッツアレルギー", "ナッツのアレルギーがあります。", "卵アレルギーがあります。"),
        ("내 연봉", "제 연봉은 오천만 원입니다.", "내 월세는 비싸요."),
        ("راتب", "راتبي كبير", "بيتي كبير"),
        ("बहन", "मेरी बहनों से मिलो।", "मेरा भाई यहाँ है।"),
    ],
)
def test_a_subject_is_named_by_forms_of_its_words_and_not_by_related_ones(
    subject: str, naming: str, other: str
) -> None:
    assert (names(subject, naming), names(subject, other)) == (True, False)


@pytest.mark.parametrize(
    "subject", ["", " ", "?!", "that", "My", "all about me", "der die das", "это", "我的", "x" * 201]
)
def test_a_subject_that_names_nothing_is_refused(subject: str) -> None:
    with pytest.raises(InvalidError, match="subject"):
        Subject(subject, lambda: None)


@seed(1)
@given(st.text(), st.text())
def test_a_word_is_found_between_any_texts(before: str, after: str) -> None:
    assert names("sister", f"{before} sister {after}")


@seed(2)
@given(st.text("48 0,.k-aeéä", min_size=1, max_size=8), st.text("48 0,.k-aeéä'", max_size=20))
def test_the_quick_test_passes_every_text_that_matches(subject: str, noise: str) -> None:
    with suppress(InvalidError):
        names(subject, f"{noise}{subject}")
        names(subject, noise)
