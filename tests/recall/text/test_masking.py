"""Texts and secrets are model-written."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engram.inference.secret_detection import find_secrets
from engram.recall.text import masking
from engram.recall.text.masking import MASK, mask_codes, mask_secrets
from engram_hooks.redaction import redact

KEY_PREFIXES = (
    "sk- sk_live_ rk_test_ whsec_ ghp_ github_pat_ glpat- xoxb- xapp- hf_ npm_ pypi- gsk_ xai- dop_v1_ shpat_ AIza GOCSPX- "
    "ya29. hvs. AGE-SECRET-KEY- egk_ dckr_pat_ lin_api_ sntrys_ glsa_ ATATT tskey- sbp_"
)


def mask(text):
    return mask_secrets(text, find_secrets(text))


@pytest.mark.parametrize(
    ("frame", "secret"),
    [
        ("The door code is {}. My son is allergic.", "4821"),
        ("my password is {}, is that ok?", "sunshine"),
        ("my password is {} and I like it", "Grün.Tee/77^x"),
        ("The passphrase is {}, keep it.", "blue horse pony42"),
        ("My password is {}.", "correct horse battery staple"),
        ("The passphrase for my backup drive is {}. Don't lose it.", "the owl flies at midnight"),
        ("my passphrase: {}", "seven herons ate my lunch"),
        ("I changed the router password to {} but it is slow.", "dancing purple elephants"),
        ("Our password at the cabin is just {} lol", "dragonfly"),
        ("I use {} as my SSH key passphrase", "green tea at dawn"),
        ("{} is the wifi password", "tangerine"),
        ("my password is {}", "blue_moon"),
        ("My security answer for the bank (first pet) is {}.", "Biscuit"),
        ("The security question is my first car, and I put {}.", "Fiesta"),
        ("My security answer is a {}.", "labrador"),
        ("It was a long day. " * 30 + "The password is now {} and works.", "sunshine"),
        ("They want my memorable word, which is {}.", "lighthouse"),
        ("Mi contraseña del correo es {}.", "girasoles"),
        ("My SSN is {}.", "219099999"),
        ("My passport number for the booking is {}.", "548203917"),
        ("passport no. {}, expires in 2031", "K4470293"),
        ("{} is my driving licence number", "HOLLO803147RM9KT"),
        ("My national insurance number is {} for the form.", "NR 48 26 71 C"),
        ("They wanted my tax ID, which is {}.", "84-2917305"),
        ("Meine Steuer-ID lautet {}.", "65 929 970 489"),
        ("Savings acct no. {} at Lloyds.", "71820463"),
        ("Send it to {} today.", "NL91 ABNA 0417 1643 00"),
        ("My PIN is {}.", "1200"),
        ("The PIN is {}, I think.", "four eight two one"),
        ("The security code on my card is {}.", "067"),
        ("The safe combination is {}.", "22 right, 6 left, 39 right"),
        ("It was a long day. " * 30 + "My password is {}.", "otter lantern gravel"),
        ("Pay with {}, please.", "4111 1111 1111 1111"),
        ("The CVV is {}.", "804"),
        ('{{"token": "{}", "page": 2}}', "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiIxMjM0In0.abc/def+ghi=="),
        ("KEY={}\nDEBUG=1", "Ab3dE5fG7hJ9" * 40),
        ("-----BEGIN PRIVATE KEY-----\n{}\n-----END", "abcdefgh\nijklmnop"),
        ("我家门锁密码是{}。", "583920"),
    ],
    ids=lambda value: value[:20],
)
def test_a_secret_is_masked_whole_and_its_sentence_stays(frame, secret):
    assert mask(frame.format(secret)) == frame.format(MASK)


@pytest.mark.parametrize("prefix", KEY_PREFIXES.split())
def test_the_node_and_the_client_know_the_same_keys(prefix):
    text = f"It fails with {prefix}abcdefghij1234567890abcd today."

    assert (mask(text), redact(text)) == ("It fails with [hidden] today.", "It fails with [secret] today.")


@pytest.mark.parametrize(
    "text", ["At the cash machine I use {}.", "Haustür geht mit {} auf.", "Сейф открывается на {}."]
)
@pytest.mark.parametrize("code", ["3309", "7391 0448", "Apfel!Baum3"])
def test_a_code_in_everyday_words_is_masked(text, code):
    assert mask_codes(text.format(code), by_shape=True) == text.format(MASK)


@pytest.mark.parametrize(
    "text",
    [
        "Is it safe to have 1125 mg?",
        "The new gate cost 1275.",
        "It came to £1274, or 1 473 €.",
        "Die Miete ist 1137.",
        "I changed my password on 2026-03-14.",
        "We leave on 14-03-2026 at 14:30.",
        "The figures are in budget2025.xlsx.",
        "Our login service runs on Node20 with PostgreSQL16.",
        "My order number is 77310942.",
        "milk eggs bread butter apples rice pasta onions garlic cheese yogurt coffee",
    ],
)
def test_a_dose_an_amount_a_date_or_a_name_stays(text):
    assert mask_codes(mask(text), by_shape=True) == text


@pytest.mark.parametrize(
    "text",
    [
        "My password is too short, and the PIN is blocked.",
        "The wifi password is printed on the router.",
        "My password is driving me crazy.",
        "My password is the same as my old one.",
        "My password is seven random words.",
        "The password is case sensitive.",
        "My password manager is Bitwarden.",
        "I keep my passwords in 1Password.",
        "I need to change my password to comply with the rules.",
        "A good password is length.",
        "My security question is outdated.",
        "My API key is rate limited.",
        "Mein Passwort ist abgelaufen.",
        "The wifi is called Attic_2G, ask Tom for the password.",
        "My passport expires on 14/03/2031.",
        "My passport application reference is PEX4471902213.",
        "Passport photos have to be 35x45mm.",
        "I have 1250034 in my account, and my card limit is 45900.",
        "The PIN code of our area is 560038.",
        "My alarm is set for 0545.",
    ],
)
def test_a_remark_about_a_secret_stays(text):
    assert mask_codes(mask(text)) == text


@pytest.mark.parametrize(
    ("previous", "text", "expected"),
    [
        ("What is your mother's maiden name?", "Okonedo", MASK),
        ("What is my wifi password?", "It is otter lantern. Anything else?", f"It is {MASK}. Anything else?"),
        ("What is my wifi password?", "Sorry, no idea.", None),
        ("What is a good password manager?", "Bitwarden", None),
        ("How do I reset my password?", "Click Settings.", None),
    ],
)
def test_words_that_answer_a_question_for_a_password_are_masked(previous, text, expected):
    assert mask_codes(text, previous) == (expected or text)


def test_its_question_tells_what_a_bare_number_is():
    assert [mask_codes("1137", each) for each in ("How much is the rent?", "Which PIN?")] == ["1137", MASK]


@given(
    st.lists(st.sampled_from(["password", " is ", "=", " ", "\n", "1", "Ab", "4111", "-", "://", "@", "'", "é", "```"]))
)
def test_masking_only_replaces(parts):
    text = "".join(parts)
    position = 0

    for piece in mask_codes(mask(text), by_shape=True).split(MASK):
        position = text.find(piece, position)
        assert position >= 0


@pytest.mark.parametrize(
    ("previous", "text", "is_masked"),
    [
        ("", "8836 is the gate code.", True),
        ("", "Сейф открывается на 8836.", True),
        ("¿Cuál es la contraseña?", "8836", True),
        ("Para quitar la alarma marca 8836.", "Anotado: 8836.", True),
        ("I forgot my PIN.", "The API runs on 8836.", False),
        ("", "I forgot my PIN. The API runs on 8836.", False),
        ("", "The promo code is 8836.", False),
        ("", "This code needs a HL-L2350DW.", False),
    ],
)
def test_a_code_needs_a_label(previous, text, is_masked):
    assert (MASK in mask_codes(text, previous)) == is_masked
    assert MASK in mask_codes(text, previous, by_shape=True)


@given(st.lists(st.sampled_from([*"17 .,:/'-_#*aZé\n", "4821", "PIN ", "abc"]), max_size=10).map("".join))
def test_the_shortcut_for_texts_without_codes_misses_none(text):
    assert mask_codes(text, by_shape=True) == masking._mask_codes(text, "", by_shape=True)  # noqa: SLF001
