"""Finds the words that a sentence gives as a password or a security answer. Pure; takes linear time.

Any word can be a password. So what follows "my password is" counts as one, unless it reads as a remark about the
password: "too short", "printed on the router". In doubt it is a secret.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import dropwhile, takewhile
from typing import Final

from engram.inference.lexicon import ENGLISH_FILE, get_lexicon

NEAR_CHARACTERS: Final = 120
PHRASE_WORDS_MIN: Final = 3
"""So many plain words in a row are no remark, whatever the first is: "broken kettle monday"."""
SENTENCE_WORDS_MIN: Final = 4
WORDS_MAX: Final = 24
KEY_CHARACTERS_MIN: Final = 12

_HINTS: Final = (
    *("passw", "pasw", "passp", "passc", "pass ", "pass:", "pw", " phrase", "memorable ", "maiden "),
    *("security ", "secret ", "recovery ", "safe word", "duress ", "safeword", "code word", "codeword"),
)
_TYPED_HINTS: Final = (*_HINTS, " key", "token", "login", "backup ", "answer")
"""Each label has one of these, and few texts do. They are found much faster."""

_LABEL = re.compile(
    r"""(?<!1)pass?[ ]?(?:word|wd|phrase|code) | (?<![a-z])pwd? | (?:^|(?<=[,/\n])|(?<=[,/][ ]))pass(?=:)
      | \b(?:wi-?fi|wlan|wpa2?|network)[ ](?:key|pass)\b
      | \b(?<!most[ ])(?:security|secret|recovery|memorable)[ ](?:answers?|question|word|phrase)
      | \b(?:seed|master|wallet|backup)[ ]phrase
      | \bmemorable[ ](?:information|info|name|place|date)(?=[ ](?:for|with|at|on|is)\b|:) | \b(?:safe|code|duress)[ ]?word
      | \b(?:mother|m[ou]m)['\u2019]?s[ ]maiden[ ]name""",
    re.IGNORECASE | re.VERBOSE,
)
_KEY_LABEL = re.compile(
    r"(?i)\b(?:(?:api|secret|private|access|auth|encryption|licen[cs]e|product|recovery|master|bot) (?:key|token)|"
    r"(?:recovery|backup) codes?|client secret)\b"
)
"""After these, a common word is a remark."""
_LOGIN_PAIR = re.compile(r"(?i)\blogin\b[^/.\n]{0,40}?(?: is|:) \S{1,60}+ / ")
_SECURITY_QUESTION = re.compile(
    r"(?i)\b(?:security|secret|recovery|verification|challenge) q(?:uestions?|s)?\b|\b(?:first pet|maiden name)\b"
)
_ANSWER = re.compile(r"(?i)\b(?:answer|antwort|réponse|respuesta|resposta|risposta|antwoord|ответ)\b")
_REPLY = re.compile(
    r"(?i)\b(?:answer(?:ed)?|(?:i|we) (?:always |just )?(?:put|gave|give|used?|said|say|chose|wrote))(?: down| with)? "
)

_IS = r"(?:is|was|ist|lautet|heißt|c'est|est|es|é|è|är|это)"
_WORD_OF_OWNER = (
    r"(?!(?:and|but|so|because|(?<!for[ ])when|if|what|how|why|it|this|there)\b)[\w'\u2019+&@/-]++(?:\.\w++)?"
)
_OWNER = rf"""(?:[ ](?:for|to|on|of|at|in|from|with|i|we|they|that|für|fürs|vom|von|zum|zur|bei|beim|de|del|du|des|da|do|
                     di|della|pour|para|per|voor|van|till|от|для|в|к|meines|meiner|der|con|en|avec|mit|im|am|no|na|dell[aeo]|sur)
                 (?:[ ]{_WORD_OF_OWNER}){{1,8}}?)?
             (?:[ ]?\([^()\n]{{1,60}}+\) | ,[^,.\n]{{1,60}}+,)?"""
