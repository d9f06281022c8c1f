"""Decodes text in the font Symbol, which draws Greek letters and signs in the places of other characters."""

from typing import Final

_PRIVATE_OFFSET: Final = 0xF000
"""Office often stores such a character in the private use area."""

_SYMBOL_ROWS: Final = {
    0x20: " !∀#∃%&∋()∗+,−./0123456789:;<=>?≅ΑΒΧΔΕΦΓΗΙϑΚΛΜΝΟΠΘΡΣΤΥςΩΞΨΖ[∴]⊥_‾αβχδεφγηιϕκλµνοπθρστυϖωξψζ{|}∼",  # noqa: RUF001
    0xA0: "€ϒ′≤⁄∞ƒ♣♦♥♠↔←↑→↓°±″≥×∝∂•÷≠≡≈…│─↵ℵℑℜ℘⊗⊕∅∩∪⊃⊇⊄⊂⊆∈∉∠∇®©™∏√⋅¬∧∨⇔⇐⇑⇒⇓◊⟨®©™∑",  # noqa: RUF001
}
SYMBOL_CHARACTERS: Final = {
    code: character for start, row in _SYMBOL_ROWS.items() for code, character in enumerate(row, start)
}
_SYMBOL: Final = SYMBOL_CHARACTERS | {_PRIVATE_OFFSET + code: each for code, each in SYMBOL_CHARACTERS.items()}


def decode_symbol_font(text: str) -> str:
    """Return what `text` shows in the font Symbol."""
    return text.translate(_SYMBOL)
