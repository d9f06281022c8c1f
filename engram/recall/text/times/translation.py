"""Translates time words of further languages into the English that `parsing` reads: "7 января" becomes "7 january", 昨天 "yesterday".

`lexicons` has the languages whose phrases are parsed directly. Words that mean something else in another language are left out.
"""

# ruff: noqa: RUF001 - letters of other scripts

import re
from collections.abc import Callable, Mapping
from typing import Final

from engram.recall.text.terms import MONTHS, WEEKDAYS
from engram.recall.text.times.lexicons import LEXICONS

_FOREIGN_MONTHS = (
    "januar februar marts april maj juni juli august september oktober november december",
    "januar februar mars april mai juni juli august september oktober november desember",
    "tammikuun helmikuun maaliskuun huhtikuun toukokuun kesäkuun heinäkuun elokuun syyskuun lokakuun marraskuun joulukuun",
    "tammikuuta helmikuuta maaliskuuta huhtikuuta toukokuuta kesäkuuta heinäkuuta elokuuta syyskuuta lokakuuta marraskuuta joulukuuta",
    "január február március április május június július augusztus szeptember október november december",
    "ianuarie februarie martie aprilie mai iunie iulie august septembrie octombrie noiembrie decembrie",
    "ocak şubat mart nisan mayıs haziran temmuz ağustos eylül ekim kasım aralık",
    "gener febrer març abril maig juny juliol agost setembre octubre novembre desembre",
    "januari februari maret april mei juni juli agustus september oktober november desember",
    "sausio vasario kovo balandžio gegužės birželio liepos rugpjūčio rugsėjo spalio lapkričio gruodžio",
    "jaanuar veebruar märts aprill mai juuni juuli august september oktoober november detsember",
    "januar februar mart april maj jun jul avgust septembar oktobar novembar decembar",
    "januara februara marta aprila maja juna jula avgusta septembra oktobra novembra decembra",
    "јануар фебруар март април мај јун јул август септембар октобар новембар децембар",
    "јануара фебруара марта априла маја јуна јула августа септембра октобра новембра децембра",
    "январь февраль март апрель май июнь июль август сентябрь октябрь ноябрь декабрь",
    "января февраля марта апреля мая июня июля августа сентября октября ноября декабря",
    "ιανουάριος φεβρουάριος μάρτιος απρίλιος μάιος ιούνιος ιούλιος αύγουστος σεπτέμβριος οκτώβριος νοέμβριος δεκέμβριος",
    "ιανουαρίου φεβρουαρίου μαρτίου απριλίου μαΐου ιουνίου ιουλίου αυγούστου σεπτεμβρίου οκτωβρίου νοεμβρίου δεκεμβρίου",
    "հունվարի փետրվարի մարտի ապրիլի մայիսի հունիսի հուլիսի օգոստոսի սեպտեմբերի հոկտեմբերի նոյեմբերի դեկտեմբերի",
    "يناير فبراير مارس أبريل مايو يونيو يوليو أغسطس سبتمبر أكتوبر نوفمبر ديسمبر",
    "जनवरी फरवरी मार्च अप्रैल मई जून जुलाई अगस्त सितंबर अक्टूबर नवंबर दिसंबर",
    "ஜனவரி பிப்ரவரி மார்ச் ஏப்ரல் மே ஜூன் ஜூலை ஆகஸ்ட் செப்டம்பர் அக்டோபர் நவம்பர் டிசம்பர்",
    "tammikuussa helmikuussa maaliskuussa huhtikuussa toukokuussa kesäkuussa heinäkuussa elokuussa syyskuussa lokakuussa marraskuussa joulukuussa",
    "januárban februárban márciusban áprilisban májusban júniusban júliusban augusztusban szeptemberben októberben novemberben decemberben",
    "ocakta şubatta martta nisanda mayısta haziranda temmuzda ağustosta eylülde ekimde kasımda aralıkta",
    "jaanuaris veebruaris märtsis aprillis mais juunis juulis augustis septembris oktoobris novembris detsembris",
    "январе феврале марте апреле мае июне июле августе сентябре октябре ноябре декабре",
    "јануару фебруару марту априлу мају јуну јулу августу септембру октобру новембру децембру",
    "ιανουάριο φεβρουάριο μάρτιο απρίλιο μάιο ιούνιο ιούλιο αύγουστο σεπτέμβριο οκτώβριο νοέμβριο δεκέμβριο",
    "հունվարին փետրվարին մարտին ապրիլին մայիսին հունիսին հուլիսին օգոստոսին սեպտեմբերին հոկտեմբերին նոյեմբերին դեկտեմբերին",
)
"""Also in the forms of dates, and of "in January"."""

