"""Finds passwords, keys and card numbers in a text: by their form, or by a label near them. Pure; takes linear time.

`secret_phrases` adds secrets of plain words, and `secret_numbers` the numbers of documents and accounts. The recall index
stores whether a message has a secret, so a change of these rules needs a new `VERSION` of its serialization.
"""

import re
from collections.abc import Iterator
from typing import Final

from mnemonic import Mnemonic

from engram.inference.lexicon import ONLY_ENGLISH, get_lexicon
from engram.inference.quantities import has_unit, is_quantity, speaks_of_quantity
from engram.inference.secret_numbers import find_labelled_numbers, is_postal_pin, names_number
from engram.inference.secret_phrases import find_labelled_words

EDGE_CHARACTERS: Final = 20_000
LABEL_CHARACTERS: Final = 60
MEASURING_WORDS_MAX: Final = 3
TYPED_CHARACTERS_MAX: Final = 400
"""In so short a text a label may stand anywhere near its value, and in any language. A longer one has many numbers by chance."""

_IS = r"(?:[\"']? ?[:=：は是]| (?:is|was|ist|lautet|est|es|é|è|är)\b:?)(?: now)? ?"  # noqa: RUF001
_TRANSLATED = re.compile(
    r"(?i)passwort|kennwort|mot de passe|contraseña|senha|wachtwoord|lösenord|暗証番号|sicherheitsantwort|"
    r"palabra (?:secreta|de seguridad)|respuesta (?:secreta|de seguridad)|réponse secrète|кодовое слово|口令|暗号(?=是)|密保(?:问题的)?答案|wlan-schlüssel"
)
_TRANSLATED_QUESTION = re.compile(
    r"(?i)sicherheitsfrage|question (?:secrète|de sécurité)|pre?gunta (?:secreta|de segur\w++)|domanda (?:segreta|di sicurezza)|"
    r"beveiligingsvraag|(?:контрольный|секретный) вопрос"
)
_WITH_SYMBOL = re.compile(r"(?i)pass(?:word|phrase) (\w++[!@#$%&*]\w++)")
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
_OTHER_CODES = (
    "zip post postal error promo area status exit return response fault discount coupon voucher country dialling dialing "
    "product item course class module tax colour color paint billing branch bar source diagnosis procedure station"
)
_NUMBER_LABEL = re.compile(  # these have other meanings, too, so only a short number after them counts
    rf"(?i)(?<![a-z])(?=[cpkulasgoк]){''.join(f'(?<!{word} )' for word in _OTHER_CODES.split())}"
    r"(?:c[oó]d(?:e|igo|ice)(?! postal| d'erreur| de error)|код|pin(?:code)?|key(?:pad| is)|clave|combination|combo|"
    r"(?:pad|un)?locks?|alarm(?! (?:clock|(?:is |was )?set|(?:for|at) \Z|goes|went|rings))|(?:key)?safe|gate|opens with)(?![a-z])\D*+\Z"
)
_DOUBTFUL = re.compile(
    r"(?i)(?<!1)passw|api.?key|\d(?:[ -]?\d){14}|(?<![\w-])(?=[\w-]{20})(?=[a-z_-]*+\d)[\d_-]*+[a-z]", re.ASCII
)
_KIND = re.compile(
    r"(?i)\b((?:my|our) (?:[\w']++ ){0,2}?)?"
    r"(?:(?:bank|account) details|(?:memorable|safe|code) word|maiden name|"
    r"keys?|tokens?|secrets?|card|phrase|number|string|url|uri|ssn|cookie|jwt|auth|pass|security|sign.in|\w*code|clé|chave|chiave)\b"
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
_TERM = re.compile(r"(?:sha|aes|argon|pbkdf|base|utf|oauth|rfc|iso)-?\d|1password", re.IGNORECASE)
_NO_VALUE = re.compile(
    rf"""{_TERM.pattern}    # a term of the trade: sha256
    """
    r"""| [$<{\[%] | your | \W++$ | .*?(?:xxx|\*\*\*|\.\.\.|[(\[])     # a placeholder: $PASSWORD, your-key, sk-xxx
      | \d++[-/]?[a-z]++$                                           # a measure: 12-character
      | (?: [\w-]?\d\d?\+? | \d{3} | [a-z]{1,3}\d                   # too short: v2, 401, md5
          | [a-z]*+_[a-z_]*+\)? | .*[)}\]]:? | none|null|str        # code: db_password
          | (?:(?:my|test|hashed)[_-]?)?pass[a-z]*+ | test|example|admin   # an example: mypassword
        )$""",
    re.IGNORECASE | re.VERBOSE,
)
_UNUSUAL_WORD = re.compile(r"(?i)(?!your|1password)(?:[a-z]++_[a-z_]++|\d++[a-z]{5,}+|pass[a-z]{3,}+|admin|test)")
"""In a program this is a name, a measure or an example, but after "my password is" it is the password."""
_LOGIN_AS_ATTRIBUTE = re.compile(r"(?i)\blog-?in (?!(?:is|was|for|to|as|with|details|info|data)\b)(?=[a-z]++ [a-z])")
"""In "the login page fails", the word announces no value."""
_NAMING = re.compile(
    r"(?i)\b(?:called|named|(?:ssid|user ?name|network name|(?:wi-?fi|user) name|user)(?: is|:)?) [\"']?\Z"
)
_DIGIT = re.compile(r"[0-9](?:(?<=\S.)|(?=\S\S))[\w!@#$%&*+~-]*+", re.ASCII)
_REVERSED_START = re.compile(r"^(?>[A-Za-z_!@#$%&*+~-]|\.(?=[A-Za-z]{3}))*+")
_RANDOM = re.compile(r"(?=.{16})(?:(?>.*?(?:[A-Za-z](?=\d)|\d(?=[A-Za-z])|[a-z](?=[A-Z](?![a-z]{2}))))){5}")
_SHORT_NUMBER = re.compile(r"(?!\d*00$|20[0-3]\d$)[*#]?(?:\d{4,8}|\d\d(?:-\d\d?){2}|(?=.{5,6}$)[A-D]?\d++[A-Z]\d*+)#?$")
_PRIVATE_KEY = re.compile(r"-----BEGIN [A-Z ]{0,20}PRIVATE KEY[A-Z ]{0,9}-----\s*+((?>[^-]|-(?!----))++)")
_CARD_CODE = re.compile(r"(?i)\bcv[vc]2?\b\D{1,9}+(\d{3,4})\b")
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
    is_named = _LABEL.search(text) or any(owners) or names_number(text)
    return bool(is_named or (in_doubt and (owners or _NUMBER_LABEL.search(text))))


def is_label(words: str, value: str) -> bool:
    """Return whether the English words near a value announce a secret. "Code" and "lock" announce only a short number."""
    words = _LOGIN_AS_ATTRIBUTE.sub("", words)
    if _TERM.match(value) or is_postal_pin(value, words):
        return False
    return bool(_LABEL.search(words) or (_SHORT_NUMBER.match(value) and _NUMBER_LABEL.search(words)))


def introduces_name(before: str) -> bool:
    """Return whether the words before a value say that it is a name, such as that of a network or a user."""
    return _NAMING.search(before) is not None


def names_credential(question: str) -> bool:
    """Return whether a question names what a tool signs in or pays with. "My order number" and "the login page" do not."""
    return _CREDENTIAL.search(_translate_label(question[-TYPED_CHARACTERS_MAX:])) is not None


def is_about_secrets_in_general(question: str) -> bool:
    """Return whether an English question names a secret but needs no value: it asks for an explanation, or means no particular one."""
    text = question[-TYPED_CHARACTERS_MAX:]
    if not (_LABEL.search(text) or _KIND.search(text) or _ANY_NOUN.search(text) or names_number(text)):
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
    for value, is_prose in find_labelled_words(text, is_typed=is_typed):
        if not _NO_VALUE.match(value) or (is_prose and _UNUSUAL_WORD.fullmatch(value)):
            yield value
    yield from find_labelled_numbers(text, is_typed=is_typed)
    with_symbol = _WITH_SYMBOL.findall(text) if "pass" in text.lower() else ()  # much faster
    yield from (value for value in (*_IN_URL.findall(text), *with_symbol) if not _NO_VALUE.match(value))
    yield from _find_values_with_digits(text, is_typed=is_typed)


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
    if is_english:
        return text
    text = _TRANSLATED_QUESTION.sub("security question", _TRANSLATED.sub("password", text))
    for word in get_lexicon().find_words(text):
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
    if introduces_name(before):
        return False
    is_near_label = is_typed and _LABEL.search(f"{before} {_LOGIN_AS_ATTRIBUTE.sub('', after)}") is not None
    return is_near_label and not is_quantity(text, start, start + len(value))


def _is_labelled_number(value: str, before: str) -> bool:
    label = _SHORT_NUMBER.match(value) and (_NUMBER_LABEL.search(before) or _LABEL.search(before))
    if not label or is_postal_pin(value, before):
        return False
    last_words = " ".join(before[label.start() :].split()[-MEASURING_WORDS_MAX:])
    return not speaks_of_quantity(last_words)  # "The new gate cost 1275"
