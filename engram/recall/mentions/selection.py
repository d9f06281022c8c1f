"""Decides which items are listed for a subject, and why. An item is optional if it may be about something else, or has much else in it.

docs/rules.md#mentions explains the reasons. A subject needs a word besides those like "my", and its words match in any
order and form. Words in different sentences, or in what may be another sense, are only `similar`. A file names the
subject by its name, or in most of its sentences. Corrections are recognized in the languages of standing instructions,
except Swedish.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from itertools import groupby
from typing import Final, Literal, NamedTuple, get_args

from engram.errors import AnswerTooLargeError
from engram.recall.mentions import details
from engram.recall.mentions.conversation import Conversation
from engram.recall.mentions.items import Item
from engram.recall.mentions.related import find_related
from engram.recall.mentions.subject import Sentence, Subject, TextMatch, normalize_words, split_sentences
from engram.recall.mentions.vocabulary import Vocabulary
from engram.recall.text.corrections import is_correction, resembles_correction
from engram.recall.text.first_person import is_about_addressee, is_about_author
from engram.recall.text.query_cues import has_question_mark
from engram.recall.text.small_talk import has_back_reference, is_small_talk
from engram.recall.text.terms import hash_terms

SureReason = Literal["names", "repeats", "answers", "tool_call", "derived", "speaker", "reply"]
Reason = Literal[
    SureReason, "similar", "other_person", "nearby", "same_detail", "passing", "old_version", "system_prompt", "current_turn",
    "related", "session_metadata", "agent_file", "summary_only",
]  # fmt: skip

NOT_ERASABLE: Final = frozenset[Reason]({"session_metadata", "agent_file", "summary_only"})

MENTIONS_MAX: Final = 20_000
"""Items of one list: their references fit the body of one request."""

PASSING_CHARACTERS: Final = 2_000
"""A text that names the subject less than once in so many characters is mostly about other things."""

SHORT_REPLY_CHARACTERS: Final = 400
"""A reply of a few sentences has one topic. A longer one shares words with any subject by chance."""

ANSWER_WORDS_MAX: Final = 12
"""A longer message after a question may well change the topic."""

ROUTINE_FIELD_MIN: Final = 3
"""The name of a field that so many messages have says nothing about them: "my name" is not meant by `model_name`."""

CURRENT_TURN_MS: Final = 15 * 60 * 1000
"""A tool call that has no result after this time was abandoned."""

_PERSON: Final = re.compile(r"\b(?:he|she|they|his|her|their)\b", re.IGNORECASE)
"""After a salary, "It is 52,000." is a new value, but "He is 12." is a new fact."""

_SURE_REASONS: Final = frozenset(get_args(SureReason))


class Mention(NamedTuple):
    """An item in the list."""

    item: Item
    reason: Reason
    is_optional: bool
    sentence: Sentence | None = None
    """The part that it is listed for; None: all of it."""
    erased_with: Sequence[Item] = ()
    """The listed messages that take it with them."""


def select_mentions(
    items: Sequence[Item], subject: Subject, old_versions: Mapping[Item, Sentence], now_ms: int
) -> list[Mention]:
    """Return the items to list, in their order: session by session, and messages before what is derived from them.

    `old_versions` are the items that named the subject earlier. More than MENTIONS_MAX sure items raise AnswerTooLargeError.
    """
    selection = _Selection(Vocabulary(items, subject.check_cancelled), subject)
    spoken = (item for item in items if item.role not in {None, "system"})
    conversations = [Conversation(list(each)) for _, each in groupby(spoken, lambda item: item.ref.session_key)]
    for conversation in conversations:
        selection.follow_conversation(conversation)
    selection.add_labeled(subject)
    selection.add_repeated_values(items)
    for item, sentence in old_versions.items():
        selection.add(item, "old_version", sentence)
    selection.add_related(items, subject, conversations)
    for conversation in conversations:
        for turn in filter(selection.has_any, conversation.turns):
            selection.complete_tool_calls(turn)
        if _is_under_way(conversation.last_turn, now_ms):
            selection.spare(conversation.last_turn, "current_turn")
    selection.spare([item for item in items if item.ref.kind == "session"], "session_metadata")
    selection.spare([item for item in items if item.ref.kind == "file" and item.session.user_id is None], "agent_file")
    selection.add_derived(items)
    _check_count(sum(not each.is_optional for each in selection.mentions.values()))
    return [selection.mentions[item] for item in items if item in selection.mentions]


def select_turns(items: Sequence[Item], reasons: Mapping[Item, Literal["speaker", "reply"]]) -> list[Mention]:
    """Return a speaker's messages, the replies to them, and what is derived from either. It raises like `select_mentions`."""
    mentions = {item: Mention(item, reason, is_optional=False) for item, reason in reasons.items()}
    for item in items:
        if sources := [source for source in item.erased_with if source in mentions]:
            mentions[item] = Mention(item, "derived", is_optional=False, erased_with=sources)
    if len(mentions) > MENTIONS_MAX:
        raise AnswerTooLargeError(
            f"the speaker's turns have {len(mentions)} items, and the limit of a list is {MENTIONS_MAX}: ask for each session"
        )
    return [mentions[item] for item in items if item in mentions]