"""Whose password it is. A noun after the label makes it another thing: "my password manager"."""
_LINK = re.compile(
    rf"""{_OWNER}
      (?: (?P<sign> ["'*]{{0,2}}[ ]?[:=\uff1a]\*{{0,2}} | [はは是] | [ ](?:[\u2013\u2014]|->?)(?=[ ]) )
        | (?:,?[ ](?:which|that))? (?:[ ](?:now|still|here|there|today|this[ ](?:week|month|year|time)))?
          (?:[ ]{_IS}|['\u2019]s|[ ]will[ ]be)\b (?:[ ]set[ ]to\b)? :?
        | [ ](?:(?:has[ ]been|was|got|has)[ ])?(?:changed|reset|set)[ ]to\b
        | (?P<later> (?:[ ][\w']++){{0,4}}?[,.!?;:][ ](?:it['\u2019]?s|it[ ]is|(?:the[ ])?new[ ]one[ ]is)\b )
      )\s?""",
    re.IGNORECASE | re.VERBOSE,
)
_CHANGE = re.compile(r"(?i)\b(?:chang(?:e|ed|ing)|(?:re)?set|updated?|switched) (?:[\w'+-]++ ){0,4}\Z")
_TO = re.compile(rf"{_OWNER}(?:[ ]back)?[ ]to[ ]", re.IGNORECASE | re.VERBOSE)
_MADE = re.compile(r"(?i)\bmade (?:my|our|the) (?:[\w'+-]++ ){0,2}\Z")
_PURPOSE = re.compile(r" (?:with|the|my|our|an?|it|them|in|out|up)\b")
_ADJACENT = re.compile(r" ([^\W\d_]{6,40}+)(?=[,.;]?$|[,.;] | (?:and|but|so|if|for|btw)\b)")
_FILLERS = re.compile(
    r"(?i)(?>(?:now|just|still|simply|literally|actually|currently|always|basically|probably|the (?:word|phrase)s?|"
    r"jetzt|einfach|ahora|maintenant|agora),? ){0,3}+"
)
_QUOTED = re.compile(r"(?:\*\*|[\"'`“„«\u2018] ?)((?>[^\"'`”“»\u2019*\n]|(?<=\w)['\u2019*](?=\w)){3,99}+)")
_COUNT = re.compile(
    r"(?i)(?:\d\d?|one|two|three|four|five|six|seven|eight|nine|ten|eleven|twelve|\w{3,5}teen|twenty\S*+|thirty|forty)"
)
_COUNTED = re.compile(
    r"(?i)(?:char|digit|letter|word|number|symbol|bit|byte|year|month|week|day|time|zeichen|caract|of$)"
)
_TOKEN = r"(?>[^\s,.;?\u3002\uff0c]|[.?](?=\w)){1,99}+"  # noqa: S105
_CLAUSE = re.compile(
    rf"(?i){_TOKEN}(?> (?![(\u2013\u2014-]|(?:but|so|if|because|since|which|lol|btw|please|though|in case|aber|pero|mais|"
    rf"(?:and|und|y|et) (?:i|it|my|our|the|we|you|that|then|for|\w++ (?:\w++ )?is)|all (?:one|lower\w*)|no spaces?)\b){_TOKEN}){{0,{WORDS_MAX}}}+"
)
_BEFORE_LABEL = re.compile(
    r"""(?ix)(?: (?:^|(?<=[,.:;!?][ ])) (?P<subject>(?:[^\s,.:;?]{1,40}+[ ]){1,6}?) (?:is|ist|es|est)
              | \b(?:use[ds]?|using|chose|picked|set|put|gave|entered|have|got) [ ] (?P<object>(?:[^\s,.;?]{1,40}+[ ]){1,8}?) as
              | \b(?:went[ ]with|chose|picked) [ ] (?P<choice>(?:[^\s,.;?]{1,40}+[ ]){1,8}?) for
              | \b(?P<word>\w{4,40}+)[ ]as )
            [ ](?:my|our|his|her|their|the|mein|mi|mon)[ ](?:[\w'+-]{1,40}+[ ]){0,3}\Z"""
)
_ENDS_CLAUSE = re.compile(r"\s*+$|[,.;?\n\u3002\uff0c]| (?:and|but|so)\b")
_ENDS_NOUN = re.compile(r"(?i)\s*+(?:$|[,.;!?)]|(?:for|to|on|of|at|in|if|and|but|so|now|everywhere|btw|i|we)\b)")
_INDEFINITE = re.compile(
    r"(?i)\b(?:an?|any|every|each|no|most|what|which|whose|best|worst|strongest) "
    r"(?:(?!my |our |the |is |was |minha |nossa )[\w-]++,? ){0,3}\Z"
)
_REQUEST = re.compile(r"(?i)\b(?:what(?:['\u2019]?s| is| was)|(?:tell|give|remind) me|enter|provide|confirm)\b")
_ENDS_QUESTION = re.compile(r"(?i)[?.:]|,? (?:for|to|of|on|at|again|please)\b|$")
_OPENING = re.compile(r"(?i)(?:(?:sure|ok|okay|yes)[,.!] )?(?:it|that)(?:['\u2019]?s| is| was) ")
_PROSE = re.compile(r"(?: |['\u2019])[^\W\d]")
_THING = re.compile(r"(?:an?|the) (\w{3,40}+)")
_WORD_WITH_DIGITS = re.compile(r"[^\W\d_]{4,40}+\d\S*+")
_OWN = re.compile(r"(?i)\b(?:my|our) (?:[\w'+-]++ ){0,3}\Z")

