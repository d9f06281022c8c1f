"""Makes calls with the Python client that is on `PYTHONPATH`, which may be another revision's, and says what they cost.

    python client_calls.py URL

Each line of the input is JSON: the name of a call, a user, and the texts to make it with. The answer is a line with the seconds of
processor time that this process took.
"""

import json
import sys
import time
from collections.abc import Callable, Mapping

from engram_client import Engram, User
from engram_client.mem0 import Memory


def main(url: str) -> None:
    """Answer lines until the input ends."""
    with Engram(url) as engram:
        memory = Memory(client=engram)
        calls: Mapping[str, Callable[[User, str], object]] = {
            "write": User.add,
            "search": User.search,
            "context": lambda user, text: user.context(text, max_tokens=4000),
            "add, context, add": _chat,
            "mem0 add": lambda user, text: memory.add(text, user_id=user.user_id, infer=False),
            "mem0 search": lambda user, text: memory.search(text, filters={"user_id": user.user_id}, top_k=10),
        }
        for line in sys.stdin:
            name, user_id, texts = json.loads(line)
            call, user = calls[name], engram.user(user_id)
            started_s = time.process_time()
            for text in texts:
                call(user, text)
            print(time.process_time() - started_s, flush=True)


def _chat(user: User, text: str) -> None:
    user.add(text)
    user.context(text, max_tokens=4000)
    user.add(" ".join(reversed(text.split())), role="assistant")


if __name__ == "__main__":
    main(sys.argv[1])
