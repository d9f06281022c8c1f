"""Recognizes standing instructions, such as "From now on answer in French", and messages that revoke them. Pure.

Only explicit wording is recognized: a sentence that tells the assistant what to do (an imperative, "can you") and says that it
holds for more than now ("always", "from now on"), or one that cannot mean anything else ("call me Sam"). Pasted or quoted text does not
count. A missed instruction is still a memory, while a false one is in every later context: so doubtful sentences are rejected,
unless they say "from now on". Text after a colon, a sentence after another request, and what users say to each other are ignored, too.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import cache
from itertools import pairwise
from typing import Final, NamedTuple

from engram.inference.instruction_scope import Sentence, split_sentences
from engram.inference.secret_detection import has_secret
from engram.recall.text import chinese_instructions, first_person, from_now_on, query_cues, russian_instructions
from engram.recall.text.instruction_feedback import is_approval, remove_praise
from engram.recall.text.instruction_phrases import PHRASES_BY_LANGUAGE, InstructionPhrases
from engram.recall.text.languages import ENGLISH_MARKER_WORDS, FUNCTION_WORDS_BY_LANGUAGE, RUSSIAN_STOP_WORDS
from engram.recall.text.remarks import SETS_UP_ROLE, is_remark, is_self_statement
from engram.recall.text.small_talk import compute_specificity
from engram.recall.text.terms import (
    STOP_WORDS,
    count_words,
    extract_query_terms,
    map_words_to_terms,
    split_words,
    strip_accents,
    strip_contractions,
)
from engram.recall.text.word_rarity import informativeness

ALL_PHRASES: Final = (*PHRASES_BY_LANGUAGE, russian_instructions.PHRASES, chinese_instructions.PHRASES)

CHARACTERS_MAX: Final = 800
"""A longer message is a document: what that demands is not said to the assistant."""

SENTENCE_CHARACTERS_MAX: Final = 300

REVOCATION_WORDS_MAX: Final = 12
"""A sentence that revokes an instruction is short: "English again, please"."""

REPLACEMENT_OVERLAP_MIN: Final = 0.75
"""A later instruction replaces an earlier one if they share at least this part of the terms of the shorter one."""

STEM_LETTERS: Final = 4

CONJUNCTION_RARITY_MAX: Final = 1.0
"""By `word_rarity.informativeness`: "before" has 0.5, "proofread" several times that."""

_IN_THE_FUTURE = re.compile(
    r"\b(?:(?:in|for) (?:the )?future|going forward|in zukunft|à l'avenir|en el futuro|no futuro|in futuro|in de toekomst|i framtiden"
    r"|в будущем|на будущее|в дальнейшем)\b"
)
"""After the verb this is often about something else: "give me tips to avoid it in the future"."""

_LANGUAGE_NAMES_TEXT = (
    "english german french spanish italian portuguese dutch swedish polish russian chinese japanese turkish arabic "
    "danish norwegian englisch deutsch französisch spanisch italienisch portugiesisch niederländisch holländisch "
    "schwedisch polnisch russisch türkisch anglais allemand français espagnol italien portugais néerlandais suédois "
    "polonais russe turc inglés alemán francés español castellano italiano portugués holandés neerlandés sueco "
    "polaco ruso turco inglês alemão francês espanhol português holandês russo inglese tedesco francese spagnolo "
    "portoghese olandese svedese polacco engels duits frans spaans italiaans portugees nederlands zweeds pools "
    "russisch turks engelska tyska franska spanska italienska portugisiska nederländska svenska polska ryska "
    "turkiska"
)
_LANGUAGE_NAMES = frozenset(strip_accents(name) for name in _LANGUAGE_NAMES_TEXT.split())
LANGUAGE_TOPIC, NAME_TOPIC, ADDRESS_TOPIC, LENGTH_TOPIC = "(language)", "(name)", "(address)", "(length)"
"""Topics for which only the latest instruction applies, whatever it says."""

_LENGTH_WORDS_TEXT = (
    "short shorter brief briefly concise concisely long longer detailed detail kurz kurze kürzer kürzere knapp lang "
    "lange länger längere ausführlich court courtes bref brèves longues détaillé détaillées cortas breves largas "
    "detalladas curtas longas detalhadas corte brevi lunghe dettagliate kort korte lange uitgebreid korta långa "
    "utförliga"
)
_LENGTH_WORDS = frozenset(_LENGTH_WORDS_TEXT.split())
_CALL_ME = re.compile(
    r"\bcall me\b|\bnenne?n?(?: sie)? mich\b|\bappelle[sz]?[- ]moi\b|\bappelez[- ]moi\b|\bllámame\b|\bcham[ea]\b|\bchiamami\b|\bnoem me\b|\bkalla mig\b"
    rf"|{russian_instructions.CALL_ME}"
)
_FORM_OF_ADDRESS = re.compile(
    r"\b(?:duze?n?|sieze?n?|tuto(?:ie|yez)|vouvo(?:ie|yez)|tutéame|trátame|dammi del|dare del|zeg maar)\b"
)
_CYRILLIC = re.compile("[\u0400-\u04ff]")
_HAN = re.compile("[\u4e00-\u9fff]+")
_RUSSIAN_AND_CHINESE_TOPICS = {
    LANGUAGE_TOPIC: re.compile(f"{russian_instructions.LANGUAGE_NAME}|{chinese_instructions.LANGUAGE_NAME}"),
    LENGTH_TOPIC: re.compile(f"{russian_instructions.LENGTH}|{chinese_instructions.LENGTH}"),
    NAME_TOPIC: re.compile(chinese_instructions.CALL_ME),
    ADDRESS_TOPIC: re.compile(russian_instructions.FORM_OF_ADDRESS),
}

_CLAUSE_END = re.compile(
    r",? (?:because|since|as|so|and|but|потому что|так как) |, |，(?:因为)?|(?<=[\u4e00-\u9fff]),| [-–—] "  # noqa: RUF001
)
_CONDITION = re.compile(r"^(?:когда|если|чтобы)\b|如果|时候?$")
_CHANGE_OF_SUBJECT = re.compile(
    r".{0,9}\b(?:by the way|btw|more thing|another thing|übrigens|au fait|por cierto|кстати|对了|另外|顺便)"
)

_split_words = re.compile(r"[\w'-]+").findall
_COURTESIES = frozenset(["please", "bitte", "mich", "mir", "moi", "alsjeblieft", "mig", "snälla", "пожалуйста", "мне"])
"""Ignored between the verb and the word that says how long an instruction applies."""


class InstructionPatterns(NamedTuple):
    """Patterns that recognize a standing instruction in one language."""

    opening: re.Pattern[str]
    """The words that may precede the verb: "and from now on please"."""
    request: re.Pattern[str]
    """An imperative, or what stands in its place, at the beginning of a sentence."""
    from_now_on: re.Pattern[str]
    always: re.Pattern[str]
    standalone: re.Pattern[str]
    revocation: re.Pattern[str]
    cessation: re.Pattern[str]
    """A request to stop doing something, at the beginning of a sentence."""
    negation: re.Pattern[str]
    words_after_verb: int
    """How far after the verb "always" may stand. English has it before: "translate never again" is about these words."""
    task: re.Pattern[str] | None
    """Any request, in a language whose `request` matches only some."""
    exception: re.Pattern[str] | None
    has_spaces: bool


class NumberedMessage(NamedTuple):
    """A message that may contain an instruction, or revoke one."""

    text: str
    position: int
    """The caller's number of the message."""
    is_here: bool = True
    """Whether it is of the present conversation. If not, its local sentences do not count."""
    speaker: str | None = None
    """In a group, nobody ends the instruction of another."""


