"""What `recall` says of a look-up besides its lines. The node's own words name arguments that this tool lacks. Pure."""

from collections.abc import Sequence

from engram_client.wire import LookUpResult


def describe_found(found: LookUpResult, fact_count: int = 0) -> str:
    """Return the first line: how many match."""
    amounts = [_format_amount(found.message_count, "message")]
    if found.passage_count != 0:
        amounts.append(_format_amount(found.passage_count, "passage"))
    if fact_count:
        amounts.insert(0, _format_amount(fact_count, "fact"))
    return format_note([f"Found {', '.join(amounts)}."])


def describe_rest(found: LookUpResult, hint: str) -> list[str]:
    """Return sentences on what is guessed, cut or left out. `hint` says how to get further matches."""
    sentences = []
    if guess_count := sum(item.guess for item in found.items):
        sentences.append(f"Possibly unrelated: the last {guess_count}.")
    shown_passages = sum(item.file is not None and not item.guess for item in found.items)
    if found.next_offset is not None or found.passage_count != shown_passages:
        sentences.append(f"There are more: {hint}.")
    if any(item.left_out_tokens or item.masked for item in found.items):
        sentences.append("What has […] or [hidden] is not whole: its id, given as id, reads it.")
    if found.degraded:
        sentences.append("Not all of the memory could be searched.")
    return sentences


def format_note(sentences: Sequence[str]) -> str:
    """Return a line that no model takes for a memory."""
    return f"({' '.join(sentences)})" if sentences else ""


def _format_amount(count: int | None, noun: str) -> str:
    if count is None:
        return f"too many {noun}s to count"
    return f"{count} {noun}s" if count > 1 else f"{count or 'no'} {noun}"
