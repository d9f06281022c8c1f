"""Splits a user's message into sentences, and tells which of them are *local*: meant for the present conversation only. Pure.

"In this chat", "for this email" and "for now" make a sentence local. "In this project" and "in this style" do not, so the nouns are listed.
Both the rules for standing instructions and the notes of a chat model depend on it, in the languages of those rules.
"""

# ruff: noqa: RUF001 - letters of other scripts

import re
from collections.abc import Sequence
from functools import cache
from typing import Final, NamedTuple

REMARK_WORDS_MAX: Final = 4
"""Besides its "only in this chat", a sentence that limits the others has no more words: "That goes for this chat only"."""

_SENTENCE = re.compile(r"(?:[^.!?\n;:]|:(?=\d))+[.!?;:]*")
_QUOTED = re.compile(r"[\"“„«`][^\"”“»`]*[\"”“»`]?|(?<!\w)['‘].*?(?:['’](?!\w)|\Z)", re.DOTALL)
"""A quotation that is not closed runs to the end."""

_CHINESE_PUNCTUATION = str.maketrans("。！？；：，「」『』《》", ".!?;:,«»«»«»")


class ScopePhrases(NamedTuple):
    """The phrases of one language. Those before `from_now_on` are alternatives of a regular expression, for lower-case text."""

    in_this: str
    rest_of_this: str
    """It also says that a request lasts, as "always" does."""
    conversation: str
    """At the beginning of a sentence, "in this conversation" says that, too. At its end it may be what is asked about."""
    work: str
    """The piece of work that a conversation is about."""
    for_now: str
    only: str
    """Plain words."""
    widening_before: str
    """Just before the limit: "not only in this chat", "as in this chat"."""
    widening_after: str
    """Just after it: "in this chat and all others"."""
    in_general: str
    """That a sentence does not share the limit of the one before it."""
    from_now_on: str
    """Takes the place of `rest_of_this`."""
    has_spaces: bool = True


