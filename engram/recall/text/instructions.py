"""Recognizes standing instructions, such as "From now on answer in French", and messages that revoke them. Pure.

Only explicit wording is recognized: a sentence that tells the assistant what to do (an imperative, "can you") and says that it
holds for more than now ("always", "from now on"), or one that cannot mean anything else ("call me Sam"). Pasted or quoted text does not
count. A missed instruction is still a memory, while a false one is in every later context: so doubtful sentences are rejected.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import cache
from typing import Final, NamedTuple

from engram.recall.text import first_person, query_cues
from engram.recall.text.instruction_phrases import LANGUAGES, Language
from engram.recall.text.languages import ENGLISH_MARKS, SMALL_WORDS
from engram.recall.text.terms import STOP_WORDS, bare, folded, query_terms, words
from engram.recall.text.word_rarity import informativeness

CHARACTERS_MAX: Final = 800
"""A longer message is a document: what that demands is not said to the assistant."""

SENTENCE_CHARACTERS_MAX: Final = 300

ENDING_WORDS: Final = 12
"""A sentence that revokes an instruction is short: "English again, please"."""

SAME_SHARE: Final = 0.75
"""A later instruction replaces an earlier one if they share at least this part of the terms of the shorter one."""

CONJUNCTION_RARITY_MAX: Final = 1.0
"""By `word_rarity.informativeness`: "before" has 0.5, "proofread" several times that."""

_SENTENCE = re.compile(r"(?:[^.!?\n;:]|:(?=\d))+[.!?;:]*")
_QUOTED = re.compile(r"[\"“„«`][^\"”“»`]*[\"”“»`]?|(?<!\w)['‘].*?(?:['’](?!\w)|\Z)", re.DOTALL)  # noqa: RUF001
"""A quotation that is not closed runs to the end."""

_LATER = re.compile(
    r"\b(?:(?:in|for) (?:the )?future|going forward|in zukunft|à l'avenir|en el futuro|no futuro|in futuro|in de toekomst|i framtiden)\b"
)
"""After the verb this is often about something else: "give me tips to avoid it in the future"."""

_LANGUAGES_NAMED = (
    "english german french spanish italian portuguese dutch swedish polish russian chinese japanese turkish arabic "
    "danish norwegian englisch deutsch französisch spanisch italienisch portugiesisch niederländisch holländisch "
    "schwedisch polnisch russisch türkisch anglais allemand français espagnol italien portugais néerlandais suédois "
    "polonais russe turc inglés alemán francés español castellano italiano portugués holandés neerlandés sueco "
    "polaco ruso turco inglês alemão francês espanhol português holandês russo inglese tedesco francese spagnolo "
    "portoghese olandese svedese polacco engels duits frans spaans italiaans portugees nederlands zweeds pools "
    "russisch turks engelska tyska franska spanska italienska portugisiska nederländska svenska polska ryska "
    "turkiska"
)
_LANGUAGE_NAMES = frozenset(folded(name) for name in _LANGUAGES_NAMED.split())
LANGUAGE, NAME, ADDRESS, LENGTH = "(language)", "(name)", "(address)", "(length)"
"""Topics for which only the latest instruction applies, whatever it says."""

_LENGTHS_NAMED = (
    "short shorter brief briefly concise concisely long longer detailed detail kurz kurze kürzer kürzere knapp lang "
    "lange länger längere ausführlich court courtes bref brèves longues détaillé détaillées cortas breves largas "
    "detalladas curtas longas detalhadas corte brevi lunghe dettagliate kort korte lange uitgebreid korta långa "
    "utförliga"
)
_LENGTHS = frozenset(_LENGTHS_NAMED.split())
_NAMES = re.compile(
    r"\bcall me\b|\bnenne?n?(?: sie)? mich\b|\bappelle[sz]?[- ]moi\b|\bappelez[- ]moi\b|\bllámame\b|\bcham[ea]\b|\bchiamami\b|\bnoem me\b|\bkalla mig\b"
)
_ADDRESSES = re.compile(
    r"\b(?:duze?n?|sieze?n?|tuto(?:ie|yez)|vouvo(?:ie|yez)|tutéame|trátame|dammi del|dare del|zeg maar)\b"
)


_split = re.compile(r"[\w'-]+").findall
_COURTESIES = frozenset(["please", "bitte", "mich", "mir", "moi", "alsjeblieft", "mig", "snälla"])
"""Ignored between the verb and the word that says how long an instruction applies."""


class Patterns(NamedTuple):
    """Patterns that recognize a standing instruction in one language."""

    opening: re.Pattern[str]
    """The words that may precede the verb: "and from now on please"."""
    request: re.Pattern[str]
    """An imperative, or what stands in its place, at the beginning of a sentence."""
    lasting: re.Pattern[str]
    always: re.Pattern[str]
    outright: re.Pattern[str]
    ends: re.Pattern[str]
    words_after_verb: int
    """How far after the verb "always" may stand. English has it before: "translate never again" is about these words."""


class SaidText(NamedTuple):
    """A message that may contain an instruction, or revoke one."""

    text: str
    place: int
    """The caller's number of the message."""


