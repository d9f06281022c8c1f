"""The one table of what apps send, and what their session has afterwards.

A capital word is a question and a small one an answer. `:x` is a call and `=x` its result. `@1` is the app's id, and `!` marks
what is erased. A stored question ends in `+` if it came with the turn before it, and in `-` if it came with another history.
A reply with `~` is not recalled.
"""

import re

import pytest

from engram.api.memory.chat_comparison import Line, SentChat, StoredChat, compare_chats

WORD = re.compile(r"(?P<erased>!)?(?P<step>[:=])?(?P<words>\w+)(?:@(?P<id>\w+))?(?P<mark>[-+*~])?")


def parse_line(word: str) -> Line:
    erased, step, words, message_id, mark = WORD.fullmatch(word).groups()
    kind = {":": "call", "=": "result"}.get(step, "question" if words[0].isupper() else "answer")
    hashes = frozenset([hash(words)] if step else [])
    if erased:
        return Line(kind, call_hashes=hashes, is_erased=True)
    continues_chat = {"+": True, "-": False}.get(mark)
    line = Line(kind, f"<{words}>", message_id, hashes, continues_chat=continues_chat)
    return line._replace(is_newer=mark == "*", is_recalled=mark != "~")


def follow(stored: str, sent: str, intent=None, *, was_deleted=False) -> str:
    """Return the session afterwards. What is set aside follows `|`, and what is erased `!`."""
    own, other = stored.split(), sent.split()
    lines = list(map(parse_line, own))
    ids = [WORD.fullmatch(word)["id"] for word in own]
    used_ids, erased_ids = (
        set(ids) - {None},
        {each for each, word in zip(ids, own, strict=True) if each and "!" in word},
    )
    session = StoredChat(lines, was_deleted=was_deleted, used_ids=used_ids, erased_ids=erased_ids)
    plan = compare_chats(session, SentChat(list(map(parse_line, other)), intent=intent))
    cut = len(own) if plan.cut is None else plan.cut
    words = [*own[:cut], *(other[position] for position in plan.missing)]
    words += [] if plan.cut is None else ["?" if plan.erases else "|", *own[cut:]]
    return " ".join(re.sub(r"[-+*~@].*", "", word) for word in words if word[0] != "!").replace("?", "!")