class StandingInstruction(NamedTuple):
    """An instruction that is in force."""

    text: str
    """The sentence that says it."""
    position: int


@cache
def compile_patterns(phrases: InstructionPhrases) -> InstructionPatterns:
    """Return a language's patterns, compiled at the first use."""
    is_english = phrases is PHRASES_BY_LANGUAGE[0]
    edge = r"\b" if phrases.has_spaces else ""
    verb_end = r"(?![\w'-])" if phrases.has_spaces else ""
    # Bounded: the phrases overlap ("no", "nunca más", "no nunca más"), so each repetition doubles the ways to match.
    opening = rf"(?:(?:{phrases.fillers}|{phrases.from_now_on}|{phrases.always}){edge}[\s,–-]*+){{0,6}}"  # noqa: RUF001
    verb = rf"(?P<verb>{phrases.verbs}){verb_end}"
    polite_request = rf"(?P<asking>{phrases.polite_requests})\b"
    condition = r"(?:for|when|whenever|if|in) [^,]{2,60}, (?=(?:please )?(?:always|never) )"
    # Other languages put the verb after "can you" in the infinitive, which is not listed, and often last.
    request = (
        rf"(?:{condition})?{opening}(?:{polite_request} {opening})?{verb}"
        if is_english
        else rf"{opening}(?:{polite_request}|{verb})"
    )
    return InstructionPatterns(
        opening=re.compile(rf"^{opening}"),
        request=re.compile(rf"^{request}"),
        from_now_on=re.compile(rf"{edge}(?:{phrases.from_now_on}){edge}"),
        always=re.compile(rf"{edge}(?:{phrases.always}){edge}"),
        standalone=re.compile(rf"^{opening}(?:{phrases.standalone})"),
        revocation=re.compile(rf"{edge}(?:{phrases.revocations}){edge}"),
        cessation=re.compile(rf"^{opening}(?:(?:{phrases.polite_requests}) {opening})?(?:{phrases.cessation}){edge}"),
        negation=re.compile(rf"{edge}(?:{phrases.negation}){edge}"),
        words_after_verb=0 if is_english else 2,
        task=re.compile(rf"^{opening}(?:{phrases.tasks})") if phrases.tasks else None,
        exception=re.compile(phrases.exceptions) if phrases.exceptions else None,
        has_spaces=phrases.has_spaces,
    )