_FOREIGN_WEEKDAYS = (
    "mandag tirsdag onsdag torsdag fredag lørdag søndag",
    "maanantaina tiistaina keskiviikkona torstaina perjantaina lauantaina sunnuntaina",
    "hétfőn kedden szerdán csütörtökön pénteken szombaton vasárnap",
    "luni marți miercuri joi vineri sâmbătă duminică",
    "pazartesi salı çarşamba perşembe cuma cumartesi pazar",
    "dilluns dimarts dimecres dijous divendres dissabte diumenge",
    "senin selasa rabu kamis jumat sabtu minggu",
    "понедельник вторник среду четверг пятницу субботу воскресенье",
    "понедељак уторак среду четвртак петак суботу недељу",
    "ponedeljak utorak sredu četvrtak petak subotu nedelju",
    "δευτέρα τρίτη τετάρτη πέμπτη παρασκευή σάββατο κυριακή",
    "الاثنين الثلاثاء الأربعاء الخميس الجمعة السبت الأحد",
    "सोमवार मंगलवार बुधवार गुरुवार शुक्रवार शनिवार रविवार",
)
_TODAY = "tänään azi bugün avui сегодня danas данас σήμερα اليوم आज இன்று այսօր täna šiandien"
_YESTERDAY = "eilen tegnap dün ahir вчера juče јуче χθες χτες أمس நேற்று երեկ eile vakar kemarin"

_AMBIGUOUS_WORDS = frozenset(
    [
        "mart",
        "mars",
        "mai",
        "mais",
        "may",
        "maj",
        "jun",
        "jul",
        "mei",
        "juni",
        "juli",
        "august",
        "april",
        "september",
        "november",
        "senin",
        "minggu",
        "pazar",
        "joi",
        "luni",
        "ma",
        "mayo",
    ]
)
"""Words that mean something else in some language, or that are parsed without translation."""

_PARSED_WORDS: Final = frozenset(
    word.strip() for lexicon in LEXICONS.values() for words in lexicon.values() for word in words.split(",")
)
"""In English, the lexicon of their own language would not know them."""

_ENGLISH_BY_WORD: Final[Mapping[str, str]] = {
    word: english
    for lines, meant in (
        (_FOREIGN_MONTHS, MONTHS),
        (_FOREIGN_WEEKDAYS, [f"last {day}" for day in WEEKDAYS]),
        (_TODAY.split(), ["today"]),
        (_YESTERDAY.split(), ["yesterday"]),
    )
    for line in lines
    for word, english in zip(line.split(), meant, strict=True)
    if word not in _AMBIGUOUS_WORDS and word not in _PARSED_WORDS
}

_NUMERALS: Final = {numeral: number for number, numeral in enumerate("一二三四五六七八九", 1)} | {"两": 2, "兩": 2}
_COUNT: Final = r"(?<![\d一二两兩三四五六七八九十])([\d一二两兩三四五六七八九十]++|几)"
"""Only from a number's first digit: trying each one takes quadratic time."""
_SMALL: Final = r"(?<![\d一二三四五六七八九十])(\d\d?|[一二三四五六七八九十]{1,3})"
_UNIT: Final = r"[个個]?(天|日|周|星期|週間|週|礼拜|月|か月|ヶ月|カ月|年)"
_WEEK: Final = "[个個]?(?:周|星期|週|礼拜)"
_THIRDS: Final = {
    "初": "early",
    "上旬": "early",
    "中": "mid",
    "中旬": "mid",
    "底": "late",
    "末": "late",
    "下旬": "late",
}

_DAY_SIGNS: Final = ("一月", "二火", "三水", "四木", "五金", "六土", "日天")
"""Of each weekday: its number in Chinese, and its first sign in Japanese."""


