"""What the hook keeps about a conversation from one event to the next."""

import json
from pathlib import Path
from typing import Final
from urllib.parse import quote

from engram_hooks.files import ensure_folder, write_atomically
from engram_hooks.turns import Json

FILE_NAME_CHARACTERS_MAX: Final = 200


class Conversation:
    """The state of one conversation; empty if the hook has not seen it."""

    def __init__(self, session_id: str) -> None:
        self.session_id = session_id
        self.file_name = quote(session_id, safe="")[:FILE_NAME_CHARACTERS_MAX]
        try:
            state = json.loads(self._get_path("json").read_bytes())
            state |= {"turn": dict(state["turn"]), "shown": dict(state["shown"])}
        except (FileNotFoundError, ValueError, LookupError, TypeError):
            state = {"turn": {}, "shown": {}}
        self.turn: Json = state["turn"]
        self.shown: Json = state["shown"]
        """What its model has been told."""
        self.folder: str = state.get("folder", "")
        """Where it began. A host reports the folder that the agent has changed into."""
        self.repository: str = state.get("repository", "")
        self.off_folders: list[str] = state.get("off_folders", [])
        """Folders that it has visited, and that were turned off; they may be gone by the time of an import."""

    @property
    def is_off(self) -> bool:
        """Whether it was turned off once: then neither the hook nor an import stores any more of it."""
        return self._get_path("off").exists()

    def turn_off(self) -> None:
        """Turn it off for good."""
        self._get_path("off").touch(0o600)

    def save(self) -> None:
        """Write the state."""
        state = {name: getattr(self, name) for name in ("turn", "shown", "folder", "repository", "off_folders")}
        write_atomically(self._get_path("json"), json.dumps(state).encode())

    def _get_path(self, suffix: str) -> Path:
        return ensure_folder("sessions") / f"{self.file_name}.{suffix}"