def compile_common_patterns() -> None:
    """Compile now what the first context would, which takes some hundredths of a second."""
    for phrases in PHRASES_BY_LANGUAGE:
        compile_patterns(phrases)


@cache
def _compile_frame() -> re.Pattern[str]:
    """Return the pattern of the Russian and Chinese words that are common to all instructions."""
    return re.compile(f"{russian_instructions.FRAME}|{chinese_instructions.FRAME}")


def _iter_patterns_for_script(plain: str) -> Iterator[InstructionPatterns]:
    yield from map(compile_patterns, PHRASES_BY_LANGUAGE)
    if plain.isascii():
        return
    if _CYRILLIC.search(plain):
        yield compile_patterns(russian_instructions.PHRASES)
    if _HAN.search(plain):
        yield compile_patterns(chinese_instructions.PHRASES)


def _is_russian_or_chinese(text: str) -> bool:
    return not text.isascii() and bool(_CYRILLIC.search(text) or _HAN.search(text))


def _split_keywords(plain: str) -> Sequence[str]:
    return split_words(plain) if _is_russian_or_chinese(plain) else _split_words(plain)


def _index_languages_by_word(keyword_lists: Iterable[str]) -> dict[str, tuple[int, ...]]:
    """Return for each word the languages whose lists have it."""
    languages_by_word: dict[str, tuple[int, ...]] = {}
    for position, keywords in enumerate(keyword_lists):
        for word in keywords.split():
            languages_by_word[word] = (*languages_by_word.get(word, ()), position)
    return languages_by_word


_languages_by_instruction_keyword = _index_languages_by_word(of.instruction_keywords for of in ALL_PHRASES)
_languages_by_revocation_keyword = _index_languages_by_word(of.revocation_keywords for of in ALL_PHRASES)
_instruction_keywords, _revocation_keywords = (
    frozenset(_languages_by_instruction_keyword),
    frozenset(_languages_by_revocation_keyword),
)


class InstructionFlags(NamedTuple):
    """Whether a message has standing instructions, or may revoke one."""

    has_instruction: bool
    may_revoke: bool
    """Whether it may revoke an earlier one."""


NO_FLAGS: Final = InstructionFlags(has_instruction=False, may_revoke=False)


def detect_instructions(text: str, text_words: Collection[str]) -> InstructionFlags:
    """Return whether a user's message with these words (of `terms.split_words`) has standing instructions, or may revoke one."""
    if len(text) > CHARACTERS_MAX or (
        _instruction_keywords.isdisjoint(text_words) and _revocation_keywords.isdisjoint(text_words)
    ):
        return NO_FLAGS
    has_instruction = not _instruction_keywords.isdisjoint(text_words) and bool(_find_instruction_sentences(text))
    is_short = not _revocation_keywords.isdisjoint(text_words) and count_words(text_words) <= REVOCATION_WORDS_MAX
    sentences = _split_sentences(text) if is_short else ()
    return InstructionFlags(
        has_instruction, any(_may_revoke(each.plain) or _is_cessation(each.plain) for each in sentences)
    )


