"""The time words of each language, with what they mean in the English that the grammar reads.

A lexicon maps a meaning to its words and phrases, separated by commas. Case and accents do not count. Beside plain
English, the meanings are: `#3` for a number in words, `3th` for an ordinal, `of` also for the "from" that may begin a
range, `past` for "the last", `.` for a word that begins a clause, and `x` for a phrase that only looks like a time.
"""

# ruff: noqa: RUF001 - letters of other scripts

from collections.abc import Mapping
from typing import Final

from engram.recall.text.terms import MONTHS, WEEKDAYS

SEASONS: Final = ("spring", "summer", "autumn", "winter")

Lexicon = Mapping[str, str]


def _name(meanings: tuple[str, ...], words: str) -> Lexicon:
    """`words` has one entry for each meaning, with slashes between its forms."""
    return dict(zip(meanings, (each.replace("/", ",") for each in words.split()), strict=True))


def _count(cardinals: str, ordinals: str) -> Lexicon:
    """Both lists begin at one."""
    return {
        meaning.format(number): forms.replace("/", ",")
        for meaning, words in (("#{}", cardinals), ("{}th", ordinals))
        for number, forms in enumerate(words.split(), 1)
    }


def _count_in_english(ones: str, teens: str, tens: str) -> str:
    twenties = (f"twenty-{each}" for each in ones.split())
    twenty, thirty = tens.split()
    return " ".join([ones, teens, twenty, *twenties, thirty, f"thirty-{ones.split(maxsplit=1)[0]}"])


ENGLISH: Final[Lexicon] = {
    **_name(
        tuple(MONTHS),
        "january/jan february/feb march/mar april/apr may june/jun july/jul august/aug september/sep/sept "
        "october/oct november/nov december/dec",
    ),
    **_name(tuple(WEEKDAYS), "monday/mon tuesday/tue/tues wednesday/wed/weds thursday/thu/thur/thurs friday/fri saturday sunday"),
    **_name(SEASONS, "spring summer autumn/fall winter"),
    **_count(
        _count_in_english(
            "one two three four five six seven eight nine",
            "ten eleven twelve thirteen fourteen fifteen sixteen seventeen eighteen nineteen",
            "twenty thirty",
        ),
        _count_in_english(
            "first second third fourth fifth sixth seventh eighth ninth",
            "tenth eleventh twelfth thirteenth fourteenth fifteenth sixteenth seventeenth eighteenth nineteenth",
            "twentieth thirtieth",
        ),
    ),
    **{f"{word} {day}": f"{word} {day[:3]}" for word in ("last", "since", "to", "and") for day in WEEKDAYS[5:]},
    **{f"{day} ago": f"{day}s ago" for day in WEEKDAYS},
    "#1": "one, a, an",
    "#2": "two, couple, couple of, a couple, a couple of",
    "#40": "forty", "#60": "sixty", "#90": "ninety",
    "#2 week": "fortnight, a fortnight",
    "#6 month": "half a year, half year",
    "few": "few, a few, several",
    "hour": "hour, hours, hr, hrs, h",
    "day": "day", "days": "days", "week": "week, calendar week, wk, cw", "weeks": "weeks, wks", "weekend": "weekend, weekends, wknd, wkend",
    "month": "month, calendar month, mo, mth", "months": "months, mos, mths", "quarter": "quarter, quarters, qtr", "half": "half",
    "year": "year, calendar year, yr", "years": "years, yrs",
    "today": "today, tonight, this morning, this afternoon, this evening",
    "yesterday": "yesterday, yday, yest",
    "day before yesterday": "night before last, day before last",
    "full": "full, whole, complete, entire, calendar",
    "ending": "ending, ended, w/e",
    "1th half": "h1", "2th half": "h2",
    "this month": "month to date, mtd", "this week": "week to date", "this quarter": "quarter to date, qtd",
    "same day": "this day, this time, same day, same time",
    "last night": "last night",
    "now": "now, the present",
    "to now": "to date",
    "this year": "year to date, ytd",
    "this": "this, these, current, earlier this, earlier in the",
    "last": "last, previous, final",
    "past": "past, recent, this past, this last, this previous",
    "next": "next, coming, upcoming, every, each, tomorrow",
    "ago": "ago, back",
    "early": "early, beginning, start", "mid": "mid, middle", "late": "late, end",
    "the": "the",
    "in": "in, during, within, back in, at",
    "on": "on",
    "for": "for, by", "about": "about, over, around, throughout, across",
    "of": "of, from",
    "since": "since, starting, starting from, beginning on, beginning in, beginning with, commencing",
    "after": "after, following, later than",
    "before": "before, prior to, earlier than, leading up to",
    "until": "until, till, til, up to, up until, no later than, up to and including",
    "to": "to, through, thru, through to",
    "between": "between",
    "and": "and, or",
    "onwards": "onwards, onward, forward, and later, or later, and after, or after",
    "backwards": "and earlier, or earlier, and before, or before",
    "in may": "in may, back in may", "since may": "since may", "of may": "of may, from may", "until may": "until may",
    ".": "what, how, who, where, when, which, why, i, we, you, did, was, were, please, pls, again",
    "x": "1/2, 1/3, 2/3, 1/4, 3/4 of, 3/4 cup, 24/7, i may, you may, we may, it may, that may, may i, may be, may have, may not",
}  # fmt: skip

