"""Whether a stored text only asks, and so does not answer a query. Pure."""

import re
import unicodedata
from collections.abc import Iterator, Sequence
from functools import cache
from itertools import pairwise
from typing import Final

from engram.recall.text.small_talk import resembles_small_talk
from engram.recall.text.translation import is_foreign

QUESTION_CHARACTERS_MAX: Final = 4000
"""A longer text is taken for a statement: it has more in it than a question."""

STATEMENT_WORDS_MIN: Final = 3
"""A shorter English clause beside a question is a greeting or the like. Turkish says "I am vegan" in one word."""

STEM_LETTERS: Final = 4

_QUESTION_MARKS: Final = frozenset("?¿؟՞፧")
_FULL_STOPS: Final = frozenset(".!。।۔")  # noqa: RUF001 - of other scripts

_UNSPACED: Final = "\u0e01-\u0eff\u1000-\u109f\u1780-\u17ff\u3041-\u30ff\u3400-\u9fff"
_WORD: Final = re.compile(rf"[{_UNSPACED}]|(?:(?![{_UNSPACED}])[\w\u0900-\u0963\u0970-\u0dff])+")
"""Scripts without spaces count by the character. Indic vowel signs are no letters to `re`."""
_CLAUSE_END: Final = re.compile(r"(?<=[.!?;,])\s|(?<=[。؟،、।\n])|(?<=[!?,])(?=[^\x00-\u0dff])")
_UNSPACED_CLAUSE_END: Final = re.compile(rf"(?<=[{_UNSPACED}]) (?=[{_UNSPACED}])")
_INDEFINITE: Final = re.compile(
    r"(?:什[么麼]|[啥谁誰]|哪[里儿]?|怎[么麼])\w{0,2}[都也]|[没沒不]有?(?:[什怎][么麼]|啥)|任何|哪怕|(?:何|なに|どこ|どれ)[でに]?も"
)
"""With these particles a question word means "any" or "no", and asks nothing."""
_GREEK: Final = re.compile("[\u0391-\u03c9]")


def _parse_phrases(*languages: str) -> frozenset[tuple[str, ...]]:
    return frozenset(tuple(_split_words(phrase)) for language in languages for phrase in language.split("|"))


def _split_words(text: str) -> list[str]:
    return _WORD.findall(text.casefold())


_LEADING_QUESTION_WORDS: Final = _parse_phrases(
    "what|whats|which|who|whom|whose|where|when|why|how|any idea|anything",
    "wer|wen|wem|wessen|wo|wann|warum|wieso|weshalb|wie|welche|welcher|welches|welchen|welchem|wogegen|worauf|wofür|womit|wovon"
    "|woran|worüber|wohin|woher|was ist|was sind|was bin|was war|was habe|was hab|was kann|was darf|was mag|was soll|was weißt"
    "|gegen was|auf was|bin ich|habe ich|hab ich|kann ich|darf ich|weißt du|kannst du|kennst du|hast du",
    "quoi|quel|quelle|quels|quelles|qui|où|quand|comment|pourquoi|combien|est-ce|suis-je|ai-je|puis-je|sais-tu|peux-tu|savez-vous",
    "qué|cuál|cuáles|quién|dónde|adónde|cuándo|cómo|cuánto|cuánta|cuántos|cuántas|a que|de que|cual|donde|sabes|recuerdas",
    "o que|do que|qual|quais|quem|onde|quando|quanto|quantos|por que|como se|como é",
    "cosa|che cosa|quale|quali|chi|perché|quanti|come si|come mi|dove",
    "wat|welk|welke|waar|waarom|waarvoor|waartegen|wanneer|hoe|hoeveel|ben ik|heb ik|weet je",
    "vad|vem|vilken|vilket|vilka|när|hur|varför|var bor|var är|hvad|hva|hvem|hvor|hvornår|hvordan|hvorfor|hvilken|hvilke|är jag|er jeg",
    "mikä|mitä|mille|mihin|missä|mistä|kuka|milloin|miksi|miten|kuinka|olenko|onko",
    "na co|co to|co jest|czy|czego|kto|gdzie|kiedy|dlaczego|jak|jaki|jaka|jakie|który|która|ile|kde|kdo|kdy|proč|jaký|jaká|jaké",
    "что|чего|чем|кто|где|куда|когда|почему|зачем|как|какой|какая|какие|какое|какую|сколько|есть ли|що|хто|коли|чому|як|який|яка|які|чи",
    "la ce|ce este|unde|când|cine|mire|hol|mikor|miért|hogyan|melyik|milyen|τι|ποιος|ποια|ποιο|πού|πότε|γιατί|πώς",
    "ما|ماذا|مم|مما|هل|أين|متى|كيف|لماذا|كم|מה|למה|מי|איפה|מתי|איך|האם|איזה",
)
"""Question words of languages that put them first, or after a preposition. Words that often begin a statement, too, are left out."""

