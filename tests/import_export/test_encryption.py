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
from engram.import_export.encryption import BEGINNING, Decrypted, encrypted, new_pair, public_keys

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


def sealed(data: bytes, folder: Path, *public: str, step: int = 100_000) -> bytes:
    """Return what `data` is as an encrypted file."""
    path = folder / "keys.pub"
    path.write_text("\n".join(public or [PUBLIC]))
    keys = public_keys(path)

    async def parts() -> AsyncIterator[bytes]:
        for place in range(0, len(data), step):
            yield data[place : place + step]

    async def collect() -> bytes:
        return b"".join([part async for part in encrypted(parts(), keys)])

    return asyncio.run(collect())


def opened(data: bytes, key: Path, step: int = 1024 * 1024) -> bytes:
    with closing(Decrypted(io.BufferedReader(io.BytesIO(data)), "it", key)) as content:
        return b"".join(iter(lambda: content.read(step), b""))


@pytest.mark.parametrize("size", SIZES)
def test_what_was_encrypted_is_read_by_us_and_others(size: int, tmp_path: Path, key: Path) -> None:
    data = content(size)

    file = sealed(data, tmp_path, step=1 + size // 3)

    assert opened(file, key, step=1 + size // 2) == data
    assert pyrage.decrypt(file, [pyrage.x25519.Identity.from_str(PRIVATE)]) == data


def test_what_an_earlier_version_wrote_is_read(key: Path) -> None:
    assert opened(EARLIER, key) == b"Ann moved to Oslo"


def test_each_of_several_keys_opens_it_and_no_other(tmp_path: Path, key: Path) -> None:
    (private, public), other = new_pair(), tmp_path / "home.key"
    both = sealed(b"hello", tmp_path, public, PUBLIC)

    other.write_text(private)
    assert opened(both, other) == opened(both, key) == b"hello"
    other.write_text(new_pair()[0])
    with pytest.raises(ConfigError, match="it is encrypted to other keys"):
        opened(both, other)


def parts_of(file: bytes) -> tuple[bytes, list[bytes]]:
    """Return the head of a file with its nonce, and its sealed parts."""
    place = file.index(b"\n", file.index(b"\n--- ") + 1) + 1 + 16
    return file[:place], [file[start : start + SEALED_BYTES] for start in range(place, len(file), SEALED_BYTES)]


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
def test_parts_are_there_whole_and_in_order(change: Change, tmp_path: Path, key: Path) -> None:
    head, parts = parts_of(sealed(content(3 * PART_BYTES + 5), tmp_path))

    with pytest.raises(CorruptionError, match="was cut off, or is damaged"):
        opened(head + b"".join(change(parts)), key)


def test_every_byte_of_the_head_that_changes_is_noticed(key: Path) -> None:
    head, _ = parts_of(EARLIER)

    for place in range(len(BEGINNING), len(head)):
        with pytest.raises((ConfigError, CorruptionError, OSError)):
            opened(EARLIER[:place] + bytes([EARLIER[place] ^ 1]) + EARLIER[place + 1 :], key)


def test_a_file_need_not_be_read_to_its_end(tmp_path: Path, key: Path) -> None:
    file = sealed(content(10 * PART_BYTES), tmp_path)

    with closing(Decrypted(io.BufferedReader(io.BytesIO(file)), "it", key)) as opening:
        assert opening.read(5) == content(5)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("", "keys.txt has no public key, which begins with age1"),
        ("# nothing\n", "keys.txt has no public key"),
        (f"{PUBLIC}\n{PRIVATE}", "keys.txt is not a public key, which begins with age1: "),
        (PUBLIC.replace("zvk", "zvj"), "keys.txt is not a public key"),
    ],
)
def test_what_is_no_public_key_is_told_and_not_quoted(text: str, said: str, tmp_path: Path) -> None:
    path = tmp_path / "keys.txt"
    path.write_text(text)

    with pytest.raises(ConfigError) as error:
        public_keys(path)

    assert said in str(error.value)
    assert PRIVATE not in str(error.value)


def test_a_public_key_opens_nothing(tmp_path: Path) -> None:
    path = tmp_path / "keys.txt"
    path.write_text(PUBLIC)

    with pytest.raises(ConfigError, match=r"line 1 of .* is not a private key, which begins with AGE-SECRET-KEY-1"):
        opened(EARLIER, path)
