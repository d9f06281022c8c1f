"""Phrases of standing instructions, in the Latin-script languages of `languages`.

Each text but the keywords has the alternatives of a regular expression, for lower-case text.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple


class InstructionPhrases(NamedTuple):
    """The phrases of one language: alternatives of a regular expression."""

    from_now_on: str
    """That something holds from now on."""
    always: str
    """That it holds each time, never, or no longer."""
    verbs: str
    """Imperatives that tell an assistant what to do."""
    polite_requests: str
    """Before the verb, in place of an imperative."""
    standalone: str
    """Phrases that are a standing instruction by themselves."""
    revocations: str
    """That something holds no longer, or again."""
    cessation: str
    """The imperative "stop", with what joins it to another verb."""
    negation: str
    """What makes an instruction a prohibition."""
    fillers: str
    """What may stand before all of this."""
    instruction_keywords: str
    """Every instruction has one of these words."""
    revocation_keywords: str
    """Every sentence that revokes an instruction has one of these words."""
    tasks: str = ""
    """Imperatives of any kind, in a language whose `verbs` are only those of habits."""
    exceptions: str = ""
    """A sentence with one of these only looks like an instruction: it reports, asks or foretells."""
    has_spaces: bool = True


PHRASES_BY_LANGUAGE: Final[Sequence[InstructionPhrases]] = (
    InstructionPhrases(
        from_now_on=r"from (?:now|today|here|this point) on(?:wards?)?|going forward|in (?:the )?future|for the future|henceforth|"
        r"as of (?:now|today)|from this day on",
        always=r"always|never|by default|in all (?:your )?(?:answers|replies)",
        verbs=r"(?:(?:don't|do not) (?:ever )?)?"
        r"(?:answer|reply|respond|write|use|speak|talk|call|be (?:brief|concise)|give me|avoid|tell|ask|address|explain|format|start|begin|end|"
        r"include|add|show|send|assume|skip|refer|translate|check|remind|mention|suggest|recommend|quote|cite|"
        r"book|order|buy|offer|propose|schedule|switch|convert|round|sign|spell|summari[sz]e|warn|greet|test|"
        r"run|commit|push|delete|name|set|provide|return|list|prefer|confirm|double-check)",
        polite_requests=r"(?:can|could|would) you|i(?:'d| would)? (?:want|need|like|expect|prefer|ask|wish) you to|"
        r"make sure (?:to|you|that you)|be sure to|"
        r"i(?:'d| would) (?:like|love|appreciate) it if you|it would be (?:nice|great|good) if you",
        standalone=r"call me \w+|"
        r"(?:do not|don't) (?:ever )?(?:mention|bring up|call me \w+|use (?:emojis?|emoticons|bullet points?|abbreviations|jargon))\b|"
        r"stop (?:using|calling|mentioning|adding|saying|suggesting|recommending)\b|"
        r"keep (?:your|all|every) (?:answers?|replies|responses)\b",
        revocations=r"again|any ?more|no longer|back to|after all|instead|forget (?:what|that|about)|never mind|ignore what|no need to|you (?:can|may)|"
        r"(?:is|are) (?:fine|ok(?:ay)?)",
        cessation=r"stop (?:\w+ing|with)",
        negation=r"never|not|don't|no|stop|avoid|skip|without",
        fillers=r"and|but|also|please|ok(?:ay)?|so|hey|hi|oh|by the way|btw|one more thing|another thing|just|thanks|well|then|now|yes|no|to",
        instruction_keywords="chat conversation convo thread session discussion "
        "rest remainder duration end now today future henceforth forward always never default call keep don't stop",
        revocation_keywords="again any anymore longer back all instead forget ignore need can may fine okay ok stop",
    ),
    InstructionPhrases(
        from_now_on=r"ab (?:jetzt|sofort|heute)|von (?:nun|jetzt|heute) an|in zukunft|zukünftig|künftig|fortan",
        always=r"immer|nie|niemals|nicht mehr|keine? \w+ mehr|jedes ?mal|stets|grundsätzlich|nie wieder",
        verbs=r"antworte|antworten sie|schreibe?|schreiben sie|sprich|sprechen sie|rede|nenne?|nennen sie|verwende|verwenden sie|benutze?|benutzen sie|"
        r"nutze?|sage?|sagen sie|duze?|sieze?|vermeide|vermeiden sie|halte?|gib|geben sie|fasse?|erkläre?|erklären sie|übersetze?|erwähne?|erwähnen sie|bleibe?|"
        r"höre?|lasse?|frage?|fragen sie|mache?|nimm|rechne|zeige?|füge?|beginne?|beende|empfiehl|schlage?|buche?|bestelle?|erinnere?|achte|"
        r"sei|denk|denke|prüfe?|plane?",
        polite_requests=r"(?:kannst|könntest|würdest|wirst|sollst|solltest|darfst|musst) du|du (?:sollst|solltest|musst|darfst|kannst|könntest)|"
        r"(?:können|könnten|würden|sollen) sie|sie (?:sollen|dürfen|können)|ich (?:möchte|will|wünsche mir|hätte gern), dass (?:du|sie)",
        standalone=r"(?:bitte )?(?:duze?|sieze?) mich|duzen sie mich|nenne? mich (?!nicht )\w+|nennen sie mich \w+|"
        r"hör(?:e)? (?:bitte )?auf (?:mit|zu)\b|"
        r"(?:bitte )?keine (?:emojis?|abkürzungen|aufzählungen)(?: mehr)?\b",
        revocations=r"wieder|du (?:darfst|kannst)|nicht mehr|doch (?:wieder|lieber)|stattdessen|vergiss|zurück zu",
        cessation=r"hör(?:e|en sie)? (?:bitte )?(?:damit )?auf",
        negation=r"nie|niemals|nicht|kein\w*|ohne|vermeide\w*|hör\w*",
        fillers=r"und|aber|auch|bitte|ok(?:ay)?|also|hey|hallo|ach|übrigens|noch was|danke|gut|dann|jetzt|ja|nein|mir|mich",
        instruction_keywords="chat gespräch thread unterhaltung konversation sitzung session diskussion "
        "rest ende jetzt sofort heute nun zukunft zukünftig künftig fortan immer nie niemals jedes jedesmal stets grundsätzlich duze duz sieze siez duzen siezen nenn nenne nennen antworten hör höre keine mehr",
        revocation_keywords="wieder mehr doch stattdessen vergiss zurück darfst kannst hör höre hören",
    ),
    InstructionPhrases(
        from_now_on=r"à partir (?:de maintenant|d'aujourd'hui)|désormais|dorénavant|à l'avenir",
        always=r"toujours|jamais|ne \w+ plus|n'\w+ plus|plus (?:de|d'|jamais)|chaque fois|systématiquement",
        verbs=r"(?:ne |n')?(?:me )?(?:réponds?|répondez|écris|écrivez|parle[sz]?|utilise[sz]?|appelle[sz]?|appelez|tutoie[sz]?|tutoyez|vouvoie[sz]?|vouvoyez|"
        r"évite[sz]?|arrête[sz]?|donne[sz]?|sois|soyez|garde[sz]?|mentionne[sz]?|dis|dites|fais|faites|emploie[sz]?|mets|mettez|propose[sz]?|"
        r"traduis|traduisez|explique[sz]?|réserve[sz]?|rappelle[sz]?|commence[sz]?|ajoute[sz]?|cesse[sz]?)(?:-(?:moi|nous))?",
        polite_requests=r"(?:peux|pourrais|veux)-tu|tu (?:peux|pourrais|dois|devrais)|(?:pouvez|pourriez)-vous|vous (?:pouvez|devez|devriez)|"
        r"je (?:veux|voudrais|souhaite|préfère) que (?:tu|vous)",
        standalone=r"(?:tutoie|vouvoie|tutoyez|vouvoyez)(?:-moi| moi)|appelle[sz]?(?:-| )moi \w+|appelez(?:-| )moi \w+|"
        r"(?:s'il te plaît |stp )?(?:pas|plus) d'(?:emojis?|abréviations)\b",
        revocations=r"de nouveau|tu peux|vous pouvez|à nouveau|ne \w+ plus|plus besoin|oublie|reviens|finalement|plutôt",
        cessation=r"(?:arrête|cesse)z? (?:de|d'\w+)",
        negation=r"jamais|ne|n'\w+|pas|plus|sans|évite\w*|arrête\w*|cesse\w*",
        fillers=r"et|mais|aussi|s'il te plaît|s'il vous plaît|stp|svp|ok|alors|donc|ah|au fait|merci|bon|oui|non|me|moi",
        instruction_keywords="chat tchat conversation discussion session séance fil "
        "reste fin maintenant aujourd'hui désormais dorénavant avenir toujours jamais plus fois systématiquement tutoie tutoyez vouvoie vouvoyez appelle appelles appelez moi réponses pas",
        revocation_keywords="nouveau plus oublie reviens finalement plutôt peux pouvez arrête arrêtez cesse cessez",
    ),
    InstructionPhrases(
        from_now_on=r"a partir de (?:ahora|hoy)|de (?:ahora|hoy) en adelante|en el futuro",
        always=r"siempre|nunca|jamás|cada vez|no \w+ más|ya no|nunca más",
        verbs=r"(?:no )?(?:me )?(?:responde|respondas|responda|respóndeme|contesta|contestes|contéstame|escribe|escribas|escríbeme|habla|hables|háblame|usa|uses|use|"
        r"utiliza|utilices|llámame|llames|evita|deja|dame|des|sé|seas|mantén|menciones|menciona|di|digas|dime|haz|hagas|pon|pongas|propón|propongas|"
        r"traduce|explica|reserva|recuérdame|empieza|añade|añadas|recomiendes|recomienda|tutéame|trátame)",
        polite_requests=r"(?:puedes|podrías|quieres)|(?:debes|tienes que|deberías)|quiero que|quisiera que|me gustaría que|prefiero que",
        standalone=r"llámame \w+|tutéame|trátame de (?:tú|usted)|no me trates de (?:tú|usted)|(?:por favor )?(?:sin|no más) (?:emojis?|abreviaturas)\b",
        revocations=r"otra vez|de nuevo|puedes|volver a|vuelve a|ya no|olvida|mejor",
        cessation=r"dej[ae] de",
        negation=r"nunca|jamás|no|sin|evita|deja",
        fillers=r"y|pero|también|por favor|ok|vale|bueno|oye|ah|por cierto|gracias|entonces|sí|no",
        instruction_keywords="chat conversación charla sesión hilo discusión "
        "resto final ahora hoy adelante futuro siempre nunca jamás vez más llámame tutéame trátame trates respuestas sin",
        revocation_keywords="vez nuevo volver vuelve ya olvida mejor puedes deja deje",
    ),
    InstructionPhrases(
        from_now_on=r"a partir (?:de (?:agora|hoje)|daqui)|de agora em diante|daqui em diante|daqui para a frente|no futuro",
        always=r"sempre|nunca|jamais|cada vez|não \w+ mais|nunca mais",
        verbs=r"(?:não )?(?:me )?(?:responda|responde|respondas|escreva|escreve|escrevas|fale|fala|fales|use|usa|uses|utilize|chame|chama|chames|evite|evita|"
        r"pare|para|dê|dá|seja|sê|mantenha|mantém|mencione|menciones|diga|diz|digas|faça|faz|ponha|coloque|sugira|recomende|traduza|explique|reserve|"
        r"lembre|comece|adicione|trate)(?:-me)?",
        polite_requests=r"(?:você )?(?:pode|poderia|deve|podes|poderias|deves)|quero que|gostaria que|prefiro que",
        standalone=r"(?:me )?cham[ea](?:-me| me)? de \w+|me chame \w+|chama-me \w+|(?:por favor )?sem (?:emojis?|abreviações)\b",
        revocations=r"de novo|pode|podes|novamente|outra vez|voltar a|volte a|não \w+ mais|esqueça|esquece",
        cessation=r"par[ae] de",
        negation=r"nunca|jamais|não|sem|evit[ae]|pare",
        fillers=r"e|mas|também|por favor|ok|bom|então|ah|aliás|obrigado|obrigada|sim|não",
        instruction_keywords="chat conversa papo sessão discussão "
        "resto fim final agora hoje daqui diante frente futuro sempre nunca jamais vez mais chame chama respostas sem",
        revocation_keywords="novo novamente vez voltar volte mais esqueça esquece pode podes para pare",
    ),
    InstructionPhrases(
        from_now_on=r"d'ora in (?:poi|avanti)|da (?:ora|adesso|oggi) in (?:poi|avanti)|in futuro",
        always=r"sempre|mai|ogni volta|non \w+ più|mai più",
        verbs=r"(?:non )?(?:mi )?(?:rispondi|risponda|rispondere|rispondimi|scrivi|scriva|scrivere|scrivimi|parla|parli|parlare|parlami|usa|usi|usare|utilizza|utilizzare|"
        r"chiamami|chiamarmi|evita|smetti|smettila|dammi|dai|dare|sii|mantieni|menzionare|nominare|dire|dimmi|fai|fare|metti|mettere|proponi|proporre|"
        r"traduci|spiega|prenota|prenotare|ricordami|comincia|aggiungi|aggiungere|consiglia|consigliare)",
        polite_requests=r"(?:puoi|potresti|vuoi|può|potrebbe)|(?:devi|dovresti)|vorrei che|voglio che|preferisco che",
        standalone=r"chiamami \w+|dammi del (?:tu|lei)|(?:per favore )?(?:niente|senza) (?:emoji|abbreviazioni)\b",
        revocations=r"di nuovo|puoi|ancora|non \w+ più|torna a|tornare a|dimentica|invece",
        cessation=r"smetti(?:la)? di",
        negation=r"mai|non|niente|senza|evita|smetti\w*",
        fillers=r"e|ma|anche|per favore|ti prego|ok|bene|allora|ah|a proposito|grazie|sì|no",
        instruction_keywords="chat conversazione sessione discussione thread "
        "resto fine poi avanti futuro sempre mai volta più chiamami dammi risposte niente senza",
        revocation_keywords="nuovo ancora più torna tornare dimentica invece puoi smetti smettila",
    ),
    InstructionPhrases(
        from_now_on=r"vanaf (?:nu|vandaag)|voortaan|in het vervolg|in de toekomst",
        always=r"altijd|nooit|niet meer|geen \w+ meer|elke keer|steeds",
        verbs=r"antwoord|beantwoord|schrijf|spreek|praat|gebruik|noem|vermijd|stop|zeg|geef|wees|houd|hou|vertel|vermeld|leg|vertaal|stel|boek|"
        r"herinner|begin|voeg|laat|maak|doe|vraag|zet",
        polite_requests=r"(?:kun|kan|kunt|wil|zou) (?:je|jij|u)|je (?:moet|mag|kunt|zou)|ik wil(?: graag)? dat (?:je|u)|ik heb liever dat (?:je|u)",
        standalone=r"noem me(?: maar)? \w+|zeg maar (?:je|jij)|(?:alsjeblieft )?geen (?:emoji'?s?|afkortingen)(?: meer)?\b|stop met\b",
        revocations=r"weer|je mag|opnieuw|niet meer|terug naar|toch|vergeet",
        cessation=r"stop met",
        negation=r"nooit|niet|geen|zonder|vermijd|stop",
        fillers=r"en|maar|ook|alsjeblieft|alstublieft|graag|ok(?:é)?|dus|hé|oh|trouwens|bedankt|goed|dan|ja|nee|me|mij",
        instruction_keywords="chat gesprek conversatie sessie discussie thread "
        "rest eind einde nu vandaag voortaan vervolg toekomst altijd nooit meer keer steeds noem zeg antwoorden geen stop",
        revocation_keywords="weer opnieuw meer terug toch vergeet mag stop",
    ),
    InstructionPhrases(
        from_now_on=r"från och med (?:nu|idag|i dag)|från (?:nu|idag) (?:och framåt|av)|hädanefter|i fortsättningen|framöver|i framtiden",
        always=r"alltid|aldrig|inte \w+ (?:mer|längre)|varje gång|jämt",
        verbs=r"svara|skriv|prata|tala|använd|kalla|undvik|sluta|säg|ge|var|håll|nämn|berätta|förklara|översätt|föreslå|boka|påminn|börja|lägg|gör|fråga|visa",
        polite_requests=r"(?:kan|kunde|vill|skulle) du|du (?:ska|måste|får|kan|borde)|jag vill att du|jag skulle vilja att du",
        standalone=r"kalla mig \w+|(?:snälla )?(?:inga|utan) (?:emojis?|förkortningar)(?: mer)?\b|sluta (?:använda|skriva|kalla)\b",
        revocations=r"igen|du får|inte \w+ längre|tillbaka till|glöm|ändå",
        cessation=r"sluta (?:att |med )?\w+a",
        negation=r"aldrig|inte|inga|utan|undvik|sluta",
        fillers=r"och|men|också|snälla|tack|ok(?:ej)?|så|hej|förresten|bra|då|ja|nej|mig",
        instruction_keywords="chatt chatten samtal samtalet konversation konversationen session sessionen tråd tråden diskussion diskussionen "
        "resten slutet nu idag dag hädanefter fortsättningen framöver framtiden alltid aldrig längre gång jämt kalla svar inga utan sluta",
        revocation_keywords="igen längre tillbaka glöm ändå får sluta",
    ),
)
