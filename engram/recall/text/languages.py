"""Which stemmer a word gets: by the script it is written in, and in Latin letters by the language of its text.

The language of a text is not given, and not stored. A text is taken for the language of which it
has most of the commonest words, if those are more than it has of English. What is also an English word does not count,
so that an English text is hardly ever taken for another. A short text in another language may still be taken for English, so messages are
indexed with both forms of their words.

Besides the languages that docs/rules.md lists, regular word forms match in Arabic, Belarusian, Bulgarian, Czech, Hebrew, Macedonian, Persian,
Polish and Ukrainian. Burmese, Chinese, Japanese, Khmer, Korean, Lao and Thai match by pairs of characters, and other languages by exact words.
"""

from collections.abc import Collection, Mapping

from engram.recall.text.alphabets import LATIN_LANGUAGES, NON_SERBIAN_LETTERS, count_words_in_script, possible_languages

ENGLISH = "english"

FUNCTION_WORDS_BY_LANGUAGE: Mapping[str, frozenset[str]] = {
    language: frozenset(words.split())
    for language, words in {
        "german": "der das den dem des ein eine einen einem einer und oder aber nicht ist sind bin hat habe haben hatte wir "
        "ihr ich sie er es mir mich dir dich uns mein meine meinen meiner dein deine sein seine wie wo wann warum welche "
        "welcher welches wer wem wen mit von vom zu zum zur im auf aus bei nach vor seit auch noch schon sehr dass wenn "
        "weil wird wurde werden kann für über durch gegen ohne heute gestern die in an was als so am sich man nur um ins ab bis unter ob "
        "welchen welchem wofür womit wovor wohin woher muss",
        "french": "le la les des du une et ou mais ne pas est sont suis sommes êtes ont avons avez nous vous ils elles je tu "
        "il elle mon ma mes ton ta tes ses notre nos votre vos leur leurs que qui quoi quand où comment pourquoi quel "
        "quelle quels quelles avec dans pour par sur sous chez très aussi cette ces ce cet être avoir était été fait au aux j'ai c'est n'est s'est d'un d'une qu'il qu'elle n'ai m'a t'a n'a "
        "de à a un en y se me te ai combien",
        "spanish": "el los las una unos unas del al y pero es son soy está están estoy ha han hemos nosotros ustedes ellos "
        "ellas yo tú mi mis tu sus su que qué quién cuándo dónde cómo cuál cuáles por para con sin sobre en muy también "
        "este esta estos estas ese esa eso ser tener tengo tiene fue era hay lo le les se nos la de a me o no si te un ya más "
        "cuánto cuánta cuántos cuántas adónde",
        "portuguese": "os um uma uns umas da das dos ao aos e mas não é são sou está estou foi era tem tenho têm nós vocês "
        "eles elas eu tu meu minha meus minhas seu sua seus suas nosso que quem quando onde como qual quais por para com "
        "sem sobre em na nos nas muito também este esta isso isto ser ter pelo pela lhe se você a o de do no me quanto quantos",
        "italian": "il lo gli la le uno una del della dei delle degli al alla ai alle nel nella e ma non è sono sei siamo ha "
        "hanno abbiamo ho noi voi loro io tu mio mia miei mie tuo tua suo sua nostro che chi cosa quando dove come quale "
        "quali perché per con senza su sul sulla molto anche questo questa questi queste essere avere era di da a i in un mi si ci "
        "qual quanto quanti",
        "dutch": "het een en of maar niet zijn bent ben heb heeft hebben had wij jullie zij ik jij je hij mijn jouw zijn haar "
        "onze ons wat wie wanneer waar hoe waarom welke met van voor naar uit bij ook nog al zeer dat dit deze die om te "
        "wordt werd worden kan over door zonder op aan er geen vandaag gisteren de in is was me we welk hoeveel",
        "swedish": "det den ett och eller inte är var har hade vi ni jag du han hon min mitt mina din ditt dina sin sitt vår "
        "vårt som vem vad när hur varför vilken vilket vilka med av för från till på om vid också mycket att detta dessa "
        "kan blir blev ska skulle utan efter idag igår",
        "danish": "det den et og eller ikke er var har havde vi jeg du han hun min mit mine din dit dine sin vores hvem hvad hvornår "
        "hvor hvordan hvorfor hvilken hvilket af til på om ved også meget at dette disse kan bliver blev skal skulle uden efter "
        "fra nogle noget kun være været",
        "norwegian": "det den et og eller ikke er var har hadde vi jeg du han hun min mitt mine din ditt dine sin vår hvem hva når "
        "hvor hvordan hvorfor hvilken hvilket av til på om ved også mye veldig at dette disse kan blir ble skal skulle uten etter "
        "fra noen noe bare være vært",
        "finnish": "ja tai ei en on oli olen olemme ovat olla minä sinä hän me te he minun sinun hänen meidän mikä mitä kuka kenen "
        "milloin missä mistä miten miksi joka että jos kun kanssa myös vielä jo hyvin tämä se ne nämä niin mutta kuin",
        "hungarian": "és vagy nem van volt vagyok vagyunk vannak én te ő mi ti ők az egy hogy mit ki kinek mikor hol hogyan miért "
        "melyik ez ezt azt is már még nagyon csak ha mert meg volna lesz lett nekem",
        "romanian": "și sau nu este sunt era am ai are avem au eu tu el ea noi voi ei un o unei unui meu mea mei mele tău ta său ce "
        "cine când unde cum care pentru cu fără în din pe la foarte acest această să mai dar că mi",
        "turkish": "ve veya değil bir bu şu ben sen biz siz onlar benim senin bizim ne kim nerede nereye nasıl neden niçin hangi için "  # noqa: RUF001
        "ile çok da mi mı var yok ama daha gibi kadar oldu olan olarak bana",  # noqa: RUF001
        "catalan": "el els les una uns unes i no és són sóc va amb per per què qui on quan com quin quina jo tu ell ella nosaltres "
        "meu meva meus meves teu teva seu seva molt també aquest aquesta això però perquè hi ha he hem",
        "indonesian": "dan atau tidak bukan ini itu yang saya aku kamu anda dia kami kita mereka apa siapa kapan di mana bagaimana "
        "mengapa dengan untuk dari ke pada adalah sudah belum akan juga sangat ada karena tetapi",
        "lithuanian": "ir arba ne yra buvo esu aš tu jis ji mes jūs jie mano tavo kas ką kada kur kaip kodėl kad bet su be į iš už "
        "apie labai taip pat dar jau šis ši tas ta",
        "estonian": "ja või ei on oli olen oleme ma sa ta me te nad mina sina minu sinu meie mis kes millal kus kuidas miks et kui "
        "aga ka väga veel juba see need oma",
        "serbian": "ili nije je su sam smo bio bila moj moja tvoj tvoja šta ko kada gde kako zašto koji koja ovo ali što "
        "и или не није је су сам смо био била ја ти он она ми ви они мој моја твој твоја шта ко када где како зашто који "  # noqa: RUF001
        "која у на са за од до да ли се то ово али",  # noqa: RUF001
        "nepali": "र छ छन् हो थियो म मेरो तिमी तपाईं हामी यो त्यो को का मा ले लाई के कहाँ कहिले किन कसरी कुन भयो पनि गर्न लागि",
    }.items()
}
"""The commonest words of each language, as they are written."""