_INLINE_QUESTION_WORDS: Final = _parse_phrases(
    "什么|什麼|啥|哪|谁|誰|怎么|怎麼|多少|是否|是不是|有没有|何|どこ|どれ|どの|どんな|なに|なぜ",
    "뭐|뭐야|뭐지|뭐에|무엇|무엇에|무슨|어디|어디에|어디야|언제|누구|왜|어떤|어떻게",
    "neye|neyi|nedir|nerede|nereye|hangi|nasıl|neden|kaç|mı|mıyım|miyim|muyum|apa|apakah|siapa|kapan|mana|berapa|bagaimana",  # noqa: RUF001
    "क्या|किस|किससे|कौन|कहाँ|कहां|कब|क्यों|कैसे|gì|đâu|อะไร|ที่ไหน|ไหม|چه|چی|کجا|چرا|آیا",
)
"""Question words of languages that leave them where the answer would be."""

_QUESTION_ENDINGS: Final = ("吗", "嗎", "すか", "のか", "たか", "んか", "っけ", "니까", "나요", "까요", "인가요", "教えて", "教えてください", "알려줘")  # fmt: skip
"""Particles that make a sentence a question or a request, whatever its punctuation."""

_REQUEST_PHRASES: Final = _parse_phrases(
    "tell me|remind me what|remind me which|remind me where|remind me who|remind me of|show me|list my|list all|list the"
    "|i wonder|i forgot what|i forget what|i want to know|i d like to know|i would like to know",
    "sag mir|sage mir|nenne mir|nenn mir|zeig mir|dis-moi|dites-moi|rappelle-moi|dime|recuérdame|diga-me|me diga|dimmi|ricordami"
    "|vertel me|скажи|напомни|расскажи|нагадай|powiedz mi|告诉我|请告诉我",
)
"""Requests for information. They end with a full stop as often as not."""

_ENGLISH_QUESTION_WORDS: Final = frozenset({"what", "which", "who", "where", "when", "why", "how"})
_AUXILIARIES: Final = frozenset("am is are was were do does did can could should would will have has".split())  # noqa: SIM905
_SUBJECTS: Final = frozenset("i we you he she they it my our there".split())  # noqa: SIM905


class QuestionDetector:
    """Judges texts with respect to one query."""

    def __init__(self, query: str) -> None:
        query = query[:QUESTION_CHARACTERS_MAX]
        self._query_terms = _extract_word_beginnings(query)
        self._question_words = _split_words(query) if has_question_clause(query) else None

    def is_only_question(self, text: str) -> bool:
        """Return whether a text does nothing but ask: "I am vegan, what can I cook?" also states a fact."""
        if len(text) > QUESTION_CHARACTERS_MAX:
            return False
        question_clauses: list[str] = []
        other_clauses: list[str] = []
        for clause in _split_clauses(text):
            (question_clauses if _is_question_clause(clause) else other_clauses).append(clause)
        if not question_clauses:
            # A question in a language that is not listed above is still recognized when it is asked with a question mark.
            return _split_words(text) == self._question_words
        statements = " ".join(clause for clause in other_clauses if _may_state(clause, text))
        return not statements or (
            self._query_terms.isdisjoint(_extract_word_beginnings(statements))
            and not self._query_terms.isdisjoint(_extract_word_beginnings(text))
        )

    def count_new_words(self, text: str) -> int:
        """Return how many of a text's longer words the query does not have."""
        return len(_extract_word_beginnings(text) - self._query_terms)


