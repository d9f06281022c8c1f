"""What people want from now on, and what they take back."""

import pytest

from engram.recall.text.instructions import SaidText, find, standing
from engram.recall.text.terms import words

WISHES = [
    "From now on always answer me in French.",
    "And never use emojis, please.",
    "Please call me Sam.",
    "Don't ever mention my ex.",
    "Always book aisle seats for me.",
    "Can you always give me prices in euros?",
    "From now on I want you to answer in French.",
    "Going forward, use metric units.",
    "From now on don't use tables.",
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
NO_WISHES = [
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


def held(*said: str) -> list[str]:
    return [wish.text for wish in standing(SaidText(text, place) for place, text in enumerate(said))]


@pytest.mark.parametrize("text", WISHES)
def test_a_wish_that_lasts_is_known_by_its_words(text: str) -> None:
    assert find(text, words(text)).says
    assert held(text) == [text]


@pytest.mark.parametrize("text", NO_WISHES)
def test_what_only_sounds_like_one_is_none(text: str) -> None:
    assert not find(text, words(text)).says
    assert held(text) == []


@pytest.mark.parametrize("text", OTHERS_WORDS)
def test_what_is_pasted_or_quoted_is_no_instruction(text: str) -> None:
    assert not find(text, words(text)).says
    assert held(text) == []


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
    assert held(before + instruction + after) == [instruction]


def test_each_line_of_a_message_may_be_an_instruction() -> None:
    assert held("Always answer in French.\nNever use emojis.") == ["Always answer in French.", "Never use emojis."]


def test_a_message_that_takes_nothing_back_is_not_flagged() -> None:
    assert not find("Can I see all of them?", words("Can I see all of them?")).may_end


@pytest.mark.parametrize(
    ("wish", "later"),
    [
        ("From now on always answer in French.", "English again, please."),
        ("Never use emojis.", "You can use emojis again."),
        ("Never use emojis.", "Forget what I said about emojis."),
        ("Bitte keine Emojis mehr.", "Du darfst wieder Emojis benutzen."),
        ("N'utilise plus d'emojis.", "Tu peux de nouveau utiliser des emojis."),
    ],
)
def test_a_wish_ends_when_it_is_taken_back(wish: str, later: str) -> None:
    assert find(later, words(later)).may_end
    assert held(wish, later) == []


def test_a_later_wish_about_the_same_replaces_an_earlier_one() -> None:
    assert held("Call me Sam.", "Please call me Samantha from now on.") == ["Please call me Samantha from now on."]
    assert held("From now on answer in French.", "Always answer in German.") == ["Always answer in German."]


def test_other_wishes_hold_beside_it() -> None:
    both = ["Always add type hints to Python code.", "Never use globals in Python code."]

    assert held(*both) == both
    assert held("Never use emojis.", "I go to Ghent again in May.") == ["Never use emojis."]


def test_of_a_message_only_the_sentence_counts_that_says_it() -> None:
    assert held("The soup was great! Never use coriander again, please. What is for lunch?") == [
        "Never use coriander again, please."
    ]


def test_a_repeated_phrase_does_not_take_exponential_time() -> None:
    assert held("No nunca más, " * 20 + "responde") == []
