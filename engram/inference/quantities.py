"""Tells a dose, an amount or a date from a code, by its form and by the words around it. Pure; takes linear time."""

import re
from typing import Final

from engram.inference.lexicon import find_letter_runs, get_lexicon

UNIT_CHARACTERS: Final = 16

AMBIGUOUS_LETTERS_MAX: Final = 3
"""So short a word exists in many languages, and the lexicon may have the meaning of another."""

_FORM: Final = re.compile(
    r"""[1-9]\d{0,6}[05]0                                         # round: 1250
      | [1-9]\d{0,2} (?:[ ']\d{3}){0,3} [ ']\d\d0                 # 48 250
      | (?:[A-Z]{0,2}\d\d?[ -])? (?:19|20)\d\d (?:s|-\d{2,4})?    # 1987, Q3 2026, 1990s, 2024-25
      | (?:19|20)\d\d -?[01]?\d -?[0-3]?\d (?:T.*)?               # 2026-03-14, 20260314
      | [0-3]?\d [- ]? [0-3]?\d [- ]? (?:19|20)\d\d               # 14-03-2026
      | (?:[0-2]?\d|3[01]) - (?:0?\d|1[0-2]|[A-Za-z]{3}) - \d{2,4}  # 14-03-26, 14-Mar-26
      | (?:0?\d|1[0-2]) - (?:[0-2]?\d|3[01]) - \d\d               # 03-14-26
      | \d{1,3}-\d{1,3}[%a-z]{0,6} | \d{1,6}0-\d{1,6}0[a-z]{0,6}  # 10-15kg, 800-1200
      | (?:[01]\d|2[0-3]) (?:00|15|30|45)                         # a time of day: 0530
      | \d(?:-\d){2,3}                                            # tablets in a day: 1-0-1
      | \D{0,4} \d[\d -]{0,12}+ [.,:/x]\d .*                      # 2.5mg, 1,275, 14:30, 2x500
      | (?:[A-Z]{0,2}\$|Rs\.?|USD|EUR|GBP|CHF)\d.* | \d++[$%]     # $1275
      | \d++ (?:[A-Za-z]{1,3}\d?|[a-z]{4,8}|-[a-z-]++)            # 125mg, 1275sqft, 12-year-old
      | \d\d?h\d\d | \d\d?(?:[ap]m|st|nd|rd|th)-\d.*              # 14h30, 9am-5pm""",
    re.VERBOSE,
)
_COMPARISON: Final = re.compile(
    r"(?i)\b(?:(?:up|down|came|comes) to|than|about|around|roughly|nearly|almost|over|under|only|at (?:least|most)) \Z"
)
"""Nobody says a code approximately."""

_PLURAL: Final = re.compile(r" (?!opens|unlocks|works|gets|lets|does|plus|always|thanks)[a-z]{3,20}(?<![isu])s\b")
"""What is counted: "3724 subscribers"."""

_CURRENCY_SIGNS: Final = tuple("$€£¥₹₽₩₺₪₫₴฿")
_UNIT_SIGNS: Final = (*_CURRENCY_SIGNS, *"%°元円块万年月日号克毫米斤步원")


def _split(words: str) -> frozenset[str]:
    return frozenset(words.split())


_CURRENCIES: Final = _split(
    """euro eur dollar usd pound gbp franc chf yen jpy yuan rmb cny rupee inr rs ruble rouble руб р peso mxn reai brl
    zloty zł pln krona kronor kroner kr sek nok dkk czk kč huf forint lira aud cad nzd aed dirham naira rand baht грн
    buck quid grand cent"""  # noqa: RUF001
)
_UNITS: Final = _CURRENCIES | _split(
    """mg mcg µg μg ug g gram milligram microgram kg kilo lb oz ton tonne ml l liter litre gallon iu ui ie unit mmol
    meq kcal calorie мг мкг мл ме ед г кг км mm cm m km meter metre kilometer kilometre mile ft feet sq square acre
    kwh kw watt mah gb mb rpm percent step word page point share piece copie people second minute hour day week month
    year ad bc"""  # noqa: RUF001
)
_MEASURING_WORDS: Final = _CURRENCIES | _split(
    """amount sum total balance price cost fee fare bill quote quoted estimate charge charged paid pay spend spent earn
    earned salary wage income pension bonus revenue profit rent mortgage loan debt owe owed borrowed lent saving saved
    budget deposit refund refunded tax premium deductible tuition worth sold bought offer offered limit net gross much
    many transfer transferred raised raise dose dosage take taking prescribed tablet pill injection daily weekly
    monthly yearly month year weigh weighed weight score scored mileage odometer count level reading
    date born birthday died built founded since until due deadline appointment anniversary"""
)


def is_quantity(text: str, start: int, end: int) -> bool:
    """Return whether the number at this place has the form of an amount or a date, or a unit beside it."""
    if _FORM.fullmatch(text, start, end) or has_unit(text, start, end):
        return True
    is_compared = _COMPARISON.search(text[max(start - UNIT_CHARACTERS, 0) : start]) is not None
    return text[start:end].isdigit() and (is_compared or _PLURAL.match(text, end) is not None)


def has_unit(text: str, start: int, end: int) -> bool:
    """Return whether a currency stands before the number at this place, or any unit after it."""
    before = text[max(start - UNIT_CHARACTERS, 0) : start].rstrip(" ")
    after = text[end : end + UNIT_CHARACTERS].lstrip(" ")
    if before.endswith(_CURRENCY_SIGNS) or after.startswith(_UNIT_SIGNS):
        return True
    if before.rpartition(" ")[2].lower().rstrip(".") in _CURRENCIES:
        return True
    return after[:1].isalpha() and not _UNITS.isdisjoint(list_meanings(after.partition(" ")[0]))


def speaks_of_quantity(text: str) -> bool:
    """Return whether a text has a word for money, a dose, a measure or a date, in any language of the lexicon."""
    return not _MEASURING_WORDS.isdisjoint(list_meanings(text))


def list_meanings(text: str) -> set[str]:
    """Return the words of a text, and the nearest English meanings of foreign ones, each also without a final s."""
    words = set(find_letter_runs(text))
    if get_lexicon().foreign_language_score(text) > 0:
        for word in get_lexicon().find_words(text):
            if len(word.text) > AMBIGUOUS_LETTERS_MAX or not word.text.isascii():
                words.update(word.meanings[:2])
    return words | {word.removesuffix("s") for word in words}
