"""Finds passwords, keys and card numbers in a text: by their form, or by a label near them. Pure; takes linear time."""

import re
from collections.abc import Iterator
from typing import Final

from mnemonic import Mnemonic

from engram.inference.lexicon import ONLY_ENGLISH, get_lexicon
from engram.inference.quantities import has_unit, is_quantity, speaks_of_quantity

EDGE_CHARACTERS: Final = 20_000
LABEL_CHARACTERS: Final = 60
MEASURING_WORDS_MAX: Final = 3
TYPED_CHARACTERS_MAX: Final = 400
"""In so short a text a label may stand anywhere near its value, and in any language. A longer one has many numbers by chance."""

_IS = r"(?:[\"']? ?[:=：は是]| (?:is|was|ist|lautet|est|es|é|è|är)\b:?)(?: now)? ?"  # noqa: RUF001
_TRANSLATED = re.compile(r"(?i)passwort|kennwort|mot de passe|contraseña|senha|wachtwoord|lösenord|暗証番号")
_SAID = re.compile(  # any word can be a password, if the sentence says so and ends there
    rf"(?i)(?<!1)(?:pass(?:word|wd|phrase|code)|\bpwd?|security (?:question|answer))(?: (?:for|to|on|of|from)(?: [\w'-]++){{1,3}}?)?{_IS}"
    r"(?:[\"'`“]([^\"'`”\n]{3,99}+)|(\w{4}(?: \w{4}){3}|(?:an? )?(?>[^\s,.;\u3002\uff0c]|(?<=\w{4})\.(?=\w)){1,99}+)"
    r"(?=[,.;](?!\w)|[\u3002\uff0c]|\s*+$|\n| (?:and|but|so)\b))"
    r"|\b(\w{4,99}+) (?:as|is) (?:my|our|his|her|their) (?:\w++ )?password\b(?! manager)|pass(?:word|phrase) (\w++[!@#$%&*]\w++)"
)
_IN_URL = re.compile(r"://[^\s:/@]{0,99}+:([^\s/@]{4,99}+)@")
_RECOVERY_PHRASE = re.compile(r"(?<![\w'])[a-z]{3,8}+(?> [a-z]{3,8}+\b){11,}+")
_INNER_RECOVERY_WORDS = re.compile(r" (?>[a-z]{3,8}+ ){10}")  # much faster to rule out: it begins with a literal
_KNOWN_FORM = re.compile(  # a card, a social security number, a recovery, licence or wallet key, or a known prefix
    r"(?:[2-6]\d{3}(?:[ -]?\d){11,12}|\d{3}-\d\d-\d{4}|(?:\d{6}-){7}\d{6}|(?:[A-Z\d]{5}-){4}[A-Z\d]{5}|0x[\da-f]{64})(?![\w-])"
    r"|(?:sk-|[sr]k_(?:live|test)_|whsec_|gh[pousr]_|github_pat_|glpat-|xox.-|xapp-|hf_|npm_|pypi-|gsk_|xai-|dop_v1_|shpat_"
    r"|AIza|GOCSPX-|ya29\.|hvs\.|AGE-SECRET-KEY-|egk_|dckr_pat_|lin_api_|sntry[su]_|glsa_|ATATT|tskey-|sbp_|A[KS]IA)[\w-]{16,200}+"
)
_LABEL = re.compile(
    r"(?i)(?<!1)pas+(?:w|phrase|code)|(?<![a-z])(?:pwd?|puk|cv[vc]|log-?in|credentials|bearer|(?:backup|recovery) codes|admin /|"
    r"(?:api|secret|private|access|setup).?(?:key|token))(?![a-z])"
)
_ADJACENT_LABEL = re.compile(
    rf"(?i)(?:(?:pass\w{{0,6}}|pwd?|secret|token|key|auth|bearer|session_?id|opens with)(?:{_IS}| )[\"'`]?|-u \S{{1,40}}:)\Z"
)
_NUMBER_LABEL = re.compile(  # these have other meanings, too, so only a short number after them counts
    r"(?i)(?<![a-z])(?<!zip )(?<!post )(?<!postal )(?<!error )(?<!promo )(?<!area )(?<!status )(?:c[oó]d(?:e|igo|ice)(?! postal)|код|"
    r"pin(?:code)?|key(?:pad| is)|clave|combination|combo|(?:pad|un)?locks?|alarm|(?:key)?safe|gate|opens with)(?![a-z])\D*+\Z"
)
_DOUBTFUL = re.compile(
    r"(?i)(?<!1)passw|api.?key|\d(?:[ -]?\d){14}|(?<![\w-])(?=[\w-]{20})(?=[a-z_-]*+\d)[\d_-]*+[a-z]", re.ASCII
)
_KIND = re.compile(
    r"(?i)\b((?:my|our) (?:[\w']++ ){0,2}?)?"
    r"(?:keys?|tokens?|secrets?|card|phrase|number|string|url|uri|ssn|cookie|jwt|auth|pass|security|sign.in|\w*code|clé|chave|chiave)\b"
)
_NOUN = r"(?:pass(?:word|phrase|code)|key|token|secret|pin|code)"
_ANY_NOUN = re.compile(rf"(?i)\b{_NOUN}s?\b")
_CREDENTIAL = re.compile(
    r"(?i)\b(?:pass(?:word|phrase|code)|key|token|secret|pin|credential|card number|(?:access|security|recovery) code)s?\b"
)
_ASKS_TO_RECALL = re.compile(
    r"(?i)\b(?:(?:did|have) (?:i|we)|do (?:i|we|you) (?:still )?have|remember|remind(?! me to)|gave|told|what(?:['\u2019]?s| is| was) (?:it|my|our))\b"
)
_ASKS_FOR_EXPLANATION = re.compile(r"(?i)\b(?:how|why|explain|best way)\b")
_PARTICULAR = re.compile(rf"(?i)\b(?:(?:my|our) (?:[\w'-]++ ){{0,3}}?|(?:the|that|which) (?:[\w'-]++ )??){_NOUN}")
_INDEFINITE = re.compile(rf"(?i)\b(?:an? (?:[\w-]++ ){{0,2}}?{_NOUN}|{_NOUN}s)\b|^(?:is|are|does|should)\b")
_NO_VALUE = re.compile(
    r"""[$<{\[%] | your | \W++$ | .*?(?:xxx|\*\*\*|\.\.\.|[(\[])     # a placeholder: $PASSWORD, your-key, sk-xxx
      | (?:sha|aes|argon|pbkdf|base|utf|oauth|rfc|iso)-?\d          # a term of the trade: sha256
      | \d++[-/]?[a-z]++$                                           # a measure: 12-character
      | (?: [\w-]?\d\d?\+? | \d{3} | [a-z]{1,3}\d                   # too short: v2, 401, md5
          | [a-z]*+_[a-z_]*+\)? | .*[)}\]]:? | none|null|str        # code: db_password
          | (?:(?:my|test|hashed)[_-]?)?pass[a-z]*+ | test|example|admin   # an example: mypassword
          | [a-z]+(?:ed|ing) | (?:in)?(?:correct|valid|secure)      # what is said about one: "is expired"
          | wrong|weak|strong|fine|safe|empty|what|this|that|here|which|where
        )$""",
    re.IGNORECASE | re.VERBOSE,
)
_LOGIN_AS_ATTRIBUTE = re.compile(r"(?i)\blog-?in (?!(?:is|was|for|to|as|with|details|info|data)\b)(?=[a-z]++ [a-z])")
"""In "the login page fails", the word announces no value."""
_DIGIT = re.compile(r"[0-9](?:(?<=\S.)|(?=\S\S))[\w!@#$%&*+~-]*+", re.ASCII)
_REVERSED_START = re.compile(r"^(?>[A-Za-z_!@#$%&*+~-]|\.(?=[A-Za-z]{3}))*+")
_RANDOM = re.compile(r"(?=.{16})(?:(?>.*?(?:[A-Za-z](?=\d)|\d(?=[A-Za-z])|[a-z](?=[A-Z](?![a-z]{2}))))){5}")
_SHORT_NUMBER = re.compile(r"(?!\d*00$|20[0-3]\d$)[*#]?(?:\d{4,8}|\d\d(?:-\d\d?){2}|(?=.{5,6}$)[A-D]?\d++[A-Z]\d*+)#?$")
_PRIVATE_KEY = re.compile(r"-----BEGIN [A-Z ]{0,20}PRIVATE KEY[A-Z ]{0,9}-----\s*+((?>[^-]|-(?!----))++)")
_CARD_CODE = re.compile(r"(?i)\bcv[vc]2?\b\D{1,9}+(\d{3,4})\b")
_SEVERAL_WORDS = re.compile(  # up to the end of its clause: "the passphrase is blue horse 42x, and ..."
    rf"(?i)pass(?:word|phrase){_IS}((?>(?!(?:and|but|so|for|on|in|to|if|at|since|not)\b)[^\s,.;]{{1,40}}+ ?){{2,8}}+)"
)
_RECOVERY_LABEL = re.compile(r"(?i)\b(?:seed|recovery|wallet|mnemonic)\b")
_RECOVERY_WORDS: Final = frozenset(Mnemonic("english").wordlist)

