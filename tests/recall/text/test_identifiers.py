"""Identifiers are recognized by their shape."""

import time

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.recall.text.identifiers import count_identifier_terms, extract_identifiers, extract_nested_identifiers

IDENTIFIERS = [
    *("2.4.1", "2.4.1-rc1", "10.0.3.71", "10.0.3.71:8080", "fe80::1", "ann.lee+news@example.com", "t-118", "proj-1234"),
    *(
        "#4711",
        "#7",
        "4711",
        "b-204",
        "3.14",
        "12b",
        "7.2.1",
        "7(b)",
        "7(b)(ii)",
        "5a(2)",
        "src/billing/ledger.py",
        "ledger.py",
    ),
    *(".env", "user_id", "8f3e1c2", "https://example.com/a/b", "müller@example.de", "2024-05-01", "feature/login"),
]
SURROUNDINGS = [
    *("{}", "see {}.", "{}?", "({})", "[{}],", '"{}"', "“{}”", "`{}`", "**{}**", "<{}>", "{}'s", "a\n{}\nb", "x={};"),
    *("{}: done", "{}...", "so\u2014{}\u2014yes", "版本\uff1a{}修复了"),
]


@pytest.mark.parametrize("identifier", IDENTIFIERS)
def test_case_and_surrounding_punctuation_do_not_matter(identifier: str) -> None:
    texts = [around.format(each) for around in SURROUNDINGS for each in (identifier, identifier.upper())]

    assert {text: extract_identifiers(text) for text in texts} == {text: [identifier] for text in texts}


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("v2.4.1", ["2.4.1"]),
        ("_T\u2011118_", ["t-118"]),
        ("\uff12.\uff14.\uff11", ["2.4.1"]),
        ("§7(b)", ["7(b)"]),
        ("./src/a.py /etc/hosts", ["src/a.py", "etc/hosts"]),
        (r"C:\Users\ann\a.txt", ["c:/users/ann/a.txt"]),
        ("flask==2.3.1", ["2.3.1"]),
        ("10.0.3.7,192.168.0.1", ["10.0.3.7", "192.168.0.1"]),
    ],
)
def test_an_identifier_has_one_spelling(text: str, expected: list[str]) -> None:
    assert extract_identifiers(text) == expected


def test_ordinary_words_and_numbers_are_no_identifiers() -> None:
    text = (
        "Well... a well-known 10-year-old and/or his 2 dogs, e.g. in the U.S., ran 5km at 9:30 on the 10th in 2024. "
        "It cost $4.50 or 1,234.56 or 1500, up 2.5% since the 80s. #blessed @ann ____"
    )

    assert extract_identifiers(text) == []


@pytest.mark.parametrize(
    ("identifier", "inner"),
    [
        ("10.0.3.71:8080", "10.0.3.71"),
        ("10.0.3.0/24", "10.0.3.0"),
        ("https://example.com/browse/proj-1234", "proj-1234"),
        ("src/billing/ledger.py:42", "billing/ledger.py"),
        ("var/log/nginx/error.log", "var/log/nginx"),
        ("engram-2.4.1.tar.gz", "2.4.1"),
        ("fix/t-118-login", "t-118"),
        ("mailto:ann@example.com", "ann@example.com"),
        ("ann@example.com", "example.com"),
        ("pr#47", "#47"),
        ("#4711", "4711"),
        ("7(b)(ii)", "7(b)"),
    ],
)
def test_a_longer_identifier_contains_shorter_ones(identifier: str, inner: str) -> None:
    assert inner in extract_nested_identifiers(identifier)


@pytest.mark.parametrize("identifier", ["2.4.10", "10.0.3.71", "t-118", "ledger.py", "7(b)"])
def test_some_of_the_digits_or_words_are_no_identifier_inside(identifier: str) -> None:
    assert extract_nested_identifiers(identifier) == []


@given(st.text(st.sampled_from("av1 0./:@#-_()\\%$,é版\n"), max_size=40) | st.text(max_size=40))
def test_any_text_has_terms_of_32_bits(text: str) -> None:
    assert all(0 <= term < 2**32 for term in count_identifier_terms(text))


@pytest.mark.parametrize(
    "unit", ["1", "a", ".", "1.", "a.", "a-", "1-", "a/", "1,", "1,000", "7(b)", "1(", "_", "a1\n", "0"]
)
def test_a_long_repetition_takes_linear_time(unit: str) -> None:
    began_s = time.process_time()

    count_identifier_terms(f"1{unit * (200_000 // len(unit))}é1(")

    assert time.process_time() - began_s < 2.0
