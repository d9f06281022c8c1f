"""What is removed from a text, and what stays. All secrets are made up; tests/regexes checks the patterns' running time."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram_hooks.recall import format_block
from engram_hooks.redaction import redact

RANDOM = "x7Kq2mPz9RvT4bNw8LcY3hJd"

SECRETS = [
    *(
        (f"use {prefix}", RANDOM, " here")
        for prefix in ("sk-ant-api03-", "ghp_", "glpat-", "xoxb-", "sk_live_", "egk_")
    ),
    ("", "AKIA" + "IOSFODNN7EXAMPLE", ""),
    ("jwt ", f"eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxIn0.{RANDOM}", ""),
    ("postgres://ann:", "p@ss:word", "@db:5432/shop"),
    ("redis://:", "hunter", "@cache"),
    ("curl -H 'Authorization: Bearer ", RANDOM, "' x"),
    ("Authorization: Basic ", "YWxhZGRpbjpvcGVuc2VzYW", ""),
    ("DB_PASSWORD=", "swordfish", "\nDEBUG=1"),
    ("export STRIPE_SECRET=", "abcdefghij", ""),
    ("AWS_SECRET_ACCESS_KEY = ", "wJalrXUtnFEMI/K7MDENG/bPxRfiCY", ""),
    ('{"password": "', "correct horse battery", '", "user": "ann"}'),
    ('"{\\"apiKey\\": \\"', RANDOM, '\\"}"'),
    ('token = log_in(password="', "tunafish", '")'),
    ('"token": "', RANDOM * 50 + '\\"quoted', '"'),
    ("  token: ", RANDOM, "\r\n"),
    ("the password is ", "hunter22", " for now"),
    ("psql --password=", "tunafish", " shop"),
    ("-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4\n", RANDOM, "\n-----END RSA PRIVATE KEY-----"),
    ("-----BEGIN OPENSSH PRIVATE KEY-----\n", RANDOM, ""),
]


@pytest.mark.parametrize(("before", "secret", "after"), SECRETS)
def test_a_secret_is_replaced(before: str, secret: str, after: str) -> None:
    redacted = redact(before + secret + after)

    assert "[secret]" in redacted
    assert [part for part in (secret[:5], secret[-5:]) if part in redacted] == []
    assert redact(redacted) == redacted


def test_the_text_around_a_secret_stays() -> None:
    text = f'Use postgres://ann:{RANDOM}@db/shop and {{"token": "{RANDOM}", "n": 1}}.'

    assert redact(text) == 'Use postgres://ann:[secret]@db/shop and {"token": "[secret]", "n": 1}.'


@pytest.mark.parametrize(
    "text",
    [
        "def login(password: str, token: Token | None = None)",
        "token = create_token2(user)",
        "connect(password=db_password)",
        'password = os.environ["DB_PASSWORD"]',
        "API_KEY=${API_KEY} postgres://ann:$PASSWORD@db",
        "max_tokens=100000, and the token is expired",
        "the password is required, PWD=/home/ann",
        "git@example.com:ann/shop.git http://localhost:3000/@ann",
        "commit 8d94084c1b2a3f4e5d6c7b8a9f0e1d2c3b4a5f6e of task-management-dashboard-v2-final",
        "a closing </private> alone",
        "The hook adds an <engram-memory> block, and the rest of this answer matters.",
    ],
)
def test_code_and_prose_stay(text: str) -> None:
    assert redact(text) == text


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("a <private>b\nc</private> d <PRIVATE>e</Private> f", "a  d  f"),
        ("a <private>b", "a "),
        ("a <private>b <private>c</private> d</private> e", "a  e"),
        ("a <private>b </system-reminder> c</private> d", "a  d"),
        ("<engram-memory>a</engram-memory>b<system-reminder>c</system-reminder>", "b"),
    ],
)
def test_tagged_parts_are_removed(text: str, expected: str) -> None:
    assert redact(text) == expected


PIECES = [
    "<",
    ">",
    "/",
    " ",
    "\n",
    '"',
    "=",
    "://",
    "@",
    "password",
    "Bearer ",
    "sk-",
    "</engram-memory>",
    "<system-reminder>",
]
TEXTS = st.lists(st.sampled_from([*PIECES, "</System-Reminder >", "engram-memory"]) | st.text(max_size=5)).map("".join)


@given(TEXTS, TEXTS, TEXTS)
def test_no_surroundings_reveal_a_private_part_or_a_key(before: str, inside: str, after: str) -> None:
    assert RANDOM not in redact(f"{before}<private>{inside}{RANDOM}</private>{after}")
    assert RANDOM not in redact(f"{before} ghp_{RANDOM} {after}")


@given(TEXTS.filter(bool))
def test_no_text_closes_the_block_of_memories(text: str) -> None:
    block = format_block(text).lower()

    assert (block.count("<engram-memory"), block.count("</engram-memory")) == (1, 1)
    assert block.endswith("</engram-memory>")
    assert "</system-reminder" not in block


def test_a_block_stays_below_what_hosts_cut() -> None:
    block = format_block("中" * 10_000)

    assert len(block.encode()) < 6_000
    assert block.endswith("中\n</engram-memory>")
