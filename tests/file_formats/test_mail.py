"""A mail is decoded, and its attachments are named and counted."""

from email.message import EmailMessage

import pytest

from engram.errors import UnsupportedFormatError
from engram.file_formats.extractor import TextExtractor

pytestmark = pytest.mark.slow

PLAIN = b"From: ann@example.org\nSubject: Keys\n\nUnder the mat.\n"


def build_mail() -> EmailMessage:
    mail = EmailMessage()
    mail["From"], mail["To"], mail["Subject"] = "Jörg <j@example.org>", "ann@example.org", "Kaution für Mai"
    mail.set_content("# 2700 € in May.", charset="iso-8859-15", cte="base64")
    return mail


@pytest.mark.parametrize("name", ["deposit.eml", "deposit", "deposit.txt"])
async def test_a_mail_is_known_by_its_headers_and_decoded(name: str) -> None:
    mail = build_mail()
    mail.add_attachment(b"%PDF-", maintype="application", subtype="pdf", filename="lease.pdf")

    extracted = await TextExtractor().extract(name, mail.as_bytes().replace(b"\n", b"\r\n"))

    assert extracted.text.split("\n\n") == [
        "# Kaution für Mai", "From: Jörg <j@example.org>\nTo: ann@example.org", "\\# 2700 € in May.", "[attachment: lease.pdf]", "",
    ]  # fmt: skip
    assert extracted[1:] == ("mail", {"attachments": 1})


async def test_of_two_versions_only_the_html_is_read() -> None:
    mail = build_mail()
    mail.add_alternative("<p>10<sup>5</sup> €", subtype="html", cte="quoted-printable")

    text = (await TextExtractor().extract("wiki.doc", mail.as_bytes())).text

    assert "10⁵ €" in text
    assert "2700" not in text


async def test_a_forwarded_mail_and_each_mail_of_a_mailbox_are_read() -> None:
    forward = EmailMessage()
    forward["Subject"], forward["From"] = "Fwd", "a@example.org"
    forward.add_attachment(build_mail())
    separator = b"From a@example.org Sat Jan  3 01:05:34 2026\n"

    extracted = await TextExtractor().extract("all.mbox", separator + PLAIN + separator + forward.as_bytes())

    assert [line for line in extracted.text.split("\n") if line[:1] == "#"] == ["# Keys", "# Fwd", "# Kaution für Mai"]
    assert "2700 €" in extracted.text


async def test_a_note_that_begins_like_a_mail_stays_text() -> None:
    assert await TextExtractor().extract("note.txt", PLAIN) == (PLAIN.decode(), "text", {})


async def test_with_the_parsers_off_only_a_mail_that_needs_decoding_is_refused() -> None:
    extractor = TextExtractor(text_only=True)

    assert (await extractor.extract("keys.eml", PLAIN)).text == PLAIN.decode()
    with pytest.raises(UnsupportedFormatError, match="encoded parts"):
        await extractor.extract("deposit.eml", build_mail().as_bytes())