_ENGLISH_WORDS: Final = frozenset(ENGLISH_FILE.read_text("ascii").split())
"""Read at import, since a first use may be on the event loop."""


def _split(words: str) -> frozenset[str]:
    return frozenset(words.split())


_DETERMINERS: Final = _split("a an the my our his her their i we")
_FUNCTION_WORDS: Final = _DETERMINERS | _split(
    """your its this that these those some any no not never none nothing something anything everything all each every both
    either one what which who where when why how whatever here there it it's they you he she me us them him mine yours
    in on at to for from with without within by of about as like than under over behind inside near next after before
    until up down out off through between into via per and or but if because so too very quite rather pretty really way
    much more most less least only also even already again ever yet now then still just often sometimes somewhere
    almost kind kinda sort super far well today yesterday tomorrow last once twice anymore enough such is are was were
    be been being has have had do does did can can't cannot could will won't would should must may might isn't don't
    get make keep use see try log sign enter choose create access stop avoid prevent protect match
    sorry sure yes hmm hi hello thanks let let's i'm i've i'd i'll that's
    nicht kein zu sehr schon noch wieder im am auf bei ein eine der die das dasselbe mein meine wie seit
    pas trop très déjà le la les un une dans sur en de du ce mon ma muy demasiado el lo los una mi ya del por
    para pour für per con avec mit und et y sin sans ohne desde depuis
    não muito o um uma na meu minha non troppo molto il nel niet te het een op inte för не слишком очень уже"""
)
_CONTINUATIONS: Final = _split("for on at in to from with without as like and or now again too until all no not it")
_QUALITIES: Final = _split(
    """wrong right correct incorrect valid invalid weak strong secure insecure safe unsafe fine ok okay good bad great
    better worse best worst long short longer shorter stronger weaker easy hard easier harder simple complex difficult
    tricky tough old new same different similar identical unique random empty blank null true false optional mandatory
    necessary important essential crucial critical key vital private public personal secret confidential sensitive
    case-sensitive numeric alphanumeric lowercase uppercase plain plaintext common obvious temporary permanent default
    due overdue ready active inactive unknown awful terrible horrible rubbish garbage crap dumb stupid silly lame crazy
    insane weird strange odd funny tiny huge solid decent gone lost forgotten written hidden stolen broken kept sent
    set reset shown known given taken stuck held put made built chosen left found dead stale obsolete
    compulsory obligatory essential needless redundant irrelevant sufficient insufficient enough adequate inadequate
    vulnerable expensive free automatic manual digital biometric online offline current outdated ancient recent fresh
    tedious painful annoying mediocre poor robust strict basic standard generic individual confusing useful
    false faulty buggy flaky slow fast quick late early absent missing unsure unclear unlikely
    impossible possible visible invisible available unavailable ridiculous useless pathetic okish unchanged"""
)
_WORDS_ABOUT_SECRETS: Final = _split(
    """name names birthday birthdate anniversary date year word words phrase sentence string letters characters chars
    digits numbers number symbols mix combination variation version same one thing problem issue reason password
    passwords passphrase pin code key answer question account your email login user security"""
)
_COMPOUND_ADJECTIVE = re.compile(
    r"non-[a-z]++|[a-z]++-(?:specific|only|free|based|proof|wide|sensitive|[a-z]{2,20}able)"
)
_ADJECTIVE = re.compile(
    r"(?:un|re)?([a-z]{2,20}?)(?:ing|ly|able|less|ful|proof)|[a-z-]{2,30}(?:[^e]ed|ous|ible|ator(?:y|i[aoe])|atoire|ical|ish(?<!fish)(?<!radish))"
)


