"""What is removed from a text, and what stays. All secrets are made up; tests/regexes checks the patterns' running time."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram_hooks.recall import format_block
from engram_hooks.redaction import redact

RANDOM = "x7Kq2mPz9RvT4bNw8LcY3hJd"
HEX = "5be1c07a93d24f68b0e7a1c45d92f386"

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
    ("STRIPE_KEY=", RANDOM, "\nDEBUG=1"),
    ("SECRET_KEY_BASE=", HEX, ""),
    ("TWILIO_AUTH_TOKEN_PROD: ", HEX, ""),
    ("PGPASSWORD=", "tunafish", " psql shop"),
    ("mongosh --password ", "tunafish", " --host db"),
    ("vault login --token ", RANDOM, ""),
    ("mysql -u root -p", "tunafish", " shop"),
    ("sshpass -p '", "tuna fish", "' ssh -p 2222 db"),
    ("redis-cli -h cache -a ", "tunafish", " ping"),
    ("curl -s \\\n  -u ann:", "tunafish", " https://example.com"),
    ("**Password:** ", "Tr0ub4dor&3", ""),
    ("- **API key**: `", RANDOM, "`"),
    ("| password | ", "Summer2026!", " |"),
    ("db:\n  password: ", "tunafish", "\n  port: 5432"),
    ("- name: DB_PASSWORD\n  value: ", "tunafish", "\n"),
    ('<add key="ApiKey" value="', RANDOM, '" />'),
    ("<password>", "tunafish", "</password>"),
    ("Server=db;User Id=sa;Password=", "Blue!Moon", ";Encrypt=true"),
    ("spring.datasource.password=", "tunafish", ""),
    ('os.environ["MAPS_KEY"] = "', RANDOM, '"'),
    ('const apiKey: string = "', RANDOM, '";'),
    ("SECRET_KEY = '", "django-insecure-k#v(9z!q@w", "'"),
    ('config.setPassword("', "tunafish", '");'),
    ("ENV NPM_TOKEN ", "3f2b8c1e-9a4d-4e7b-b1c6-5d8e2f7a9c03", ""),
    ("aws configure set aws_secret_access_key ", RANDOM, ""),
    ("machine example.com login ann password ", "hunter22x", ""),
    ("CREATE USER ann IDENTIFIED BY '", "tunafish", "';"),
    ("ALTER ROLE ann WITH PASSWORD '", "tunafish", "';"),
    ("the key for the staging account is ", HEX, "."),
    ("the admin password on staging is ", "Blue!Moon7", ", try it"),
    ("https://example.com/v1/maps?key=", RANDOM, "&zoom=3"),
    ("https://hooks.slack.com/services/T01/B02/", RANDOM, ""),
    ("https://", HEX, "@errors.example.com/4"),
    ("Cookie: sessionid=", HEX, "; theme=dark"),
    ("数据库密码是", "hunter22x", ""),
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
        "CACHE_KEY=user_profile_v2 sort_key = 'created_at' PRIMARY KEY (order_id)",
        "TOKEN_URL=https://example.com/oauth2/token PASSWORD_MIN_LENGTH=12 TOKEN_TTL=86400000",
        "password_file: /run/secrets/db2",
        "API_KEY=your-api-key-here SECRET=<fill in> TOKEN=xxxxxxxx",
        "docker login --password-stdin; mysql -u root -p shop; ssh -p 2222 db; mkdir -p build2",
        "docker run --name mongo -p 27017:27017 mongo; mkdir -p mongo/data",
        "redis://<user>:<password>@<host>:6379 and cat /etc/shop/db_password backup2024",
        'psql --password "$DB_PASSWORD"',
        "Use the --password option, or the --token flag instead.",
        "const token = await getToken(); const password = req.body.password;",
        "login(user=name, password=entered)",
        "  password: string;",
        "password: SecretStr",
        "token: ${{ secrets.GITHUB_TOKEN }}",
        '{"password": "Password must have 8 characters"}',
        'PASSWORD_FIELD = "password"; if token == "lparen": key = "ArrowDown"',
        "The password is hashed with argon2id, and the key is SHA-256.",
        "Password: must have twelve characters",
        "--- PASS: TestLogin (0.01s)",
        "Fixed the token refresh in commit 8d94084c1b2a3f4e5d6c7b8a9f0e1d2c3b4a5f6e",
        "KMS_KEY_ID=3f2b8c1e-9a4d-4e7b-b1c6-5d8e2f7a9c03",
        "secretName: shop-tls-2026",
        "<li key={item.id}> tokenizer: cl100k_base, author: ann1984",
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


@pytest.mark.slow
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