class Wish(NamedTuple):
    """An instruction that is in force."""

    text: str
    """The sentence that says it."""
    place: int


@cache
def patterns_of(of: Language) -> Patterns:
    """Return a language's patterns, compiled at the first use."""
    is_english = of is LANGUAGES[0]
    # Bounded: the phrases overlap ("no", "nunca más", "no nunca más"), so each repetition doubles the ways to match.
    opening = rf"(?:(?:{of.fillers}|{of.lasting}|{of.always})\b[\s,–-]*){{0,6}}"  # noqa: RUF001
    verb = rf"(?P<verb>{of.verbs})(?![\w'-])"
    asking = rf"(?P<asking>{of.asking})\b"
    condition = r"(?:for|when|whenever|if|in) [^,]{2,60}, (?=(?:please )?(?:always|never) )"
    # Other languages put the verb after "can you" in the infinitive, which is not listed, and often last.
    request = (
        rf"(?:{condition})?{opening}(?:{asking} {opening})?{verb}" if is_english else rf"{opening}(?:{asking}|{verb})"
    )
    return Patterns(
        opening=re.compile(rf"^{opening}"),
        request=re.compile(rf"^{request}"),
        lasting=re.compile(rf"\b(?:{of.lasting})\b"),
        always=re.compile(rf"\b(?:{of.always})\b"),
        outright=re.compile(rf"^{opening}(?:{of.outright})"),
        ends=re.compile(rf"\b(?:{of.again})\b"),
        words_after_verb=0 if is_english else 2,
    )


def _languages_by(words_of: Iterable[str]) -> dict[str, tuple[int, ...]]:
    """Return for each word the languages whose lists have it."""
    found: dict[str, tuple[int, ...]] = {}
    for place, marks in enumerate(words_of):
        for word in marks.split():
            found[word] = (*found.get(word, ()), place)
    return found


_marks_of = _languages_by(of.marks for of in LANGUAGES)
_turns_of = _languages_by(of.turns for of in LANGUAGES)
_marks, _turns = frozenset(_marks_of), frozenset(_turns_of)


class WishFlags(NamedTuple):
    """Whether a message has standing instructions, or may revoke one."""

    says: bool
    may_end: bool
    """Whether it may revoke an earlier one."""


NONE: Final = WishFlags(says=False, may_end=False)


def find(text: str, found: Collection[str]) -> WishFlags:
    """Return whether a user's message with these words (of `terms.split_words`) has standing instructions, or may revoke one."""
    if len(text) > CHARACTERS_MAX or (_marks.isdisjoint(found) and _turns.isdisjoint(found)):
        return NONE
    says = not _marks.isdisjoint(found) and bool(_instructions(text))
    is_short = len(found) <= ENDING_WORDS and not _turns.isdisjoint(found)
    return WishFlags(says, is_short and any(_may_end(sentence.plain) for sentence in _sentences(text)))