RECOVERY_WORDS_MIN: Final = 11
"""Of the twelve words of a recovery phrase, one may be mistyped."""


def has_secret(text: str, *, in_doubt: bool = False) -> bool:
    """Return whether a text has a secret. `in_doubt`: also if it only speaks of a password, or has some long id."""
    return any(find_secrets(text)) or (in_doubt and _DOUBTFUL.search(_translate_label(text)) is not None)


def names_secret(question: str, *, in_doubt: bool) -> bool:
    """Return whether a question has a word for a secret. `in_doubt`: also one with other meanings, such as "card" without "my"."""
    text = _translate_label(question[-TYPED_CHARACTERS_MAX:])
    owners = _KIND.findall(text)
    return bool(_LABEL.search(text) or any(owners) or (in_doubt and (owners or _NUMBER_LABEL.search(text))))


def is_label(words: str, value: str) -> bool:
    """Return whether the English words near a value announce a secret. "Code" and "lock" announce only a short number."""
    words = _LOGIN_AS_ATTRIBUTE.sub("", words)
    return bool(_LABEL.search(words) or (_SHORT_NUMBER.match(value) and _NUMBER_LABEL.search(words)))


def names_credential(question: str) -> bool:
    """Return whether a question names what a tool signs in or pays with. "My order number" and "the login page" do not."""
    return _CREDENTIAL.search(_translate_label(question[-TYPED_CHARACTERS_MAX:])) is not None


