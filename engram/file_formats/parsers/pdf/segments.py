"""Cuts the text of a page into segments, in the order in which the page draws them, and marks what is raised or lowered."""

import re
from bisect import bisect_left
from collections.abc import Sequence
from itertools import count, groupby, pairwise, repeat
from math import hypot, inf, isfinite
from operator import attrgetter, itemgetter, ne, sub
from typing import Final, NamedTuple

from engram.file_formats.markup import format_subscript, format_superscript
from engram.file_formats.parsers.pdf import native
from engram.file_formats.parsers.pdf.characters import Characters, find_direction
from engram.file_formats.parsers.pdf.layout import MINUS, Rule, Rules, Segment, remove_segments, turn_boxes

_LEADER: Final = re.compile(r"[-=._…](?:(?<=_)_{2,}|(?<=\.)(?: ?\.){3,}|(?<=…)[….]+|(?<=[-=])[-=]{5,})")
"""Dots that lead to a value, a line to write on, or a typed rule. They are a gap."""
_LINE: Final = re.compile(r"[^\s\ufffe](?:[^\r\n\ufffe]*[^\s\ufffe])?")
# A word ends after a number, so that a raised digit is always at one end of a word, even in "H2O" and "(105)".
_WORD: Final = re.compile(r"[^\s\d\ufffe]+(?:\d+(?:[.,]\d+)*)?|\d+(?:[.,]\d+)*")
_PHRASE: Final = re.compile(r"[^\s\d*†‡](?:[^\d*†‡]*[^\s\d*†‡])?|\d+(?:[.,]\d+)*|[*†‡]+")
_CHARACTER: Final = re.compile(r"\S")
_CURRENCY_BEFORE_NUMBER: Final = re.compile(r"[$£¥](?<=[\d)%—–] .) ?[\d(—–-]")  # noqa: RUF001
_NUMBER_END: Final = re.compile(r"\d[)%]?$")
_NUMBER_START: Final = re.compile(r"[-−+($£€]?\.?\d")  # noqa: RUF001
_UNSIGNED_NUMBER: Final = re.compile(r"[$£€]?\.?\d")
_DENOMINATOR: Final = re.compile(r"[/\u2044]\d+")
_RIGHT_TO_LEFT: Final = re.compile("[\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc]")

_PROSE_CHARACTERS_MIN: Final = 40
_PROSE_PITCH_MAX: Final = 0.5
"""The mean width of a character, in heights of the font. A typewriter's is more."""
_DASHES_PER_LINE_MAX: Final = 50
_SCRIPT_CHARACTERS_MAX: Final = 12
_STRETCHED_WORDS_MIN: Final = 3
"""Of four with equal gaps, so many must be words of different lengths."""
_LATE_MARK_CHARACTERS_MAX: Final = 4
_SAME_SIZE_SCRIPT: Final = re.compile(r"[-−+]?\d{1,3}")  # noqa: RUF001


class _Words(NamedTuple):
    starts: Sequence[int]
    ends: Sequence[int]
    firsts: Sequence[list[float]]
    """The lefts, bottoms, rights and tops of their first characters."""
    lasts: Sequence[list[float]]


def read_segments(
    characters: Characters, turns: int, verticals: Rules, dashes: Sequence[Rule], *, has_fields: bool
) -> list[Segment]:
    """Return the segments. With their endings, they have all text of the page. `dashes` may be minus signs."""
    text = characters.text
    if any(each in text for each in ("...", "___", ". . .", "…", "---", "===")):
        text = _LEADER.sub(lambda match: " " * len(match[0]), text)
    if has_fields or verticals.all or dashes:
        words = _measure(characters, list(map(re.Match.span, _WORD.finditer(text))), turns)
    else:
        lines = _measure(characters, list(map(re.Match.span, _LINE.finditer(text))), turns)
        if characters.is_plain and text == characters.text and (pieces := _read_plain_lines(characters, lines, turns)):
            return pieces
        words = _measure(characters, _split_lines(characters, text, lines), turns)
    if not words.starts:
        return []
    if uneven := _find_uneven(words):
        spans = [
            span
            for index, (start, end) in enumerate(zip(words.starts, words.ends, strict=True))
            for span in (
                map(re.Match.span, _CHARACTER.finditer(text, start, end)) if index in uneven else [(start, end)]
            )
        ]
        words = _measure(characters, spans, turns)
    borders = _find_borders(text, words, verticals)
    signs = _find_drawn_signs(text, words, dashes) if dashes else {}
    firsts = sorted({0, *_find_breaks(words), *borders, *signs})
    pieces = _build_pieces(characters, words, firsts, turns)
    for index, dash in signs.items():
        piece = pieces[bisect_left(firsts, index)]
        if piece.is_upright and 0.17 * piece.size < dash.position - piece.baseline < 0.45 * piece.size:
            piece.text, piece.left = MINUS + piece.text, dash.start
    pieces = pieces if has_right_to_left(text) else _sort_lines(pieces)
    return _join_pieces(pieces, {words.starts[index] for index in borders})


