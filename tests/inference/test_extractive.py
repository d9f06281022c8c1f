"""What an extractive summary keeps of a conversation."""

import re
from collections.abc import Sequence
from itertools import chain

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.events import Role
from engram.inference.extractive import BYTES_MAX, BYTES_MIN, GAP, STEPS_BYTES_MAX, ExtractiveSummarizer, summarize
from engram.inference.sentences import SENTENCE_BYTES_MAX
from engram.inference.summarizer import TranscriptLine
from engram.workers.extractive_summarizer import terms_of

MAY_1 = 1_777_593_600_000
DAY_MS = 86_400_000
LECTURE = "\n".join(
    f"{number}. **Tip {number}**: Drinking enough water and sleeping well are important aspects of any healthy routine."
    for number in range(40)
)


def said(text: str, role: Role = "user", *, name: str | None = None, day: int = 0) -> TranscriptLine:
    return TranscriptLine(role, name, text, MAY_1 + day * DAY_MS)


def summary(*messages: TranscriptLine) -> str:
    return summarize(messages, terms_of)


def test_what_the_user_tells_of_himself_outlives_an_assistants_lectures() -> None:
    told = "I'm allergic to penicillin and my doctor is Dr. Okafor in Lagos."

    text = summary(
        said("Hi there! Thanks for the help."), said(LECTURE, "assistant"), said(told), said(LECTURE, "assistant")
    )

    assert told in text
    assert text.count("Drinking") <= 1


def talk(*turns: str) -> list[TranscriptLine]:
    """A conversation, the user's turn first."""
    roles: Sequence[Role] = ("user", "assistant")
    return [said(text, roles[place % 2]) for place, text in enumerate(turns)]


WEDDING = talk(
    "Hi! How are you today?",
    "Fine, thanks! What can I do for you?",
    "I need a venue for my sister's wedding in June.",
    "How many guests, and which town?",
    "Around 80 guests, near Ghent.",
    "The Old Abbey and Villa Marie are free in June.",
    "What does the Old Abbey cost?",
    "4,200 euros with the garden.",
    "Then book the Old Abbey for 14 June, please.",
    "Booked: Old Abbey, 14 June, 80 guests, 4,200 euros. The deposit of 800 euros is due on 1 March.",
    "Great! What do you think of blue flowers?",
    "They go well with the stone walls.",
)


def test_what_was_agreed_outlives_small_talk_whoever_said_it() -> None:
    jokes = talk(
        *chain.from_iterable(
            (f"Tell me a joke about number {number}?", f"Number {number} walks into a bar and counts the guests.")
            for number in range(20)
        )
    )

    text = summary(*WEDDING, *jokes)

    assert (
        "assistant: Booked: Old Abbey, 14 June, 80 guests, 4,200 euros. The deposit of 800 euros is due on 1 March."
        in text
    )
    assert "user: I need a venue for my sister's wedding in June.\nuser: Around 80 guests, near Ghent." in text
    assert [line for line in text.split("\n") if "joke" in line or "bar" in line] in (
        [],
        ["user: Tell me a joke about number 19?", "assistant: Number 19 walks into a bar and counts the guests."],
    )
    assert "thanks" not in text