GERMAN: Final[Lexicon] = {
    **_name(
        tuple(MONTHS),
        "januar/jänner februar märz/maerz april mai juni juli august september oktober/okt november dezember/dez",
    ),
    **_name(tuple(WEEKDAYS), "montag dienstag mittwoch donnerstag freitag samstag/sonnabend sonntag"),
    **_name(SEASONS, "frühling/frühjahr sommer herbst winter"),
    **_count(
        "ein/eine/einem/einer/einen zwei/beiden drei vier fünf sechs sieben acht neun zehn elf zwölf dreizehn vierzehn",
        "erste/ersten zweite/zweiten dritte/dritten vierte/vierten",
    ),
    "few": "paar, ein paar, einigen, wenigen",
    "hour": "stunden",
    "day": "tag", "days": "tage, tagen", "week": "woche, kw, kalenderwoche", "weeks": "wochen", "weekend": "wochenende",
    "month": "monat, monats", "months": "monate, monaten", "quarter": "quartal, quartals",
    "half": "hälfte, halbjahr", "year": "jahr, jahres", "years": "jahre, jahren",
    "early this year": "jahresanfang, jahresbeginn", "early this month": "monatsanfang",
    "today": "heute", "yesterday": "gestern", "#2 days ago": "vorgestern", "now": "jetzt",
    "this": "diese, dieser, diesem, diesen, dieses",
    "last": "letzte, letzter, letztem, letzten, letztes, vorige, voriger, vorigen, vorigem, voriges, vergangene, "
    "vergangener, vergangenen, vergangenem, vergangenes",
    "in last week": "in der letzten woche, in der vergangenen woche",
    "penultimate": "vorletzte, vorletzter, vorletztem, vorletzten, vorletztes",
    "next": "nächste, nächster, nächsten, nächstes, kommende, kommenden, jeden, jede",
    "early": "anfang, beginn", "mid": "mitte", "late": "ende",
    "the": "der, die, das, dem, den",
    "in": "in, im, während", "on": "am", "for": "für", "about": "über",
    "of": "von, vom, des, aus",
    "since": "seit, ab", "after": "nach", "before": "vor", "until": "bis, bis zum, bis zur, bis einschließlich",
    "between": "zwischen", "and": "und, oder",
}  # fmt: skip

FRENCH: Final[Lexicon] = {
    **_name(tuple(MONTHS), "janvier février mars avril mai juin juillet août septembre octobre novembre décembre"),
    **_name(tuple(WEEKDAYS), "lundi mardi mercredi jeudi vendredi samedi dimanche"),
    **_name(SEASONS, "printemps été automne hiver"),
    **_count(
        "un/une deux trois quatre cinq six sept huit neuf dix onze douze treize quatorze quinze",
        "premier/première deuxième troisième quatrième",
    ),
    "few": "quelques",
    "hour": "heures",
    "day": "jour", "days": "jours", "week": "semaine", "weeks": "semaines", "weekend": "week-end, weekend",
    "month": "mois", "quarter": "trimestre", "half": "moitié, semestre, quinzaine",
    "year": "an, année", "years": "ans, années",
    "today": "aujourd'hui, ce matin", "yesterday": "hier", "#2 days ago": "avant-hier", "now": "maintenant, présent",
    "this": "ce, cet, cette, ces",
    "last": "dernier, dernière, passé, passée", "past": "derniers, dernières, écoulé, écoulée",
    "next": "prochain, prochaine, chaque",
    "ago": "il y a",
    "early": "début", "mid": "mi, milieu", "late": "fin",
    "the": "le, la, les, l",
    "in": "en, pendant, durant, au cours de, au cours du, au cours des, au mois de, au mois d, mois de, mois d",
    "for": "pour", "about": "sur",
    "of": "de, d, des", "of the": "du",
    "since": "depuis, à partir de, à partir du, à partir d, à compter du",
    "after": "après", "before": "avant", "until": "jusqu, jusqu'à, jusqu'au", "to": "à", "to the": "au",
    "between": "entre", "and": "et, ou",
}  # fmt: skip

