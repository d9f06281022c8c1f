"""Standing rules for a repository, such as "never edit the generated files". Pure.

A prompt is labelled with its rules when it is stored, so that they can be listed, and end when it is forgotten. The node's own standing
instructions are about how to talk, and know few verbs.
"""

import re
from collections.abc import Sequence
from typing import Any, Final

PROMPT_CHARACTERS_MAX: Final = 1_500
"""A longer prompt has pasted text, whose rules are not the user's."""

RULE_CHARACTERS_MAX: Final = 240

RULE_WORDS_MIN: Final = 3
STEM_LETTERS: Final = 5

_RULE_KEYWORDS: Final = (
    "never",
    "always",
    "from now",
    "forward",
    "future",
    " ever ",
    "anywhere",
    "in this ",
    " here",
    "rule",
)
_LIFT_KEYWORDS: Final = ("you can", "you may", "no longer", "anymore", "any more", " rule")
"""Most prompts have none of these, and need no pattern compiled."""

_COMMON_WORDS: Final = frozenset(
    {"never", "always", "from", "now", "the", "and", "you", "can", "may", "again", "not", "don", "ever", "any", "more", "anymore", "longer",
     "this", "that", "here", "repo", "repository", "project", "please", "with", "for", "are", "fine", "forget", "rule", "about", "need"}
)  # fmt: skip


def find_rule_labels(prompt: str) -> dict[str, Any]:
    """Return the metadata of a prompt: its sentences that set a rule, and those that may lift one. Empty if it has neither."""
    if len(prompt) > PROMPT_CHARACTERS_MAX or not any(
        word in prompt.lower() for word in _RULE_KEYWORDS + _LIFT_KEYWORDS
    ):
        return {}
    own_lines = [line for line in "".join(prompt.split("```")[::2]).splitlines() if not line.startswith((">", "  "))]
    sentences = [each.strip("-* ") for line in own_lines for each in re.split(r"(?<=[.!?]) ", line)]
    statements = [each for each in sentences if len(each) <= RULE_CHARACTERS_MAX and not each.endswith("?")]
    rules = [each for each in statements if _is_rule(each.lower().replace("’", "'"))]  # noqa: RUF001
    lifts = [each for each in statements if _may_lift(each.lower())]
    labels = {name: texts for name, texts in (("rules", rules), ("lifts", lifts)) if texts}
    return {"is_about_rules": True, **labels} if labels else {}


def list_standing_rules(labels: Sequence[dict[str, Any]]) -> list[tuple[int, str]]:
    """Return the rules that hold after prompts with these labels, oldest first, each after the position of its prompt."""
    standing: list[tuple[int, str]] = []
    for position, each in enumerate(labels):
        for lift in each.get("lifts", ()):
            standing = [rule for rule in standing if not _is_about(lift, rule[1])]
        for text in each.get("rules", ()):
            standing = [rule for rule in standing if _find_stems(rule[1]) != _find_stems(text)] + [(position, text)]
    return standing


def _is_rule(sentence: str) -> bool:
    """Return whether a sentence tells what to do for good. "It never starts" and "always fails on CI" report a fault."""
    if re.search(r"\b(?:for now|this time|today|yet|never mind)\b", sentence):
        return False
    if re.search(r"\b(?:from now on|going forward)\b|^(?:in (?:the )?future|(?:new |house |as a )?rule)[,:]", sentence):
        return True
    opening = re.match(
        r"(?>(?:and|but|also|please|ok|okay|so|no|btw|remember|important|note|in this \w++|here|we|you|must|should)[,:]?+ )*+",
        sentence,
    )
    for clause in (
        sentence[opening.end() if opening else 0 :],
        *re.split(r"[,;:] (?:and |but |so |please )?| - ", sentence)[1:],
    ):
        if len(clause.replace("-", " ").split()) < RULE_WORDS_MIN:
            continue
        if re.match(
            r"(?:never|always|(?:don't|do not) ever) (?!(?:\w+[^se]s|\w{2,}[^e]ed|\w{3,}ing|seen|been|got|had|the|an?)\b)",
            clause,
        ):
            return True
        is_lasting = re.search(r"\b(?:anywhere|in this (?:repo|repository|project|codebase)|here[.!]?$)", sentence)
        if is_lasting and re.match(
            r"(?:don't|do not|use|only use|avoid|prefer) (?!(?:know|see|understand|have|get|need)\b)", clause
        ):
            return True
    return False


def _may_lift(sentence: str) -> bool:
    return bool(
        re.search(
            r"\b(?:you (?:can|may)\b.{0,200}\b(?:again|now)|no longer|any ?more|forget (?:the|that) rule)\b", sentence
        )
    )


def _is_about(lift: str, rule: str) -> bool:
    stems = _find_stems(rule)
    return 2 * len(stems & _find_stems(lift)) > len(stems)


def _find_stems(sentence: str) -> set[str]:
    return {word[:STEM_LETTERS] for word in re.findall(r"\w{3,}+", sentence.lower()) if word not in _COMMON_WORDS}