RARER_LANGUAGES = frozenset(FUNCTION_WORDS_BY_LANGUAGE) - {
    "german",
    "french",
    "spanish",
    "portuguese",
    "italian",
    "dutch",
    "swedish",
}
RARER_LANGUAGE_MARKERS_MIN = 2
"""Common words that make a text one of these: many of their short words are also words of the others, or of languages without a stemmer."""

_ALSO_ENGLISH = (
    "a am an at bin do den die door had has hat he her him in is it men me no of on or over past pour she sin so son su "
    "van var vet war was we wet will al el la le las dit en er es et i im lo om op tu un use ex tax net ben dem mine ai ho "
    "sei come are hem hi be do he me we us no and her for over by at to so if pat care see de man y o si mi ci te se ya ab ob um as muss qual ins"
)
_ENGLISH_TOO = frozenset(_ALSO_ENGLISH.split())

_LANGUAGES_BY_MARKER: dict[str, tuple[str, ...]] = {}
for _language, _words in FUNCTION_WORDS_BY_LANGUAGE.items():
    for _word in _words - _ENGLISH_TOO:
        _LANGUAGES_BY_MARKER[_word] = (*_LANGUAGES_BY_MARKER.get(_word, ()), _language)

_MARKER_WORDS = frozenset(_LANGUAGES_BY_MARKER)