def _month_name(numeral: str) -> str:
    """Return a month by its number; 13 and more are none."""
    number = int(_numeral_to_digits(numeral) or 0)
    return MONTHS[number - 1] if 1 <= number <= len(MONTHS) else ""


def _numeral_to_digits(numeral: str) -> str:
    """Return a number below 100, or any in digits; else nothing."""
    if numeral.isdigit() or numeral == "几":
        return numeral.replace("几", "few")
    tens, ten, ones = numeral.rpartition("十")
    if not {tens, ones} <= {"", *_NUMERALS}:
        return ""
    return str((10 * _NUMERALS.get(tens, 1) if ten else 0) + _NUMERALS.get(ones, 0))


def _count_units(match: re.Match[str]) -> str:
    unit = {"天": "day", "日": "day", "年": "year", "月": "month"}.get(match[2][-1], "week")
    return f"{_numeral_to_digits(match[1]) or 'many'} {unit}s"


def _weekday_name(sign: str) -> str:
    return next(day for day, signs in zip(WEEKDAYS, _DAY_SIGNS, strict=True) if sign in signs)


type _Phrase = tuple[str, Callable[[re.Match[str]], str]]
_PHRASES: Final[tuple[_Phrase, ...]] = (
    (
        rf"(\d{{4}})\s*[年년]\s*{_SMALL}\s*[月월]\s*{_SMALL}\s*[日号號일]",
        lambda m: f" {_numeral_to_digits(m[3])} {_month_name(m[2])} {m[1]} ",
    ),
    (rf"{_SMALL}\s*[月월]\s*{_SMALL}\s*[日号號일]", lambda m: f" {_numeral_to_digits(m[2])} {_month_name(m[1])} "),
    (rf"(\d{{4}})\s*[年년]\s*{_SMALL}\s*[月월]份?", lambda m: f" {_month_name(m[2])} {m[1]} "),
    (r"(\d{4})\s*[年년]", lambda m: f" in {m[1]} "),
    (rf"{_SMALL}\s*[月월](?!間|间)份?", lambda m: f" in {_month_name(m[1])} "),
    (rf"(?<=[到至]){_SMALL}[日号號]", lambda m: f" {_numeral_to_digits(m[1])}th "),
    (rf"(?:过去|過去|最近|近|这|這)的?\s*{_COUNT}\s*{_UNIT}", lambda m: f" past {_count_units(m)} "),
    (rf"(?:超过|超過|至少){_COUNT}\s*{_UNIT}以?前", lambda m: f" more than {_count_units(m)} ago "),
    (rf"不到{_COUNT}\s*{_UNIT}以?前", lambda m: f" less than {_count_units(m)} ago "),
    (rf"{_COUNT}\s*{_UNIT}以?前", lambda m: f" {_count_units(m)} ago "),
    (f"上上{_WEEK}", lambda _: " week before last "),
    (f"上{_WEEK}末", lambda _: " last weekend "),
    (rf"上{_WEEK}([一二三四五六日天])", lambda m: f" last week {_weekday_name(m[1])} "),
    (r"先週の?([月火水木金土日])(?:曜日?)?", lambda m: f" last week {_weekday_name(m[1])} "),
    (rf"[这這本]{_WEEK}([一二三四五六日天])(?![次起直共])", lambda m: f" this week {_weekday_name(m[1])} "),
    (f"[这這本]{_WEEK}(?!末)", lambda _: " this week "),
    ("这个月|這個月|本月", lambda _: " this month "),
    ("今年", lambda _: " this year "),
    ("(?<![大以之目当])前天|一昨日", lambda _: " day before yesterday "),
    (f"上{_WEEK}|先週|지난주", lambda _: " last week "),
    ("上个?月|上個月|先月|지난달", lambda _: " last month "),
    ("去年|昨年|작년", lambda _: " last year "),
    ("昨天|昨日|昨晚|昨夜|어제", lambda _: " yesterday "),
    ("今天|今日|今晚|오늘", lambda _: " today "),
    (
        "(?<![下每一])(?<![下每][个個])(?:周|星期|礼拜)([一二三四五六日天])(?![次起])",
        lambda m: f" {_weekday_name(m[1])} ",
    ),
    # What joins the times, which are English by now.
    (rf" ((?:in|last|this) [a-z]++) ({'|'.join(reversed(_THIRDS))})", lambda m: f" {_THIRDS[m[2]]} {m[1]} "),
    (r"(?<=[a-z\d] )(?:[到至]现在|[到至]現在|至今|以来|以來|开始|開始|起)", lambda _: " onwards "),
    (r"(?<=[a-z\d] )[到至](?= )", lambda _: " to "),
    (r"(?<=[a-z\d] )[和与](?= [a-z\d ]{1,30}之[间間])", lambda _: " to "),
    (r" ([a-z\d][a-z\d ]{1,30}) [之以][后後]", lambda m: f" after {m[1]} "),
    (r" ([a-z\d][a-z\d ]{1,30}) [之以]前", lambda m: f" before {m[1]} "),
    (r"(?:除了?|不包括|不算)(?= [a-z\d])", lambda _: " except "),
    (r"(?<!except ) ([a-z\d][a-z\d ]{1,30}) [之以]外", lambda m: f" except {m[1]} "),
    (r"(?:自从|自從)(?= [a-z\d])", lambda _: " since "),
    (r"(?:截至|截止到?|直到)(?= [a-z\d])", lambda _: " until "),
)
"""Of scripts without spaces, longer ones first."""

