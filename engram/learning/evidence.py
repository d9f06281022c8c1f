"""Finds the messages of a batch that a note's words come from, in any script. Pure.

A model may reword, so most words of a note need no source. Its names, numbers and addresses do.
"""

import re
import unicodedata
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property, lru_cache
from itertools import pairwise, takewhile
from typing import Final, Literal, NamedTuple

from engram.inference.tokens import load_encoding
from engram.learning.exchanges import is_displayable
from engram.learning.prompt import Batch
from engram.learning.quotes import FIRST_UNSPACED_CODE_POINT, find_quote, normalize

STEM_CHARACTERS: Final = 5
"""Words that begin with so many equal letters count as forms of one word."""

ENDING_CHARACTERS_MAX: Final = 2
SHORT_WORD_CHARACTERS: Final = 3

COMMON_TOKENS: Final = 4000
"""A word that is one of the first so many tokens of cl100k_base is too common to say where a note comes from."""

GERMAN_SUBJECTS: Final = ("nutzer", "benutzer")
"""They show that a note is in German, where a capital does not mark a name."""

_number: Final = re.compile(r"\d+(?:[.,:]\d+)*")
_thousands: Final = re.compile(r"[1-9]\d{0,2}(?:\.\d{3})+")
_address_mark: Final = re.compile(r"@|://|[a-z0-9]\.[a-z]{2}", re.IGNORECASE)


class Source(NamedTuple):
    """A message of a batch: the user's message of a turn, or the assistant's before it."""

    turn_index: int
    role: Literal["user", "assistant"]


class Word(NamedTuple):
    """A word, a number, or two neighbouring characters of a script without spaces."""

    key: str
    """Without case and accents."""
    form: Literal["number", "capitalized", "lower", "caseless"]
    """The first word of a sentence counts as `lower`."""

    @property
    def is_distinctive(self) -> bool:
        """Whether it is rare enough to show where it was taken from."""
        return self.form != "lower" or (len(self.key) > SHORT_WORD_CHARACTERS and not _is_common(self.key))


class Trace(NamedTuple):
    """Where the words of a text come from."""

    sources: tuple[Source, ...]
    """Besides the note's own message."""
    is_confirmed: bool
    """Whether the batch has all its names, numbers and addresses."""
    uses_known_notes: bool
    """Whether a word that the batch lacks is from a known note."""
    masked_text: str
    """The text without the names and numbers that the batch lacks."""


class Vocabulary:
    """The words of a text, to look others up in."""

    def __init__(self, text: str) -> None:
        self.words = frozenset(split_words(text))
        self._keys = {word.key for word in self.words}
        self._keys |= {part for key in self._keys if key.count(".") > 1 for part in key.split(".")}  # of a date

    def has_exactly(self, word: Word) -> bool:
        """Return whether the text has a word in this form, whatever its case."""
        return word.key in self._keys

    def has(self, word: Word) -> bool:
        """Return whether the text has a word in any form."""
        return self.has_exactly(word) or (word.form != "number" and any(_is_form_of(word, each) for each in self.words))


