"""Lets a follow-up such as "Give me the exact wording" keep the passages of the request that it is about. Pure."""

from collections.abc import Sequence
from itertools import chain, zip_longest

from engram.projections.primary.rows import MessageRow
from engram.projections.primary.speaker_role import has_user_text
from engram.recall.context.selection.followed_requests import find_followed_requests, has_subject
from engram.recall.context.selection.query import ContextQuery
from engram.recall.files.relevance import Relevance
from engram.recall.files.selection import LEADING, ChosenPassage, PassageSelection
from engram.recall.text.small_talk import has_back_reference


def list_followed_requests(question: ContextQuery, conversation: Sequence[MessageRow]) -> list[MessageRow]:
    """Return the requests that a question likely follows up on. It need not be in the conversation yet."""
    requests = list(filter(has_user_text, conversation))
    if not requests or has_subject(question.own_text):
        return []
    if question.message is None and requests[-1].text.strip() != question.own_text.strip():
        requests.append(requests[-1]._replace(text=question.own_text))
    return [requests[each.position] for each in find_followed_requests(requests) if each.is_likely]


def carry_passages(
    own: PassageSelection, earlier: Sequence[PassageSelection], question: ContextQuery
) -> PassageSelection:
    """Add as guesses the passages of the earlier requests that were about the files."""
    own = own._replace(degraded=any(each.degraded for each in (own, *earlier)))
    has_own_answer = own.relevance == "related" or not all(each.is_guess for each in own.passages)
    refers_back = question.includes_previous_turns or has_back_reference(question.own_text)
    relevance: Relevance = "related"
    if refers_back and not has_own_answer and all(each.relevance != "related" for each in earlier):
        relevance = "uncertain"
    rankings = [each.passages for each in earlier if each.relevance == relevance]
    carried = [each._replace(is_guess=True) for each in _interleave(*rankings)]
    if not carried:
        return own
    if has_own_answer and question.includes_previous_turns:
        ranked = _interleave(own.passages, carried)
    elif has_own_answer:  # it may as well be a new question on the files
        ranked = _interleave(own.passages, carried[:LEADING])
    elif refers_back:
        ranked = carried
    else:  # it may as well be a new subject
        ranked = [*own.passages[:1], *carried]
        relevance = "uncertain"
    # A passage keeps its first place, and stays a match if it is one for the question itself.
    passages = {(each.file_key, each.passage.line_id): each for each in (*ranked, *own.passages)}
    return own._replace(passages=list(passages.values()), relevance=relevance, unrelated=())


def _interleave(*rankings: Sequence[ChosenPassage]) -> list[ChosenPassage]:
    return [each for each in chain(*zip_longest(*rankings)) if each is not None]
