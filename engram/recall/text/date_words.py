"""Words by which a text in a Latin-script language of `languages` says or asks when something was.

Words that mean something else in another of these languages, or in English, are left out: "hier" is yesterday in French and
here in German.
"""

_MONTHS = (
    "januar februar märz april mai juni juli august september oktober november dezember",
    "janvier février mars avril mai juin juillet août septembre octobre novembre décembre",
    "enero febrero marzo abril mayo junio julio agosto septiembre octubre noviembre diciembre",
    "janeiro fevereiro março abril maio junho julho agosto setembro outubro novembro dezembro",
    "gennaio febbraio marzo aprile maggio giugno luglio agosto settembre ottobre novembre dicembre",
    "januari februari maart april mei juni juli augustus september oktober november december",
    "januari februari mars april maj juni juli augusti september oktober november december",
)
MONTHS = frozenset(" ".join(_MONTHS).split())

WEEKDAYS = (
    "montag dienstag mittwoch donnerstag freitag samstag sonntag lundi mardi mercredi jeudi vendredi samedi dimanche "
    "lunes martes miércoles jueves viernes sábado domingo "
    "lunedì martedì mercoledì giovedì venerdì sabato domenica maandag dinsdag woensdag donderdag vrijdag zaterdag zondag "
    "måndag tisdag onsdag torsdag fredag lördag söndag"
)

TODAY = "heute aujourd'hui hoy hoje oggi vandaag idag"
YESTERDAY = "gestern ayer ontem ieri gisteren igår"
_RELATIVE_TIME_WORDS = (
    "vorgestern übermorgen anteayer anteontem eergisteren overmorgen förrgår woche wochen monat monate monaten jahre jahren "
    "semaine semaines année années semana semanas año años anos settimana settimane mese anno anni weken maand maanden "
    "jaar vecka veckan veckor månad månaden året"
)
_AMBIGUOUS_MONTHS = {"mai", "mars"}
"""Months that are another word elsewhere: never in Italian, a planet in English."""

TIME_WORDS = frozenset(f"{TODAY} {YESTERDAY} {_RELATIVE_TIME_WORDS} {WEEKDAYS}".split()) | (MONTHS - _AMBIGUOUS_MONTHS)
"""A text with one of these says when something was."""

TIME_QUESTION_PATTERN = (
    r"wann|wie lange|wie viele (?:tage|wochen|monate|jahre)|quand|combien de (?:temps|jours|semaines|mois)|combien d'années"
    r"|cu[aá]ndo|cu[aá]nto tiempo|cu[aá]ntos (?:d[ií]as|meses|años)|cu[aá]ntas semanas|quando|quanto tempo"
    r"|quantos (?:dias|meses|anos)|quantas semanas|quanti (?:giorni|mesi|anni)|quante settimane"
    r"|wanneer|hoe lang|hoeveel (?:dagen|weken|maanden|jaar)|när|hur länge|hur många (?:dagar|veckor|månader|år)"
)

ASSISTANT_QUESTION_PATTERN = (
    r"(?:hast du|haben sie)\b[^.?!]{0,80}\b(?:empfohlen|vorgeschlagen|gesagt|erwähnt|genannt|geraten|gegeben|erklärt)"
    r"|(?:as-tu|tu (?:m')?as|avez-vous|vous (?:m')?avez)\b[^.?!]{0,40}\b(?:recommandé|suggéré|dit|mentionné|donné|proposé|conseillé|expliqué)"
    r"|(?:recomendaste|sugeriste|dijiste|mencionaste|propusiste|aconsejaste|explicaste)"
    r"|você (?:me )?(?:recomendou|sugeriu|disse|mencionou|propôs|explicou)"
    r"|hai (?:consigliato|suggerito|detto|menzionato|proposto|raccomandato|spiegato)"
    r"|(?:heb|had) je\b[^.?!]{0,80}\b(?:aanbevolen|aangeraden|voorgesteld|gezegd|genoemd|uitgelegd)"
    r"|(?:rekommenderade|föreslog|sade|nämnde|förklarade) du"
)