class _Selection:
    """The list while it grows. It begins with the items that have the subject's words."""

    def __init__(self, vocabulary: Vocabulary, subject: Subject) -> None:
        self._vocabulary = vocabulary
        self._candidates = vocabulary.select(subject.may_fit, subject.words)
        self.mentions: dict[Item, Mention] = {}
        self._statements: dict[Item, Sequence[Sentence]] = {}
        """What items say about the subject. Those that only repeat it are left out, or the list would drift to other topics."""
        for item in self._candidates:
            if (match := subject.match(item.text)) is not None:
                self.add(item, _judge_match(item, match, subject), match.best)
                if self._is_sure(item):
                    self._statements[item] = list(details.select_statement(match))
                    _check_count(len(self._statements))

    def has_any(self, items: Sequence[Item]) -> bool:
        """Return whether one of the items is listed."""
        return not self.mentions.keys().isdisjoint(items)

    def add(self, item: Item, reason: Reason, sentence: Sentence | None = None) -> None:
        """List an item. It keeps its first reason, unless that was in doubt and this one is not."""
        if item not in self.mentions or (reason in _SURE_REASONS and not self._is_sure(item)):
            self.mentions[item] = Mention(item, reason, reason not in _SURE_REASONS, sentence)

    def spare(self, items: Sequence[Item], reason: Reason) -> None:
        """Make those of the items optional that are listed."""
        for item in self.mentions.keys() & items:
            self.mentions[item] = self.mentions[item]._replace(reason=reason, is_optional=True)

    def follow_conversation(self, conversation: Conversation) -> None:
        """Add the answers, replies and remarks after a message that names the subject, until the user turns to something else."""
        said: set[int] = set()
        pairs = conversation.pairs
        for previous, turn in (pair for pair in pairs if said or self.has_any(pair[0]) or self.has_any(pair[1])):
            self._vocabulary.check_cancelled()
            request = turn[0]
            if previous and request not in self.mentions:
                self._add_follow_up(request, previous, is_on_subject=bool(said))
            if request not in self.mentions or self.mentions[request].reason not in {"nearby", "answers"}:
                said = set()
            is_answered = False
            # A colleague may have written before the reply came.
            for item in conversation.add_shared_replies(turn) if request in self._statements else turn:
                if item in self._statements:
                    if item.role != "assistant" or len(item.text) <= SHORT_REPLY_CHARACTERS:
                        said |= details.extract_details(self._statements[item])
                    self._add_repeated_request(request, self._statements[item])
                elif item is not request:
                    self._add_reply(item, request, said, is_answered=is_answered)
                is_answered |= item.role == "assistant" and not item.call_ids

    def add_labeled(self, subject: Subject) -> None:
        """Add the messages whose metadata or data name the subject."""
        labeled = (item for item in self._candidates if item.labels)
        matches = {item: match.naming for item in labeled if (match := subject.match(item.labels))}
        fields = Counter(line.text.partition(": ")[0] for lines in matches.values() for line in lines)
        for item, lines in matches.items():
            if item in self.mentions and self.mentions[item].reason != "nearby":
                continue  # its text has decided, and its data may have that text again
            for line in lines:
                field, _, value = line.text.partition(": ")
                is_routine = fields[field] >= ROUTINE_FIELD_MIN and not subject.is_named_by(value or field)
                self.add(item, "passing" if is_routine else "names", line)

    def add_repeated_values(self, items: Sequence[Item]) -> None:
        """Add what has the subject's number, code or name, in any conversation."""
        terms_by_value, aliases = self._collect_values()
        phrases_by_word: defaultdict[str, list[str]] = defaultdict(list)
        for phrase in aliases | terms_by_value.keys():
            phrases_by_word[phrase.split()[0]].append(phrase)
        in_request: set[str] = set()
        candidates = set(self._vocabulary.select(phrases_by_word.__contains__, phrases_by_word))
        for item in items if candidates else ():
            is_skipped = item not in candidates or self._is_sure(item)
            found = [] if is_skipped else list(details.find_phrases(item.whole_text, phrases_by_word))
            if item.role not in {"assistant", "tool"}:
                in_request = {phrase for phrase, _ in found}
            for phrase, sentence in found:
                self._vocabulary.check_cancelled()
                terms = terms_by_value.get(phrase)
                is_same = terms is not None and _is_same_value(
                    item, sentence, phrase, terms, is_recalled=phrase not in in_request
                )
                self.add(item, "repeats" if is_same else "same_detail", sentence)

    def add_related(self, items: Sequence[Item], subject: Subject, conversations: Sequence[Conversation]) -> None:
        """Add the nearest of the other items, with the rest of their exchanges: a bare value is near no word."""
        others = {item for item in items if item not in self.mentions and item.ref.kind not in {"session", "summary"}}
        others -= {item for item in others if item.session.user_id is None and item.ref.kind == "file"}
        related = find_related(others, self._vocabulary, subject.words)
        for item, sentence in related.items():
            self.add(item, "related", sentence)
        marked = related.keys() | self._statements.keys()
        for conversation in conversations:
            for previous, turn in conversation.pairs:
                is_answer = previous and previous[-1] in related and details.is_question(related[previous[-1]].text)
                if is_answer or not marked.isdisjoint(turn):
                    for item in turn:
                        self.add(item, "related")

    def complete_tool_calls(self, turn: Sequence[Item]) -> None:
        """Add the rest of listed tool calls: a model's API refuses a call without its results, and a result without its call."""
        for _ in ("calls of results", "their other results"):
            call_ids = {call_id for item in turn if self._is_sure(item) for call_id in item.call_ids}
            for item in turn:
                if not call_ids.isdisjoint(item.call_ids):
                    self.add(item, "tool_call")

    def add_derived(self, items: Sequence[Item]) -> None:
        """Add the messages of listed notes and statements, and then whatever is erased with a listed message."""
        derived = [item for item in items if item.erased_with]
        for item in derived:
            if item.ref.kind != "summary" and self._is_sure(item):
                self.add(item.erased_with[0], "nearby")
        for item in derived:
            sources = [source for source in item.erased_with if source in self.mentions]
            if any(map(self._is_sure, sources)):
                self.add(item, "derived")
            elif sources and (item not in self.mentions or item.ref.kind == "summary"):
                self.mentions[item] = Mention(item, "derived", is_optional=True)
            elif item.ref.kind == "summary":
                self.spare([item], "summary_only")
            if sources:
                self.mentions[item] = self.mentions[item]._replace(erased_with=sources)

    def _is_sure(self, item: Item) -> bool:
        return item in self.mentions and not self.mentions[item].is_optional

    def _add_follow_up(self, request: Item, previous: Sequence[Item], *, is_on_subject: bool) -> None:
        """Add a user's message that answers a question about the subject, corrects it, or may refer to it."""
        was_asked = previous[-1].role == "assistant" and self._asks(previous[-1])
        stated = self._statements.get(previous[0], ())
        if not (was_asked or stated or is_on_subject) or is_small_talk(request.text):
            return
        sentences = split_sentences(request.text)
        words = [word for sentence in sentences for word in sentence.words]
        numbers = set(hash_terms(filter(details.has_digit, words)))
        is_short = len(words) <= ANSWER_WORDS_MAX and not has_question_mark(request.text)
        is_number = bool(numbers) and details.extract_details(sentences) <= numbers
        refers_back = any(has_back_reference(sentence.text) for sentence in sentences[:1])
        answers = was_asked and (is_number or len(words) <= details.FRAGMENT_WORDS_MAX or has_back_reference(words[0]))
        shapes = {word.isdigit() for each in stated for word in each.words if details.has_digit(word)}
        is_alike = any(
            word.isdigit() in shapes for word in words if details.has_digit(word)
        )  # a code corrects no number
        corrects = is_number and refers_back and is_alike and _PERSON.search(request.text) is None
        is_doubtful = bool(stated) and resembles_correction(request.text, previous[0].text)
        is_remark = is_short and (is_number or (stated and not is_about_author(request.text)))
        if (is_short and (answers or corrects)) or (stated and is_correction(request.text, previous[0].text)):
            self.add(request, "answers")
            self._statements[request] = sentences
        elif was_asked or refers_back or is_doubtful or is_remark:
            self.add(request, "nearby")

    def _add_reply(self, reply: Item, request: Item, said: set[int], *, is_answered: bool) -> None:
        """Add a reply to a listed request. `said` has the terms of what was said about the subject since it came up."""
        is_direct, mention = request in self._statements, self.mentions.get(reply)
        is_follow_up = request in self.mentions and self.mentions[request].reason == "nearby"
        if mention is not None and mention.reason == "passing" and (is_direct or said):
            self.add(reply, "names", mention.sentence)
        if is_direct and len(normalize_words(reply.text)) <= ANSWER_WORDS_MAX:  # "Blue it is."
            said = said | details.extract_details(self._statements[request], with_common_words=True)
        if said and (not is_follow_up or len(reply.text) <= SHORT_REPLY_CHARACTERS):
            for sentence in split_sentences(reply.text):
                if not said.isdisjoint(hash_terms(sentence.words)):
                    self.add(reply, "repeats", sentence)
        if is_direct or is_follow_up:
            self.add(reply, "answers" if self._asks(request) and not is_answered else "nearby")

    def _add_repeated_request(self, request: Item, statement: Sequence[Sentence]) -> None:
        """Add a request whose subject only the reply names: "I make 48,000.", "I noted your salary of 48,000."."""
        if self._is_sure(request):
            return
        values, said = set(map(details.find_value, statement)), details.extract_details(statement)
        is_told = not has_question_mark(request.text) and len(request.text) <= PASSING_CHARACTERS
        for sentence in split_sentences(request.text):
            if is_told and any(value and details.has_phrase(sentence.words, value) for value in values):
                self.add(request, "repeats", sentence)
                self._statements[request] = [sentence]
            elif not said.isdisjoint(hash_terms(sentence.words)):
                self.add(request, "nearby", sentence)

    def _asks(self, item: Item) -> bool:
        return any(
            each.position is not None and details.is_question(each.text) for each in self._statements.get(item, ())
        )

    def _collect_values(self) -> tuple[dict[str, set[int]], set[str]]:
        """Return the subject's values, each with the terms around it, and its aliases. An assistant's examples are neither."""
        terms_by_value: defaultdict[str, set[int]] = defaultdict(set)
        aliases: set[str] = set()
        for item, sentences in self._statements.items():
            if item.role != "assistant" and item.ref.kind not in {"summary", "file"}:
                for sentence in sentences:
                    aliases.update(details.find_aliases(sentence))
                    if not details.is_question(sentence.text) and (value := details.find_value(sentence)):
                        terms_by_value[value].update(hash_terms(sentence.words))
        return terms_by_value, aliases


