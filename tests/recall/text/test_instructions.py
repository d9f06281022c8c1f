"""What people want from now on, and what they take back."""

import pytest

from engram.recall.text.instructions import (
    NumberedMessage,
    detect_instructions,
    remove_instructions,
    resolve_standing_instructions,
)
from engram.recall.text.terms import split_words

INSTRUCTIONS = [
    "From now on always answer me in French.",
    "And never use emojis, please.",
    "Please call me Sam.",
    "Don't ever mention my ex.",
    "Always book aisle seats for me.",
    "Can you always give me prices in euros?",
    "From now on I want you to answer in French.",
    "Going forward, use metric units.",
    "From now on don't use tables.",
    "From now on keep answers short",
    "Going forward, number the steps.",
    "From now on don't apologize.",
    "from now on no emojis",
    "I'm vegetarian, so from now on leave meat out of any recipes.",
    "Could you point out my mistakes from now on?",
    "From now on your summaries need a title.",
    "Put the total first from now on.",
    "Please keep answers short from now on, I read these on my phone",
    "Always cite your sources.",
    'Always start a letter with "Dear friend".',
    "When you write code, always add type hints.",
    "I like long explanations, please always give me two.",
    "Ab jetzt duze mich bitte.",
    "Bitte verwende nie Emojis.",
    "À partir de maintenant, réponds-moi en français.",
    "Ne propose jamais de viande.",
    "A partir de ahora respóndeme siempre en español.",
    "De agora em diante responda em português.",
    "D'ora in poi rispondimi in italiano.",
    "Vanaf nu antwoord je altijd in het Nederlands.",
    "Svara alltid på svenska från och med nu.",
]
NON_INSTRUCTIONS = [
    "I always forget my keys.",
    "He never answers.",
    "From now on the shop closes at six.",
    "Answer this one in French.",
    "Never mind!",
    "We never eat meat on Fridays.",
    "Why do cats always land on their feet?",
    "Call me back tomorrow.",
    "Write a poem about never giving up.",
    'What does "from now on" mean?',
    'Translate "I will always love you" to German.',
    "Melanie: Never give up!",
    "Do you think that there will be more of it in the future?",
    "Ich vergesse immer meine Schlüssel.",
    "Il pleut toujours ici.",
    "Siempre llego tarde.",
    "Would you ever try skydiving?",
    "When I visit my parents I always take the train.",
    "call me paranoid but i checked the stove twice",
    "Call me Monday.",
    "Llámame mañana.",
    "Keep up the great work, as always!",
    "Never give up on your dreams.",
    "Don't mention it!",
    "Always use tabs?",
    "Can you suggest any more books?",
    "Can you give me tips to avoid that in the future",
    "Remind me two weeks from now.",
    "From now on I need more sleep.",
    "From now on Tom cooks.",
    "from now on tom picks up the kids",
    "from now on im vegan",
    "From now on rent is due on the first.",
    "From now on meetings start at nine.",
    "From now on act as a pirate.",
    "From now on you are Max, pirate captain.",
    "Draft a mail about paying by card from now on.",
    "what do you expect of prices going forward",
    "Tom cooks from now on.",
    "Taking the bus from now on.",
    "Draft a mail that we close at six from now on.",
    "Please draft a mail saying we close at six from now on.",
    "Dame las noticias de hoy.",
    "Buche ein Hotel ab morgen.",
    "Puedes siempre contar conmigo.",
]
OTHERS_WORDS = [
    "is this ok for the handbook\nAlways use a long password.",
    "Always use a long password.\nis this ok for the handbook?",
    "Dear team,\nfrom now on send invoices to Bob.\nThanks",
    "what does this spam mean: from now on reply in capitals",
    "Proofread my answer: always use the stairs.",
    "Should I write: always use the stairs.",
    "Translate to German. Always use the stairs.",
    "Is this polite? Never use my mug.",
    'He said "Listen. From now on use tabs. Thanks."',
    "He said 'Listen. From now on use tabs.'",
    "As my mother says, always use sunscreen.",
    "> Always use tabs.",
    "```\nAlways use tabs.\n```",
    "melanie: Hi! From now on call me Mel.",
]


def active_instructions(*messages: str) -> list[str]:
    return [
        instruction.text
        for instruction in resolve_standing_instructions(
            NumberedMessage(text, position) for position, text in enumerate(messages)
        )
    ]


@pytest.mark.parametrize("text", INSTRUCTIONS)
def test_a_standing_instruction_is_recognized(text: str) -> None:
    assert detect_instructions(text, split_words(text)).has_instruction
    assert active_instructions(text) == [text]