def has_right_to_left(text: str) -> bool:
    """Return whether the text has letters that are read from right to left."""
    return not text.isascii() and bool(_RIGHT_TO_LEFT.search(text))


def _read_plain_lines(characters: Characters, lines: _Words, turns: int) -> list[Segment] | None:
    """Return a segment for each line, if each is too narrow for its letters to have a gap."""
    pieces = _build_pieces(characters, lines, range(len(lines.starts)), turns) if lines.starts else []
    is_dense = all([line.right - line.left < (0.5 * len(line.text) + 1) * line.size for line in pieces])  # noqa: C419 - faster
    return _attach_late_marks(pieces) if pieces and is_dense else None


def _split_lines(characters: Characters, text: str, lines: _Words) -> list[tuple[int, int]]:
    """Return the ranges to measure: words, but in the lines of a paragraph only what can be raised or stand apart."""
    lefts, bottoms, _, tops = lines.firsts
    pitches = [
        (right - left) / (end - start) / (top - bottom)
        if end - start >= _PROSE_CHARACTERS_MIN and top > bottom and right > left
        else inf
        for start, end, left, right, bottom, top in zip(
            lines.starts, lines.ends, lefts, lines.lasts[2], bottoms, tops, strict=True
        )
    ]
    long = sorted(filter(isfinite, pitches))
    pitch_max = min(1.06 * long[len(long) // 2], _PROSE_PITCH_MAX) if long else 0
    are_dense = [False, *(pitch < pitch_max for pitch in pitches), False]
    # Where each word or letter is a text object, their number does not tell whether a line has something raised.
    has_word_objects = characters.object_count > len(text) / 10
    spans: list[tuple[int, int]] = []
    for index, (start, end) in enumerate(zip(lines.starts, lines.ends, strict=True)):
        is_prose = are_dense[index + 1] and (are_dense[index] or are_dense[index + 2])
        if is_prose and has_word_objects:
            spans += map(re.Match.span, _PHRASE.finditer(text, start, end))
        elif (
            is_prose
            and not text[end - 1].isdigit()
            and native.count_rectangles(characters.text_page, start, end - start) == 1
        ):
            spans.append((start, end))
        else:
            spans += map(re.Match.span, _WORD.finditer(text, start, end))
    return spans


def _measure(characters: Characters, spans: Sequence[tuple[int, int]], turns: int) -> _Words:
    starts, ends = list(map(itemgetter(0), spans)), list(map(itemgetter(1), spans))
    boxes = []
    for indexes in (starts, list(map(sub, ends, repeat(1)))):
        lefts, tops, rights, bottoms = native.read_character_boxes(characters.text_page, indexes)
        boxes.append(turn_boxes([lefts, bottoms, rights, tops], turns))
    return _Words(starts, ends, *boxes)


def _find_uneven(words: _Words) -> set[int]:
    """Return the words that end at another height than they begin, or too far away.

    PDFium puts no space between single characters in different cells if it takes the page for vertical writing.
    """
    lefts, bottoms, _, tops = words.firsts
    return {
        index
        for index, length, left, bottom, top, last_left, last_bottom, last_top in zip(
            count(),
            map(sub, words.ends, words.starts, strict=False),
            lefts,
            bottoms,
            tops,
            *words.lasts[:2],
            words.lasts[3],
            strict=False,
        )
        if (bottom != last_bottom and abs(bottom - last_bottom) + abs(top - last_top) > 0.15 * (top - bottom))
        or last_left - left > length * (top - bottom)
    }


def _find_breaks(words: _Words) -> list[int]:
    """Return the words that follow a gap or a step up or down."""
    lefts, bottoms, _, tops = (side[1:] for side in words.firsts)
    gaps = list(map(sub, lefts, words.lasts[2], strict=False))
    return [
        index
        for index, gap, bottom, top, last_bottom, last_top in zip(
            range(1, len(gaps) + 1), gaps, bottoms, tops, words.lasts[1], words.lasts[3], strict=False
        )
        if not bottom - top < gap < 0.38 * (top - bottom)
        or (bottom != last_bottom and abs(bottom - last_bottom) + abs(top - last_top) > 0.15 * (top - bottom))
    ]


def _find_borders(text: str, words: _Words, verticals: Rules) -> list[int]:
    """Return the words that begin a cell, however narrow the gap before them is."""
    signs = _CURRENCY_BEFORE_NUMBER.finditer(text) if "$" in text or "£" in text or "¥" in text else ()
    lefts, bottoms, rights, tops = words.firsts
    borders = [
        index
        for index in (bisect_left(words.starts, sign.start()) for sign in signs)
        if words.ends[index] == words.starts[index] + 1 and lefts[index] > words.lasts[2][index - 1]
    ]
    if verticals.all:
        before = map(bisect_left, repeat(verticals.positions), words.lasts[0])
        after = map(bisect_left, repeat(verticals.positions), rights[1:])
        borders += [
            index
            for index, differs in enumerate(map(ne, before, after, strict=False), 1)
            if differs
            and words.ends[index - 1] < words.starts[index]
            and verticals.separate(words.lasts[2][index - 1] - 1, lefts[index] + 1, (bottoms[index] + tops[index]) / 2)
        ]
    return borders


def _find_drawn_signs(text: str, words: _Words, dashes: Sequence[Rule]) -> dict[int, Rule]:
    """Return the numbers, by their index among the words, that have a dash of their own just before them."""
    dashes = sorted(dashes)
    positions = [each.position for each in dashes]
    signs = {}
    for index, (start, left, bottom, _, top) in enumerate(zip(words.starts, *words.firsts, strict=True)):
        first = bisect_left(positions, bottom)
        for dash in dashes[first : bisect_left(positions, top, first, min(len(dashes), first + _DASHES_PER_LINE_MAX))]:
            height = top - bottom
            if (
                -0.1 * height < left - dash.end < 0.25 * height < dash.end - dash.start < 0.9 * height
                and _UNSIGNED_NUMBER.match(text, start)
                and not (index and dash.start + 1 < words.lasts[2][index - 1] < left + 1 and text[start - 1] != "\n")
            ):
                signs[index] = dash
    return signs


def _build_pieces(characters: Characters, words: _Words, firsts: Sequence[int], turns: int) -> list[Segment]:
    """Return a segment for the words from each of `firsts` to the next."""
    text = characters.text
    lasts = [*map(sub, firsts[1:], repeat(1)), len(words.starts) - 1]
    starts, ends = [words.starts[index] for index in firsts], [words.ends[index] for index in lasts]
    characters.count_unmapped(starts, ends)
    lefts, bottoms, _, tops = words.firsts
    heights = [round((tops[index] - bottoms[index]) * 100) for index in firsts]
    # Characters of one height have one font, so PDFium is asked about only one of them.
    styles = {
        height: _read_style(characters, words, index, turns)
        for height, index in dict(zip(heights, firsts, strict=True)).items()
    }
    rights, pieces = words.lasts[2], []
    for first, last, start, end, following, height in zip(
        firsts, lasts, starts, ends, [*starts[1:], len(text)], heights, strict=True
    ):
        size, descent, is_upright = styles[height]
        piece = Segment(
            text[start:end], lefts[first], rights[last], bottoms[first] + descent, size, start, text[end:following]
        )
        if piece.right < piece.left or not is_upright:
            piece.left, piece.right = min(piece.left, words.lasts[0][last]), max(piece.right, words.firsts[2][first])
            piece.is_upright = is_upright
        pieces.append(piece)
    return pieces


def _read_style(characters: Characters, words: _Words, index: int, turns: int) -> tuple[float, float, bool]:
    """Return a word's font size, how far its box reaches below the baseline, and whether it is upright."""
    x, y, font_size, (a, b, c, d, _, _) = native.read_placement(characters.text_page, words.starts[index])
    bottom, top = words.firsts[1][index], words.firsts[3][index]
    size = abs(font_size) * hypot(c, d)
    if not 0.25 * (top - bottom) < size < 5 * (top - bottom):  # a Type 3 font has a scale of its own
        size = max(top - bottom, 1)
    return size, (y, -x, -y, x)[turns] - bottom, find_direction(a * font_size, b * font_size) == turns


def _sort_lines(pieces: list[Segment]) -> list[Segment]:
    """Return the pieces of each line from left to right. Signs of another font may be drawn last, into gaps that were left for them."""
    end = 0
    for index in [
        index
        for index, (left, right) in enumerate(pairwise(pieces))
        if right.right < left.left + 1 and abs(left.baseline - right.baseline) < 1
    ]:
        if index < end or not pieces[index].is_upright:
            continue
        start, end, baseline, floor = index, index + 2, pieces[index].baseline, end
        while start > floor and abs(pieces[start - 1].baseline - baseline) < 0.6 * pieces[index].size:
            start -= 1
        while end < len(pieces) and abs(pieces[end].baseline - baseline) < 0.6 * pieces[index].size:
            end += 1
        ending, line = pieces[end - 1].ending, sorted(pieces[start:end], key=attrgetter("left"))
        for piece, following in pairwise(line):
            piece.ending = " " * (following.left - piece.right > 0.12 * piece.size)
        line[-1].ending = ending
        pieces[start:end] = line
    return pieces


def _join_pieces(pieces: Sequence[Segment], border_starts: set[int]) -> list[Segment]:
    segments: list[Segment] = []
    stretched = _find_stretched(pieces)
    base = pieces[0]
    parts = [(0, base)]
    for previous, piece in pairwise(pieces):
        level = None
        if piece in stretched and piece.start not in border_starts:
            level = 0
        elif piece.start not in border_starts and (
            abs(piece.left - previous.right) < base.size * 2 or not piece.is_upright
        ):
            level = _find_level(base, previous, piece)
            if level is None and len(parts) == 1 and _is_raised_prefix(base, piece):
                parts, base, level = [(1, base)], piece, 0
        if level is None:
            segments.append(_build_segment(base, parts) if len(parts) > 1 else base)
            parts, base = [(0, piece)], piece
        else:
            parts.append((level, piece))
    return _attach_late_marks([*segments, _build_segment(base, parts) if len(parts) > 1 else base])


def _find_stretched(pieces: Sequence[Segment]) -> set[Segment]:
    """Return the words of justified lines that follow a wide space. Unlike the gaps between cells, these are all equal."""
    gaps = [piece.left - previous.right for previous, piece in pairwise(pieces)]
    stretched: set[Segment] = set()
    for index, first, second, third in zip(count(), gaps, gaps[1:], gaps[2:], strict=False):
        if first > 0 and abs(first - second) + abs(second - third) < 0.06 * first:
            words = pieces[index : index + 4]
            if (
                first < 3 * words[0].size
                and sum(each.text[0].isalpha() for each in words) >= _STRETCHED_WORDS_MIN
                and len({len(each.text) for each in words}) >= _STRETCHED_WORDS_MIN
            ):
                stretched.update(words[1:] if abs(words[0].baseline - words[-1].baseline) < 1 else ())
    return stretched


def _attach_late_marks(segments: list[Segment]) -> list[Segment]:
    """Return the segments with the raised and lowered ones, which some programs draw apart from their line, at the end of their word."""
    size_max = 0.9 * max(map(attrgetter("size"), segments))
    marks = [each for each in segments if each.size < size_max and len(each.text) <= _LATE_MARK_CHARACTERS_MAX]
    if not marks:
        return segments
    ends = {(round(each.right / 4), round(each.baseline / 8)): each for each in segments}
    attached = set()
    for mark in marks:
        x, y = round(mark.left / 4), round(mark.baseline / 8)
        for key in ((x, y), (x - 1, y), (x, y - 1), (x - 1, y - 1)):
            base = ends.get(key)
            if (
                base
                and base not in attached
                and mark.size < 0.9 * base.size
                and (level := _find_level(base, base, mark))
            ):
                base.text += format_superscript(mark.text, base.text) if level > 0 else format_subscript(mark.text)
                base.marks += (mark.text,) * (level > 0)
                base.parts = ()
                attached.add(mark)
                break
    return remove_segments(segments, attached) if attached else segments


def _find_level(base: Segment, previous: Segment, piece: Segment) -> int | None:
    """Return 1 if the piece goes on raised, -1 if lowered, 0 if on the baseline, and None if it begins a segment."""
    gap, shift, size = piece.left - previous.right, piece.baseline - base.baseline, base.size
    if not (piece.is_upright and base.is_upright):
        is_same_line = piece.is_upright == base.is_upright and abs(piece.center - previous.center) < 0.4 * size
        return (
            0
            if is_same_line and abs(piece.baseline - previous.baseline) < (0.7 * len(previous.text) + 1) * size
            else None
        )
    if not -0.6 * size < gap < 0.8 * size:
        return None
    if gap < 0.35 * size and _can_be_script(base, piece, gap):
        if 0.17 * size < shift < 0.75 * size:
            return 1
        if -0.45 * size < shift < -0.07 * size and piece.size < 0.9 * size:
            return -1
    are_two_numbers = gap > 0.4 * size and _NUMBER_START.match(piece.text) and _NUMBER_END.search(previous.text[-2:])
    return 0 if abs(shift) < 0.3 * size and not are_two_numbers else None


def _can_be_script(base: Segment, piece: Segment, gap: float) -> bool:
    if len(piece.text) > _SCRIPT_CHARACTERS_MAX or has_right_to_left(piece.text):
        return False
    if piece.size < 0.9 * base.size:
        return piece.size > 0.3 * base.size
    is_high = piece.baseline - base.baseline > 0.25 * base.size
    return is_high and abs(gap) < 0.1 * base.size and bool(_SAME_SIZE_SCRIPT.fullmatch(piece.text))


def _is_raised_prefix(first: Segment, piece: Segment) -> bool:
    """Return whether `first` is the mark at the start of a footnote, or the 14 of ¹⁴C."""
    size = piece.size
    return (
        first.size < 0.9 * size
        and 0.17 * size < first.baseline - piece.baseline < 0.75 * size
        and -0.2 * size < piece.left - first.right < 0.8 * size
        and len(first.text) <= _LATE_MARK_CHARACTERS_MAX
        and first.is_upright
    )


def _lower_denominators(parts: Sequence[tuple[int, Segment]], size: float) -> None:
    """Mark the small "/3" after the raised 1 of a fraction, although it stands on the baseline."""
    for (upper_level, _), (level, piece) in pairwise(parts):
        if upper_level > level == 0 and piece.size < 0.8 * size and _DENOMINATOR.fullmatch(piece.text):
            piece.text = piece.text[0] + format_subscript(piece.text[1:])


def _build_segment(base: Segment, parts: Sequence[tuple[int, Segment]]) -> Segment:
    pieces = [piece for _, piece in parts]
    first, last = pieces[0], pieces[-1]
    left, right = min([each.left for each in pieces]), max([each.right for each in pieces])
    baseline = base.baseline if base.is_upright else (first.baseline + last.baseline) / 2
    segment = Segment("", left, right, baseline, base.size, first.start, last.ending, is_upright=base.is_upright)
    for piece, following in pairwise(pieces):
        if "\n" in piece.ending:  # PDFium takes a step up or down for a new line
            piece.ending = " " if following.left - piece.right > 0.12 * base.size or not piece.is_upright else ""
    last.ending = ""
    _lower_denominators(parts, base.size)
    for level, group in groupby(parts, itemgetter(0)):
        text = "".join([piece.text + piece.ending for _, piece in group])
        segment.text += (
            format_superscript(text, segment.text) if level > 0 else format_subscript(text) if level else text
        )
        segment.marks += (text.strip(),) * (level > 0)
    starts = [
        index for index in range(1, len(parts)) if pieces[index].left - pieces[index - 1].right > 0.35 * base.size
    ]
    if starts:
        groups = [parts[start:end] for start, end in pairwise([0, *starts, len(parts)])]
        segment.parts = [_build_segment(base, group) if len(group) > 1 else group[0][1] for group in groups]
    return segment