def _check_count(count: int) -> None:
    if count > MENTIONS_MAX:
        raise AnswerTooLargeError(
            f"more than {MENTIONS_MAX} items mention the subject, the limit of a list: add a word to it, or ask for each session"
        )


def _judge_match(item: Item, match: TextMatch, subject: Subject) -> Reason:
    naming = match.naming
    if all(map(subject.may_have_other_sense, naming)):  # also if there are none
        return "similar"
    if item.role == "system":
        return "system_prompt"
    if item.role and subject.is_users_own and all(details.is_of_another_person(each, subject.words) for each in naming):
        return "other_person"
    if item.ref.kind in {"file", "document"} and item.role is None and naming[0] is match.sentences[0]:
        return "names"  # the first line is its name
    return "passing" if _is_passing(item, naming, subject) else "names"


def _is_passing(item: Item, naming: Sequence[Sentence], subject: Subject) -> bool:
    """A long reply has everyday words in any sense, as in "dog sledding", unless it says "your dog"."""
    if item.ref.kind == "file":
        return 2 * sum(len(each.text) for each in naming) < len(item.text) - len(item.item_id)
    is_sparse = len(item.text) > PASSING_CHARACTERS * len(naming)
    if item.role == "assistant" and len(item.text) > SHORT_REPLY_CHARACTERS:
        return (is_sparse or subject.is_everyday_word) and not any(map(details.is_of_addressee, naming))
    return is_sparse and not (item.role == "user" and any(is_about_author(each.text) for each in naming))


def _is_same_value(item: Item, sentence: Sentence, value: str, terms: set[int], *, is_recalled: bool) -> bool:
    """Return whether an item is to be erased for a value that was said with `terms`. A round one counts only in a reply from memory."""
    is_long = len(item.text) > PASSING_CHARACTERS
    if item.role == "system" or item.ref.kind == "file" or (is_long and item.role != "assistant"):
        return False
    if not details.is_round(value):
        return True
    is_personal = len(item.text) <= SHORT_REPLY_CHARACTERS or is_about_addressee(sentence.text)
    return is_recalled and is_personal and details.find_unit(sentence.words, value) <= terms


def _is_under_way(turn: Sequence[Item], now_ms: int) -> bool:
    """Return whether a tool call waits for its result. It may be the very call that asks for this list."""
    counts = Counter(call_id for item in turn for call_id in item.call_ids)
    is_waiting = any(counts[call_id] == 1 for item in turn if item.role == "assistant" for call_id in item.call_ids)
    return is_waiting and bool(turn[-1].call_ids) and now_ms - turn[-1].ref.at_ms < CURRENT_TURN_MS