class Evidence:
    """The words of a batch. `known_names` are the people and places that its known notes are about."""

    def __init__(self, batch: Batch, known_names: Iterable[str] = ()) -> None:
        self._turns = batch.turns
        self._messages: dict[Source, Vocabulary] = {}
        for index, turn in enumerate(batch.turns):
            self._messages[Source(index, "assistant")] = Vocabulary(turn.assistant_text)
            self._messages[Source(index, "user")] = Vocabulary(turn.user_text)
        self._known_texts = batch.known_texts
        self._known = Vocabulary("\n".join(batch.known_texts))
        self._known_counts = Counter(word.key for text in batch.known_texts for word in set(split_words(text)))
        self._known_names = Vocabulary("\n".join(known_names))

    def trace(self, text: str, turn_index: int) -> Trace:
        """Return where the words of a note on a turn come from: each from the nearest message that has it."""
        own, words = self._messages[Source(turn_index, "user")], split_words(text)
        is_german = _is_german(words)
        words[:1] = [self._mark_known_name(word) for word in words[:1]]
        spelled_out = {word for word, initials in _find_initials(words) if self._find_nearest(initials, turn_index)}
        sources: list[Source | None] = []
        unsaid: list[Word] = []
        for word in [*words, *(initials for word, initials in _find_initials(words) if word in spelled_out)]:
            if word.is_distinctive and not own.has(word) and not _is_subject(word):
                sources.append(source := self._find_nearest(word, turn_index))
                if source is None and word not in spelled_out:
                    unsaid.append(word)
        missing = {word.key for word in unsaid if self._needs_source(word, is_german=is_german)}
        has_addresses = self._has_addresses(text, turn_index)
        pieces = [
            piece if missing.isdisjoint(word.key for word in split_words(piece)) else "…" for piece in text.split()
        ]
        return Trace(
            sources=tuple(sorted(set(filter(None, sources)))),
            is_confirmed=has_addresses and not missing,
            uses_known_notes=any(map(self._known.has, unsaid)),
            masked_text=" ".join(pieces) if has_addresses and set(pieces) != {"…"} else "",
        )

    def allows_cue(self, cue: str, text: str, turn_index: int) -> bool:
        """Return whether a cue takes no name, number or address from anywhere but the note with this text, and its message.

        A capital alone, as in "update my CV", is no reason: a cue is only searched, and never shown to a model.
        """
        own, note = self._messages[Source(turn_index, "user")], Vocabulary(text)
        is_german = _is_german(note.words)
        names = frozenset() if is_german else self._names
        return self._has_addresses(cue, turn_index) and not any(
            (word.key in names or self._is_borrowed(word, is_german=is_german))
            and not (own.has(word) or note.has(word))
            for word in split_words(cue)
        )

    def has_names_of(self, text: str, known_index: int) -> bool:
        """Return whether a text has names, and a known note has all of them."""
        known = Vocabulary(self._known_texts[known_index])
        words = split_words(text)
        names = [
            word for word in words if word.form != "number" and self._needs_source(word, is_german=_is_german(words))
        ]
        return bool(names) and all(map(known.has, names))

    def count_unsaid_words(self, text: str, turn_index: int) -> int:
        """Return how many distinctive words of a text are neither in a turn, nor usual in notes, as "the user" is."""
        said = [self._messages[Source(turn_index, "user")], self._messages[Source(turn_index, "assistant")]]
        return sum(
            word.is_distinctive and not _is_subject(word) and self._known_counts[word.key] <= 1
            and not any(each.has(word) for each in said)
            for word in set(split_words(text))
        )  # fmt: skip

    @cached_property
    def _names(self) -> frozenset[str]:
        """The names in all messages and known notes: a cue may have one without its capital."""
        words = (word for each in (*self._messages.values(), self._known) for word in each.words)
        return frozenset(word.key for word in words if word.form == "capitalized" and not _is_common(word.key))

    def _mark_known_name(self, word: Word) -> Word:
        """Return the first word of a text, as a name if it is a known one: its capital does not tell."""
        return (
            word._replace(form="capitalized")
            if word.form == "lower" and self._known_names.has_exactly(word) and not _is_common(word.key)
            else word
        )

    def _is_borrowed(self, word: Word, *, is_german: bool) -> bool:
        if word.form == "capitalized" and not is_german:
            sources = (*self._messages.values(), self._known)
            return any(word in each.words for each in sources) or self._known_names.has(word)
        return self._needs_source(word, is_german=is_german)

    def _needs_source(self, word: Word, *, is_german: bool) -> bool:
        if word.form == "caseless" or (word.form == "capitalized" and is_german):
            return self._known_names.has(word)
        return word.form != "lower"

    def _find_nearest(self, word: Word, turn_index: int) -> Source | None:
        """Return the latest message up to the turn that has a word; for a name or number, else the first later one."""
        sources = list(self._messages)
        end = sources.index(Source(turn_index, "user")) + 1
        later = sources[end:] if word.form in {"number", "capitalized"} else []
        return next((each for each in [*reversed(sources[:end]), *later] if self._messages[each].has(word)), None)

    def _has_addresses(self, text: str, turn_index: int) -> bool:
        """Return whether the user has written each address of a text: one from the assistant may have come from a web page."""
        addresses = [word for word in text.split() if _address_mark.search("".join(filter(str.isprintable, word)))]
        return all(map(is_displayable, text)) and all(
            find_quote(each, self._turns[turn_index].user_text) for each in addresses
        )