_OFTEN_ENGLISH = (
    "the and of to with is are was were be been it its this that you she they my your his her their our does did have has "
    "what when where who how which from not but would could should about there i a in for"
)
ENGLISH_MARKER_WORDS = frozenset(_OFTEN_ENGLISH.split())
"""The commonest English words."""

_RUSSIAN_STOP_WORDS = (
    "и в во не что он на я с со как а то все она так его но да ты к у же вы за бы по ее мне "  # noqa: RUF001
    "было вот от меня о из ему когда где кто какой какая какие мой моя мои это был была были мы они их для"  # noqa: RUF001
)
RUSSIAN_STOP_WORDS = frozenset(_RUSSIAN_STOP_WORDS.split())
"""Russian words that say nothing about what a message is about."""

_PARTICLES = (
    "的 了 我 你 他 她 它 们 吗 呢 吧 什 么 怎 哪 谁 什么 怎么 哪里 我们 你们 他们 我的 你的 为什 "
    "です ます した して いま すか まし せん ない どん んな なに なん ませ たち てい いる いて から まで こと もの よう それ これ "
    "あれ どこ いつ だれ では とは への での にも でも ても たの るの くら らい どれ れく ので んで しま しい には のは のが "
    "습니 니다 니까 어요 아요 해요 세요 에서 에게 으로 까지 부터 하는 하고 있는 있어 무엇 어디 언제 누구"
)
CJK_PARTICLES = frozenset(_PARTICLES.split())
"""The same of Chinese, Japanese and Korean, in the pieces that texts without spaces are cut into."""

# First and last code point of a script, and its stemmer. Languages that share a script share the stemmer: what matters
# is that a message and a query are treated alike.
_SCRIPTS = (
    (0x0370, 0x03FF, "greek"),
    (0x1F00, 0x1FFF, "greek"),
    (0x0400, 0x052F, "russian"),
    (0x0530, 0x058F, "armenian"),
    (0x0600, 0x06FF, "arabic"),
    (0x0900, 0x097F, "hindi"),
    (0x0B80, 0x0BFF, "tamil"),
)

_LANGUAGES_SHARING_SCRIPT = {"russian": ("serbian",), "hindi": ("nepali",)}
"""Languages with stemmers of their own that have the letters of another one."""

LATIN_END = 0x0250
"""Code points below are Latin letters, digits and signs."""


def detect_language(text_words: Collection[str], markers_min: int) -> str:
    """Return the language that a text with these words is taken for.

    English, unless at least `markers_min` of the words are common ones of another language, or its letters are those of one in `alphabets`.
    """
    language = _detect_by_common_words(text_words, markers_min)
    if language == "serbian" and not NON_SERBIAN_LETTERS.isdisjoint("".join(text_words)):
        language = ENGLISH
    if language != ENGLISH:
        return language
    # One word with a Polish or Czech letter may be a name.
    lettered = (
        each
        for each in possible_languages(text_words)
        if each not in LATIN_LANGUAGES or count_words_in_script(text_words, each) >= RARER_LANGUAGE_MARKERS_MIN
    )
    return next(lettered, ENGLISH)


def _detect_by_common_words(text_words: Collection[str], markers_min: int) -> str:
    markers = _MARKER_WORDS.intersection(text_words)
    if len(markers) < markers_min:
        return ENGLISH
    counts = dict.fromkeys(FUNCTION_WORDS_BY_LANGUAGE, 0)
    for marker in markers:
        for language in _LANGUAGES_BY_MARKER[marker]:
            counts[language] += 1
    # The first of the best in the order above, so that the same text is always taken for the same language.
    language = max(counts, key=counts.__getitem__)
    minimum = max(
        markers_min,
        RARER_LANGUAGE_MARKERS_MIN if language in RARER_LANGUAGES else 1,
        len(ENGLISH_MARKER_WORDS.intersection(text_words)) + 1,
    )
    return language if counts[language] >= minimum else ENGLISH


def choose_stemmer(word: str, language: str) -> str:
    """Return the name of the stemmer for a word in a text that is taken for `language`."""
    point = ord(word[0])
    if point < LATIN_END:
        return ENGLISH if language == "nepali" else language
    for first, last, stemmer in _SCRIPTS:
        if first <= point <= last:
            return language if language in _LANGUAGES_SHARING_SCRIPT.get(stemmer, ()) else stemmer
    return language