LANGUAGES = {
    "German": (
        "Der Termin steht: 10. April, 8 Uhr, Werkstatt Kern.",
        "Die Anzahlung von 80 Euro muss bis 3. April bezahlt sein.",
        "Wie wird das Wetter in Stadt {}?",
        "In Stadt {} scheint die Sonne, mein Lieber.",
    ),
    "French": (
        "C'est réservé : Carmen, 24 mai, rang F, places 11 et 12.",
        "Il faut payer les billets avant le 20 mai.",
        "Raconte-moi une blague sur le numéro {}",
        "Le numéro {} entre dans un bar et compte les verres.",
    ),
    "Spanish": (
        "Cita confirmada: 9 de mayo a las 9:40 en Patraix.",
        "Hay que pagar una señal de 50 euros antes del 3 de mayo.",
        "Cuéntame un chiste sobre el número {}",
        "El número {} entra en un bar y cuenta los vasos.",
    ),
    "Portuguese": (
        "Combinado: o Rodrigo busca a bicicleta no sábado às 10h.",
        "O sinal de 200 reais deve ser pago até 3 de maio.",
        "Conte uma piada sobre o número {}",
        "O número {} entra num bar e conta os copos.",
    ),
    "Italian": (
        "Ho prenotato il tavolo al Gambero per il 12 maggio alle 20.",
        "La caparra di 60 euro va pagata entro il 3 maggio.",
        "Raccontami una barzelletta sul numero {}",
        "Il numero {} entra in un bar e conta i bicchieri.",
    ),
    "Dutch": (
        "Afgesproken: dinsdag 12 augustus om 18.30 uur, Kanaalstraat 41.",
        "De borg van 2.500 euro moet voor 20 augustus betaald zijn.",
        "Vertel een mop over nummer {}",
        "Nummer {} loopt een bar binnen en telt de glazen.",
    ),
    "Swedish": (
        "Jag har bokat Kafé Viken klockan 12.30 för 25 personer.",
        "Handpenningen på 500 kronor ska betalas senast den 17 maj.",
        "Berätta en rolig historia om nummer {}",
        "Nummer {} går in på en bar och räknar glasen.",
    ),
    "Japanese": (
        "鴨川旅館を6月3日から5日まで予約しました。",
        "キャンセルは6月1日までにお願いします。",
        "番号{}の冗談を言ってください。",
        "番号{}がバーに入ってグラスを数えます。",
    ),
    "Russian": (
        "Заказ № 55812 оформлен, доставка в субботу, 5 апреля.",
        "Оплатить 46 500 рублей нужно до 3 апреля.",
        "Расскажи анекдот про номер {}",
        "Номер {} заходит в кафе и считает стаканы.",
    ),
}


@pytest.mark.parametrize("language", LANGUAGES)
def test_what_was_decided_and_what_is_due_is_kept_in_many_languages(language: str) -> None:
    decided, due, asked, answered = LANGUAGES[language]
    jokes = chain.from_iterable((asked.format(number), answered.format(number)) for number in range(2, 22))

    text = summary(said(decided, "assistant"), said(due, "assistant"), *talk(*jokes))

    assert text.startswith(f"assistant: {decided}\nassistant: {due}")
    assert len(text.split("\n")) <= 4


def test_of_what_is_said_again_in_other_numbers_or_words_the_latest_counts() -> None:
    offers = talk(
        "Please offer the seller 12,000 euros for the van.",
        "The seller wants 14,000 euros.",
        "Please offer the seller 12,500 euros for the van.",
        "Now the seller wants 13,800 euros.",
        "Please offer the seller 13,000 euros for the blue van.",
        "The seller wants 13,400 euros now.",
    )

    text = summary(*offers, said("My brother Emil comes along on Friday."), said(LECTURE, "assistant"))

    assert re.findall("1[234],[0-9]00", text) == ["13,000", "13,400"]


def test_a_short_answer_stands_with_its_question() -> None:
    text = summary(
        said(LECTURE, "assistant"),
        said("Shall I cancel the hotel in Porto on 3 May?", "assistant"),
        said("Yes, please."),
        said(LECTURE, "assistant"),
    )

    assert "assistant: Shall I cancel the hotel in Porto on 3 May?\nuser: Yes, please." in text


FILES = ("parser", "router", "mailer", "ledger", "importer", "scheduler", "exporter", "uploader", "indexer", "signer")
STEPS = [
    message
    for number, name in enumerate(FILES)
    for message in (
        said(f"Opening {name}_{number}.py.", "assistant"),
        said(f"{name}: Found 3{number} {name}Calls in {name}Pool, must pay {name}Debt of $4{number}", "tool"),
    )
]
CAUSE = "The tax is rounded for each line, while the ledger rounds the sum."
REPORT = said(f"I am through. The rates are right. So are the prices. {CAUSE} Rounding once would do.", "assistant")
DECISION = "Round once, but leave sent invoices alone."


@pytest.mark.parametrize("position", [0, 10, 20])
def test_cause_and_decision_outlive_the_steps_around_them(position: int) -> None:
    text = summary(*STEPS[:position], REPORT, said(DECISION), *STEPS[position:])

    assert CAUSE in text
    assert DECISION in text


def test_steps_alone_get_little_room_and_a_tool_is_no_speaker() -> None:
    distinct = [said(f"log: {name}Pool {name}Queue {name}Lock is stuck", "tool") for name in FILES]

    text = summary(*distinct, said(LECTURE.replace("Tip", "Hint"), "tool"), *STEPS)

    assert "tool: log: " in summary(*distinct)
    assert 0 < len(text) <= STEPS_BYTES_MAX