def resolve_standing_instructions(messages: Iterable[NumberedMessage]) -> Sequence[StandingInstruction]:
    """Return the instructions that are in force after all `messages`, oldest first."""
    active: list[tuple[StandingInstruction, _ParsedSentence]] = []
    speakers: dict[int, str | None] = {}
    for message in messages:
        speakers[message.position] = speaker = message.speaker
        for sentence in _parse_instructions_and_revocations(message.text):
            if sentence.is_local and not message.is_here:
                continue
            # What is said elsewhere does not end what was asked for here.
            exposed = [each for each in active if message.is_here or not each[1].is_local]
            exposed = [each for each in exposed if not speaker or speakers[each[0].position] in {speaker, None}]
            ended = [each for each in exposed if _withdraws(sentence, each[1])]
            if not ended and (sentence.is_instruction or sentence.may_revoke):
                ended = [each for each in exposed if _supersedes(sentence, each[1])]
                if sentence.is_instruction:
                    active.append(
                        (StandingInstruction(message.text[sentence.start : sentence.end], message.position), sentence)
                    )
            active = [each for each in active if not any(each is other for other in ended)]
    return [instruction for instruction, _ in active]


def list_instructions(text: str) -> list[str]:
    """Return the sentences of a message that are standing instructions."""
    return [text[each.start : each.end] for each in _parse_instructions_and_revocations(text) if each.is_instruction]


def may_revoke_instruction(text: str) -> bool:
    """Return whether a message has the wording of a withdrawal, whatever it is about."""
    return any(each.may_revoke or each.is_cessation for each in _parse_instructions_and_revocations(text))


def has_local_instruction(text: str) -> bool:
    """Return whether a message gives or ends an instruction for its own conversation only."""
    return any(sentence.is_local for sentence in _parse_instructions_and_revocations(text))


def is_mostly_instructions(text: str) -> bool:
    """Return whether more than half of a message is standing instructions."""
    sentences = _parse_instructions_and_revocations(text)
    return 2 * sum(each.end - each.start for each in sentences if each.is_instruction) > len(text)


def remove_instructions(text: str, quotes: Sequence[str]) -> str:
    """Return a message without its instructions, their game or role, and the sentences of `quotes`; but with their clauses about the user."""
    instructions = {each.start: each.is_local for each in _find_instruction_sentences(text) if _has_known_wording(each)}
    for each in reversed(split_sentences(text)):
        is_quoted = any(quote in each.text or each.text in quote for quote in quotes)
        if is_quoted or each.start in instructions or (any(instructions.values()) and SETS_UP_ROLE.search(each.plain)):
            clauses = _CLAUSE_END.split(each.text.rstrip(".!。\uff01"))
            own = [one for one in clauses if _may_state_fact(one.lower()) and one not in " ".join(quotes)]
            full_stop = "。" if each.text.endswith("。") else ". "
            kept = "".join(one + full_stop for one in own if len(clauses) > 1)
            text = text[: each.start] + kept + text[each.start + len(each.text) :].lstrip()
    return text.strip() if compute_specificity(text) or first_person.is_about_author(text) else ""


def _may_state_fact(clause: str) -> bool:
    if is_self_statement(clause):
        return True
    # These languages leave out "my": "女儿过敏" is "my daughter is allergic".
    if not _is_russian_or_chinese(clause) or is_request(clause) or _CONDITION.search(clause):
        return False
    return len(_split_subject_words(clause)) > 1 and not any(_iter_candidate_patterns(clause))


class _ParsedSentence(NamedTuple):
    """A sentence that gives an instruction, or may end one. None of its text is kept."""

    start: int
    end: int
    topics: frozenset[str]
    stems: frozenset[int]
    """Hashed beginnings of its own words. Unlike topics they do not depend on which language a short sentence is taken for."""
    is_instruction: bool
    has_known_wording: bool
    is_prohibition: bool
    may_revoke: bool
    is_cessation: bool
    is_approval: bool
    """It only looks like a revocation if it is about the instruction's own subject: "French is fine"."""
    is_local: bool


CACHE_ENTRIES_MAX: Final = 1024
"""Messages whose parsed sentences are cached."""

_parse_cache: dict[tuple[int, int], Sequence[_ParsedSentence]] = {}


def clear_parsed_sentences() -> None:
    """Empty the cache of parsed sentences, because a message was deleted."""
    _parse_cache.clear()


