"""Chat logs in legacy encodings are read right, or refused. The texts are model-written."""

import pytest

from engram.errors import CorruptionError
from tests.import_export.importers.test_csv_messages import messages

POLISH = [
    "Dzień dobry, przeprowadziłam się do Łodzi.",
    "Mój syn jest uczulony na żółtko, więc proszę o ciasto bez jajek.",
    "Paczka miała przyjść w środę, a wciąż jej nie ma.",
    "Dziękuję, zgłoszę się później, gdy będą już wyniki badań.",
    "Sąsiad mówi, że kurier zostawił ją pod złą klatką.",
]
RUSSIAN = ["Привет всем, я переехал в Казань.", "Посылка должна была прийти в среду.", "Спасибо, жду ответа."]
SAMPLES = [("cp1250", POLISH), ("iso8859-2", POLISH), ("cp1251", RUSSIAN), ("koi8-r", RUSSIAN)]


def write(texts: list[str], encoding: str) -> bytes:
    return ("role,text\n" + "".join(f'user,"{text}"\n' for text in texts)).encode(encoding)


def read_or_refuse(content: bytes) -> list[str] | str:
    try:
        return [each.text for each in messages(content)]
    except CorruptionError as error:
        return str(error)


@pytest.mark.parametrize(
    ("encoding", "texts"),
    [*SAMPLES, ("cp932", ["こんにちは、先週大阪に引っ越しました。"]), ("cp1252", ["Grüß dich, das kostet 5 €."])],
)
def test_a_clear_encoding_is_detected_also_after_many_lines_of_ascii(encoding: str, texts: list[str]) -> None:
    texts = [*(f"Ticket {number} is closed." for number in range(100)), *texts, "Thanks."]

    assert read_or_refuse(write(texts, encoding)) == texts


@pytest.mark.parametrize(("encoding", "texts"), SAMPLES)
def test_a_short_file_never_gets_wrong_letters(encoding: str, texts: list[str]) -> None:
    words = [word for text in texts for word in text.split() if len(word) > 1]

    for text in [*texts, *map(str.upper, texts), *map(str.lower, texts), *words]:
        result = read_or_refuse(write([text], encoding))

        assert result == [text] or "its encoding is not certain" in result, text


@pytest.mark.parametrize(
    ("encoding", "text"),
    [("cp1250", "Rabat wygasł"), ("cp1251", RUSSIAN[1].upper()), ("cp1252", "I met José and Mrs Muñoz today.")],
)
def test_a_doubt_shows_the_readings_and_the_option_settles_it(encoding: str, text: str) -> None:
    content = write([text], encoding)

    with pytest.raises(CorruptionError, match=r"not certain: line 2 has '.+' with --encoding .+, or '"):
        messages(content)

    assert messages(content, encoding=encoding)[0].text == text
