"""Baseline sentences, unrelated to any query: how near a query is to them tells how near it is to any text.

Some queries are nearer to all texts than others, and how much depends on the embedder. So a cosine tells whether a text fits only in
comparison with the cosines of this baseline. Only sentences in the query's language are used, since it is nearer to all of them.
"""

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from engram.recall.index.vectors import Floats
from engram.recall.text.languages import ENGLISH

OTHERS: Final = ""
"""Key of languages without a list of their own: queries in them are compared with all sentences that are not English."""

_BY_LANGUAGE: Final[Mapping[str, Sequence[str]]] = {
    ENGLISH: (
        "The meeting was moved to the large room on the second floor.",
        "She painted the old door blue and it looks much better now.",
        "There is a new bakery next to the station.",
        "They played chess until late in the evening.",
        "The river was higher than usual after the storm.",
        "He forgot his umbrella on the bus again.",
        "The printer is out of paper.",
        "A neighbour found the keys in the grass.",
        "The lecture about ancient Egypt was longer than planned.",
        "Prices for tickets went up a little this month.",
        "The soup needs more salt and some pepper.",
        "The film was good, but the ending came too suddenly.",
        "Please send the invoice to the accounting department.",
        "The engine makes a strange noise on cold mornings.",
        "The children built a castle out of cardboard.",
        "The function returns an empty list when the file is missing.",
        "The team lost the match in the last minute.",
        "My phone battery does not last a whole day.",
        "The museum is closed on Mondays.",
        "He is reading a novel about a lighthouse keeper.",
        "The tomatoes on the balcony are finally red.",
        "The doctor recommended more sleep and less sugar.",
        "She wants to change her job next year.",
        "The train to the coast leaves every hour.",
        "We need two more chairs for the party.",
        "The update broke the search on the website.",
        "The dog barked at the postman.",
        "A glass of water stands on the table.",
        "The bank approved the loan last week.",
        "The mountains were covered with snow.",
        "He plays the guitar in a small band.",
        "The recipe says to bake it for forty minutes.",
    ),
    "german": (
        "Die Besprechung wurde in den großen Raum verlegt.",
        "Neben dem Bahnhof gibt es eine neue Bäckerei.",
        "Er hat seinen Regenschirm im Bus vergessen.",
        "Die Suppe braucht mehr Salz und etwas Pfeffer.",
        "Bitte schicken Sie die Rechnung an die Buchhaltung.",
        "Der Motor macht an kalten Tagen ein seltsames Geräusch.",
        "Die Kinder haben eine Burg aus Karton gebaut.",
        "Das Museum ist am Montag geschlossen.",
        "Sie möchte nächstes Jahr die Stelle wechseln.",
        "Der Hund hat den Briefträger angebellt.",
        "Wir brauchen noch zwei Stühle für das Fest.",
        "Die Tomaten auf dem Balkon sind endlich rot.",
    ),
    "french": (
        "La réunion a été déplacée dans la grande salle.",
        "Il y a une nouvelle boulangerie près de la gare.",
        "Il a oublié son parapluie dans le bus.",
        "La soupe a besoin de sel et d'un peu de poivre.",
        "Merci d'envoyer la facture à la comptabilité.",
        "Les enfants ont construit un château en carton.",
        "Le musée est fermé le lundi.",
        "Elle veut changer de travail l'année prochaine.",
        "Le chien a aboyé après le facteur.",
        "Les tomates du balcon sont enfin rouges.",
    ),
    "spanish": (
        "La reunión se ha trasladado a la sala grande.",
        "Hay una panadería nueva al lado de la estación.",
        "Se olvidó el paraguas en el autobús.",
        "La sopa necesita más sal y un poco de pimienta.",
        "Los niños construyeron un castillo de cartón.",
        "El museo está cerrado los lunes.",
        "Quiere cambiar de trabajo el año que viene.",
        "El perro le ladró al cartero.",
    ),
    "portuguese": (
        "A reunião foi transferida para a sala grande.",
        "Há uma padaria nova ao lado da estação.",
        "Ele esqueceu o guarda-chuva no ônibus.",
        "O museu está fechado às segundas-feiras.",
        "Ela quer mudar de emprego no próximo ano.",
        "O cachorro latiu para o carteiro.",
    ),
    "italian": (
        "La riunione è stata spostata nella sala grande.",
        "C'è un nuovo panificio vicino alla stazione.",
        "Ha dimenticato l'ombrello sull'autobus.",
        "Il museo è chiuso il lunedì.",
        "Vuole cambiare lavoro l'anno prossimo.",
        "Il cane ha abbaiato al postino.",
    ),
    "dutch": (
        "De vergadering is verplaatst naar de grote zaal.",
        "Er is een nieuwe bakker naast het station.",
        "Hij heeft zijn paraplu in de bus laten liggen.",
        "Het museum is op maandag gesloten.",
        "Ze wil volgend jaar van baan veranderen.",
        "De hond blafte naar de postbode.",
    ),
    "swedish": (
        "Mötet har flyttats till det stora rummet.",
        "Det finns ett nytt bageri bredvid stationen.",
        "Han glömde sitt paraply på bussen.",
        "Museet är stängt på måndagar.",
        "Hon vill byta jobb nästa år.",
        "Hunden skällde på brevbäraren.",
    ),
    OTHERS: (
        "Собрание перенесли в большой зал.",
        "Рядом с вокзалом открылась новая пекарня.",  # noqa: RUF001
        "Музей закрыт по понедельникам.",
        "Spotkanie przeniesiono do dużej sali.",
        "Obok dworca jest nowa piekarnia.",
        "Muzeum jest zamknięte w poniedziałki.",
        "会議は大きな部屋に変更されました。",
        "駅の隣に新しいパン屋があります。",
        "会议改到了大会议室。",
        "车站旁边新开了一家面包店。",
    ),
}
TEXTS: Final = tuple(text for texts in _BY_LANGUAGE.values() for text in texts)


def _places() -> Iterator[tuple[str, slice]]:
    """Yield where the texts of each language are."""
    start = 0
    for language, texts in _BY_LANGUAGE.items():
        yield language, slice(start, start + len(texts))
        start += len(texts)


PLACES: Final = dict(_places())


class Usual(NamedTuple):
    """Mean and deviation of a query's cosines with texts that are unrelated to it."""

    mean: float
    deviation: float


def usual(vector: Floats, unrelated: Floats, language: str = OTHERS) -> Usual:
    """Return mean and deviation of the cosines between a query's vector and those of `TEXTS` in its language, by the same embedder.

    Other languages than English have so few texts that their deviation may be small by chance: it is at least that of all texts.
    """
    if language == ENGLISH:
        return _of(unrelated[PLACES[ENGLISH]] @ vector)
    cosines = unrelated @ vector
    own = _of(cosines[PLACES[language] if language else slice(PLACES[ENGLISH].stop, None)])
    return Usual(own.mean, max(own.deviation, _of(cosines).deviation))


def _of(cosines: Floats) -> Usual:
    mean = float(cosines.sum()) / len(cosines)
    centred = cosines - mean
    return Usual(mean, math.sqrt(float(centred @ centred) / len(cosines)))