def standing(said: Iterable[SaidText]) -> Sequence[Wish]:
    """Return the instructions that are in force after all `messages`, oldest first."""
    held: list[tuple[Wish, frozenset[str]]] = []
    for message in said:
        for start, end, is_wish, about in _told(message.text):
            held = [each for each in held if not _replaces(about, each[1], is_wish=is_wish)]
            if is_wish:
                held.append((Wish(message.text[start:end], message.place), about))
    return [wish for wish, _ in held]


class _Told(NamedTuple):
    """A sentence that gives an instruction, or may revoke one. None of its text is kept."""

    start: int
    end: int
    is_wish: bool
    about: frozenset[str]


KNOWN_MAX: Final = 1024
"""Messages whose parsed sentences are cached."""

_known: dict[tuple[int, int], Sequence[_Told]] = {}


def _told(text: str) -> Sequence[_Told]:
    key = len(text), hash(text)
    told = _known.get(key)
    if told is None:
        if len(_known) >= KNOWN_MAX:
            _known.clear()
        instructions = _instructions(text)
        told = _known[key] = [
            _Told(sentence.start, sentence.start + len(sentence.text), is_wish, _about(sentence.text))
            for sentence in _sentences(text)
            if (is_wish := sentence in instructions) or _may_end(sentence.plain)
        ]
    return told


class _Sentence(NamedTuple):
    start: int
    text: str
    plain: str
    """Lower-case, with a `*` for each character that it quotes."""
    line: int


def _sentences(text: str) -> Iterator[_Sentence]:
    masked = _QUOTED.sub(lambda quoted: "*" * len(quoted[0]), text[:CHARACTERS_MAX])
    for match in _SENTENCE.finditer(masked):
        if sentence := match[0].strip():
            start = match.start() + match[0].index(sentence)
            plain = sentence.lower().replace("’", "'").lstrip("¿¡")  # noqa: RUF001
            yield _Sentence(start, text[start : start + len(sentence)], plain, masked.count("\n", 0, start))


def _instructions(text: str) -> Sequence[_Sentence]:
    """Return the sentences of a message that are the user's own standing instructions."""
    sentences = list(_sentences(text))
    instructions: list[_Sentence] = []
    follows_task = False
    for sentence in sentences:
        is_own = not follows_task or _opens_with_filler(sentence.plain)
        if is_own and _is_instruction(sentence):
            instructions.append(sentence)
        elif sentence.plain.endswith(":") and not _is_lead_in(sentence.plain):
            break  # what follows is pasted, or another person's words
        elif not sentence.plain.endswith(":"):
            # What follows a question or a request is its object, or holds for it alone: "Write a poem. Never use rhymes."
            follows_task = follows_task or sentence.plain.endswith("?") or is_request(sentence.plain)
    if not instructions:
        return ()
    other_lines = {each.line for each in sentences if not each.plain.endswith(":")} - {
        each.line for each in instructions
    }
    if other_lines:
        # Lines of other text make it a pasted block, and its first line may be part of that.
        return [each for each in instructions if each.line == sentences[0].line and _says_from_now_on(each.plain)]
    return instructions


def _marked_patterns(plain: str) -> Iterator[Patterns]:
    """Yield the patterns of the languages in which a sentence may be an instruction."""
    languages = {language for word in _marks.intersection(_split(plain)) for language in _marks_of[word]}
    return (patterns_of(LANGUAGES[language]) for language in sorted(languages))


def is_request(plain: str) -> bool:
    """Return whether a lower-case text begins by telling the assistant what to do."""
    return any(patterns.request.match(plain) for patterns in map(patterns_of, LANGUAGES))


def _says_from_now_on(plain: str) -> bool:
    return any(patterns.lasting.search(plain) for patterns in _marked_patterns(plain))


def _opens_with_filler(plain: str) -> bool:
    """Return whether a sentence begins with "and", "by the way" or the like, and so continues the user's own words."""
    return any(
        (opening := patterns.opening.match(plain)) is not None
        and bool(opening[0])
        and not (patterns.always.match(plain) or patterns.lasting.match(plain))
        for patterns in _marked_patterns(plain)
    )


