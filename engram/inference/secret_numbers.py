"""Finds the numbers of identity documents, accounts and cards, and codes that only their label gives away. Pure; takes linear time."""

import re
from collections.abc import Iterator
from itertools import takewhile
from typing import Final

from engram.inference.quantities import has_unit, speaks_of_quantity

NEAR_CHARACTERS: Final = 90
BETWEEN_WORDS_MAX: Final = 4
DOCUMENT_DIGITS_MIN: Final = 5
DOCUMENT_CHARACTERS_MIN: Final = 6
ACCOUNT_DIGITS_MIN: Final = 8
"""After "account" or "card" without "number", fewer digits are an amount."""

_NUMBER_WORD = r"(?:[ ]?(?:number|num|no|nr|id|details)\b|[ ]?\#)"
_DOCUMENT = rf"""passport | driv(?:er['\u2019]?s?|ing)[ ]licen[cs]e | national[ ](?:insurance|id\w*+|registration)
  | social[ ](?:security|insurance) | (?:my|his|her)[ ](?:social|licen[cs]e|id)(?=[ ]is\b|:)
  | (?:tax|taxpayer|identity|government|state|voter|citizen|resident|personal)[ ](?:id\w*+|card)
  | (?:id|green|health|medicare)[ ]card | residen(?:ce|cy|t)[ ](?:permit|card) | emirates[ ]id
  | tax[ ](?:file|reference|number) | taxpayer[ ]reference | aadhaa?r | fiscal[ ]code
  | ssn|itin|iban|nric|hkid|dni|curp|cpf|pesel|bsn|utr|tfn|ppsn|nino|snils
  | (?:licen[cs]e|dl|id|identity|identification|ni|nhs|medicare|medicaid|pps|ird|pan|visa|permit|alien|personal|health|
      account|acct|acc|a/c|routing|card|ahv|document|insurance(?:[ ]member)?|travell?er)\.?{_NUMBER_WORD}
  | (?-i:SIN|TIN|EIN|PAN|NIE|NIF|NIR|RFC(?=[ ]es)|RUT|RG|NI|DL|RIB|CLABE|CNIC|BRP|OHIP)
  | \w{{0,12}}(?:ausweis|reisepass|führerschein|versicherungsnummer|kontonummer|kartennummer|passnummer)\w{{0,8}}
  | steuer-?(?:id\w*+|nummer) | passeport | sécurité[ ]sociale | sécu | permis[ ]de[ ]conduire | carte[ ]d['\u2019]identité
  | num[ée]ro[ ](?:fiscal|de[ ](?:compte|carte|permis)) | pas+aporte | passaporto | seguridad[ ]social | cédula
  | (?:carn[eé]t?|licencia|permiso)[ ]de[ ]conducir | n[úu]mero[ ]d[ea][ ](?:cuenta|tarjeta|conta|cartão)
  | codice[ ]fiscale | patente | carta[ ]d['\u2019]identità | paspoort\w*+ | rijbewijs\w*+ | rekeningnummer | personnummer
  | паспорт\w*+ | снилс | инн | номер[ ](?:сч[её]та|карты)"""
_LONG_LABEL = re.compile(
    rf"""(?<!\w)(?:(?P<document>{_DOCUMENT})
               | account|acct|routing|checking|savings|card|visa|mastercard|amex|konto|compte|cuenta|tarjeta|carte|licen[cs]e)(?!\w)
       | (?P<unspaced>身份证|护照|驾照|银行卡|パスポート|マイナンバー|口座番号|여권|주민등록번호)""",
    re.IGNORECASE | re.VERBOSE,
)
_PAPER = re.compile(r"(?i)pas+[ae]?p|licen|permi|card|carte|social|insurance|ausweis|schein|паспорт")
_ASKS_FOR_NUMBER = re.compile(r"(?i)num[bm]er|n[úu]m[ée]ro|номер|details|\bno\.")
_OTHER_NUMBER = re.compile(
    r"""(?ix)\b(?:order|booking|reservation|confirmation|ref(?:erence)?|invoice|receipt|ticket|tracking|case|claim|
        application|appointment|transaction|flight|phone|telephone|mobile|call|called|ring|helpline|hotline|line|office|
        fax|serial|model|part|plate|form|room|zip|postcode|error|version|isbn|library|loyalty|membership|aws|manager|service|support)\b"""
)
"""What makes a number another one than that of the document: "my passport application reference"."""