_LATIN_PHRASES: Final = (
    ScopePhrases(
        in_this=r"(?:in|for|during|within|throughout|on|while (?:we're |we are )?working on) "
        r"(?:this(?: one| whole| entire| particular| current)?|(?:the|our) (?:current|present)|today's)",
        rest_of_this=r"(?:for the (?:rest|remainder|duration)|(?:until|till) the end) of (?:this|the|our)",
        conversation=r"chat|conversation|convo|thread|session|discussion",
        work=r"dialog(?:ue)?|exchange|call|role-? ?play|game|quiz|lesson|interview|"
        r"exercise|task|e-?mail|mail|letter|message|essay|document|doc|report|article|post|draft|text|story|poem|translation|presentation",
        for_now=r"for (?:now|today|tonight|the moment|the time being)|in here|(?:only|just) (?:here|today)|(?:here|today) only|"
        r"(?:just |only )?this (?:chat|conversation|thread|session) only|while we(?:'re| are)? work(?:ing)? on this(?=,|\W*$)",
        only=r"only|just|alone",
        widening_before=r"not|as|like|also|said|told you|wrote|used|did",
        widening_after=r"too|as well|(?:and|or|but also) (?:in |for )?(?:all|any|every|others?|future|later|beyond|elsewhere|the next)",
        in_general=r"from now on|going forward|in (?:the )?future|in general|otherwise|in (?:all|every|other)",
        from_now_on="from now on",
    ),
    ScopePhrases(
        in_this=r"(?:in|für|während|bei|innerhalb) (?:diese[mnrs]?|(?:de[mnrs]|die|das|unsere?[mnrs]?) aktuellen?)|im aktuellen",
        rest_of_this=r"(?:für den rest|bis zum ende) (?:diese[rs]|de[rs]|unsere[rs])",
        conversation=r"(?:chat|gespräch|thread)(?:e?s)?|unterhaltung|konversation|sitzung|session|diskussion",
        work=r"(?:dialog|rollenspiel|spiel|brief|aufsatz|dokument|bericht|artikel|text|entwurf|gedicht)(?:e?s)?|"
        r"übung|aufgabe|e-?mail|mail|nachricht|geschichte|übersetzung",
        for_now=r"vorerst|fürs erste|für heute|nur (?:hier|heute)",
        only=r"nur",
        widening_before=r"nicht|wie|auch",
        widening_after=r"(?:und|oder|sondern auch) (?:in |für )?(?:alle|jede|andere|künftige|zukünftige)[mnrs]?",
        in_general=r"ab (?:jetzt|sofort)|in zukunft|generell|grundsätzlich|sonst|in allen",
        from_now_on="ab jetzt",
    ),
    ScopePhrases(
        in_this=r"(?:dans|pour|pendant|durant|lors de|au cours de) (?:ce|cet|cette)",
        rest_of_this=r"(?:pour le reste|jusqu'à la fin) (?:de (?:ce|cet|cette|la|notre)|du)",
        conversation=r"chat|tchat|conversation|discussion|session|séance|fil",
        work=r"échange|dialogue|jeu|exercice|tâche|e-?mail|mail|courriel|lettre|"
        r"message|document|rapport|article|texte|histoire|poème|traduction",
        for_now=r"pour (?:l'instant|le moment|aujourd'hui)|(?:seulement|uniquement|juste) (?:ici|aujourd'hui)|ici seulement",
        only=r"seulement|uniquement|juste",
        widening_before=r"pas|pas que|non|comme|aussi",
        widening_after=r"aussi|(?:et|ou|comme) (?:dans |pour )?(?:tous|toutes|les autres|les suivante?s|les prochaine?s)",
        in_general=r"désormais|dorénavant|à l'avenir|en général|sinon|dans (?:tous|toutes)",
        from_now_on="désormais",
    ),
    ScopePhrases(
        in_this=r"(?:en|para|durante|por) est[ea]",
        rest_of_this=r"(?:(?:por|durante|para|en) el resto|hasta el final) (?:de (?:est[ea]|la|nuestr[oa])|del)",
        conversation=r"chat|conversación|charla|sesión|hilo|discusión",
        work=r"diálogo|juego|ejercicio|tarea|correo|e-?mail|carta|mensaje|ensayo|"
        r"documento|informe|artículo|texto|historia|poema|traducción",
        for_now=r"por (?:ahora|hoy|el momento)|de momento|s[oó]lo (?:aquí|hoy)",
        only=r"solo|sólo|solamente|únicamente",
        widening_before=r"no|como|también",
        widening_after=r"también|(?:y|o|sino también) (?:en |para )?(?:tod[oa]s|l[oa]s (?:demás|siguientes|próxim[oa]s)|otr[oa]s)",
        in_general=r"a partir de ahora|de ahora en adelante|en general|en tod[oa]s",
        from_now_on="a partir de ahora",
    ),
    ScopePhrases(
        in_this=r"nes[ts][ea]|(?:para|durante) es[ts][ea]",
        rest_of_this=r"(?:(?:pelo|no|durante o|para o) resto|até a?o (?:fim|final)) (?:des[ts][ea]|d[oa])",
        conversation=r"chat|conversa|bate-papo|sessão|discussão",
        work=r"diálogo|jogo|exercício|tarefa|e-?mail|carta|mensagem|redação|documento|"
        r"relatório|artigo|texto|história|poema|tradução",
        for_now=r"por (?:agora|enquanto|hoje)|(?:só|apenas) (?:aqui|hoje)",
        only=r"só|apenas|somente",
        widening_before=r"não|como|também",
        widening_after=r"também|(?:e|ou|mas também) (?:em |para |n[oa]s )?(?:tod[oa]s|outr[oa]s|próxim[oa]s)",
        in_general=r"a partir de agora|de agora em diante|em geral|em tod[oa]s",
        from_now_on="a partir de agora",
    ),
    ScopePhrases(
        in_this=r"(?:in|per|durante) quest[oa]",
        rest_of_this=r"(?:per il resto|fino alla fine) (?:di quest[oa]|del(?:la)?)",
        conversation=r"chat|conversazione|sessione|discussione|thread",
        work=r"dialogo|gioco|esercizio|compito|e-?mail|mail|lettera|messaggio|"
        r"documento|relazione|articolo|testo|storia|poesia|traduzione",
        for_now=r"per (?:ora|adesso|oggi|il momento)|solo (?:qui|oggi)",
        only=r"solo|soltanto|solamente",
        widening_before=r"non|come|anche",
        widening_after=r"(?:e|o|ma anche) (?:in |per |nelle )?(?:tutt[ei]|altr[ei]|ogni|prossim[ei])",
        in_general=r"d'ora in (?:poi|avanti)|in futuro|in generale|in tutt[ei]",
        from_now_on="d'ora in poi",
    ),
    ScopePhrases(
        in_this=r"(?:in|voor|tijdens|binnen|gedurende) (?:dit|deze|(?:het|de) huidige)",
        rest_of_this=r"(?:voor de rest|tot het einde?) van (?:dit|deze|het|de|ons)",
        conversation=r"chat|gesprek|conversatie|sessie|discussie|thread",
        work=r"rollenspel|spel|oefening|taak|e-?mail|mail|brief|bericht|document|"
        r"verslag|artikel|tekst|verhaal|gedicht|vertaling",
        for_now=r"voorlopig|voor (?:nu|vandaag)|alleen (?:hier|vandaag)",
        only=r"alleen|enkel",
        widening_before=r"niet|zoals|als|ook",
        widening_after=r"(?:en|of|maar ook) (?:in |voor )?(?:alle|elke?|andere|volgende|toekomstige)",
        in_general=r"vanaf nu|voortaan|in het algemeen|in alle",
        from_now_on="voortaan",
    ),
    ScopePhrases(
        in_this=r"(?:i|för|under) (?:de[nt] här|denna|detta)",
        rest_of_this=r"(?:(?:under|för|i) resten|till slutet) av(?: de[nt] här| denna| detta)?",
        conversation=r"(?:chatt|samtal|konversation|session|tråd|diskussion)(?:e?[nt])?",
        work=r"(?:rollspel|spel|övning|uppgift|mejl|mail|brev|meddelande|dokument|"
        r"rapport|artikel|text|berättelse|dikt|översättning)(?:e?[nt])?",
        for_now=r"tills vidare|för (?:tillfället|stunden|i ?dag)|bara (?:här|i ?dag)",
        only=r"bara|endast|enbart",
        widening_before=r"inte|som|även|också",
        widening_after=r"också|(?:och|eller|utan även) (?:i |för )?(?:alla|varje|andra|framtida|kommande)",
        in_general=r"från och med nu|hädanefter|i allmänhet|annars|i alla",
        from_now_on="hädanefter",
    ),
)
SCOPE_PHRASES: Final = (
    *_LATIN_PHRASES,
    ScopePhrases(
        in_this=r"(?:в|для|в рамках|на время) (?:это|данно|текуще)(?:м|й|го)",
        rest_of_this=r"до конца(?: (?:это|наше)(?:й|го))?",
        conversation=r"(?:чат|разговор|диалог)[еа]|бесед[еы]|сессии|переписк[еи]",
        work=r"(?:письм|текст|документ|отч[её]т|перевод|рассказ|урок)[еа]|игр[еы]|(?:задач|стать)[еи]|(?:сообщени|упражнени)[ия]",
        for_now=r"пока что|^пока(?= не | всегда )|(?:на|только) сегодня|^сегодня|только здесь|(?:на|в) этот раз",
        only=r"только|лишь",
        widening_before=r"не|как|как и|также",
        widening_after=r"тоже|(?:и|но и) (?:во? |для )?(?:всех|других|остальных|следующих)",
        in_general=r"отныне|впредь|в дальнейшем|вообще|во всех",
        from_now_on="впредь",
    ),
    ScopePhrases(
        in_this=r"请?(?:在|对于?|针对|限于?|适用于)?(?:这[个次段封篇份轮]|本[次轮]?|当前的?)",
        rest_of_this=r"在?(?:接下来|剩下)的",
        conversation=r"(?:对话|聊天|会话)[中里内]?",
        work=r"(?:邮件|信|文章|文档|报告|翻译|故事|游戏|练习|任务)[中里内]?",
        for_now=r"暂时|暂且|^(?:今天(?!起|开始)|这一?次)",
        only=r"这?[只仅]",
        widening_before=r"不|不光|像",
        widening_after=r"(?:和|以及)(?:以后|其他|所有)",
        in_general=r"(?:以后|今后|从现在)\w*",
        from_now_on="从现在起",
        has_spaces=False,
    ),
)


