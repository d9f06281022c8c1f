"""Prefixes that some models want before each query and each text, such as "query:" and "passage:".

Both are a part of the model name of the vectors. So vectors with other prefixes have another name, and the name tells what to send.
"""

import re
from typing import Final, NamedTuple

import msgspec

_NAME: Final = re.compile(r'(.+) (\["(?:[^"\\]|\\.)*","(?:[^"\\]|\\.)*"\])', re.DOTALL)


class PrefixedModel(NamedTuple):
    """A model of a server, with its prefixes."""

    model: str
    query_prefix: str = ""
    text_prefix: str = ""

    @property
    def name(self) -> str:
        """The model name of its vectors."""
        if not self.query_prefix and not self.text_prefix:
            return self.model
        return f"{self.model} {msgspec.json.encode((self.query_prefix, self.text_prefix)).decode()}"


def parse_prefixed_model(name: str) -> PrefixedModel:
    """Return the model and the prefixes in a model name of vectors."""
    match = _NAME.fullmatch(name)
    return (
        PrefixedModel(name)
        if match is None
        else PrefixedModel(match[1], *msgspec.json.decode(match[2], type=tuple[str, str]))
    )


def add_prefix(prefix: str, text: str) -> str:
    """Return a text with a prefix before it."""
    return f"{prefix} {text}" if prefix else text
