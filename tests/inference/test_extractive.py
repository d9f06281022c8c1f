"""What an extractive summary keeps of a conversation."""

import re
from collections.abc import Sequence
from itertools import chain

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.events import Role
from engram.inference.extractive import (
    BYTES_MAX,
    BYTES_MIN,
    GAP_MARKER,
    STEPS_BYTES_MAX,
    ExtractiveSummarizer,
    summarize,
)
from engram.inference.sentence_scoring import SENTENCE_BYTES_MAX
from engram.inference.summarizer import TranscriptLine
from engram.workers.extractive_summarizer import extract_terms

MAY_1 = 1_777_593_600_000
DAY_MS = 86_400_000
LECTURE = "\n".join(
    f"{number}. **Tip {number}**: Drinking enough water and sleeping well are important aspects of any healthy routine."
    for number in range(40)
)


def transcript_line(text: str, role: Role = "user", *, name: str | None = None, day: int = 0) -> TranscriptLine:
    return TranscriptLine(role, name, text, MAY_1 + day * DAY_MS)


def summary(*messages: TranscriptLine) -> str:
    return summarize(messages, extract_terms)


def test_user_facts_are_kept_over_assistant_advice() -> None:
    fact = "I'm allergic to penicillin and my doctor is Dr. Okafor in Lagos."

    text = summary(
        transcript_line("Hi there! Thanks for the help."),
        transcript_line(LECTURE, "assistant"),
        transcript_line(fact),
        transcript_line(LECTURE, "assistant"),
    )

    assert fact in text
    assert text.count("Drinking") <= 1


def alternating_turns(*turns: str) -> list[TranscriptLine]:
    """A conversation, the user's turn first."""
    roles: Sequence[Role] = ("user", "assistant")
    return [transcript_line(text, roles[index % 2]) for index, text in enumerate(turns)]


