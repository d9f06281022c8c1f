"""Texts and secrets are model-written."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.inference.secret_detection import find_secrets, has_secret, names_secret


@pytest.mark.parametrize(
    ("text", "secret"),
    [
        ("my wifi password is sunshine, is that ok?", "sunshine"),
        ("I use sunshine as my password", "sunshine"),
        ("Mein Passwort lautet Sonnenblume", "Sonnenblume"),
        ("мой пароль: кот", "кот"),
        ("login for mum: carol / teapot58", "teapot58"),
        ("the door code is 48213", "48213"),
        ("card 4539 7712 0846 3318 was declined", "4539 7712 0846 3318"),
        ("postgres://app:v8Tq2mZr@db:5432/orders", "v8Tq2mZr"),
        ("it fails with Ab3dE5fG7hJ9kL1mN3pQ", "Ab3dE5fG7hJ9kL1mN3pQ"),
        ("x" * 500 + "\nTOKEN=5be1c07a93d24f68b0e7", "5be1c07a93d24f68b0e7"),
        ("x" * 100_000 + " sk-abc123def456ghi789jkl", "sk-abc123def456ghi789jkl"),
        ("ribbon canyon velvet orbit lunar pepper anchor maple fossil drift oyster tunnel", None),
    ],
    ids=lambda value: str(value)[-20:],
)
def test_a_secret_is_found(text, secret):
    assert set(find_secrets(text)) == {secret or text}


@pytest.mark.parametrize(
    "text",
    [
        "My password is expired again.",
        "Which password manager is best? I use 1Password.",
        "API_KEY=YOUR_API_KEY_HERE",
        'password = os.environ["DB_PASSWORD"]',
        "revert commit 9f3c2ab71e04d58c6b1a7f20e93d4c85b6a01f7e",
        "My zip code is 97214",
        "order 114-7729301-5568214 has not shipped",
        "https://docs.example.com/d/1Ab3dE5fG7hJ9kL1mN3pQ/edit",
    ],
)
def test_a_look_alike_is_none(text):
    assert not has_secret(text)


def test_in_doubt_a_mention_or_a_long_id_counts():
    texts = "The user's password is about their cat", "It is 9f3c2ab71e04d58c6b1a7f20e", "The user works at 1Password"

    assert [has_secret(text, in_doubt=True) for text in texts] == [True, True, False]


def test_a_question_names_a_secret_in_any_language():
    questions = "What is the door code?", "Wie lautet mein Passwort?", "What is a comet?"

    assert [names_secret(each, in_doubt=True) for each in questions] == [True, True, False]
    assert [names_secret(each, in_doubt=False) for each in questions] == [False, True, False]
    assert [names_secret(each, in_doubt=False) for each in ("My bank card?", "A card for my mum")] == [True, False]


def test_a_question_names_the_number_of_a_document():
    questions = "Fill in my passport number.", "¿Cuál es mi DNI?", "I have to renew my passport."

    assert [names_secret(each, in_doubt=True) for each in questions] == [True, True, False]


@given(
    st.lists(
        st.sampled_from(["password", " is ", "=", " ", "\n", "1", "Ab", "4111", "-", "://", "@", "'", "é", "密码"])
    )
)
def test_a_secret_is_never_empty(parts):
    assert all(find_secrets("".join(parts)))
