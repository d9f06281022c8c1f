"""The text of a key: `egk_`, 12 characters of id, `_`, 43 of secret, and a checksum of 6 against typing errors.

The secret is the seed of an Ed25519 key, and the log holds only the public key. So a log, a backup or an export reveals no usable key,
and no slow hash is needed: 256 random bits cannot be guessed.
"""

import hmac
import re
import zlib
from functools import cache
from secrets import choice, token_bytes
from typing import Final, NamedTuple

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey

DIGITS: Final = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
ID_CHARACTERS: Final = 12
SEED_BYTES: Final = 32
SECRET_CHARACTERS: Final = 43
"""62 ** 43 is more than 2 ** 256."""

SUM_CHARACTERS: Final = 6
OPERATOR: Final = "operator"
"""Key id of the operator key in the settings. Generated ids are longer."""

KEY_BEGINNING: Final = "egk_"

_key = re.compile(
    f"{KEY_BEGINNING}([0-9A-Za-z]{{{ID_CHARACTERS}}})_([0-9A-Za-z]{{{SECRET_CHARACTERS + SUM_CHARACTERS}}})"
)


class Credential(NamedTuple):
    """The part of a key that may be stored."""

    key_id: str
    public_key: bytes


def make_key() -> tuple[str, Credential]:
    """Return the text of a new key, which is stored nowhere, and the part of it that may be stored."""
    key_id = "".join(choice(DIGITS) for _ in range(ID_CHARACTERS))
    seed = token_bytes(SEED_BYTES)
    text = f"{KEY_BEGINNING}{key_id}_{_written(int.from_bytes(seed, 'big'), SECRET_CHARACTERS)}"
    signer = Signer(key_id, Ed25519PrivateKey.from_private_bytes(seed))
    return text + _sum(text), Credential(key_id, signer.public_key)


class Signer(NamedTuple):
    """The private key that signs tokens, with its key id."""

    key_id: str
    private_key: Ed25519PrivateKey

    @property
    def public_key(self) -> bytes:
        """The public key that verifies its signatures, as raw bytes."""
        return self.private_key.public_key().public_bytes_raw()


def signer_of(text: str) -> Signer | None:
    """Return the signer of a key, given as text; None when the text is no key, or its checksum is wrong."""
    match = _key.fullmatch(text)
    if match is None or _sum(text[:-SUM_CHARACTERS]) != text[-SUM_CHARACTERS:]:
        return None
    number = _number(match[2][:SECRET_CHARACTERS])
    if number.bit_length() > 8 * SEED_BYTES:
        return None
    return Signer(match[1], Ed25519PrivateKey.from_private_bytes(number.to_bytes(SEED_BYTES, "big")))


@cache
def operators_signer(digest: bytes) -> Signer:
    """Return the signer of the operator key in the settings, given the SHA-256 of that key: a node keeps nothing else of it.

    That key can be any text, so it is no seed itself. The seed is derived from its hash, and so is the same on every node.
    """
    seed = hmac.digest(digest, b"engram: tokens of the operator's key", "sha256")
    return Signer(OPERATOR, Ed25519PrivateKey.from_private_bytes(seed))


def verifier(public_key: bytes) -> Ed25519PublicKey:
    """Return the verifier for signatures of a key, given its public key as raw bytes."""
    return Ed25519PublicKey.from_public_bytes(public_key)


def _sum(text: str) -> str:
    return _written(zlib.crc32(text.encode()), SUM_CHARACTERS)


def _written(number: int, characters: int) -> str:
    written = ""
    for _ in range(characters):
        number, digit = divmod(number, len(DIGITS))
        written = DIGITS[digit] + written
    return written


def _number(written: str) -> int:
    number = 0
    for digit in written:
        number = number * len(DIGITS) + DIGITS.index(digit)
    return number
