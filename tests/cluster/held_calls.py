"""Holds calls of the scripted chat model, so that a test can act while a node waits for the answer."""

import threading

HELD_S_MAX = 300.0


class HeldCalls:
    """An `override` for `FakeNoteTaker`: a call whose prompt has `word` gets its usual answer only after `release`."""

    def __init__(self, word: str) -> None:
        self.prompts: list[str] = []
        """Of the calls that had the word, held or not."""
        self._word = word
        self._released = threading.Event()

    def __call__(self, prompt: str) -> None:
        if self._word in prompt:
            self.prompts.append(prompt)
            self._released.wait(HELD_S_MAX)

    def release(self) -> None:
        """Answer the held calls, and all later ones at once."""
        self._released.set()