def test_a_finding_before_a_call_is_kept_without_the_announcement() -> None:
    finding = said(f"{CAUSE} Opening tax_9.py.", "assistant")

    assert f"assistant: {CAUSE}\n" in summary(*STEPS[:10], finding, *STEPS[11:], said(DECISION))


def test_a_step_that_echoes_a_decision_does_not_stand_for_it() -> None:
    text = summary(said("Drop the old slot."), said("Dropping the old slot.", "assistant"), said("1 row", "tool"))

    assert "user: Drop the old slot." in text


def test_a_day_with_a_full_stop_ends_no_sentence() -> None:
    assert "bis zum 21. März krankgeschrieben." in summary(
        said("Frau Dr. Seidel hat mich bis zum 21. März krankgeschrieben. Danke!"), said(LECTURE, "assistant")
    )


def test_each_line_says_who_spoke_and_the_day_where_it_is_another() -> None:
    text = summary(
        said("I moved to Oslo yesterday.", name="Ann"),
        said("My new job begins on 3 June.", name="Bob"),
        said("I bought a red bicycle.", name="Ann", day=1),
    )

    assert text.split("\n") == [
        "Ann: I moved to Oslo yesterday.",
        "Bob: My new job begins on 3 June.",
        "[2026-05-02] Ann: I bought a red bicycle.",
    ]


def test_a_speakers_name_before_the_text_is_taken_for_one_when_it_comes_again() -> None:
    text = summary(said("Ann: I moved to Oslo."), said("Note: buy oat milk."), said("Ann: My cat is called Miso."))

    assert text == "Ann: I moved to Oslo.\nuser: Note: buy oat milk.\nAnn: My cat is called Miso."


def test_the_same_is_not_said_twice() -> None:
    again = [said("My sister Carla lives in Porto with 2 dogs.") for _ in range(30)]

    assert summary(*again).count("Porto") == 1


def test_sentences_that_did_not_follow_one_another_are_parted() -> None:
    filler = "Well, that is how it was and so it is. " * 3
    text = summary(
        said(f"My brother Emil turned 40 in March. {filler}We gave him a telescope from Jena."),
        said(LECTURE, "assistant"),
    )

    assert f"in March.{GAP}We gave him" in text


def test_any_language_has_sentences_and_people_who_speak_of_themselves() -> None:
    german = summary(said("Das ist gut so."), said("Ich wohne seit 2019 in Graz."), said(LECTURE, "assistant"))
    japanese = summary(said("私は大阪に住んでいます。猫を二匹飼っています。"), said(LECTURE, "assistant"))

    assert "Ich wohne seit 2019 in Graz." in german
    assert "私は大阪に住んでいます。" in japanese


def test_a_text_without_an_end_is_cut() -> None:
    text = summary(said("I wrote a list of everything we need " + "and more of the same and so on " * 200))

    assert text.endswith("…")
    assert len(text) < SENTENCE_BYTES_MAX + 30


def test_messages_without_words_have_a_summary_too() -> None:
    assert summary(said("\u00a0"), said(" \n ")) == "2 messages without words."


async def test_it_works_aside_and_says_the_same_again() -> None:
    summarizer = ExtractiveSummarizer(terms_of)
    messages = [said(f"I have {number} apples in house number {number * 7}.") for number in range(50)]

    assert await summarizer.summarize(messages) == await summarizer.summarize(messages) == summary(*messages)


_roles = st.sampled_from(["user", "assistant", "system", "tool"])
_texts = st.text(st.characters(exclude_categories=["Cs"]), min_size=1, max_size=3000)


@given(st.lists(st.builds(TranscriptLine, _roles, st.none(), _texts, st.integers(0, MAY_1)), min_size=1, max_size=12))
def test_whatever_was_said_the_summary_is_short_and_not_blank(messages: list[TranscriptLine]) -> None:
    text = summarize(messages, terms_of)

    assert text.strip()
    chosen = re.sub(r"^(?:\[\S+\] )?(?:user|assistant|system|tool): ", "", text, flags=re.MULTILINE)
    assert len(chosen.encode()) <= max(BYTES_MIN, BYTES_MAX)