TIME_BIGRAMS: Final = frozenset(
    [
        "昨天",
        "今天",
        "昨日",
        "今日",
        "昨晚",
        "今晚",
        "星期",
        "上周",
        "上週",
        "先週",
        "先月",
        "上月",
        "去年",
        "昨年",
        "曜日",
        "어제",
        "오늘",
        "작년",
    ]
)
"""Pieces of two characters that only times have."""

TIME_WORDS: Final = frozenset(_ENGLISH_BY_WORD) | TIME_BIGRAMS
"""A text with one of these says when something was."""

TIME_QUESTION_PATTERN: Final = (
    r"когда|как долго|сколько (?:дней|недель|месяцев|лет)|када|колико дуго|πότε|متى|कब|երբ|hvornår|hvor længe|hvor lenge"
    r"|când|cât timp|ne zaman|ne kadar süre|quan|quant de temps|milloin|kuinka kauan|mikor|meddig|kapan|berapa lama|kada|koliko dugo"
    r"|millal|kui kaua"
)
UNSPACED_TIME_QUESTION_PATTERN: Final = (
    "எப்போது|什么时候|什麼時候|几时|几月|多久|何時|何日|何月|いつ|どのくらい|언제|얼마나 오래"
)

_ascii_words: Final = frozenset(filter(str.isascii, _ENGLISH_BY_WORD))
_word: Final = re.compile(
    rf"(?<!\w)(?:{'|'.join(sorted(map(re.escape, _ENGLISH_BY_WORD), key=len, reverse=True))})(?!\w)"
)
_unspaced: Final = re.compile("[年月日天周週今昨去先上星礼년월어오지작]")
_han: Final = re.compile("[\u4e00-\u9fff]")
_kana: Final = re.compile("[\u3041-\u30ff]")
_digit: Final = re.compile(r"\d")
_phrases: Final = [(re.compile(pattern), said) for pattern, said in _PHRASES]
_ascii_word: Final = re.compile("[a-z]+")


def translate_time_words(text: str) -> str:
    """Return a lower-case text with its words for times in English."""
    if text.isascii() and _ascii_words.isdisjoint(_ascii_word.findall(text)):
        return text
    text = _word.sub(_translate_word, text)
    if _unspaced.search(text):
        for pattern, replacement in _phrases:
            text = pattern.sub(replacement, text)
    return text


def is_chinese(text: str) -> bool:
    """Return whether a text is in the one language of which the words around times are translated, too."""
    return _han.search(text) is not None and _kana.search(text) is None


def _translate_word(match: re.Match[str]) -> str:
    """Return the English word; "in" before a month that has no day and no year, wherever a language says that."""
    english = _ENGLISH_BY_WORD[match[0]]
    around = match.string[max(0, match.start() - 4) : match.end() + 8]
    return f"in {english}" if english in MONTHS and not _digit.search(around) else english