_LOCK = r"(?:door|gate|garage|alarm|safe|(?:pad|un|key[ ]?)?lock|(?:key|lock)[ ]?box|locker|keypad|suitcase|luggage|buzzer|intercom|entry|access|security)"
_IS = r"(?:is|are|was|to|ist|lautet|c'est|est|es|é|è)"
_CODE_LABEL = re.compile(
    rf"""(?<!\w)(?: pin(?:[ -]?(?:code|number|nummer))? | puk | pass[ ]?(?:code|word) | cv[vc]2? | csc | otp
          | (?:{_LOCK}|verification|recovery|backup|2fa|one-time|secret|login|sms)[ ](?:codes?|combo|combination)
          | (?:code|combo|combination)(?=[ ](?:for|to|on|of)[ ](?:[\w']++[ ]){{0,3}}?{_LOCK}\b)
          | {_LOCK}\b[^\d.!?\n]{{1,40}}?(?<!error[ ])(?<!model[ ])(?<!fault[ ])\b(?:code|combo|combination)
          | (?:suitcase|luggage|bike|pad)[ ]?lock | (?:opens|unlocks)[ ]with | security[ ]number(?=[ ]on)
          | (?:digits|numbers?|code)[ ]on[ ](?:the[ ]back|(?:my|the)[ ](?:\w++[ ])?card) | (?:four|4)(?:[ ]digits)?[ ]of[ ]my[ ](?:ssn|social)
          | geheimzahl | \w{{0,6}}prüf(?:ziffer|nummer) | \w{{0,9}}(?:tür|tor|alarm|tresor|sicherheits|zugangs|entsperr)-?code
          | \w{{3,9}}schloss | cryptogramme(?:[ ]visuel)? | digicode | code[ ](?:secret|confidentiel|de[ ]sécurité)
          | c[oó]digo[ ]de[ ](?:segur\w++|acces+o|recuperaci[oó]n) | codice[ ]di[ ]sicurezza | combinación | пин(?:-код)? )
        (?:[ ](?:for|to|on|of|at|i|we|they|de|del|du|da|do|di|della|für|vom|von|meiner|meines|der|des|am|от)
           (?:[ ](?!and\b|but\b)[^\W\d][\w'\u2019-]*+){{1,7}}?(?=,?[ ]{_IS}\b|[ ]?[:=]))?
        (?P<link>(?:,?[ ](?:which[ ])?{_IS}|['\u2019]s)(?:[ ](?:now|still|just|le|el))?:?|[ ]?[:=]|[ ]-)?[ ]?\Z""",
    re.IGNORECASE | re.VERBOSE,
)
_CODE_HINT = re.compile(
    "pin|puk|pass|cv|csc|otp|code|comb|lock|opens|the back|card|security|of my s|geheim|prüf|schloss|crypto|c[oó]di|пин"
)
"""Much faster than the label's pattern, and most numbers fail here."""
_TURN = r"(?:left|right|[LR]|(?:counter|anti)?-?clockwise)"
_DIAL = re.compile(
    rf"\b(?:{_TURN} ?)?\d\d?(?: ?{_TURN})?(?>(?:,? then|,? and|,)?[ -](?:{_TURN} ?)?\d\d?(?!\d)(?: ?{_TURN}\b)?){{2,5}}+"
)
_has_postal_form: Final = re.compile(r"[1-8]\d{5}").fullmatch
_POSTAL_PIN = re.compile(r"(?i)\b(?:area|address|postal|post|deliver\w*+|shipping|city|town|district|village|india)\b")

_DIGITS = re.compile(r"[0-9](?:[ .\-/]?[0-9]|[A-Za-z]){2}", re.ASCII)
_GROUP = r"(?:[A-Za-z]{0,9}+\d[A-Za-z\d]{0,40}+|[A-Z]{1,6}+(?![a-z'\u2019]))"
_NUMBER = re.compile(rf"{_GROUP}(?>[ .\-/](?!I |\d++[a-z]{{2}}){_GROUP}){{0,16}}+", re.ASCII)
_REVERSED_PREFIX = (
    re.compile(  # "K" of K4470293, "NR" of NR 48 26 71 C, "GB47 BARC" of an IBAN; not the labels ID, NI, DL and NO
        r"[A-Za-z\d]{0,20}+(?: [A-Z]{4} \d\d[A-Z]{2}\b|[ -][A-Z]{2}\b(?<!DI|IN|LD|ON|SI)|-[A-Z]{1,4}\b)?", re.ASCII
    )
)
_DATE = re.compile(
    r"(?:19|20)\d\d[-./]\d\d?[-./]\d\d?|\d\d?[-./]\d\d?[-./](?:19|20)?\d\d|\d\d \d\d (?:19|20)\d\d|\d\d?[-./]\d{4}|(?:19|20)\d\d[-/](?:19|20)?\d\d"
)
_AMOUNT = re.compile(
    r"\d++x\d++[a-z]*+|\d++[a-z]{2,}+|\d{1,9}\.\d\d?|[1-9]\d{0,3}[ .]?000|(?:1[ -]|0)8\d\d[ -]\d{3}[ -]\d{4}"
)
_IBAN = re.compile(r"[A-Z]{2}\d\d(?: ?[A-Z\d]{4}){3,7}(?: ?[A-Z\d]{1,3})?")
_SHORT_CODE = re.compile(r"\d(?:[ -]?\d){2,11}")
_MIXED_CODE = re.compile(r"[A-Z\d-]{4,30}")
_COUNTED = re.compile(r"[,.:%]\d|[ -](?:digit|char|time|bit|attempt|tries)")
_SENTENCE_END = re.compile(
    r"(?<!\bno)(?<!\bnr)(?<!\bacct)[.!?](?= (?!it['\u2019]?s|it is|(?:the )?number|(?:the )?new))|\n\n|。|\| ?\n",
    re.IGNORECASE,
)
_IS_MINE = re.compile(r"(?i) (?:is|as|ist|es|est) (?:my|our|his|her|the|meine?|mi|mon) (?:[\w'\u2019]++ ){0,2}")

