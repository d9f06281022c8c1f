"""A mail is decoded, and its attachments are named and counted."""

from email.message import EmailMessage

import pytest

from engram.errors import TooLargeError, UnreadableFileError, UnsupportedFormatError
from engram.file_formats.extractor import TextExtractor
from engram.file_formats.parsers.mail import parse
from engram.limits import OWNER_PASSAGES_MAX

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


def read(source: str) -> tuple[str, dict[str, int]]:
    parsed = parse(source.replace("\n", "\r\n").encode(), "mbox")
    return "".join(parsed.parts), {kind: count for kind, count in parsed.unread.items() if count}


def build_multipart(subtype: str, *parts: str, boundary: str = "B") -> str:
    body = "".join(f"--{boundary}\n{part}\n" for part in parts)
    return f"Content-Type: multipart/{subtype}; boundary={boundary}\n\n{body}--{boundary}--\n"


def build_part(kind: str, text: str) -> str:
    return f"Content-Type: {kind}\n\n{text}"


@pytest.mark.parametrize("line", ["From ", "From ann@example.org", "From - Fri May  1 09:00:00 2026", "From ???@???"])
def test_any_from_line_above_headers_begins_a_mail(line: str) -> None:
    mails = [
        f"X-Status: 1\nSubject: {word}\n{build_multipart('mixed', build_part('text/plain', 'Hi'))}" for word in "AB"
    ]

    assert read("".join(f"{line}\n{mail}" for mail in mails)) == ("# A\n\nHi\n\n# B\n\nHi\n\n", {})


@pytest.mark.parametrize(
    ("body", "text"),
    [
        ("From 10:00 to 12:00 we meet.\nBring tea.", "From 10:00 to 12:00 we meet.\nBring tea."),
        ("From the menu\nStarter: soup", "From the menu\nStarter: soup"),
        (">From May on\n>>From June on", "From May on\n>From June on"),
    ],
)
def test_a_sentence_that_begins_with_from_stays_as_it_was_written(body: str, text: str) -> None:
    assert read(f"From \nSubject: A\n\n{body}\n")[0] == f"# A\n\n{text}\n\n"


HTML, TEXT, PDF = build_part("text/html", "<p>Hi"), build_part("text/plain", "Hi"), build_part("application/pdf", "%")


@pytest.mark.parametrize(
    ("body", "rest"),
    [
        (build_multipart("alternative", TEXT, HTML, build_part("text/calendar", "B")), "[attachment: text/calendar]"),
        (build_multipart("related", HTML, PDF, build_part("text/css", "p {}")), "[attachment: application/pdf]"),
        (build_multipart("related", TEXT, build_part("image/png", "P")), "[attachment: image/png]"),
        (
            build_multipart("alternative", build_multipart("mixed", TEXT, PDF, boundary="B2"), HTML),
            "[attachment: application/pdf]",
        ),
        (
            build_multipart("report", TEXT, build_part("message/delivery-status", "Status: 5.1.1")),
            "[attachment: message/delivery-status]",
        ),
        (build_multipart("alternative", TEXT, build_part("text/html", "<p>&nbsp;</p>")), ""),
        (build_multipart("mixed", TEXT) + "Sent by the club.", "Sent by the club."),
        (build_multipart("mixed", TEXT, TEXT).removesuffix("--B--\n"), "Hi"),
        (build_multipart("mixed", TEXT) + f"--B\n{PDF}", "[attachment: multipart/mixed]"),
        (build_multipart("mixed").replace("--B--", "Hi\n--B--"), ""),
        (build_multipart("digest", TEXT, "\nSubject: B\n\nBye"), "# B Bye"),
    ],
)
def test_each_part_is_read_or_else_named_and_counted(body: str, rest: str) -> None:
    text, unread = read(f"Subject: A\n{body}")

    assert text.split() == f"# A Hi {rest}".split()
    assert unread == ({"attachments": 1} if "attachment" in rest else {})


@pytest.mark.parametrize(
    "subject", ["für Mai", "=?iso-8859-1?q?f=FCr?= Mai", "=?utf-8?b?ZsO8?=\n =?utf-8?q?r_Mai?=", "f=?x?q?=C3=BC?=r Mai"]
)
def test_a_header_is_decoded(subject: str) -> None:
    assert read(f"Subject: {subject}\n\nHi")[0] == "# für Mai\n\nHi\n\n"


def test_a_mailbox_with_too_much_text_is_refused_before_its_html_is_converted() -> None:
    mail = f"From \nSubject: A\n{build_part('text/html', '<b>word</b> ' * 10_000)}\n"

    with pytest.raises(TooLargeError, match="the limit is 3145728 bytes"):
        parse(mail.encode() * 100, "mbox")


def test_a_mailbox_with_more_mails_than_an_owner_may_have_passages_is_refused() -> None:
    with pytest.raises(UnreadableFileError, match=f"has 60000 mails; the limit is {OWNER_PASSAGES_MAX}"):
        parse(b"From \nTo: a\n\n" * 60_000, "mbox")