SCENARIOS = {
    "the first question": ("", "A", "A"),
    "a history for an empty session": ("", "A a B", "A a B"),
    "the question alone": ("A a", "B", "A a B"),
    "the same words again": ("A a", "A", "A a A"),
    "a retry before any answer": ("A a B", "B", "A a B"),
    "a retry with the whole chat": ("A a B+", "A a B", "A a B"),
    "questions that got no answer": ("A B", "A B C", "A B C"),
    "a message of the app before each question": ("X A a", "X B", "X A a X B"),
    "the whole chat": ("A a B+ b", "A a B b C", "A a B b C"),
    "its last messages": ("A a B+ b C+ c", "b C c D", "A a B b C c D"),
    "missed turns": ("A a", "A a B b C c D", "A a B b C c D"),
    "missed turns among equal ones": ("A a A+ a", "A a A a A a A a A", "A a A a A a A a A"),
    "a missed turn like the last stored one": ("A a Y+ y", "A a Y y B b Y y C", "A a Y y B b Y y C"),
    "a missed answer": ("A a B+", "A a B b C", "A a B b C"),
    "a second answer": ("A a", "A a b B", "A a b B"),
    "steps that the page does not show": ("A :x =x a", "A a B", "A :x =x a B"),
    "a step of a run": ("A :x", "A :x =x", "A :x =x"),
    "calls that are numbered anew": ("A :x =x :x", "A :x =x :x =x", "A :x =x :x =x"),
    "the same call id in a new turn": ("A :x =x a", "B :x =x", "A :x =x a B :x =x"),
    "one of two results is stored": ("A :x :y =y", "A :x :y =x =y", "A :x :y =y =x"),
    "only the replies of a run": ("A :x@1 =x", ":x@1 =x a@2", "A :x =x a"),
    "a turn of an outage like the stored one": ("A a@1", "A a@2", "A a A a"),
    "a turn of an outage that is sent twice": ("A a@1", "A a@1", "A a"),
    "a message that was added to a running loop": ("A :x =x a", "A :x =x S a B", "A :x =x S a B | a"),
    "a turn after an earlier answer was erased and written anew": ("A !a !B !b c", "A c C", "A c C"),
    "an edit after that": ("A !a !B !b c C+ d", "A c D", "A c D | C d"),
    "a regeneration after the only earlier answer was erased": ("A@1 !a B@2+ b", "A@1 B@2", "A B | b"),
    "an edit after that erasure": ("A@1 !a B@2+ b C@3+ c", "A@1 D@2", "A D | B b C c"),
    "an answer whose question was erased, as was the answer before": ("A !a !B b~", "A B b C", "A b C"),
    "an edit after an erased question that the app still shows": ("!A@1 !a B@2+ b", "A@1 C@2", "C | B b"),
    "a regenerated last answer": ("A a B+ b", "A a B", "A a B | b"),
    "a regenerated answer among equal turns": ("A a A+ a", "A a A", "A a A | a"),
    "a regenerated first answer": ("A@1 a B@2+ b", "A@1", "A | a B b"),
    "another last answer": ("A a", "A x B", "A x B | a"),
    "another earlier answer": ("A a B+ b C+ c", "A a B x D", "A a B x D | b C c"),
    "an edit without ids": ("A a B+ b C+ c", "A a X", "A a X | B b C c"),
    "an edit before a repeated turn": ("A a Y+ y B+ b Y+ y", "A a Y y X", "A a Y y X | B b Y y"),
    "an edit under the same id": ("A@1 a B@2 b", "A@1 a X@2", "A a X | B b"),
    "an edit that was missed": ("A@1 a B@2+ b", "A@1 a X@2 x C", "A a X x C | B b"),
    "a page that numbers from 1 again": ("A@1 a B@2 b", "X@1", "A a B b X"),
    "a redacted copy": ("A a B+ b", "A a X b C", "A a B b C"),
    "examples before each question": ("X- x A- a", "X x B", "X x A a B"),
    "turns of another program": ("A a X x", "A a B", "A a X x B"),
    "the turn after those": ("A a B+ b X x C- c", "A a B b C c D", "A a B b X x C c D"),
    "a history with nothing in common": ("A a", "X x B", "A a X x B"),
    "a history that is rewritten in each turn": ("X- x B- b", "Y y Z z C", "X x B b C"),
    "an erased early question": ("!A a B+ b", "A a B b C", "a B b C"),
    "an erased last question": ("A a !B b", "A a B b C", "A a b C"),
    "an erased last answer": ("A a B+ !b", "A a B b C", "A a B C"),
    "an erased last turn": ("A a !B !b", "A a B b C", "A a C"),
    "a missed turn after an erased one": ("A a !B !b", "A a B b C c D", "A a C c D"),
    "a cleared session": ("!A !a", "A a B b C", "C"),
    "an erased result of the run": ("A :x@1 !=x@2", "A :x@1 =x@2 :y@3 =y@4", "A :x :y =y"),
    "an answer to a cleared session": ("!A", "a@1", ""),
    "an older tab with an erased question": ("A a !B !b X+ x", "A a B b C", "A a X x C"),
    "an older tab with an erased answer": ("A !a x", "A a B", "A x B"),
    "an older tab after a replaced turn": ("A a !B !b B+ x", "A a B b C", "A a B x C"),
    "a late turn that the chat has left behind": ("A a X@2* x*", "A a B@2 b@3", "A a X x"),
    "a late turn that another process has stored": ("A a B* b* C* c*", "A a B b@3", "A a B b C c"),
}


@pytest.mark.parametrize(("stored", "sent", "expected"), SCENARIOS.values(), ids=SCENARIOS)
def test_a_session_follows_its_chat(stored, sent, expected):
    assert follow(stored, sent) == expected


@pytest.mark.parametrize(
    ("stored", "sent", "intent", "expected"),
    [
        ("A@1 a B@2+ b", "X@1", "replace", "X ! A a B b"),
        ("A@1 a B@2+ b", "A@1 a B@2", "replace", "A a B ! b"),
        ("A@1 a B@2+ b", "A@1 a X@9", "replace", "A a X | B b"),
        ("A@1 a B@2+ b", "A@1 a C@3", "new", "A a B b C"),
        ("A@1 a B@2+ b", "A@1 a C@2", "new", "A a B b C"),
        ("A@1 a B@2+ b", "A@1 x C@3", "new", "A x C | a B b"),
    ],
)
def test_only_an_edit_that_the_app_names_erases(stored, sent, intent, expected):
    assert follow(stored, sent, intent) == expected


@pytest.mark.parametrize(
    ("stored", "sent", "expected"),
    [("", "A a B", "B"), ("", "A a X B", "X B"), ("B- b", "A a B b C", "B b C"), ("B@2- b", "A a X@2", "X | B b")],
)
def test_the_history_of_a_deleted_session_stays_away(stored, sent, expected):
    assert follow(stored, sent, was_deleted=True) == expected