_DIGIT_NAME = "(?:zero|oh|one|two|three|four|five|six|seven|eight|nine|double)"
_SPELLED = re.compile(rf"(?i)\b{_DIGIT_NAME}(?>,?[ -]{_DIGIT_NAME}\b){{2,11}}+")
_SPELLED_HINTS: Final = ("pin", "PIN", "code", "comb", "lock", "opens with")


def find_labelled_numbers(text: str, *, is_typed: bool) -> Iterator[str]:
    """Yield the numbers whose labels make them secrets. `is_typed`: the text is short, so a label may stand further away."""
    position = 0
    while digits := _DIGITS.search(text, position):
        prefix = _REVERSED_PREFIX.match(text[max(digits.start() - 30, position) : digits.start()][::-1])
        number = _NUMBER.match(text, digits.start() - (prefix.end() if prefix else 0))
        position = max(digits.end(), number.end() if number else 0)
        if number and number.end() > digits.start() and _is_secret(number, is_typed=is_typed):
            yield number[0]
    if is_typed and any(map(text.__contains__, _SPELLED_HINTS)):
        codes = (*_SPELLED.finditer(text), *_DIAL.finditer(text))
        yield from (each[0] for each in codes if _CODE_LABEL.search(text, 0, each.start()))


def names_number(question: str) -> bool:
    """Return whether a question names the number of a document or an account. "Renew my passport" names only the document."""
    labels = [label[0] for label in _LONG_LABEL.finditer(question) if label["document"] or label["unspaced"]]
    return any(not _PAPER.search(label) or _ASKS_FOR_NUMBER.search(question) for label in labels)


def is_postal_pin(value: str, sentence: str) -> bool:
    """Return whether a "PIN code" is an Indian postcode."""
    return (
        _has_postal_form(value) is not None
        and "pincode" in sentence.lower().replace(" ", "")
        and bool(_POSTAL_PIN.search(sentence))
    )


def _is_secret(number: re.Match[str], *, is_typed: bool) -> bool:
    text, value = number.string, number[0]
    before = text[max(number.start() - NEAR_CHARACTERS, 0) : number.start()]
    after = text[number.end() : number.end() + NEAR_CHARACTERS]
    digit_count = sum(map(str.isdigit, value))
    is_mixed = value.isupper() and len(value) >= ACCOUNT_DIGITS_MIN and digit_count > 1
    if is_mixed or (digit_count >= DOCUMENT_DIGITS_MIN and len(value) >= DOCUMENT_CHARACTERS_MIN):
        if _IBAN.fullmatch(value) and _has_iban_checksum(value):
            return True
        is_other = _DATE.fullmatch(value) or _AMOUNT.fullmatch(value) or before.endswith(("+", "/"))
        if not is_other and _follows_document(before, after, digit_count, is_typed=is_typed):
            return not has_unit(text, *number.span())
    is_digits = _SHORT_CODE.fullmatch(value) is not None
    if (
        not (is_digits or _MIXED_CODE.fullmatch(value))
        or _COUNTED.match(after)
        or not _CODE_HINT.search(before.lower())
    ):
        return False
    label = _CODE_LABEL.search(before)
    if label is None or (not label["link"] and (digit_count < DOCUMENT_DIGITS_MIN - 1 or not is_typed)):
        return False  # "pin 101" is on a chip
    if not is_digits and "cod" not in label[0].lower().replace("ó", "o"):
        return False
    return not has_unit(text, *number.span()) and not is_postal_pin(value, before + after)


def _follows_document(before: str, after: str, digit_count: int, *, is_typed: bool) -> bool:
    sentence = _SENTENCE_END.split(before)[-1]
    labels = list(_LONG_LABEL.finditer(sentence))
    for label in reversed(labels):
        between = sentence[label.end() :].split()
        if not (label["document"] or label["unspaced"]) and between and digit_count < ACCOUNT_DIGITS_MIN:
            continue
        # What a number is for does not make it another one: "my passport number for the booking".
        head = takewhile(lambda word: word != "for", between) if between[-1:] in (["is"], ["was"]) else between
        near = " ".join([*sentence[: label.start()].split()[-1:], *list(head)[-BETWEEN_WORDS_MAX:]])
        if (not is_typed and len(between) > BETWEEN_WORDS_MAX) or _OTHER_NUMBER.search(near):
            return False
        return digit_count >= ACCOUNT_DIGITS_MIN or not speaks_of_quantity(" ".join(between[-3:]))
    later = _LONG_LABEL.search(after) if is_typed else None
    return bool(later and later["document"] and _IS_MINE.fullmatch(after, 0, later.start()))


def _has_iban_checksum(value: str) -> bool:
    plain = value.replace(" ", "")
    return int("".join(str(int(each, 36)) for each in plain[4:] + plain[:4])) % 97 == 1