def is_about_secrets_in_general(question: str) -> bool:
    """Return whether an English question names a secret but needs no value: it asks for an explanation, or means no particular one."""
    text = question[-TYPED_CHARACTERS_MAX:]
    if not (_LABEL.search(text) or _KIND.search(text) or _ANY_NOUN.search(text)):
        return False  # "How do I get into the garage?" may need its code
    is_general = _ASKS_FOR_EXPLANATION.search(text) or (_INDEFINITE.search(text) and not _PARTICULAR.search(text))
    return bool(is_general) and not asks_to_recall(text)


def asks_to_recall(question: str) -> bool:
    """Return whether an English question has words that ask for what was said or done before: "where did I", "remind me"."""
    return _ASKS_TO_RECALL.search(question[-TYPED_CHARACTERS_MAX:]) is not None


def find_secrets(text: str) -> Iterator[str]:
    """Yield the secrets of a text; of one without spaces perhaps only a part. Of a document, only the ends are searched."""
    if len(text) > 2 * EDGE_CHARACTERS:
        text = f"{text[:EDGE_CHARACTERS]}\n{text[-EDGE_CHARACTERS:]}"
    if is_typed := len(text) <= TYPED_CHARACTERS_MAX:
        text = _translate_label(text)
        phrases = _RECOVERY_PHRASE.findall(text) if _INNER_RECOVERY_WORDS.search(text) else ()
        yield from (each for each in phrases if _is_recovery_phrase(each, text))
        yield from _CARD_CODE.findall(text) if "cv" in text.lower() else ()
    yield from filter(None, map(str.strip, _PRIVATE_KEY.findall(text)))
    is_said = any(map(text.lower().__contains__, ("passw", "passp", "passc", "pw", "security ")))  # much faster
    said = [match[match.lastindex or 0] for match in _SAID.finditer(text)] if is_said else []
    yield from (value for value in (*said, *_IN_URL.findall(text)) if not _NO_VALUE.match(value))
    clauses = [each.strip() for each in _SEVERAL_WORDS.findall(text)] if is_said and is_typed else []
    for value in _find_values_with_digits(text, is_typed=is_typed):
        yield value
        yield from (clause for clause in clauses if value in clause.partition(" ")[2])


