"""What a recall model reads of a message, and which answers it need not read. Pure."""

from typing import Final

from engram.chat_formats.reasoning import choose_embedded_text
from engram.events import RecallModelName, Role
from engram.inference.chunking import split_text
from engram.inference.lexicon import get_lexicon
from engram.inference.pretrained.recall_model import RECALL_MODELS
from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import has_user_text, typed_text, visible_text
from engram.projections.primary.turns import is_answer
from engram.recall.ranking.rank import FOREIGN_WORDS_MIN
from engram.recall.text.pleas import is_off_the_record
from engram.recall.text.small_talk import lacks_subject

ANSWER_BYTES_MAX: Final = 400
"""Answers are most of a chat's text, and their beginning names their topic. `benchmarks/README.md` compares other limits."""

REQUEST_CHARACTERS_MIN: Final = 40
"""A shorter request seldom names that topic."""


def choose_chunks(text: str, role: Role, model: RecallModelName) -> list[str]:
    """Return the parts of a message that get a vector each."""
    text = choose_embedded_text(text)
    if role == "assistant":
        return [text[start:end] for start, end in split_text(text, ANSWER_BYTES_MAX)[:1]]
    return [text[start:end] for start, end in split_text(text, RECALL_MODELS[model].chunk_bytes_max)]


def can_read(model: RecallModelName, text: str) -> bool:
    """Return whether a model knows the language of a text."""
    return model == "multilingual" or get_lexicon().foreign_language_score(text) < FOREIGN_WORDS_MIN


def is_long(text: str) -> bool:
    """Return whether the model would read only the beginning of an answer."""
    return len(text.encode()) > ANSWER_BYTES_MAX


def can_share_vector(request: MessageRow, answer: MessageRow, model: RecallModelName) -> bool:
    """Return whether the vector of a message may stand for the very next one.

    Only neighbours qualify. After tool steps, an answer is about their results. And a gap, such as a regenerated answer
    leaves, may as well be that of an erased request.
    """
    if not (has_user_text(request) and is_answer(answer)):
        return False
    if request.private or answer.private or is_off_the_record(request.text):
        return False
    text = visible_text(answer)
    return is_long(text) and can_read(model, text) and _names_topic(request, model)


def _names_topic(request: MessageRow, model: RecallModelName) -> bool:
    """Return whether a request is one chunk that the user has typed, with a subject of its own."""
    text = request.text
    if len(text) < REQUEST_CHARACTERS_MIN or len(text.encode()) > RECALL_MODELS[model].chunk_bytes_max:
        return False
    return text == typed_text(request) and can_read(model, text) and not lacks_subject(text)