def _parse_instructions_and_revocations(text: str) -> Sequence[_ParsedSentence]:
    key = len(text), hash(text)
    parsed = _parse_cache.get(key)
    if parsed is None:
        if len(_parse_cache) >= CACHE_ENTRIES_MAX:
            _parse_cache.clear()
        found = {each.start: each for each in _find_instruction_sentences(text)}
        sentences = (
            _parse_sentence(found.get(s.start, s), is_instruction=s.start in found) for s in _split_sentences(text)
        )
        parsed = _parse_cache[key] = [sentence for sentence in sentences if sentence is not None]
    return parsed


def _parse_sentence(sentence: Sentence, *, is_instruction: bool) -> _ParsedSentence | None:
    may_revoke, is_cessation = _may_revoke(sentence.plain), _is_cessation(sentence.plain)
    if not (is_instruction or may_revoke or is_cessation):
        return None
    # The words that make it local are no subject: two instructions "for this chat" do not replace each other.
    text = sentence.plain if sentence.is_local else sentence.text
    # The Russian and Chinese revocations have no wording that may as well approve.
    may_approve = may_revoke and not (is_instruction or is_cessation or _is_russian_or_chinese(text))
    approves = may_approve and is_approval(sentence.plain)
    words = _split_subject_words(text) if _is_russian_or_chinese(text) else split_words(text)
    if approves:
        words = remove_praise(words)
    return _ParsedSentence(
        start=sentence.start,
        end=sentence.start + len(sentence.text),
        topics=_extract_topics(text),
        stems=frozenset(hash(word[:STEM_LETTERS]) for word in words if word not in _common_words),
        is_instruction=is_instruction,
        has_known_wording=is_instruction and _has_known_wording(sentence),
        is_prohibition=is_instruction and _is_prohibition(sentence),
        may_revoke=may_revoke,
        is_cessation=is_cessation,
        is_approval=approves,
        is_local=sentence.is_local,
    )


def _split_subject_words(text: str) -> list[str]:
    """Return what a Russian or Chinese sentence is about. Chinese gives pairs: unrelated words share single characters."""
    subject = _compile_frame().sub(" ", text.lower())
    words = [word for word in split_words(_HAN.sub(" ", subject)) if word not in RUSSIAN_STOP_WORDS]
    for run in _HAN.findall(subject.replace("语", "文")):  # 英语 and 英文 are the same language
        words += list(map("".join, pairwise(run))) or [run]
    return words


def _is_prohibition(sentence: Sentence) -> bool:
    """Return whether an instruction is negated in its own language: "no" is an article in Portuguese."""
    return any(
        patterns.negation.search(sentence.plain)
        for patterns in _iter_candidate_patterns(sentence.plain)
        if patterns.request.match(sentence.plain)
        or patterns.standalone.match(sentence.plain)
        or "," in sentence.plain
        or _holds_from_now_on(sentence)
    )


def _split_sentences(text: str) -> Sequence[Sentence]:
    return split_sentences(text[:CHARACTERS_MAX])


def _find_instruction_sentences(text: str) -> Sequence[Sentence]:
    """Return the sentences of a message that are the user's own standing instructions."""
    sentences = _split_sentences(text)
    candidates = set(filter(_is_instruction, sentences))
    return _select_own_instructions(sentences, candidates) if candidates else ()


def _select_own_instructions(sentences: Sequence[Sentence], candidates: Collection[Sentence]) -> Sequence[Sentence]:
    """Return the candidates that the other sentences do not show to be pasted, quoted, or part of a task."""
    instructions: list[Sentence] = []
    follows_task = follows_unknown = False
    for sentence in sentences:
        is_own = not follows_task or _opens_with_filler(sentence.plain)
        if is_own and sentence in candidates:
            # What is not known to be a mere remark may set up a game or a role, whose rules must not reach other conversations.
            is_local = sentence.is_local or (follows_unknown and not _CHANGE_OF_SUBJECT.match(sentence.plain))
            instructions.append(sentence._replace(is_local=is_local))
        elif sentence.plain.endswith(":") and not _is_lead_in(sentence.plain):
            break  # what follows is pasted, or another person's words
        elif not sentence.plain.endswith(":"):
            # What follows a question or a request is its object, or holds for it alone: "Write a poem. Never use rhymes."
            follows_task = follows_task or sentence.plain.endswith("?") or is_request(sentence.plain)
            follows_unknown = follows_unknown or not is_remark(sentence.plain)
    if not instructions:
        return ()
    if any(SETS_UP_ROLE.search(each.plain) for each in sentences if each.start > instructions[0].start):
        instructions = [each._replace(is_local=True) for each in instructions]
    other_lines = {each.line for each in sentences if not each.plain.endswith(":")} - {
        each.line for each in instructions
    }
    if other_lines:
        # Lines of other text make it a pasted block, and its first line may be part of that.
        return [each for each in instructions if each.line == sentences[0].line and _has_from_now_on_phrase(each.plain)]
    return instructions