SPANISH: Final[Lexicon] = {
    **_name(
        tuple(MONTHS),
        "enero febrero marzo abril mayo junio julio agosto septiembre/setiembre octubre noviembre diciembre",
    ),
    **_name(tuple(WEEKDAYS), "lunes martes miércoles jueves viernes sábado domingo"),
    **_name(SEASONS, "primavera verano otoño invierno"),
    **_count(
        "un/una/uno dos tres cuatro cinco seis siete ocho nueve diez once doce trece catorce quince",
        "primero/primer/primera/primeros segundo/segunda tercer/tercera cuarto/cuarta",
    ),
    "few": "unos, unas, algunos, varios, varias, unos pocos",
    "hour": "horas",
    "day": "día", "days": "días", "week": "semana", "weeks": "semanas", "weekend": "fin de semana, finde",
    "month": "mes", "months": "meses", "quarter": "trimestre", "half": "mitad, semestre, quincena",
    "year": "año", "years": "años",
    "today": "hoy, esta mañana", "yesterday": "ayer", "last night": "anoche",
    "#2 days ago": "anteayer, antier, antes de ayer", "now": "ahora", "to now": "hasta la fecha",
    "this": "este, esta, estos, estas, lo que va de, lo que va del",
    "last": "pasado, pasada, último, última, anterior", "past": "últimos, últimas, pasados, pasadas",
    "penultimate": "antepasado, antepasada",
    "next": "próximo, próxima, que viene, cada",
    "ago": "hace, atrás",
    "early": "principio, principios, comienzos, inicio, inicios", "mid": "mediados", "late": "final, finales, fines",
    "the": "el, la, los, las",
    "in": "en, durante, mes de", "for": "para",
    "of": "de", "of the": "del",
    "since": "desde, a partir de, a partir del", "after": "después de, después del, tras",
    "before": "antes de, antes del", "until": "hasta", "to": "a", "to the": "al",
    "between": "entre", "and": "y, o", "onwards": "en adelante",
}  # fmt: skip

PORTUGUESE: Final[Lexicon] = {
    **_name(tuple(MONTHS), "janeiro fevereiro março abril maio junho julho agosto setembro outubro novembro dezembro"),
    **_name(
        tuple(WEEKDAYS),
        "segunda/segunda-feira terça/terça-feira quarta/quarta-feira quinta/quinta-feira sexta/sexta-feira sábado domingo",
    ),
    **_name(SEASONS, "primavera verão outono inverno"),
    **_count(
        "um/uma dois/duas três quatro cinco seis sete oito nove dez onze doze treze catorze/quatorze quinze",
        "primeiro/primeira/primeiros segundo terceiro/terceira quarto",
    ),
    "2th week": "segunda semana", "2th half": "segunda quinzena, segunda metade",
    "few": "uns, umas, alguns, algumas",
    "hour": "horas",
    "day": "dia", "days": "dias", "week": "semana", "weeks": "semanas", "weekend": "fim de semana, final de semana",
    "month": "mês", "months": "meses", "quarter": "trimestre", "half": "metade, semestre, quinzena",
    "year": "ano", "years": "anos",
    "today": "hoje", "yesterday": "ontem", "#2 days ago": "anteontem", "now": "agora",
    "this": "este, esta, esse, essa, neste, nesta, nesse, nessa", "of this": "deste, desta, desse, dessa",
    "last": "passado, passada, último, última", "past": "últimos, últimas", "penultimate": "retrasado, retrasada",
    "next": "próximo, próxima, que vem, toda, todo",
    "ago": "há, faz, atrás",
    "early": "início, começo", "mid": "meados, meio", "late": "fim, final",
    "the": "o, os, as",
    "in": "em, durante, mês de", "in the": "no, na, nos, nas", "for": "para",
    "of": "de", "of the": "do, da, dos, das",
    "since": "desde, a partir de, a partir do, a partir da", "after": "após, depois de, depois do, depois da",
    "before": "antes de, antes do, antes da", "until": "até", "to": "a, ao",
    "between": "entre", "and": "e, ou", "onwards": "em diante, para cá, pra cá",
}  # fmt: skip

