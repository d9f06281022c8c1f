"""Classifies the words of a sentence: politeness, first person, and things decided, due or found.

The lists cover the languages that searches know cues of: English, German, French, Spanish, Portuguese, Italian, Dutch and
Swedish. Accents do not count, since many type none. In other languages hardly a word is found, and the other criteria decide.
"""

import re
import unicodedata
from collections.abc import Collection, Sequence
from functools import lru_cache
from typing import Final, Literal, NamedTuple

type WordClass = Literal["number", "polite", "self", "duty", "decision"]
"""Class of a word."""

WORDS_MAX: Final = 20_000
"""Words whose class is cached: some 2 MB."""

_POLITE = """
hi hello hey hiya dear good great nice lovely wonderful perfect excellent super cool awesome amazing fantastic fine
sorry thanks thank thx ty please pls welcome bye goodbye cheers okay ok yes yeah yep yup no nope sure alright right
haha hahaha lol oh ah hmm hm wow congrats congratulations really very so just also too well another more again
anything something else help happy glad pleasure worries everyone one
hallo moin servus guten gute gut danke dankeschön bitte gern gerne geschehen ja nein nee doch toll prima perfekt klar
genau sehr auch noch mal einen eine ein anderen weiteren nochmal etwas entschuldigung leid tschüss wiedersehen schön
schönes wunderbar freut ach schatz
salut bonjour bonsoir coucou merci beaucoup plaît svp stp oui non bien très génial parfait excellente bravo voilà
revoir bientôt bonne bon plaisir désolé désolée encore autre aussi mdr va
hola buenos buenas gracias muchas mucho favor si muy vale perfecto estupendo claro adiós luego hasta nada encantado lo
siento jaja jajaja otro otra mas también igualmente que tal bueno buena
oi olá bom boa obrigado obrigada muito por não tudo ótimo ótima perfeito legal tchau até logo desculpe desculpa kkk
kkkk rsrs outro outra mais também parabéns prazer você
ciao salve buongiorno buonasera grazie mille prego per favore molto bene benissimo perfetto ottimo ottima bello certo
arrivederci presto scusa scusi mi dispiace altro altra ancora anche piacere figurati
hoi goedemorgen goedemiddag goedenavond dag dank dankjewel bedankt alsjeblieft alstublieft graag gedaan heel goed leuk
mooi fijn tot ziens nog een andere ook meer jammer
hej hejsan tjena god tack mycket snälla nej bra jättebra toppen kul roligt varsågod ingen fara förlåt tyvärr då hejdå
en annan till också mer
привет здравствуйте спасибо пожалуйста хорошо отлично до свидания да нет
こんにちは ありがとう ありがとうございます はい いいえ よかった どういたしまして 你好 谢谢 您好 不客气 好的 再见 是的
"""

_FIRST_PERSON = """
i i'm i've i'd i'll me my mine myself we we're we've we'll our us
ich mich mir mein meine meinen meinem meiner wir uns unser unsere
je j'ai j'aime moi mon ma mes nous notre nos
yo mí mi mis nosotros nuestra nuestro
eu meu minha meus minhas nós nosso nossa
io mio mia miei mie noi nostro nostra
ik mij mijn wij ons onze
jag mig min mitt mina vi vår
я меня мне мои моя моё мы нас наш наша
"""

_DUTIES = """
due deadline* must pay payment* owe owes deposit*
muss müssen müsst musst bezahl* überweis* fällig* frist spätestens anzahlung* kaution rechnung*
doit doivent dois devons devez faut payer paiement* échéance* délai* acompte caution facture*
debe debo deben debemos hay tiene tengo pagar pague vence* plazo* señal factura*
deve devo devem preciso precisa precisamos prazo sinal fatura* exige
devi devono dobbiamo pagare scaden* entro caparra acconto* fattura*
moet moeten betaal* betalen uiterlijk borg aanbetaling* factuur*
måste betala* senast handpenning* faktura*
"""
"""What is due, and by when. A star stands for any ending."""