def find_labelled_words(text: str, *, is_typed: bool) -> Iterator[tuple[str, bool]]:
    """Yield each value, and whether it stands in prose, not in a program. `is_typed`: the text is short, so looser wordings count."""
    if _has_hint(text, _TYPED_HINTS if is_typed else _HINTS):
        for part in (text,) if is_typed else filter(_has_hint, text.splitlines()):
            yield from _find_values(part, is_typed=is_typed)


def find_answer(question: str, answer: str) -> str:
    """Return the words that a message gives in answer to "What is your password?", if any."""
    if not _has_hint(question) or not (request := _REQUEST.search(question)):
        return ""
    label = _LABEL.search(question, request.end(), request.end() + NEAR_CHARACTERS // 2)
    if label is None or not _ENDS_QUESTION.match(question, label.end()):
        return ""
    if _INDEFINITE.search(question, request.end(), label.start()):
        return ""
    opening = _OPENING.match(answer)
    if opening is None and len(answer.split()) > SENTENCE_WORDS_MIN:
        return ""
    value = _read_value(answer, opening.end() if opening else 0, allows_sentence=False)
    return "" if _is_quality(value.lower()) else value


def _has_hint(text: str, hints: Sequence[str] = _HINTS) -> bool:
    return any(map(text.lower().__contains__, hints))


def _find_values(text: str, *, is_typed: bool) -> Iterator[tuple[str, bool]]:
    labels = list(_LABEL.finditer(text))
    if is_typed and _SECURITY_QUESTION.search(text):
        labels += _ANSWER.finditer(text)
        replies = (_read_value(text, reply.end(), allows_sentence=False) for reply in _REPLY.finditer(text))
        yield from ((value, True) for value in replies if value)
    if is_typed:
        yield from ((value, False) for value in _find_keys(text) if value)
    for label in labels:
        before = text[max(label.start() - NEAR_CHARACTERS, 0) : label.start()]
        is_own = _OWN.search(before) is not None
        value = _read_after(text, label.end(), before, is_typed=is_typed or is_own)
        if not value and label[0].lower().endswith(("answer", "question")):
            value = _read_thing(text, label.end())
        if not value and (is_typed or is_own) and _ENDS_NOUN.match(text, label.end()):
            value = _read_before(before)
        if value:
            is_prose = (is_own or is_typed) and _PROSE.match(text, label.end()) is not None
            yield value, is_prose
            # The clause may go on after the secret, and a reply repeats only the secret.
            if (run := " ".join(takewhile(lambda word: not _is_function_word(word), value.split()))) not in {"", value}:
                yield run, is_prose


def _find_keys(text: str) -> Iterator[str]:
    for label in _KEY_LABEL.finditer(text):
        if (link := _LINK.match(text, label.end())) and not link["later"]:
            value = _read_value(text, link.end(), allows_sentence=False)
            words = value.split()
            is_phrase = len(words) >= PHRASE_WORDS_MIN and all(map(_is_plain, words))
            if is_phrase or (len(words) == 1 and len(value) >= KEY_CHARACTERS_MIN and not _is_common(value)):
                yield value
    yield from (_read_value(text, pair.end(), allows_sentence=False) for pair in _LOGIN_PAIR.finditer(text))


def _read_after(text: str, position: int, before: str, *, is_typed: bool) -> str:
    is_indefinite = _INDEFINITE.search(before) is not None
    if link := _LINK.match(text, position):
        if link["later"] and not is_typed:
            return ""
        is_loose = is_typed and not is_indefinite
        value = _read_value(text, link.end(), allows_sentence=is_loose and not link["later"])
        if not value and is_loose and link["sign"] and _OWN.search(before):
            value = _read_sentence(text, link.end())
        is_remark = is_indefinite and not link["sign"] and _is_common(value)  # "a good password is length"
        if value and not is_remark and (is_loose or _is_set_off(text, link, value)):
            return value
    if is_typed and _CHANGE.search(before) and (link := _TO.match(text, position)):
        value = _read_value(text, link.end(), allows_sentence=False)
        is_purpose = _is_common(value) and _PURPOSE.match(text, link.end() + len(value))  # "to comply with the rules"
        return "" if is_purpose else value
    if is_typed and _MADE.search(before) and text.startswith(" ", position):
        value = _read_value(text, position + 1, allows_sentence=False)
        return "" if _is_common(value) else value
    word = _ADJACENT.match(text, position) if is_typed and not is_indefinite else None
    return word[1] if word and not _is_common(word[1]) and _is_plain(word[1]) else ""


def _is_set_off(text: str, link: re.Match[str], value: str) -> bool:
    """A manual says much about passwords. There a value is quoted, or is all the rest of its clause."""
    if _QUOTED.match(text, link.end()):
        return True
    is_heading = link["sign"] and " " in value and value[0].isupper()
    is_last = _ENDS_CLAUSE.match(text, text.find(value, link.end()) + len(value)) is not None
    return is_last and not is_heading and all(map(_is_plain, value.partition(" and ")[0].split()[1:]))


def _read_value(text: str, position: int, *, allows_sentence: bool) -> str:
    fillers = _FILLERS.match(text, position)
    position = fillers.end() if fillers else position
    if quoted := _QUOTED.match(text, position):
        value = quoted[1].strip()
        return "" if value.endswith("?") or _is_quality(value) else value
    clause = _CLAUSE.match(text, position)
    return _cut_value(clause[0].split(), allows_sentence=allows_sentence) if clause else ""


def _read_thing(text: str, position: int) -> str:
    """Return the noun of "is a labrador". That is an answer, while a password that "is a nightmare" is none."""
    link = _LINK.match(text, position)
    thing = link and _THING.match(text, link.end())
    return thing[1] if thing and _ENDS_CLAUSE.match(text, thing.end()) and _is_plain(thing[1]) else ""


def _read_sentence(text: str, position: int) -> str:
    """Return a whole clause, whatever it begins with: "My passphrase: never gonna give up"."""
    clause = _CLAUSE.match(text, position)
    words = clause[0].split() if clause else []
    is_sentence = len(words) >= SENTENCE_WORDS_MIN and _WORDS_ABOUT_SECRETS.isdisjoint(map(_normalize, words))
    return " ".join(words) if is_sentence and not text.startswith("?", position + len(" ".join(words))) else ""


def _read_before(before: str) -> str:
    if (match := _BEFORE_LABEL.search(before)) is None:
        return ""
    words = [word.strip("\"'“”") for word in match[match.lastindex or 0].split()]
    if match["subject"]:
        words = list(dropwhile(lambda word: word.lower() in {"ok", "so", "and", "btw", "fyi", "remember"}, words))
        if not all(map(_is_plain, (word.lower() for word in words))):
            return ""
    return _cut_value(words, allows_sentence=False)


def _cut_value(words: Sequence[str], *, allows_sentence: bool) -> str:
    """Return the words of a clause that are a secret; none if the clause is a remark."""
    if not words or not any(map(str.isalnum, words[0])):
        return ""
    if _COUNT.fullmatch(words[0]):  # "seven red balloons", but not "seven random words"
        is_phrase = len(words) >= PHRASE_WORDS_MIN and _is_plain(words[1]) and not any(map(_COUNTED.match, words[1:4]))
        return " ".join(words) if is_phrase else ""
    if not words[0].strip("!)").isalpha() and not _is_function_word(words[0]) and not _is_quality(words[0]):
        is_grouped = len(words) == SENTENCE_WORDS_MIN and len(set(map(len, words))) == 1  # an app password
        is_phrase = len(words) >= PHRASE_WORDS_MIN and all(map(_is_plain, words))
        return " ".join(words) if is_grouped or is_phrase else words[0]
    return _cut_plain_words(words, allows_sentence=allows_sentence)


def _cut_plain_words(words: Sequence[str], *, allows_sentence: bool) -> str:
    run = list(takewhile(lambda word: not _is_function_word(word), words))
    # The words after a preposition may belong to the secret, unless they speak of it: "marmalade for my account".
    is_sentence = _WORDS_ABOUT_SECRETS.isdisjoint(map(_normalize, words))
    if not run:
        is_sentence &= allows_sentence and len(words) >= SENTENCE_WORDS_MIN and _normalize(words[0]) in _DETERMINERS
        return " ".join(words) if is_sentence and not _is_quality(words[1]) and _is_long_run(words) else ""
    if _WORD_WITH_DIGITS.fullmatch(run[-1]):
        return " ".join(run)
    if (_is_quality(run[0]) or _is_compound_quality(run)) and (
        len(run) < PHRASE_WORDS_MIN or not _is_plain(run[-1]) or not is_sentence
    ):
        return ""
    goes_on = len(run) > 1 or (len(words) >= PHRASE_WORDS_MIN and words[1].lower() not in _CONTINUATIONS)
    return " ".join(words if is_sentence and goes_on else run)


def _is_compound_quality(words: Sequence[str]) -> bool:
    return "-".join(words[:2]).lower() in _QUALITIES  # "case sensitive"


def _is_long_run(words: Sequence[str]) -> bool:
    """A passphrase can be "the owl flies at midnight", but "a pain to type" is a remark."""
    return all(map(_is_plain, words[1:3])) or words[0].lower() in {"i", "we"}


def _is_common(word: str) -> bool:
    plain = word.lower()
    is_english = not _ENGLISH_WORDS.isdisjoint((plain, plain.removesuffix("s")))
    return is_english or (plain.isalpha() and get_lexicon().foreign_language_score(plain) > 0)


def _is_plain(word: str) -> bool:
    return not _is_function_word(word) and not _is_quality(word)


def _normalize(word: str) -> str:
    return word.lower().replace("\u2019", "'").strip('!:()*"')


def _is_function_word(word: str) -> bool:
    return _normalize(word) in _FUNCTION_WORDS


def _is_quality(word: str) -> bool:
    """Return whether a word can say what a password is like, or what happened to it. A name cannot."""
    plain = _normalize(word)
    if plain in _QUALITIES:
        return True
    if word.istitle():
        return False
    if _is_derived(plain) or _COMPOUND_ADJECTIVE.fullmatch(plain):
        return True
    is_foreign = plain.isalpha() and plain not in _ENGLISH_WORDS
    found = get_lexicon().find_words(plain) if is_foreign else []
    meanings = found[0].meanings[:3] if len(found) == 1 and len(plain) - len(found[0].text) <= 1 else ()
    return any(meaning in _QUALITIES or meaning.endswith("ed") for meaning in meanings)


def _is_derived(word: str) -> bool:
    """The words "changing" and "guessable" come from a verb; "pudding" and "dragonfly" only end like them."""
    if (match := _ADJECTIVE.fullmatch(word)) is None:
        return False
    stem, english = match[1], _ENGLISH_WORDS
    if stem is None:
        return True
    stems = {stem, f"{stem}e", f"{stem}ed", f"{stem.removesuffix('i')}y", f"re{stem}", f"re{stem}e"}
    return not english.isdisjoint(stems) or (stem[-1] == stem[-2] and stem[:-1] in english)