def has_question_clause(text: str) -> bool:
    """Return whether a part of a text asks for information, with or without a question mark."""
    return any(map(_is_question_clause, _split_clauses(text)))


def _may_state(clause: str, text: str) -> bool:
    return len(_split_words(clause)) >= STATEMENT_WORDS_MIN or (is_foreign(text) and not resembles_small_talk(clause))


def _extract_word_beginnings(text: str) -> set[str]:
    """Return the beginnings of the longer words of a text, so that inflected forms match, and its characters of scripts without spaces."""
    words = _split_words(unicodedata.normalize("NFKC", text[:QUESTION_CHARACTERS_MAX]))
    longer = (word for word in words if len(word) >= STEM_LETTERS or word >= "\u0e01")
    return {word[:STEM_LETTERS] for word in longer if (word,) not in _LEADING_QUESTION_WORDS}


def _split_clauses(text: str) -> Iterator[str]:
    if not text.isascii():
        text = _UNSPACED_CLAUSE_END.sub("\n", unicodedata.normalize("NFKC", text))
    for clause in _CLAUSE_END.split(text):
        if _WORD.search(clause):
            yield clause.strip()


def _is_question_clause(clause: str) -> bool:
    words = _split_words(clause if clause.isascii() else _INDEFINITE.sub("_", clause))
    end = clause.rstrip("\"')]»”’*_ ")  # noqa: RUF001
    if not _QUESTION_MARKS.isdisjoint(clause[0] + clause[_last_word_start(clause) :]):
        return True
    if end.endswith(";") and _GREEK.search(end):
        return True
    if end.rstrip("".join(_FULL_STOPS)).endswith(_QUESTION_ENDINGS) or _has_phrase_at(
        words, _REQUEST_PHRASES, range(2)
    ):
        return True
    first, second, *_ = (*words, "")
    if first in _ENGLISH_QUESTION_WORDS and second in _SUBJECTS:
        return False  # "when I was young"
    if end[-1:] in _FULL_STOPS:
        return first in _ENGLISH_QUESTION_WORDS and second in _AUXILIARIES
    is_inverted = any(verb in _AUXILIARIES and subject in _SUBJECTS for verb, subject in pairwise(words[:3]))
    starts = range(1 if first in _SUBJECTS else 2)
    return (
        (is_inverted and first not in _SUBJECTS)
        or _has_phrase_at(words, _LEADING_QUESTION_WORDS, starts)
        or _has_phrase_at(words, _INLINE_QUESTION_WORDS, range(len(words)))
    )


def _last_word_start(clause: str) -> int:
    """Return where the last word begins: a question mark before it is part of an address or of code."""
    return max(match.start() for match in _WORD.finditer(clause))


def _has_phrase_at(words: Sequence[str], phrases: frozenset[tuple[str, ...]], starts: range) -> bool:
    """Return whether one of the phrases, of up to six words or characters, begins at one of the positions."""
    first_words = _collect_first_words(phrases)
    candidates = (start for start in starts if start < len(words) and words[start] in first_words)
    return any(tuple(words[start : start + length]) in phrases for start in candidates for length in range(1, 7))


@cache
def _collect_first_words(phrases: frozenset[tuple[str, ...]]) -> frozenset[str]:
    return frozenset(phrase[0] for phrase in phrases)