class Sentence(NamedTuple):
    """A sentence of a message."""

    start: int
    text: str
    plain: str
    """Lower-case, with a `*` for each character that it quotes, and without the words that make it local."""
    line: int
    is_local: bool


class _Limit(NamedTuple):
    """What the words that make a sentence local do to it and to the others."""

    remainder: str
    covers_earlier: bool
    covers_later: bool


def split_sentences(text: str) -> Sequence[Sentence]:
    """Return the sentences of a message."""
    punctuated = text if text.isascii() else text.translate(_CHINESE_PUNCTUATION)
    masked = _QUOTED.sub(lambda quoted: "*" * len(quoted[0]), punctuated)
    sentences: list[Sentence] = []
    is_covered = False
    for match in _SENTENCE.finditer(masked):
        if not (stripped := match[0].strip()):
            continue
        start = match.start() + match[0].index(stripped)
        plain = stripped.lower().replace("’", "'").lstrip("¿¡")
        if (limit := _find_limit(plain)) is None:
            is_covered = is_covered and not _compile_in_general().search(plain)
        else:
            plain, is_covered = limit.remainder, is_covered or limit.covers_later
            if limit.covers_earlier:
                sentences = [each._replace(is_local=True) for each in sentences]
        is_local = is_covered or limit is not None
        sentences.append(
            Sentence(start, text[start : start + len(stripped)], plain, masked.count("\n", 0, start), is_local)
        )
    return sentences