def _is_lead_in(plain: str) -> bool:
    """Return whether the words before a colon name no speaker, source or task: "One more thing:", "Before we start:"."""
    lead_in = plain.rstrip(": ")
    if any(patterns.opening.fullmatch(lead_in) for patterns in map(patterns_of, LANGUAGES)):
        return True
    match _split(lead_in):
        case [conjunction, subject, verb]:
            # A common word that is no verb or question word: not "proofread my answer" or "should I write".
            is_excluded = conjunction in _common or conjunction in ENGLISH_MARKS
            is_conjunction = not is_excluded and informativeness(conjunction) < CONJUNCTION_RARITY_MAX
            return is_conjunction and first_person.has_first_person([subject]) and verb in _common
        case _:
            return False


def _is_instruction(sentence: _Sentence) -> bool:
    if len(sentence.text) > SENTENCE_CHARACTERS_MAX:
        return False
    clause = sentence.plain.rpartition(", ")[2]
    # "I like examples, please always give me two", but not "as my mother says, always give your best".
    parts = [sentence.plain, clause] if clause.partition(" ")[0] in _COURTESIES else [sentence.plain]
    return any(
        _is_outright(part, sentence.text, patterns) or _is_lasting_request(part, patterns)
        for patterns in _marked_patterns(sentence.plain)
        for part in parts
    ) and bool(_about(sentence.text))  # "Don't mention it" is about nothing


def _is_outright(plain: str, text: str, patterns: Patterns) -> bool:
    outright = patterns.outright.match(plain)
    if outright is None or not _NAMES.search(outright[0]):
        return outright is not None
    # Only its capital tells a name from "call me paranoid" and "call me later".
    name = _split(outright[0])[-1]
    return name.capitalize() in _split(text) and not query_cues.tells_time([name])


def _is_lasting_request(plain: str, patterns: Patterns) -> bool:
    request = patterns.request.match(plain)
    if request is None or (plain.endswith("?") and not request["asking"]):
        return False
    rest = plain[request.end() :]
    if patterns.lasting.search(request[0] + _LATER.sub(" ", rest)):
        return True
    following = [word for word in _split(rest) if word not in _COURTESIES][: patterns.words_after_verb]
    return request["verb"] is not None and patterns.always.search(" ".join([request[0], *following])) is not None


def _may_end(plain: str) -> bool:
    found = _split(plain)
    languages = {place for word in _turns.intersection(found) for place in _turns_of[word]}
    return len(found) <= ENDING_WORDS and any(
        patterns_of(LANGUAGES[place]).ends.search(plain) for place in sorted(languages)
    )


def _about(sentence: str) -> frozenset[str]:
    """Return the topics of an instruction: its terms, without those common to all instructions."""
    plain = sentence.lower().replace("’", "'")  # noqa: RUF001
    found = {folded(bare(word)) for word in words(plain)}
    about = {str(term) for word, term in query_terms(sentence, words_max=64).items() if word not in _common}
    if not _LANGUAGE_NAMES.isdisjoint(found):
        about.add(LANGUAGE)
    if _NAMES.search(plain):
        about.add(NAME)
    if _ADDRESSES.search(plain):
        about.add(ADDRESS)
    if not _LENGTHS.isdisjoint(found):
        about.add(LENGTH)
    return frozenset(about)


def _replaces(new: frozenset[str], old: frozenset[str], *, is_wish: bool) -> bool:
    """Return whether a later sentence ends an earlier instruction, judging by their topics."""
    both = new & old
    if not both:
        return False
    return (
        not is_wish
        or not both.isdisjoint((LANGUAGE, NAME, ADDRESS, LENGTH))
        or len(both) >= SAME_SHARE * min(len(new), len(old))
    )


_WORD = re.compile(r"[^\W\d_]+(?:'t)?")
_PHRASES = " ".join(f"{of.lasting} {of.always} {of.verbs} {of.asking} {of.again} {of.fillers}" for of in LANGUAGES)
_common = STOP_WORDS.union(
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
    *SMALL_WORDS.values(),
    map(bare, _WORD.findall(_PHRASES.replace("?", ""))),
)
