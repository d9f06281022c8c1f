"""The text of a key: `egk_`, 12 characters of id, `_`, 43 of secret, and a checksum of 6 against typing errors.

The secret is the seed of an Ed25519 key, and the log holds only the public key. So a log, a backup or an export reveals no usable key,
and no slow hash is needed: 256 random bits cannot be guessed.
"""

import hmac
import re
import zlib
from functools import cache
from secrets import choice, token_bytes
from typing import TYPE_CHECKING, Final, NamedTuple

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey

BASE62_DIGITS: Final = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
ID_CHARACTERS: Final = 12
SEED_BYTES: Final = 32
SECRET_CHARACTERS: Final = 43
"""62 ** 43 is more than 2 ** 256."""

CHECKSUM_CHARACTERS: Final = 6
OPERATOR_KEY_ID: Final = "operator"
"""Key id of the operator key in the settings. Generated ids are longer."""

KEY_PREFIX: Final = "egk_"

_KEY_PATTERN = re.compile(
    f"{KEY_PREFIX}([0-9A-Za-z]{{{ID_CHARACTERS}}})_([0-9A-Za-z]{{{SECRET_CHARACTERS + CHECKSUM_CHARACTERS}}})"
)


class PublicCredential(NamedTuple):
    """The part of a key that may be stored."""

    key_id: str
    public_key: bytes


def generate_key() -> tuple[str, PublicCredential]:
    """Return the text of a new key, which is stored nowhere, and the part of it that may be stored."""
    key_id = "".join(choice(BASE62_DIGITS) for _ in range(ID_CHARACTERS))
    seed = token_bytes(SEED_BYTES)
    text = f"{KEY_PREFIX}{key_id}_{_encode_base62(int.from_bytes(seed, 'big'), SECRET_CHARACTERS)}"
    signer = TokenSigner(key_id, _load_private_key(seed))
    return text + _checksum(text), PublicCredential(key_id, signer.public_key)


class TokenSigner(NamedTuple):
    """The private key that signs tokens, with its key id."""

    key_id: str
    private_key: Ed25519PrivateKey

    @property
    def public_key(self) -> bytes:
        """The public key that verifies its signatures, as raw bytes."""
        return self.private_key.public_key().public_bytes_raw()


def parse_key(text: str) -> TokenSigner | None:
    """Return the signer of a key, given as text; None when the text is no key, or its checksum is wrong."""
    match = _KEY_PATTERN.fullmatch(text)
    if match is None or _checksum(text[:-CHECKSUM_CHARACTERS]) != text[-CHECKSUM_CHARACTERS:]:
        return None
    number = _decode_base62(match[2][:SECRET_CHARACTERS])
    if number.bit_length() > 8 * SEED_BYTES:
        return None
    return TokenSigner(match[1], _load_private_key(number.to_bytes(SEED_BYTES, "big")))


@cache
def derive_operator_signer(digest: bytes) -> TokenSigner:
    """Return the signer of the operator key in the settings, given the SHA-256 of that key: a node keeps nothing else of it.

    That key can be any text, so it is no seed itself. The seed is derived from its hash, and so is the same on every node.
    """
    seed = hmac.digest(digest, b"engram: tokens of the operator's key", "sha256")
    return TokenSigner(OPERATOR_KEY_ID, _load_private_key(seed))


def load_public_key(public_key: bytes) -> Ed25519PublicKey:
    """Return the verifier for signatures of a key, given its public key as raw bytes."""
    from cryptography.hazmat.primitives.asymmetric import ed25519  # noqa: PLC0415 - a node without keys never needs it

    return ed25519.Ed25519PublicKey.from_public_bytes(public_key)


def _load_private_key(seed: bytes) -> Ed25519PrivateKey:
    from cryptography.hazmat.primitives.asymmetric import ed25519  # noqa: PLC0415 - likewise

    return ed25519.Ed25519PrivateKey.from_private_bytes(seed)


def _checksum(text: str) -> str:
    return _encode_base62(zlib.crc32(text.encode()), CHECKSUM_CHARACTERS)


def _encode_base62(number: int, characters: int) -> str:
    encoded = ""
    for _ in range(characters):
        number, digit = divmod(number, len(BASE62_DIGITS))
        encoded = BASE62_DIGITS[digit] + encoded
    return encoded


def _decode_base62(encoded: str) -> int:
    number = 0
    for digit in encoded:
        number = number * len(BASE62_DIGITS) + BASE62_DIGITS.index(digit)
    return number
