"""Puts the result of a search or a list together: what was found, the matches, and guesses where those are few. Pure."""

from collections.abc import Sequence
from typing import Final, NamedTuple

from engram.recall.hits.search_types import SearchHit
from engram.recall.prompt.look_ups import notes
from engram.recall.prompt.look_ups.arguments import ANY_SPEAKER, FILE_SPEAKER, LookUp
from engram.recall.prompt.look_ups.message_lines import MessageWriter
from engram.recall.prompt.look_ups.page import Counts, Page, Result
from engram.recall.prompt.look_ups.passage_lines import FoundPassages, PassageWriter
from engram.recall.prompt.look_ups.selection import Outline
from engram.recall.ranking.candidates import Selection

FEW_MATCHES: Final = 20
"""More matches of a kind get no guesses of that kind."""

_ROLES: Final = frozenset({"", ANY_SPEAKER, FILE_SPEAKER, "user", "assistant", "tool"})


class Findings(NamedTuple):
    """What a look-up has found, before admission."""

    messages: Selection[SearchHit]
    passages: FoundPassages | None = None
    """None: there are no files, or they were not searched."""
    outline: Outline = Outline()
    limits: Sequence[str] = ()
    """Sentences on what was not searched."""
    is_standalone: bool = False
    has_shared: bool = False


def write_search(
    look_up: LookUp, findings: Findings, page: Page, messages: MessageWriter, passages: PassageWriter
) -> Result:
    """Return the result. Its counts are of what admission lets through."""
    found = findings.passages or FoundPassages()
    window, with_words, has_speaker = findings.outline
    matches = messages.admit_matches(findings.messages.matches, with_words)
    passage_matches = passages.admit_matches(found)
    counts = Counts(
        messages=None if window else len(matches.groups),
        passages=len(passage_matches) if found.is_counted else None,
    )
    for sentence in filter(None, [_describe_found(look_up, findings, counts), *findings.limits, found.note]):
        page.open_with(sentence)

    has_all_passages = passages.write_matches(passage_matches, min(len(matches.groups), page.free_places // 2))
    if len(passage_matches) <= FEW_MATCHES and not look_up.offset:
        passages.write_guesses(found.guesses, max(len(matches.groups), _reserve_for_guesses(findings, page)))
    if findings.is_standalone and window is None:
        messages.skip_earlier_pages(matches.groups)
    messages.write_matches(matches.groups, window)
    if page.next_offset is None:
        is_few = len(matches.groups) <= FEW_MATCHES
        messages.write_guesses(matches.doubtful, findings.messages.guesses if is_few else ())

    if not has_speaker and look_up.speaker not in _ROLES:
        page.notes.append(notes.describe_unknown_speaker(look_up.speaker))
    elif counts == Counts(0, 0):
        page.notes.append(notes.TRY_OTHERS)
    elif counts.messages == 0 and counts.passages and has_all_passages:
        page.notes.append(notes.NO_MORE)
    return page.render()._replace(counts=counts)


def _reserve_for_guesses(findings: Findings, page: Page) -> int:
    return page.free_places // 2 if findings.messages.guesses else 0


def _describe_found(look_up: LookUp, findings: Findings, counts: Counts) -> str:
    amounts = []
    if not look_up.is_only_for_files:
        amounts.append(notes.describe_messages(counts.messages, look_up, has_shared=findings.has_shared))
    if look_up.is_only_for_files or findings.passages is not None:
        amounts.append(notes.format_amount(counts.passages, "passage"))
    return notes.describe_found(amounts)
