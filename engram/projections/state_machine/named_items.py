"""Things that a session holds by name, beside its messages, and what a batch does to them. Each kind has a module of rules."""

from typing import Generic, Protocol, TypeVar


class Slotted(Protocol):
    """A thing whose row in the store has a slot."""

    @property
    def slot(self) -> int:
        """The key of its row."""


Thing = TypeVar("Thing", bound=Slotted)


class ItemKind(Generic[Thing]):
    """Stands for one kind of things, in a life, in what a batch needs, and among the tables of the store."""

    __slots__ = ()


class NamedItems(dict[str, Thing]):
    """The things of one kind in a life, by id, as far as the batch names them; and what the batch did to them."""

    __slots__ = ("gone", "new")

    def __init__(self) -> None:
        super().__init__()
        self.new: dict[str, Thing] = {}
        """Those that the batch added, and that are still there."""
        self.gone: list[int] = []
        """Slots of stored ones that it took out."""

    def add(self, name: str, thing: Thing) -> None:
        """Add a thing that the store does not have."""
        self[name] = self.new[name] = thing

    def take(self, name: str) -> Thing | None:
        """Take a thing out, and return it; None if there is none."""
        thing = self.pop(name, None)
        if thing is not None and self.new.pop(name, None) is None:
            self.gone.append(thing.slot)
        return thing
