"""The time words of each language, with what they mean in the English that the grammar reads.

A lexicon maps a meaning to its words and phrases, separated by commas. Case and accents do not count. Beside plain
English, the meanings are: `#3` for a number in words, `3th` for an ordinal, `of` also for the "from" that may begin a
range, `past` for "the last", `.` for a word that begins a clause, and `x` for a phrase that only looks like a time.
`more` and `less` compare a number ("more than" two weeks ago), and `older` and `newer` also a time. `except` takes days
out, and `not` does so only beside another period: "Did I go outside yesterday?" has none.
`than` is for a word that changes the time beside it in a way that the grammar does not read.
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


def _name_plurals(words: str) -> Lexicon:
    """Return the weekdays in the plural: "Mondays" means the same as "every Monday"."""
    return _name(tuple(f"next {day}" for day in WEEKDAYS), words)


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


_OMITTING_VERBS: Final = ("skip", "ignore", "omit", "exclude", "leave out")
"""As orders they take days out, but not in "Did I skip Tuesday?"."""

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
    **_name_plurals("mondays tuesdays wednesdays thursdays fridays saturdays sundays"),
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
    "early": "beginning, start", "early part": "early", "mid": "mid, middle", "late": "end", "late part": "late",
    "the": "the",
    "in": "in, during, within, back in, at",
    "on": "on",
    "for": "for, by", "about": "about, around, throughout, across", "over": "over",
    "of": "of, from",
    "since": "since, starting, starting from, beginning on, beginning in, beginning with, commencing, "
    "no earlier than, on or after",
    "after": "after, following, later than, beyond, subsequent to",
    "before": "before, prior to, earlier than, sooner than, leading up to, ahead of, preceding, previous to, predating",
    "until": "until, till, til, up to, up until, no later than, on or before, up to and including",
    "more": "more than, longer than, at least, no less than, upwards of",
    "less": "less than, fewer than, under, at most, no more than, no longer than",
    "old": "old",
    "older": "older than, longer ago than, further back than, farther back than",
    "newer": "newer than, more recent than, more recently than, younger than, no older than, no further back than",
    "except": "except, excepting, excepted, exception of, other than, apart from, aside from, besides, excluding, excluded, excl, "
    "outside of, barring, save for, ignoring, omitting, leaving out, leaving aside, not counting, not including, not counted, "
    "not included, without counting, don't count, don't include, anything but, everything but, all but, any time but, anytime but, "
    "every day but, any day but, all days but",
    "not": "not, isn't, wasn't, weren't, instead of, rather than, outside, minus, without, w/o, skipping, " + ", ".join(_OMITTING_VERBS),
    "than": "than, unlike, versus, vs, sans, near, close to, next to, toward, towards, short of, shy of, far from, away from, "
    "side of, eve of, rest of, remainder of, "
    + ", ".join(f"{person} {verb}" for person in ("i", "we", "you") for verb in _OMITTING_VERBS),
    "workdays": "weekdays, workdays, working days",
    "to": "to, through, thru, through to",
    "between": "between",
    "and": "and, or",
    "onwards": "onwards, onward, forward, and later, or later, or less, or newer",
    "backwards": "and earlier, or earlier, or more, or longer, or older",
    "in may": "in may, back in may", "since may": "since may", "of may": "of may, from may", "until may": "until may",
    ".": "what, how, who, where, when, which, why, i, we, you, did, was, were, please, pls, again",
    "x": "1/2, 1/3, 2/3, 1/4, 3/4 of, 3/4 cup, 24/7, i may, you may, we may, it may, that may, may i, may be, may have, may not, "
    "get up to, got up to, getting up to, been up to, i up to, we up to, you up to",
}  # fmt: skip

GERMAN: Final[Lexicon] = {
    **_name(
        tuple(MONTHS),
        "januar/jänner februar märz/maerz april mai juni juli august september oktober/okt november dezember/dez",
    ),
    **_name(tuple(WEEKDAYS), "montag dienstag mittwoch donnerstag freitag samstag/sonnabend sonntag"),
    **_name_plurals("montags dienstags/dienstage mittwochs donnerstags/donnerstage freitags/freitage samstags/samstage sonntags/sonntage"),
    **_name(SEASONS, "frühling/frühjahr sommer herbst winter"),
    **_count(
        "ein/eine/einem/einer/einen zwei/beiden drei vier fünf sechs sieben acht neun zehn elf zwölf dreizehn vierzehn",
        "erste/ersten zweite/zweiten dritte/dritten vierte/vierten",
    ),
    "few": "paar, ein paar, einigen, wenigen",
    "hour": "stunden",
    "day": "tag", "days": "tage, tagen", "week": "woche, kw, kalenderwoche", "weeks": "wochen", "weekend": "wochenende, wochenenden",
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
    "in": "in, im, während", "on": "am", "for": "für", "over": "über",
    "of": "von, vom, des, aus",
    "since": "seit, ab, frühestens", "after": "nach, später als", "before": "vor, früher als",
    "until": "bis, bis zum, bis zur, bis einschließlich, spätestens",
    "ago": "her, zurück",
    "more": "mehr als, länger als, mindestens", "less": "weniger als, höchstens, maximal",
    "old": "alt", "older": "älter als", "newer": "neuer als, jünger als",
    "except": "außer, ausser, ausgenommen, abgesehen von, abgesehen vom, ausnahme von, ausnahme des, ausnahme der, außerhalb, "
    "ohne, exklusive, bis auf",
    "not": "nicht, statt, anstatt",
    "between": "zwischen", "and": "und, oder",
}  # fmt: skip

FRENCH: Final[Lexicon] = {
    **_name(tuple(MONTHS), "janvier février mars avril mai juin juillet août septembre octobre novembre décembre"),
    **_name(tuple(WEEKDAYS), "lundi mardi mercredi jeudi vendredi samedi dimanche"),
    **_name_plurals("lundis mardis mercredis jeudis vendredis samedis dimanches"),
    **_name(SEASONS, "printemps été automne hiver"),
    **_count(
        "un/une deux trois quatre cinq six sept huit neuf dix onze douze treize quatorze quinze",
        "premier/première deuxième troisième quatrième",
    ),
    "few": "quelques",
    "hour": "heures",
    "day": "jour", "days": "jours", "week": "semaine", "weeks": "semaines", "weekend": "week-end, weekend, week-ends, weekends",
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
    "after": "après, plus tard que, au-delà de, au-delà du", "before": "avant, plus tôt que",
    "until": "jusqu, jusqu'à, jusqu'au, au plus tard", "to": "à", "to the": "au",
    "more": "plus de, plus d, au moins", "less": "moins de, moins d",
    "older": "plus ancien que, plus anciens que, plus vieux que", "newer": "plus récent que, plus récents que, plus récemment que",
    "except": "sauf, hormis, excepté, à part, hors, en dehors, exception de, exception du, exception des, sans, sans compter, "
    "exclu, exclus, en excluant",
    "not": "pas, au lieu de, plutôt que",
    "between": "entre", "and": "et, ou",
}  # fmt: skip

SPANISH: Final[Lexicon] = {
    **_name(
        tuple(MONTHS),
        "enero febrero marzo abril mayo junio julio agosto septiembre/setiembre octubre noviembre diciembre",
    ),
    **_name(tuple(WEEKDAYS), "lunes martes miércoles jueves viernes sábado domingo"),
    "next saturday": "sábados", "next sunday": "domingos",
    **_name(SEASONS, "primavera verano otoño invierno"),
    **_count(
        "un/una/uno dos tres cuatro cinco seis siete ocho nueve diez once doce trece catorce quince",
        "primero/primer/primera/primeros segundo/segunda tercer/tercera cuarto/cuarta",
    ),
    "few": "unos, unas, algunos, varios, varias, unos pocos",
    "hour": "horas",
    "day": "día", "days": "días", "week": "semana", "weeks": "semanas", "weekend": "fin de semana, finde, fines de semana",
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
    "since": "desde, a partir de, a partir del", "after": "después de, después del, tras, más tarde que, posterior a, posterior al, posteriores a, posteriores al",
    "more": "más de, al menos, por lo menos", "less": "menos de, como mucho",
    "except": "excepto, salvo, menos, aparte de, aparte del, fuera de, fuera del, excepción de, excepción del, sin, sin contar, "
    "sin incluir, quitando, excluyendo, exceptuando",
    "not": "no, no sea, en vez de, en lugar de",
    "before": "antes de, antes del, antes que, anterior a, anterior al, anteriores a, anteriores al", "until": "hasta", "to": "a", "to the": "al",
    "between": "entre", "and": "y, o", "onwards": "en adelante",
}  # fmt: skip

PORTUGUESE: Final[Lexicon] = {
    **_name(tuple(MONTHS), "janeiro fevereiro março abril maio junho julho agosto setembro outubro novembro dezembro"),
    **_name(
        tuple(WEEKDAYS),
        "segunda/segunda-feira terça/terça-feira quarta/quarta-feira quinta/quinta-feira sexta/sexta-feira sábado domingo",
    ),
    **_name_plurals("segundas/segundas-feiras terças/terças-feiras quartas/quartas-feiras quintas/quintas-feiras sextas/sextas-feiras sábados domingos"),
    **_name(SEASONS, "primavera verão outono inverno"),
    **_count(
        "um/uma dois/duas três quatro cinco seis sete oito nove dez onze doze treze catorze/quatorze quinze",
        "primeiro/primeira/primeiros segundo terceiro/terceira quarto",
    ),
    "2th week": "segunda semana", "2th half": "segunda quinzena, segunda metade",
    "few": "uns, umas, alguns, algumas",
    "hour": "horas",
    "day": "dia", "days": "dias", "week": "semana", "weeks": "semanas", "weekend": "fim de semana, final de semana, fins de semana, finais de semana",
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
    "since": "desde, a partir de, a partir do, a partir da", "after": "após, depois de, depois do, depois da, posterior a, posteriores a",
    "more": "mais de, pelo menos, no mínimo", "less": "menos de, no máximo",
    "except": "exceto, excepto, salvo, menos, além de, além do, além da, exceção de, exceção do, exceção da, sem, sem contar, "
    "tirando, excluindo",
    "not": "não, fora, em vez de",
    "before": "antes de, antes do, antes da, anterior a, anteriores a", "until": "até", "to": "a, ao",
    "between": "entre", "and": "e, ou", "onwards": "em diante, para cá, pra cá",
}  # fmt: skip

ITALIAN: Final[Lexicon] = {
    **_name(
        tuple(MONTHS), "gennaio febbraio marzo aprile maggio giugno luglio agosto settembre ottobre novembre dicembre"
    ),
    **_name(tuple(WEEKDAYS), "lunedì martedì mercoledì giovedì venerdì sabato domenica"),
    "next saturday": "sabati", "next sunday": "domeniche",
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
    "today": "oggi, stamattina", "yesterday": "ieri", "#2 days ago": "altro ieri, altroieri, ieri l'altro", "now": "ora, adesso",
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
    "since": "da, dal, dall, dalla, dallo, a partire da, a partire dal", "after": "dopo, più tardi di",
    "more": "più di, oltre, almeno", "less": "meno di, al massimo",
    "except": "tranne, tranne che, eccetto, salvo, fuorché, a parte, al di fuori, eccezione di, eccezione del, escluso, esclusa, "
    "esclusi, escluse, escludendo, senza, senza contare",
    "not": "non, invece di",
    "before": "prima di, prima del, prima dell, prima della", "until": "fino a, fino al, fino all, fino ad, fino alla",
    "to": "a, ad, al, all, alla",
    "between": "tra, fra", "and": "e, ed, o", "onwards": "in poi",
}  # fmt: skip

DUTCH: Final[Lexicon] = {
    **_name(tuple(MONTHS), "januari februari maart april mei juni juli augustus september oktober november december"),
    **_name(tuple(WEEKDAYS), "maandag dinsdag woensdag donderdag vrijdag zaterdag zondag"),
    **_name_plurals("maandagen dinsdagen woensdagen donderdagen vrijdagen zaterdagen zondagen"),
    **_name(SEASONS, "lente/voorjaar zomer herfst/najaar winter"),
    **_count("een twee drie vier vijf zes zeven acht negen tien elf twaalf dertien veertien", "eerste tweede derde vierde"),
    "few": "paar, een paar, enkele",
    "hour": "uur",
    "day": "dag", "days": "dagen", "week": "week", "weeks": "weken", "weekend": "weekend, weekenden, weekends",
    "month": "maand", "months": "maanden", "quarter": "kwartaal", "half": "helft", "year": "jaar", "years": "jaren",
    "today": "vandaag, vanochtend, vanmorgen", "yesterday": "gisteren, gisteravond", "#2 days ago": "eergisteren",
    "now": "nu",
    "this": "deze, dit",
    "last": "vorig, vorige, laatste", "past": "afgelopen",
    "next": "volgende, volgend, komende, aanstaande, elke",
    "ago": "geleden, terug",
    "early": "begin", "mid": "half, midden, medio", "late": "eind, einde",
    "the": "de, het",
    "in": "in, tijdens", "on": "op", "about": "over",
    "of": "van, uit",
    "since": "sinds, vanaf, sedert", "after": "na, later dan", "before": "voor, eerder dan, vroeger dan",
    "until": "tot, tot en met, t/m, tot aan, uiterlijk",
    "more": "meer dan, langer dan, minstens, ten minste, ruim", "less": "minder dan, korter dan, hoogstens, hooguit",
    "old": "oud", "older": "ouder dan", "newer": "nieuwer dan, recenter dan",
    "except": "behalve, uitgezonderd, uitzondering van, afgezien van, zonder, exclusief, niet meegerekend",
    "not": "niet, buiten, in plaats van",
    "between": "tussen", "and": "en, of",
}  # fmt: skip

SWEDISH: Final[Lexicon] = {
    **_name(tuple(MONTHS), "januari februari mars april maj juni juli augusti september oktober november december"),
    **_name(tuple(WEEKDAYS), "måndag tisdag onsdag torsdag fredag lördag söndag"),
    **_name(
        tuple(f"last {day}" for day in (*WEEKDAYS, *SEASONS, "weekend")),
        "måndags tisdags onsdags torsdags fredags lördags söndags våras somras höstas vintras helgens",
    ),
    **_name_plurals("måndagar/måndagarna tisdagar/tisdagarna onsdagar/onsdagarna torsdagar/torsdagarna fredagar/fredagarna lördagar/lördagarna söndagar/söndagarna"),
    **_name(SEASONS, "våren sommaren hösten vintern"),
    **_count("en/ett två tre fyra fem sex sju åtta nio tio elva tolv tretton fjorton", "första andra tredje fjärde"),
    "few": "några, ett par",
    "hour": "timmar, timmarna",
    "day": "dag, dagen", "days": "dagar, dagarna", "week": "vecka, veckan", "weeks": "veckor, veckorna",
    "weekend": "helg, helgen, helger, helgerna", "month": "månad, månaden", "months": "månader, månaderna", "quarter": "kvartalet",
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
    "since": "sedan, sen, från och med", "after": "efter, senare än", "before": "före, innan, tidigare än",
    "more": "mer än, längre än, över, minst", "less": "mindre än, högst",
    "old": "gammal, gamla", "older": "äldre än", "newer": "nyare än",
    "except": "utom, förutom, bortsett från, undantag för, undantag av, utan, exklusive",
    "not": "inte, utanför, istället för",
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
    "since": "с, со, начиная с, от", "after": "после, позже, позднее, позже чем",
    "before": "до, перед, раньше, ранее, раньше чем", "until": "по",
    "more": "больше, более, больше чем, более чем, свыше", "less": "меньше, менее, меньше чем, менее чем",
    "older": "старше", "newer": "новее",
    "except": "кроме, помимо, исключая, за исключением, не считая, не включая, без, вне",
    "not": "не, вместо",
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
"""By the names in `languages`. Of two that read a text equally well, the earlier counts."""

FALSE_FRIENDS: Final = frozenset({"hier", "mars", "mai", "estate", "an", "mon"})
"""Time words that are ordinary words in another language, without their accents. By themselves they name no time."""