WEDDING = alternating_turns(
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


def test_agreements_are_kept_over_small_talk_from_any_speaker() -> None:
    jokes = alternating_turns(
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
    decided, due, question, reply = LANGUAGES[language]
    jokes = chain.from_iterable((question.format(number), reply.format(number)) for number in range(2, 22))

    text = summary(transcript_line(decided, "assistant"), transcript_line(due, "assistant"), *alternating_turns(*jokes))

    assert text.startswith(f"assistant: {decided}\nassistant: {due}")
    assert len(text.split("\n")) <= 4


def test_latest_of_near_duplicate_sentences_is_kept() -> None:
    offers = alternating_turns(
        "Please offer the seller 12,000 euros for the van.",
        "The seller wants 14,000 euros.",
        "Please offer the seller 12,500 euros for the van.",
        "Now the seller wants 13,800 euros.",
        "Please offer the seller 13,000 euros for the blue van.",
        "The seller wants 13,400 euros now.",
    )

    text = summary(
        *offers, transcript_line("My brother Emil comes along on Friday."), transcript_line(LECTURE, "assistant")
    )

    assert re.findall("1[234],[0-9]00", text) == ["13,000", "13,400"]


def test_short_answer_is_kept_with_its_question() -> None:
    text = summary(
        transcript_line(LECTURE, "assistant"),
        transcript_line("Shall I cancel the hotel in Porto on 3 May?", "assistant"),
        transcript_line("Yes, please."),
        transcript_line(LECTURE, "assistant"),
    )

    assert "assistant: Shall I cancel the hotel in Porto on 3 May?\nuser: Yes, please." in text


FILES = ("parser", "router", "mailer", "ledger", "importer", "scheduler", "exporter", "uploader", "indexer", "signer")
STEPS = [
    message
    for number, name in enumerate(FILES)
    for message in (
        transcript_line(f"Opening {name}_{number}.py.", "assistant"),
        transcript_line(
            f"{name}: Found 3{number} {name}Calls in {name}Pool, must pay {name}Debt of $4{number}", "tool"
        ),
    )
]
CAUSE = "The tax is rounded for each line, while the ledger rounds the sum."
REPORT = transcript_line(
    f"I am through. The rates are right. So are the prices. {CAUSE} Rounding once would do.", "assistant"
)
DECISION = "Round once, but leave sent invoices alone."


@pytest.mark.parametrize("position", [0, 10, 20])
def test_cause_and_decision_are_kept_over_tool_steps(position: int) -> None:
    text = summary(*STEPS[:position], REPORT, transcript_line(DECISION), *STEPS[position:])

    assert CAUSE in text
    assert DECISION in text


def test_tool_steps_get_a_small_budget_and_name_no_speaker() -> None:
    distinct = [transcript_line(f"log: {name}Pool {name}Queue {name}Lock is stuck", "tool") for name in FILES]

    text = summary(*distinct, transcript_line(LECTURE.replace("Tip", "Hint"), "tool"), *STEPS)

    assert "tool: log: " in summary(*distinct)
    assert 0 < len(text) <= STEPS_BYTES_MAX


def test_a_finding_before_a_call_is_kept_without_the_announcement() -> None:
    finding = transcript_line(f"{CAUSE} Opening tax_9.py.", "assistant")

    assert f"assistant: {CAUSE}\n" in summary(*STEPS[:10], finding, *STEPS[11:], transcript_line(DECISION))


def test_tool_step_does_not_replace_the_decision_that_it_repeats() -> None:
    text = summary(
        transcript_line("Drop the old slot."),
        transcript_line("Dropping the old slot.", "assistant"),
        transcript_line("1 row", "tool"),
    )

    assert "user: Drop the old slot." in text


def test_a_day_with_a_full_stop_ends_no_sentence() -> None:
    assert "bis zum 21. März krankgeschrieben." in summary(
        transcript_line("Frau Dr. Seidel hat mich bis zum 21. März krankgeschrieben. Danke!"),
        transcript_line(LECTURE, "assistant"),
    )


def test_each_line_has_the_speaker_and_the_day_when_it_changes() -> None:
    text = summary(
        transcript_line("I moved to Oslo yesterday.", name="Ann"),
        transcript_line("My new job begins on 3 June.", name="Bob"),
        transcript_line("I bought a red bicycle.", name="Ann", day=1),
    )

    assert text.split("\n") == [
        "Ann: I moved to Oslo yesterday.",
        "Bob: My new job begins on 3 June.",
        "[2026-05-02] Ann: I bought a red bicycle.",
    ]


def test_repeated_name_prefix_is_taken_as_the_speaker() -> None:
    text = summary(
        transcript_line("Ann: I moved to Oslo."),
        transcript_line("Note: buy oat milk."),
        transcript_line("Ann: My cat is called Miso."),
    )

    assert text == "Ann: I moved to Oslo.\nuser: Note: buy oat milk.\nAnn: My cat is called Miso."


def test_repeated_sentence_appears_once() -> None:
    repeats = [transcript_line("My sister Carla lives in Porto with 2 dogs.") for _ in range(30)]

    assert summary(*repeats).count("Porto") == 1


def test_non_adjacent_sentences_are_separated_by_a_gap_marker() -> None:
    filler = "Well, that is how it was and so it is. " * 3
    text = summary(
        transcript_line(f"My brother Emil turned 40 in March. {filler}We gave him a telescope from Jena."),
        transcript_line(LECTURE, "assistant"),
    )

    assert f"in March.{GAP_MARKER}We gave him" in text


def test_sentences_and_first_person_are_detected_in_any_language() -> None:
    german = summary(
        transcript_line("Das ist gut so."),
        transcript_line("Ich wohne seit 2019 in Graz."),
        transcript_line(LECTURE, "assistant"),
    )
    japanese = summary(
        transcript_line("私は大阪に住んでいます。猫を二匹飼っています。"), transcript_line(LECTURE, "assistant")
    )

    assert "Ich wohne seit 2019 in Graz." in german
    assert "私は大阪に住んでいます。" in japanese


def test_a_text_without_an_end_is_cut() -> None:
    text = summary(transcript_line("I wrote a list of everything we need " + "and more of the same and so on " * 200))

    assert text.endswith("…")
    assert len(text) < SENTENCE_BYTES_MAX + 30


def test_messages_without_words_have_a_summary_too() -> None:
    assert summary(transcript_line("\u00a0"), transcript_line(" \n ")) == "2 messages without words."


async def test_summarizer_runs_in_a_thread_and_is_deterministic() -> None:
    summarizer = ExtractiveSummarizer(extract_terms)
    messages = [transcript_line(f"I have {number} apples in house number {number * 7}.") for number in range(50)]

    assert await summarizer.summarize(messages) == await summarizer.summarize(messages) == summary(*messages)


_roles = st.sampled_from(["user", "assistant", "system", "tool"])
_texts = st.text(st.characters(exclude_categories=["Cs"]), min_size=1, max_size=3000)


@pytest.mark.slow
@given(st.lists(st.builds(TranscriptLine, _roles, st.none(), _texts, st.integers(0, MAY_1)), min_size=1, max_size=12))
def test_summary_is_always_short_and_not_blank(messages: list[TranscriptLine]) -> None:
    text = summarize(messages, extract_terms)

    assert text.strip()
    chosen = re.sub(r"^(?:\[\S+\] )?(?:user|assistant|system|tool): ", "", text, flags=re.MULTILINE)
    assert len(chosen.encode()) <= max(BYTES_MIN, BYTES_MAX)
