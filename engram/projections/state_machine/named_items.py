"""Named items of a session (facts and records), and a batch's changes to them. Each kind has its own module of rules."""

from typing import Protocol


class HasSlot(Protocol):
    """An item whose row in the store is keyed by a slot."""

    @property
    def slot(self) -> int:
        """The key of its row."""


class ItemKind[ItemT: HasSlot]:
    """Identifies one kind of item: a key into a session's items, a batch's needs, and the store's tables."""

    __slots__ = ()


class NamedItems[ItemT: HasSlot](dict[str, ItemT]):
    """The items of one kind in a session that the batch refers to, by name, and the batch's changes to them."""

    __slots__ = ("added", "removed_slots")

    def __init__(self) -> None:
        super().__init__()
        self.added: dict[str, ItemT] = {}
        """Items that the batch added and has not removed."""
        self.removed_slots: list[int] = []
        """Slots of stored items that the batch removed."""

    def add(self, name: str, item: ItemT) -> None:
        """Add an item that is not in the store."""
        self[name] = self.added[name] = item

    def remove(self, name: str) -> ItemT | None:
        """Remove an item and return it; None if there is none."""
        item = self.pop(name, None)
        if item is not None and self.added.pop(name, None) is None:
            self.removed_slots.append(item.slot)
        return item