_DECISIONS = """
agree* deal decide* deciding decision* booked booking* reserv* confirm* order ordered orders paid pays cancel* postpon*
reschedul* appointment* promis* allerg* warrant* refund* deliver* shipped instead prescri* diagnos* cause caused causes
fixed replace* choose chose chosen remember remind* let's blocked found
gebucht buche buchen buchung* bestell* bestätig* zusag* zugesag* vereinbar* abgemacht einverstanden entschied* entscheid*
beschloss* beschlossen absag* abgesag* storn* verschob* verschieb* termin* verspr* vertrag* gekündigt kündig* unterschr*
geliefert lieferung* ursache* ersetz* stattdessen verschrieb* krankgeschrieb* nehmen beauftrag* beantrag* gefunden
d'accord convenu* promet* promis* commande commandé* payé* annul* reporté* rendez contrat* livraison* choisi* prends
prenons prenez trouvé*
acuerdo* acepta* trato promet* pedido pedida encarg* pagado pago aplaza* cita citas firmado firmar entreg* elegi* encontr*
combinad* aceit* encomend* adiad* consulta assinad* escolh*
prenot* conferm* deciso decisa accordo accett* promess* ordina ordinato ordinata ordinati pagato pagata rimand* spostat*
appuntament* contratt* consegn* scelt* facciamo trovat*
geboekt boeking* gereserv* bevestig* afgesproken afspraak akkoord besloten beslis* beloof* bestel* afgezegd geannul*
verzet verplaats* getekend gelever* bezorg* oorzaak gekozen opgezegd toegezegd nemen gevonden
bokat bokad boka bokning* bekräft* bestäm* överens beslut* godkän* lovar beställ* avbok* avbest* flyttat flyttad kontrakt*
avtal* leverans* orsak* väljer hittat
"""
"""What was decided, done or found."""

_WORD = re.compile(r"[a-z]*\d[a-z\d]*|[^\W\d_]+(?:'[^\W\d_]+)*")
"""In lower-case text. A code is one word, such as E24 or 8f3e1c2."""

_NON_TOPIC_CLASSES = frozenset({"number", "polite"})
_DIGITS = frozenset("0123456789")
_FIRST_PERSON_CHARACTERS = frozenset("我私僕俺")


def _strip_accents(word: str) -> str:
    """Return a word without accents."""
    return "".join(letter for letter in unicodedata.normalize("NFD", word) if not unicodedata.combining(letter))


def _parse_word_list(words: str) -> tuple[frozenset[str], tuple[str, ...]]:
    """Parse a word list into exact words, and the prefixes of entries that end with a star."""
    plain = _strip_accents(words).split()
    return frozenset(plain), tuple(word[:-1] for word in plain if word.endswith("*"))


_LISTS: Sequence[tuple[WordClass, tuple[frozenset[str], tuple[str, ...]]]] = (
    ("polite", _parse_word_list(_POLITE)),
    ("self", _parse_word_list(_FIRST_PERSON)),
    ("duty", _parse_word_list(_DUTIES)),
    ("decision", _parse_word_list(_DECISIONS)),
)


class ClassifiedWords(NamedTuple):
    """The words of a sentence, by class."""

    topic: str
    """The content words: without numbers and politeness."""
    numbers: Sequence[str]
    """Numbers and codes."""
    classes: Collection[WordClass | None]


def classify_sentence(sentence: str) -> ClassifiedWords:
    """Classify the words of a sentence."""
    words = _WORD.findall(sentence.lower().replace("’", "'"))  # noqa: RUF001 - the typographic apostrophe
    classes = set(map(classify_word, words))
    topic, numbers = words, []
    if "number" in classes:
        numbers = [word for word in words if classify_word(word) == "number"]
    if numbers or "polite" in classes:
        topic = [word for word in words if classify_word(word) not in _NON_TOPIC_CLASSES]
    if not _FIRST_PERSON_CHARACTERS.isdisjoint(sentence):
        classes.add("self")
    return ClassifiedWords(" ".join(topic), numbers, classes)


@lru_cache(WORDS_MAX)
def classify_word(word: str) -> WordClass | None:
    """Return the class of a lower-case word."""
    if word.isdecimal() or not _DIGITS.isdisjoint(word):
        return "number"
    plain = _strip_accents(word)
    for word_class, (exact_words, prefixes) in _LISTS:
        if plain in exact_words or plain.startswith(prefixes):
            return word_class
    return None
