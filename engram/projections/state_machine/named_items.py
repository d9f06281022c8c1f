"""Named items of a session (facts and records), and a batch's changes to them. Each kind has its own module of rules."""

from typing import Generic, Protocol, TypeVar


class Slotted(Protocol):
    """An item whose row in the store is keyed by a slot."""

    @property
    def slot(self) -> int:
        """The key of its row."""


Thing = TypeVar("Thing", bound=Slotted)


class ItemKind(Generic[Thing]):
    """Identifies one kind of item: a key into a session's items, a batch's needs, and the store's tables."""

    __slots__ = ()


class NamedItems(dict[str, Thing]):
    """The items of one kind in a session that the batch refers to, by name, and the batch's changes to them."""

    __slots__ = ("gone", "new")

    def __init__(self) -> None:
        super().__init__()
        self.new: dict[str, Thing] = {}
        """Items that the batch added and has not removed."""
        self.gone: list[int] = []
        """Slots of stored items that the batch removed."""

    def add(self, name: str, thing: Thing) -> None:
        """Add an item that is not in the store."""
        self[name] = self.new[name] = thing

    def take(self, name: str) -> Thing | None:
        """Remove an item and return it; None if there is none."""
        thing = self.pop(name, None)
        if thing is not None and self.new.pop(name, None) is None:
            self.gone.append(thing.slot)
        return thing
