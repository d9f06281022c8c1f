"""What fonts such as Symbol and Wingdings draw in the places of other characters."""

from typing import Final

SYMBOL_BASE: Final = 0xF000
"""Windows gives the characters of a symbol font the private codes from here on."""

# Of the fonts of pictures, these are the ticks, boxes, bullets, arrows and digits, as their commonest look-alikes.
_STRETCHES: Final = {
    "symbol": {
        0x20: " !∀#∃%&∋()∗+,−./0123456789:;<=>?≅ΑΒΧΔΕΦΓΗΙϑΚΛΜΝΟΠΘΡΣΤΥςΩΞΨΖ[∴]⊥_‾αβχδεφγηιϕκλµνοπθρστυϖωξψζ{|}∼",  # noqa: RUF001
        0xA0: "€ϒ′≤⁄∞ƒ♣♦♥♠↔←↑→↓°±″≥×∝∂•÷≠≡≈…│─↵ℵℑℜ℘⊗⊕∅∩∪⊃⊇⊄⊂⊆∈∉∠∇®©™∏√⋅¬∧∨⇔⇐⇑⇒⇓◊⟨®©™∑",  # noqa: RUF001
    },
    "wingdings": {
        0x21: "✎✂✁", 0x28: "☎✆✉✉", 0x43: "👍👎☜☞☝☟", 0x4A: "☺😐☹", 0x6C: "●○■☐☐☐☐◆◆◆❖◆☒", 0x80: "⓪①②③④⑤⑥⑦⑧⑨⑩⓿❶❷❸❹❺❻❼❽❾❿",
        0x9E: "·•▪○○○◉◉○▪☐", 0xAB: "★", 0xD7: "◄►▲▼", 0xDF: "←→↑↓↖↗↙↘←→↑↓↖↗↙↘⇦⇨⇧⇩⬄⇳", 0xFB: "✗✓☒☑",
    },
    "wingdings 2": {0x27: "☎", 0x4F: "✗✓☒☑☒☒", 0x69: "⓪①②③④⑤⑥⑦⑧⑨⑩⓿❶❷❸❹❺❻❼❽❾❿", 0x95: "·••●○○○○◉◉", 0xA1: "■■☐"},
    "wingdings 3": {0x66: "←→↑↓", 0x70: "▲▼△▽◀▶"},
    "webdings": {0x61: "✓", 0x72: "✗"},
}  # fmt: skip
SIGNS_BY_FONT: Final = {
    font: {code: sign for start, signs in stretches.items() for code, sign in enumerate(signs, start)}
    for font, stretches in _STRETCHES.items()
}
_SYMBOL: Final = {base + code: sign for base in (0, SYMBOL_BASE) for code, sign in SIGNS_BY_FONT["symbol"].items()}


def decode_symbol_font(text: str) -> str:
    """Return what `text` shows in the font Symbol."""
    return text.translate(_SYMBOL)