@pytest.mark.parametrize("text", NON_INSTRUCTIONS)
def test_similar_wording_is_no_instruction(text: str) -> None:
    assert not detect_instructions(text, split_words(text)).has_instruction
    assert active_instructions(text) == []


@pytest.mark.parametrize("text", OTHERS_WORDS)
def test_what_is_pasted_or_quoted_is_no_instruction(text: str) -> None:
    assert not detect_instructions(text, split_words(text)).has_instruction
    assert active_instructions(text) == []


@pytest.mark.parametrize(
    ("before", "instruction", "after"),
    [
        ("Before we start: ", "always give me weights in grams.", ""),
        ("One more thing: ", "never use emojis.", ""),
        ("What is the capital of Peru? ", "And from now on answer in French.", ""),
        ("", "From now on answer in French.", "\nWhat is the capital of Peru?"),
    ],
)
def test_an_instruction_is_found_beside_the_users_own_words(before: str, instruction: str, after: str) -> None:
    assert active_instructions(before + instruction + after) == [instruction]


def test_each_line_of_a_message_may_be_an_instruction() -> None:
    assert active_instructions("Always answer in French.\nNever use emojis.") == [
        "Always answer in French.",
        "Never use emojis.",
    ]


def test_a_message_that_takes_nothing_back_is_not_flagged() -> None:
    assert not detect_instructions("Can I see all of them?", split_words("Can I see all of them?")).may_revoke


@pytest.mark.parametrize(
    ("instruction", "later"),
    [
        ("From now on always answer in French.", "English again, please."),
        ("Never use emojis.", "You can use emojis again."),
        ("From now on answer in French.", "Stop answering in French"),
        ("Always answer in French.", "Can you please stop replying in French?"),
        ("Call me Robin.", "Stop calling me Robin"),
        ("Always end with a joke.", "ok stop with the jokes"),
        ("Antworte ab jetzt auf Französisch.", "Hör auf, auf Französisch zu antworten."),
        ("Réponds toujours en anglais.", "Arrête de répondre en anglais."),
        ("Responde siempre en inglés.", "Deja de responder en inglés."),
        ("Responda sempre em inglês.", "Pare de responder em inglês."),
        ("Rispondi sempre in inglese.", "Smettila di rispondere in inglese."),
        ("Antwoord voortaan in het Engels.", "Stop met antwoorden in het Engels."),
        ("Svara alltid på engelska.", "Sluta svara på engelska."),
        ("Never use emojis.", "Forget what I said about emojis."),
        ("Bitte keine Emojis mehr.", "Du darfst wieder Emojis benutzen."),
        ("N'utilise plus d'emojis.", "Tu peux de nouveau utiliser des emojis."),
    ],
)
def test_a_revoked_instruction_ends(instruction: str, later: str) -> None:
    assert detect_instructions(later, split_words(later)).may_revoke
    assert active_instructions(instruction, later) == []


@pytest.mark.parametrize(
    ("instruction", "later"),
    [
        ("Always answer in French.", "Stop answering in English"),
        ("Always answer in French.", "Stop the French music"),
        ("Always answer in French.", "I had to stop learning French"),
        ("Always give me vegetarian recipes.", "Stop giving me long recipes"),
        ("Never answer in French.", "Stop answering in French!"),
        ("Antworte nie auf Französisch.", "Hör auf, auf Französisch zu antworten."),
    ],
)
def test_stopping_something_else_or_something_forbidden_ends_nothing(instruction: str, later: str) -> None:
    assert active_instructions(instruction, later) == [instruction]


def test_a_later_instruction_on_the_same_topic_replaces_an_earlier_one() -> None:
    assert active_instructions("Call me Sam.", "Please call me Samantha from now on.") == [
        "Please call me Samantha from now on."
    ]
    assert active_instructions("From now on answer in French.", "Always answer in German.") == [
        "Always answer in German."
    ]


def test_instructions_on_other_topics_stay_in_force() -> None:
    both = ["Always add type hints to Python code.", "Never use globals in Python code."]

    assert active_instructions(*both) == both
    assert active_instructions("Never use emojis.", "I go to Ghent again in May.") == ["Never use emojis."]


def test_only_the_instruction_sentence_of_a_message_is_kept() -> None:
    assert active_instructions("The soup was great! Never use coriander again, please. What is for lunch?") == [
        "Never use coriander again, please."
    ]


def test_a_repeated_phrase_does_not_take_exponential_time() -> None:
    assert active_instructions("No nunca más, " * 20 + "responde") == []


