"""Encrypted files are those of age, are read whole or refused, and are never all in memory."""

import asyncio
import io
from base64 import b85decode
from collections.abc import AsyncIterator, Callable
from contextlib import closing
from pathlib import Path

import pyrage
import pytest

from engram.errors import ConfigError, CorruptionError
from engram.import_export.encryption import (
    AGE_MAGIC,
    DecryptingReader,
    encrypt_stream,
    generate_key_pair,
    load_public_keys,
)

PART_BYTES = 64 * 1024
SEALED_BYTES = PART_BYTES + 16
SIZES = [0, 1, PART_BYTES - 1, PART_BYTES, PART_BYTES + 1, 3 * PART_BYTES, 3 * PART_BYTES + 5]

# From the specification.
PRIVATE = "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX"
PUBLIC = "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj"

EARLIER = b85decode(
    "VP|D6Wo~0~d2n=TZ*DGca%V4gF$yg{AXqXrH8D9LQa3b2Y*ckgMnY9`Pf2x9NJUj{b8T=?Fj8SQa8*MqD^^QuZE0CUGgWg6HEwlMbvSilPeD>=OGkJ!"
    "P()~EMs!p`GG<I`D`9d?QZ#ijSVCrUIeB*qEj}PvGBq_ZIUr|dG+{4icvDv^Yd36Uc4KN$T107gb9qloa8Wr$c4cuvS!zK`V{|WUX9{^ScT-eXb!u~B"
    "XmMt9X>CwLX-`#Bc0)8!OJ__@G-fMhGcPzsWLb4bSqd#JEg*ARVr_C`NjWunN^?tfXfR`0F?K~xbV5vYL0WlKGB!h1YeF?qb!K%%K?*U(|L%X7zyS8B"
    "@R?rW^*#X6*%#ONP6v@fnDJmzv1>ujp!UUu>w0m-5yk}x-i0#"
)
"""Written by an earlier version, which had the format by hand."""


@pytest.fixture
def key(tmp_path: Path) -> Path:
    """Return the file of the private key of the specification."""
    path = tmp_path / "office.key"
    path.write_text(f"# the office\r\n\n  {PRIVATE}  \n")
    return path


def content(size: int) -> bytes:
    return (bytes(range(251)) * (size // 251 + 1))[:size]


def encrypt_bytes(data: bytes, folder: Path, *public: str, step: int = 100_000) -> bytes:
    """Return what `data` is as an encrypted file."""
    path = folder / "keys.pub"
    path.write_text("\n".join(public or [PUBLIC]))
    keys = load_public_keys(path)

    async def parts() -> AsyncIterator[bytes]:
        for offset in range(0, len(data), step):
            yield data[offset : offset + step]

    async def collect() -> bytes:
        return b"".join([part async for part in encrypt_stream(parts(), keys)])

    return asyncio.run(collect())


def decrypt_bytes(data: bytes, key: Path, step: int = 1024 * 1024) -> bytes:
    with closing(DecryptingReader(io.BufferedReader(io.BytesIO(data)), "it", key)) as content:
        return b"".join(iter(lambda: content.read(step), b""))


@pytest.mark.parametrize("size", SIZES)
def test_encrypted_file_is_readable_by_engram_and_age(size: int, tmp_path: Path, key: Path) -> None:
    data = content(size)

    file = encrypt_bytes(data, tmp_path, step=1 + size // 3)

    assert decrypt_bytes(file, key, step=1 + size // 2) == data
    assert pyrage.decrypt(file, [pyrage.x25519.Identity.from_str(PRIVATE)]) == data


def test_file_of_an_earlier_version_is_readable(key: Path) -> None:
    assert decrypt_bytes(EARLIER, key) == b"Ann moved to Oslo"


def test_each_recipient_key_decrypts_and_no_other(tmp_path: Path, key: Path) -> None:
    (private, public), other = generate_key_pair(), tmp_path / "home.key"
    both = encrypt_bytes(b"hello", tmp_path, public, PUBLIC)

    other.write_text(private)
    assert decrypt_bytes(both, other) == decrypt_bytes(both, key) == b"hello"
    other.write_text(generate_key_pair()[0])
    with pytest.raises(ConfigError, match="it is encrypted to other keys"):
        decrypt_bytes(both, other)


def split_ciphertext(file: bytes) -> tuple[bytes, list[bytes]]:
    """Return the head of a file with its nonce, and its sealed parts."""
    offset = file.index(b"\n", file.index(b"\n--- ") + 1) + 1 + 16
    return file[:offset], [file[start : start + SEALED_BYTES] for start in range(offset, len(file), SEALED_BYTES)]


Change = Callable[[list[bytes]], list[bytes]]


@pytest.mark.parametrize(
    "change",
    [
        lambda parts: parts[:-1],
        lambda parts: [],
        lambda parts: [*parts[:-1], parts[-1][:-1]],
        lambda parts: [parts[1], parts[0], *parts[2:]],
        lambda parts: [parts[0], *parts[2:]],
        lambda parts: [*parts, parts[-1]],
        lambda parts: [parts[0], bytes([parts[1][0] ^ 1]) + parts[1][1:], *parts[2:]],
    ],
    ids=["cut between parts", "no part", "cut", "swapped", "left out", "more", "changed"],
)
def test_missing_truncated_or_reordered_parts_are_detected(change: Change, tmp_path: Path, key: Path) -> None:
    head, parts = split_ciphertext(encrypt_bytes(content(3 * PART_BYTES + 5), tmp_path))

    with pytest.raises(CorruptionError, match="was cut off, or is damaged"):
        decrypt_bytes(head + b"".join(change(parts)), key)


@pytest.mark.slow
def test_any_changed_header_byte_is_detected(key: Path) -> None:
    head, _ = split_ciphertext(EARLIER)

    for offset in range(len(AGE_MAGIC), len(head)):
        with pytest.raises((ConfigError, CorruptionError, OSError)):
            decrypt_bytes(EARLIER[:offset] + bytes([EARLIER[offset] ^ 1]) + EARLIER[offset + 1 :], key)


def test_a_file_need_not_be_read_to_its_end(tmp_path: Path, key: Path) -> None:
    file = encrypt_bytes(content(10 * PART_BYTES), tmp_path)

    with closing(DecryptingReader(io.BufferedReader(io.BytesIO(file)), "it", key)) as opening:
        assert opening.read(5) == content(5)


@pytest.mark.parametrize(
    ("text", "expected_message"),
    [
        ("", "keys.txt has no public key, which begins with age1"),
        ("# nothing\n", "keys.txt has no public key"),
        (f"{PUBLIC}\n{PRIVATE}", "keys.txt is not a public key, which begins with age1: "),
        (PUBLIC.replace("zvk", "zvj"), "keys.txt is not a public key"),
    ],
)
def test_invalid_public_key_is_reported_without_quoting_it(text: str, expected_message: str, tmp_path: Path) -> None:
    path = tmp_path / "keys.txt"
    path.write_text(text)

    with pytest.raises(ConfigError) as error:
        load_public_keys(path)

    assert expected_message in str(error.value)
    assert PRIVATE not in str(error.value)


def test_public_key_cannot_decrypt(tmp_path: Path) -> None:
    path = tmp_path / "keys.txt"
    path.write_text(PUBLIC)

    with pytest.raises(ConfigError, match=r"line 1 of .* is not a private key, which begins with AGE-SECRET-KEY-1"):
        decrypt_bytes(EARLIER, path)