def _iter_candidate_patterns(plain: str) -> Iterator[InstructionPatterns]:
    """Yield the patterns of the languages in which a sentence may be an instruction."""
    languages = {
        language
        for word in _instruction_keywords.intersection(_split_keywords(plain))
        for language in _languages_by_instruction_keyword[word]
    }
    return (compile_patterns(ALL_PHRASES[language]) for language in sorted(languages))


def is_request(plain: str) -> bool:
    """Return whether a lower-case text begins by telling the assistant what to do."""
    return any((patterns.task or patterns.request).match(plain) for patterns in _iter_patterns_for_script(plain))


def _has_from_now_on_phrase(plain: str) -> bool:
    return any(patterns.from_now_on.search(plain) for patterns in _iter_candidate_patterns(plain))


def _opens_with_filler(plain: str) -> bool:
    """Return whether a sentence begins with "and", "by the way" or the like, and so continues the user's own words."""
    return any(
        (opening := patterns.opening.match(plain)) is not None
        and bool(opening[0])
        and not (patterns.always.match(plain) or patterns.from_now_on.match(plain))
        for patterns in _iter_candidate_patterns(plain)
    )


def _is_lead_in(plain: str) -> bool:
    """Return whether the words before a colon name no speaker, source or task: "One more thing:", "Before we start:"."""
    lead_in = plain.rstrip(": ")
    if any(patterns.opening.fullmatch(lead_in) for patterns in _iter_patterns_for_script(lead_in)):
        return True
    match _split_words(lead_in):
        case [conjunction, subject, verb]:
            # A common word that is no verb or question word: not "proofread my answer" or "should I write".
            is_excluded = conjunction in _common_words or conjunction in ENGLISH_MARKER_WORDS
            is_conjunction = not is_excluded and informativeness(conjunction) < CONJUNCTION_RARITY_MAX
            return is_conjunction and first_person.has_first_person([subject]) and verb in _common_words
        case _:
            return False


def _is_instruction(sentence: Sentence) -> bool:
    if len(sentence.text) > SENTENCE_CHARACTERS_MAX:
        return False
    is_lasting = _has_known_wording(sentence) or _holds_from_now_on(sentence)
    if not is_lasting or has_secret(sentence.text):
        return False
    return bool(_extract_topics(sentence.text))  # "Don't mention it" is about nothing


def _has_known_wording(sentence: Sentence) -> bool:
    """Return whether an instruction is certain. Any other may be a fact, so it replaces none, and is never cut out of its message."""
    clause = sentence.plain.rpartition(", ")[2]
    # "I like examples, please always give me two", but not "as my mother says, always give your best".
    parts = [sentence.plain, clause] if clause.partition(" ")[0] in _COURTESIES else [sentence.plain]
    return any(
        _is_standalone_instruction(part, sentence.text, patterns) or _is_lasting_request(part, patterns)
        for patterns in _iter_candidate_patterns(sentence.plain)
        if patterns.exception is None or not patterns.exception.search(sentence.plain)
        for part in parts
    )


def _holds_from_now_on(sentence: Sentence) -> bool:
    """Return whether an English sentence is an instruction with any verb. A role or a game must not reach other chats."""
    if sentence.is_local:  # its plain text has the phrase in place of "in this chat", which says less
        return False
    return from_now_on.is_addressed_to_assistant(sentence.plain) and not SETS_UP_ROLE.search(sentence.plain)


def _is_standalone_instruction(plain: str, text: str, patterns: InstructionPatterns) -> bool:
    match = patterns.standalone.match(plain)
    if match is None or not _CALL_ME.search(match[0]):
        return match is not None
    # Only its capital tells a name from "call me paranoid" and "call me later".
    name = _split_words(match[0])[-1]
    return name.capitalize() in _split_words(text) and not query_cues.mentions_time([name])