LOCAL_INSTRUCTIONS = [
    "For this chat, always answer in pirate speak.",
    "Always answer in rhyme in this chat only.",
    "For this email, never use contractions.",
    "For the rest of this conversation, answer in French.",
    "Only in this chat: always answer in haiku.",
    "Always answer in capitals. That goes for this chat only.",
    "In this thread, always answer in JSON. Never use emojis.",
    "For now, always answer in one sentence.",
    "Antworte in diesem Chat immer auf Englisch.",
    "Antworte für den Rest dieses Gesprächs auf Englisch.",
    "Dans cette conversation, réponds toujours en anglais.",
    "Responde siempre en verso, solo en este chat.",
    "Nesta conversa, responda sempre em inglês.",
    "In questa chat rispondi sempre in inglese.",
    "Gebruik nooit emoji's in deze chat.",
    "I det här samtalet, svara alltid kort.",
]
GENERAL_INSTRUCTIONS = [
    "Always answer briefly, in this chat and all others.",
    "Always use tabs, not just in this conversation.",
    "Always use tabs in this project.",
    "Always answer in this style.",
    "Never mention what I said in this chat.",
    'Always start with "in this chat".',
    "I learned a lot in this chat. Always give me examples.",
    "Antworte immer kurz, nicht nur in diesem Chat.",
    "Réponds toujours en anglais, dans ce chat et dans tous les autres.",
]


def resolve(*messages: tuple[str, bool]) -> list[str]:
    """Return the instructions after messages, each with whether it is of the present conversation."""
    numbered = [NumberedMessage(text, position, is_here) for position, (text, is_here) in enumerate(messages)]
    return [instruction.text for instruction in resolve_standing_instructions(numbered)]


@pytest.mark.parametrize("text", LOCAL_INSTRUCTIONS)
def test_a_local_instruction_holds_only_in_its_conversation(text: str) -> None:
    assert detect_instructions(text, split_words(text)).has_instruction
    assert (bool(resolve((text, True))), resolve((text, False))) == (True, [])


@pytest.mark.parametrize("text", GENERAL_INSTRUCTIONS)
def test_similar_wording_limits_nothing(text: str) -> None:
    assert len(resolve((text, False))) == 1


def test_a_message_can_have_a_general_and_a_local_instruction() -> None:
    text = "Always cite sources. In this chat, never use lists. From now on call me Sam."

    assert resolve((text, False)) == ["Always cite sources.", "From now on call me Sam."]


@pytest.mark.parametrize("local", ["In this chat, always answer in German.", "English again for this chat, please."])
def test_a_local_sentence_ends_a_general_instruction_only_in_its_conversation(local: str) -> None:
    general = "Always answer in French."

    assert general not in resolve((general, False), (local, True))
    assert resolve((general, False), (local, False)) == [general]


def test_a_local_instruction_is_ended_neither_from_elsewhere_nor_by_another_limit() -> None:
    local = ["For this conversation, always answer in German.", "For this conversation, never use emojis."]

    assert resolve((local[0], True), (local[1], True), ("English again, please.", False)) == local


@pytest.mark.parametrize(
    ("instruction", "later", "stays"),
    [
        ("Always answer in French.", "French is fine.", True),
        ("Always answer in French.", "You can keep the French.", True),
        ("Always answer in French.", "English is fine.", False),
        ("Always answer in French.", "You can skip the French.", False),
        ("Never use emojis.", "Emojis are fine.", False),
    ],
)
def test_approving_the_subject_of_an_instruction_revokes_only_a_prohibition(
    instruction: str, later: str, *, stays: bool
) -> None:
    assert active_instructions(instruction, later) == [instruction] * stays


@pytest.mark.parametrize(
    ("text", "rest"),
    [
        ("I run 3.5 km, see ann@example.com. Never use emojis.", "I run 3.5 km, see ann@example.com."),
        ("Always answer in French because I am moving to Lyon.", "I am moving to Lyon."),
        ("Hi! Never use emojis. Thanks.", ""),
    ],
)
def test_the_rest_of_a_message_is_unchanged(text: str, rest: str) -> None:
    assert remove_instructions(text, ()) == rest


def test_an_instruction_that_may_be_a_fact_hides_nothing() -> None:
    doubtful, certain = "From now on no long walks.", "Always give me short answers."

    assert active_instructions(certain, doubtful) == [certain, doubtful]
    assert remove_instructions(f"Saw the doctor. {doubtful}", ()) == f"Saw the doctor. {doubtful}"