def has_local_sentence(text: str, start: int = 0, end: int | None = None) -> bool:
    """Return whether a part of a message, by default all of it, touches a local sentence."""
    end = len(text) if end is None else end
    return any(
        each.is_local and each.start < end and start < each.start + len(each.text) for each in split_sentences(text)
    )


def _find_limit(plain: str) -> _Limit | None:
    if plain.isascii() and not compile_latin_hint().search(plain):
        return None
    languages = _LATIN_PHRASES if plain.isascii() else SCOPE_PHRASES
    found = [(match, phrases) for phrases in languages if (match := compile_limit(phrases).search(plain))]
    if not found or any(match["before"] or match["after"] for match, _ in found):
        return None
    match, phrases = max(found, key=lambda each: len(each[0][0]))
    before, after = plain[: match.start()].rstrip(" ,"), plain[match.end() :]
    is_lasting = match["rest"] or (match["conversation"] and not before and after.strip(" ,.!:"))
    remainder = " ".join(filter(None, (before, phrases.from_now_on if is_lasting else "", after.lstrip(" ,"))))
    word_count = len(re.findall(r"[\w']+", f"{before} {after}"))
    is_exclusive = not set(phrases.only.split("|")).isdisjoint(match[0].split())
    is_remark = not word_count or (is_exclusive and word_count <= REMARK_WORDS_MAX)
    is_heading = plain.endswith(":") or (not before and after.startswith(","))
    return _Limit(remainder, covers_earlier=is_remark and not is_heading, covers_later=is_remark or is_heading)


@cache
def compile_limit(phrases: ScopePhrases) -> re.Pattern[str]:
    """Return the pattern of a limit in one language. With the group `before` or `after` it is none."""
    space, edge, end = (" ", r"\b", r"(?![\w'])") if phrases.has_spaces else ("", "", "")
    place = rf"(?:(?P<rest>{phrases.rest_of_this})|{phrases.in_this}){space}(?:(?P<conversation>{phrases.conversation})|{phrases.work})"
    return re.compile(
        rf"{edge}(?P<before>(?:{phrases.widening_before}){space})?(?:(?:{phrases.only}){space})?(?:{place}|{phrases.for_now}){end}"
        rf"(?: (?:{phrases.only})(?=[,.!;:]|$))?(?P<after>,?{space}(?:{phrases.widening_after}){edge})?"
    )


@cache
def compile_latin_hint() -> re.Pattern[str]:
    """Return a pattern of words that every limit in these languages has. Most sentences then need only one search."""
    cores = "|".join(f"{each.rest_of_this}|{each.in_this}|{each.for_now}" for each in _LATIN_PHRASES)
    return re.compile(rf"(?<!\w)(?:{cores})")


@cache
def _compile_in_general() -> re.Pattern[str]:
    return re.compile(rf"\b(?:{'|'.join(phrases.in_general for phrases in SCOPE_PHRASES)})\b")