ITALIAN: Final[Lexicon] = {
    **_name(
        tuple(MONTHS), "gennaio febbraio marzo aprile maggio giugno luglio agosto settembre ottobre novembre dicembre"
    ),
    **_name(tuple(WEEKDAYS), "lunedì martedì mercoledì giovedì venerdì sabato domenica"),
    **_name(SEASONS, "primavera estate autunno inverno"),
    **_count(
        "un/una/uno due tre quattro cinque sei sette otto nove dieci undici dodici tredici quattordici quindici",
        "primo/prima/primi secondo/seconda terzo/terza quarto/quarta",
    ),
    "few": "qualche, alcuni, pochi",
    "hour": "ore",
    "day": "giorno", "days": "giorni", "week": "settimana", "weeks": "settimane", "weekend": "weekend, fine settimana",
    "month": "mese", "months": "mesi", "quarter": "trimestre", "half": "semestre",
    "1th half": "prima metà", "2th half": "seconda metà", "year": "anno", "years": "anni",
    "today": "oggi, stamattina", "yesterday": "ieri", "#2 days ago": "l'altro ieri, altroieri", "now": "ora, adesso",
    "this": "questo, questa, quest, questi",
    "last": "scorso, scorsa, passato, passata, ultimo, ultima", "past": "ultimi, ultime, scorsi, scorse",
    "last week": "la scorsa settimana, nella scorsa settimana", "last month": "lo scorso mese, nello scorso mese",
    "last year": "lo scorso anno, nello scorso anno",
    "next": "prossimo, prossima, ogni",
    "ago": "fa",
    "early": "inizio, inizi", "mid": "metà", "late": "fine",
    "the": "il, lo, la, l, i, gli, le",
    "in": "in, durante, mese di", "in the": "nel, nell, nella, nello, negli, nelle, nei", "for": "per",
    "of": "di", "of the": "del, dell, della, dello, degli, delle",
    "since": "da, dal, dall, dalla, dallo, a partire da, a partire dal", "after": "dopo",
    "before": "prima di, prima del, prima dell, prima della", "until": "fino a, fino al, fino all, fino ad, fino alla",
    "to": "a, ad, al, all, alla",
    "between": "tra, fra", "and": "e, ed, o", "onwards": "in poi",
}  # fmt: skip

DUTCH: Final[Lexicon] = {
    **_name(tuple(MONTHS), "januari februari maart april mei juni juli augustus september oktober november december"),
    **_name(tuple(WEEKDAYS), "maandag dinsdag woensdag donderdag vrijdag zaterdag zondag"),
    **_name(SEASONS, "lente/voorjaar zomer herfst/najaar winter"),
    **_count("een twee drie vier vijf zes zeven acht negen tien elf twaalf dertien veertien", "eerste tweede derde vierde"),
    "few": "paar, een paar, enkele",
    "hour": "uur",
    "day": "dag", "days": "dagen", "week": "week", "weeks": "weken", "weekend": "weekend",
    "month": "maand", "months": "maanden", "quarter": "kwartaal", "half": "helft", "year": "jaar", "years": "jaren",
    "today": "vandaag, vanochtend, vanmorgen", "yesterday": "gisteren, gisteravond", "#2 days ago": "eergisteren",
    "now": "nu",
    "this": "deze, dit",
    "last": "vorig, vorige, laatste", "past": "afgelopen",
    "next": "volgende, volgend, komende, aanstaande, elke",
    "ago": "geleden",
    "early": "begin", "mid": "half, midden, medio", "late": "eind, einde",
    "the": "de, het",
    "in": "in, tijdens", "on": "op", "about": "over",
    "of": "van, uit",
    "since": "sinds, vanaf, sedert", "after": "na", "before": "voor", "until": "tot, tot en met, t/m, tot aan",
    "between": "tussen", "and": "en, of",
}  # fmt: skip