def split_words(text: str) -> list[Word]:
    """Return the words of a text in order, and then its numbers."""
    words: list[Word] = []
    begins_sentence = True
    for piece in unicodedata.normalize("NFC", text).split():
        for run in "".join(map(_keep_letter, piece)).split():
            words += _split_run(run, begins_sentence=begins_sentence)
            begins_sentence = False
        begins_sentence = piece[-1] in ".!?"
    return words + [Word(_normalize_number(number), "number") for number in _number.findall(text)]


def shares_words(text: str, other: str) -> bool:
    """Return whether two texts have a distinctive word in common."""
    return any(map(Vocabulary(other).has, (word for word in split_words(text) if word.is_distinctive)))


def _split_run(run: str, *, begins_sentence: bool) -> Iterator[Word]:
    if any(ord(each) >= FIRST_UNSPACED_CODE_POINT and unicodedata.category(each) == "Lo" for each in run):
        latin = "".join(each if each.isascii() else " " for each in run).split()
        yield from (word for each in latin for word in _split_run(each, begins_sentence=False))
        yield from (Word(a + b, "caseless") for a, b in pairwise(run) if not (a.isascii() or b.isascii()))
    elif run.lower() == run.upper():
        yield Word(run, "caseless" if len(run) > ENDING_CHARACTERS_MAX else "lower")
    else:
        is_name = run[0].isupper() and len(run) > 1 and not begins_sentence
        yield Word(normalize(run), "capitalized" if is_name else "lower")


@lru_cache(4096)
def _keep_letter(character: str) -> str:
    return character if unicodedata.category(character)[0] in "LM" else " "


def _normalize_number(number: str) -> str:
    """Return one spelling for "2,5" and "2.5", and for "1,000" and "1000"; "2.5" and "25" differ."""
    plain = "".join(str(unicodedata.decimal(each, ".")) for each in number)
    if _thousands.fullmatch(plain):
        return plain.replace(".", "")
    parts = plain.split(".")
    kept = parts[1:] if len(parts) == 2 else []  # noqa: PLR2004 - the zeros of a fraction count
    return ".".join([*(part.lstrip("0") or "0" for part in parts[: len(parts) - len(kept)]), *kept])


def _is_form_of(word: Word, other: Word) -> bool:
    """Return whether two words differ only as inflected forms, compounds or abbreviations do. "Theo" is no form of "they"."""
    if word.key[:2] != other.key[:2]:
        return len(word.key) >= STEM_CHARACTERS and word.key in other.key
    stem = sum(1 for _ in takewhile(lambda pair: pair[0] == pair[1], zip(word.key, other.key, strict=False)))
    ending = max(len(word.key), len(other.key)) - stem
    is_name = word.form == other.form == "capitalized"
    is_abbreviation = word.form == "capitalized" and stem == len(other.key)
    return (
        stem >= STEM_CHARACTERS
        or (is_name and 2 * stem > len(word.key))
        or (
            stem >= SHORT_WORD_CHARACTERS
            and (ending <= ENDING_CHARACTERS_MAX or is_abbreviation)
            and not _is_common(other.key)
        )
    )


def _find_initials(words: Sequence[Word]) -> Iterator[tuple[Word, Word]]:
    """Yield each word of a name of several words, with the name's initials: "NYC" confirms "New York City"."""
    start = 0
    for end, word in enumerate([*words, Word("", "lower")]):
        if word.form != "capitalized":
            if len(name := words[start:end]) > 1:
                initials = Word("".join(each.key[:1] for each in name), "capitalized")
                yield from ((each, initials) for each in name if not _is_common(initials.key))
            start = end + 1


def _is_german(words: Iterable[Word]) -> bool:
    return any(word.key.startswith(GERMAN_SUBJECTS) for word in words)


def _is_subject(word: Word) -> bool:
    return word.key.startswith((*GERMAN_SUBJECTS, "user"))


def _is_common(key: str) -> bool:
    tokens = load_encoding().encode_ordinary(f" {key}")
    return len(tokens) == 1 and tokens[0] < COMMON_TOKENS