def _is_lasting_request(plain: str, patterns: InstructionPatterns) -> bool:
    request = patterns.request.match(plain)
    if request is None or (plain.endswith("?") and not request["asking"]):
        return False
    # Chinese has the time before the verb. After it, 以后 means "after".
    rest = plain[request.end() :] if patterns.has_spaces else ""
    if patterns.from_now_on.search(request[0] + _IN_THE_FUTURE.sub(" ", rest)):
        return True
    following = [word for word in _split_words(rest) if word not in _COURTESIES][: patterns.words_after_verb]
    return request["verb"] is not None and patterns.always.search(" ".join([request[0], *following])) is not None


def _may_revoke(plain: str) -> bool:
    return any(patterns.revocation.search(plain) for patterns in _iter_revocation_patterns(plain))


def _is_cessation(plain: str) -> bool:
    return any(patterns.cessation.match(plain) for patterns in _iter_revocation_patterns(plain))


def _iter_revocation_patterns(plain: str) -> Iterator[InstructionPatterns]:
    """Yield the patterns of the languages in which a sentence may end an instruction."""
    text_words = _split_keywords(plain)
    keywords = _revocation_keywords.intersection(text_words) if count_words(text_words) <= REVOCATION_WORDS_MAX else ()
    languages = {position for word in keywords for position in _languages_by_revocation_keyword[word]}
    return (compile_patterns(ALL_PHRASES[position]) for position in sorted(languages))


def _extract_topics(sentence: str) -> frozenset[str]:
    """Return the topics of an instruction: its terms, without those common to all instructions."""
    plain = sentence.lower().replace("’", "'")  # noqa: RUF001
    text_words = {strip_accents(strip_contractions(word)) for word in split_words(plain)}
    if _is_russian_or_chinese(plain):
        topics = {topic for topic, pattern in _RUSSIAN_AND_CHINESE_TOPICS.items() if pattern.search(plain)}
        terms = map_words_to_terms(_split_subject_words(plain), words_max=64)
    else:
        topics = set()
        terms = extract_query_terms(sentence, words_max=64)
    topics.update(str(term) for word, term in terms.items() if word not in _common_words)
    if not _LANGUAGE_NAMES.isdisjoint(text_words):
        topics.add(LANGUAGE_TOPIC)
    if _CALL_ME.search(plain):
        topics.add(NAME_TOPIC)
    if _FORM_OF_ADDRESS.search(plain):
        topics.add(ADDRESS_TOPIC)
    if not _LENGTH_WORDS.isdisjoint(text_words):
        topics.add(LENGTH_TOPIC)
    return frozenset(topics)


def _withdraws(new: _ParsedSentence, old: _ParsedSentence) -> bool:
    """Return whether a sentence asks to stop what an instruction asked for: but for its verb, it has only that one's words."""
    return (
        new.is_cessation and not old.is_prohibition and bool(new.stems & old.stems) and len(new.stems - old.stems) <= 1
    )


def _supersedes(new: _ParsedSentence, old: _ParsedSentence) -> bool:
    """Return whether a later sentence ends an earlier instruction, judging by their topics."""
    both = new.topics & old.topics
    if not both or (new.is_approval and not old.is_prohibition and new.stems <= old.stems):
        return False
    if not new.has_known_wording:
        return new.may_revoke
    if not both.isdisjoint((LANGUAGE_TOPIC, NAME_TOPIC, ADDRESS_TOPIC, LENGTH_TOPIC)):
        return True
    return len(both) >= REPLACEMENT_OVERLAP_MIN * min(len(new.topics), len(old.topics))


_WORD = re.compile(r"[^\W\d_]+(?:'t)?")
_PHRASES = " ".join(
    f"{of.from_now_on} {of.always} {of.verbs} {of.polite_requests} {of.revocations} {of.cessation} {of.fillers}"
    for of in PHRASES_BY_LANGUAGE
)
_common_words = STOP_WORDS.union(
    [
        "answers",
        "replies",
        "responses",
        "explanations",
        "antworten",
        "réponses",
        "respuestas",
        "respostas",
        "risposte",
        "svar",
    ],
    *FUNCTION_WORDS_BY_LANGUAGE.values(),
    map(strip_contractions, _WORD.findall(_PHRASES.replace("?", ""))),
)