SWEDISH: Final[Lexicon] = {
    **_name(tuple(MONTHS), "januari februari mars april maj juni juli augusti september oktober november december"),
    **_name(tuple(WEEKDAYS), "måndag tisdag onsdag torsdag fredag lördag söndag"),
    **_name(
        tuple(f"last {day}" for day in (*WEEKDAYS, *SEASONS, "weekend")),
        "måndags tisdags onsdags torsdags fredags lördags söndags våras somras höstas vintras helgens",
    ),
    **_name(SEASONS, "våren sommaren hösten vintern"),
    **_count("en/ett två tre fyra fem sex sju åtta nio tio elva tolv tretton fjorton", "första andra tredje fjärde"),
    "few": "några, ett par",
    "hour": "timmar, timmarna",
    "day": "dag, dagen", "days": "dagar, dagarna", "week": "vecka, veckan", "weeks": "veckor, veckorna",
    "weekend": "helg, helgen", "month": "månad, månaden", "months": "månader, månaderna", "quarter": "kvartalet",
    "half": "halvan, halvåret", "year": "år, året", "years": "åren",
    "this year": "i år", "this week": "i veckan", "last year": "i fjol, ifjol", "early this year": "årsskiftet",
    "today": "idag, i dag, i morse", "yesterday": "igår, i går", "#2 days ago": "förrgår", "now": "nu",
    "this": "denna, detta, den här, det här",
    "last": "förra, sista", "past": "senaste, gångna", "penultimate": "förrförra",
    "next": "nästa, varje",
    "ago": "för",
    "early": "början", "mid": "mitten", "late": "slutet",
    "the": "den, det, de",
    "in": "i, under", "on": "på",
    "of": "av, från",
    "since": "sedan, sen, från och med", "after": "efter", "before": "före, innan",
    "until": "till och med, fram till, tills", "to": "till",
    "between": "mellan", "and": "och, eller", "onwards": "och framåt",
}  # fmt: skip

_RUSSIAN: Final[Lexicon] = {
    **_name(
        tuple(WEEKDAYS),
        "понедельника вторника среда/среды четверга пятница/пятницы суббота/субботы воскресенья",
    ),
    **_name(
        tuple(f"in {month}" for month in MONTHS),
        "январём февралём мартом апрелем маем июнем июлем августом сентябрём октябрём ноябрём декабрём",
    ),
    **_name(tuple(f"in {season}" for season in SEASONS), "весной/весны летом/лета осенью/осени зимой/зимы"),
    **_count(
        "один/одну два/две/двух/пару три/трёх четыре пять шесть семь восемь девять десять",
        "первой/первую/первом/первого второй/вторую/втором/второго третьей/третью/третьем/третьего четвёртой/четвёртом",
    ),
    "few": "несколько",
    "hour": "часа, часов",
    "day": "день, сутки", "days": "дня, дней, дни", "week": "неделя, неделю, неделе, недели", "weeks": "недель",
    "weekend": "выходные, выходных", "month": "месяц, месяца, месяце", "months": "месяцев, месяцы",
    "quarter": "квартал, квартале, квартала", "half": "половине, половину, половины",
    "year": "год, года, году, г", "years": "лет", "#6 month": "полгода",
    "today": "сегодняшний день, сегодняшнего дня", "yesterday": "вчерашний день, вчерашнего дня",
    "#2 days ago": "позавчера", "now": "сейчас, сих пор",
    "this": "этот, эта, эту, этой, этом, этого, этим, эти, этих, текущий, текущем",
    "last": "прошлый, прошлая, прошлую, прошлой, прошлом, прошлого, прошлым, прошлые, прошлых, последней",
    "past": "последний, последнюю, последние, последних, прошедший, прошедшую, прошедшие",
    "penultimate": "позапрошлой, позапрошлую, позапрошлом, позапрошлый",
    "next": "следующий, следующую, следующей, следующем, каждый, каждую",
    "ago": "назад",
    "early": "начало, начала, начале", "mid": "середина, середины, середине", "late": "конец, конца, конце",
    "in": "в, во, на, за, в течение",
    "since": "с, со, начиная с, от", "after": "после", "before": "до, перед", "until": "по",
    "between": "между", "and": "и, или",
    "x": "двадцать один, двадцать два, двадцать две, двадцать три, двадцать четыре, двадцать пять",
}  # fmt: skip
"""Without the forms that `translation` has put into English already."""

RUSSIAN: Final[Lexicon] = {
    meaning: ", ".join(filter(None, (ENGLISH.get(meaning), _RUSSIAN.get(meaning))))
    for meaning in {**ENGLISH, **_RUSSIAN}
}

LEXICONS: Final[Mapping[str, Lexicon]] = {
    "english": ENGLISH,
    "german": GERMAN,
    "french": FRENCH,
    "spanish": SPANISH,
    "portuguese": PORTUGUESE,
    "italian": ITALIAN,
    "dutch": DUTCH,
    "swedish": SWEDISH,
    "russian": RUSSIAN,
}
"""By the names in `languages`. Of two that read as much of a text, the earlier counts."""

FALSE_FRIENDS: Final = frozenset({"hier", "mars", "mai", "estate", "an", "mon"})
"""Time words that are ordinary words in another language, without their accents. By themselves they name no time."""