def _is_recovery_phrase(phrase: str, text: str) -> bool:
    """Wallets take their words from one list, which a shopping list leaves soon."""
    words = phrase.split()
    if sum(word in _RECOVERY_WORDS for word in words) >= max(RECOVERY_WORDS_MIN, len(words) - 3):
        return True
    return _RECOVERY_LABEL.search(text) is not None and ONLY_ENGLISH.isdisjoint(words)


def _find_values_with_digits(text: str, *, is_typed: bool) -> Iterator[str]:
    for match in _DIGIT.finditer(text):
        before = text[max(match.start() - LABEL_CHARACTERS, 0) : match.start()]
        start = match.start() - len(_REVERSED_START.findall(before[::-1])[0])
        value = text[start : min(match.end(), start + 2 * LABEL_CHARACTERS)].strip("*")
        if known := _KNOWN_FORM.match(text, start):
            yield known[0]
        elif not _NO_VALUE.match(value) and _is_secret(value, text, start, is_typed=is_typed):
            yield value


def _translate_label(text: str) -> str:
    is_english = text.isascii() and not ONLY_ENGLISH.isdisjoint(text.split())
    for word in () if is_english else get_lexicon().find_words(text := _TRANSLATED.sub("password", text)):
        for spelling in (word.text, word.text.title()) if word.meanings[0] == "password" else ():
            text = text.replace(spelling, "password")
    return text


def _is_secret(value: str, text: str, start: int, *, is_typed: bool) -> bool:
    before, after = text[max(start - LABEL_CHARACTERS, 0) : start], text[start + len(value) : start + LABEL_CHARACTERS]
    if "://" in (link := before.rpartition(" ")[2]) and not link.endswith("="):
        return "hook" in link and bool(_RANDOM.match(value))
    if _RANDOM.match(value) and not (value.islower() or value.isupper()):  # hashes and ids have one case
        return True
    before = _LOGIN_AS_ATTRIBUTE.sub("", before)
    if value.isdigit() or _SHORT_NUMBER.match(value):
        return is_typed and _is_labelled_number(value, before) and not has_unit(text, start, start + len(value))
    if _ADJACENT_LABEL.search(before):
        return True
    is_near_label = is_typed and _LABEL.search(f"{before} {_LOGIN_AS_ATTRIBUTE.sub('', after)}") is not None
    return is_near_label and not is_quantity(text, start, start + len(value))


def _is_labelled_number(value: str, before: str) -> bool:
    label = _SHORT_NUMBER.match(value) and (_NUMBER_LABEL.search(before) or _LABEL.search(before))
    if not label:
        return False
    last_words = " ".join(before[label.start() :].split()[-MEASURING_WORDS_MAX:])
    return not speaks_of_quantity(last_words)  # "The new gate cost 1275"
