"""The items of a context, for adapters that return a list instead of its text. Pure."""

from engram_client.wire import Context, Item


def list_items(context: Context, section_name: str) -> list[Item]:
    """Return the items of a section, in the order of the text."""
    return [item for section in context.sections if section.name == section_name for item in section.items]


def has_guesses(context: Context) -> bool:
    """Return whether any memory or passage is a guess."""
    return any(item.guess for section in context.sections for item in section.items)


def rank_memories(context: Context) -> list[Item]:
    """Return the memories of a context that was requested with `explain`: pleas and the best first, and guesses last."""
    candidates = context.explain.candidates if context.explain else ()
    candidates = sorted(candidates, key=lambda each: each.reason != "plea")  # a caller keeps only the first
    ranks = {(each.session_id, each.id): rank for rank, each in enumerate(candidates)}
    return sorted(list_items(context, "memories"), key=lambda item: ranks.get((item.session_id, item.id), len(ranks)))
