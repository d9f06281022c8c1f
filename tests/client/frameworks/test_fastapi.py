"""Results of the client can be returned from FastAPI's routes."""

import pytest

from engram_client import Engram

encoders = pytest.importorskip("fastapi.encoders")


def test_fastapi_encodes_results_as_to_dict_does(engram: Engram, session_id: str) -> None:
    user = engram.user(session_id)
    nothing = user.search("boat")
    written = user.add("My boat is red.")

    for result in (nothing, written, user.search("boat", explain=True), user.context("boat"), user.prompt().context):
        assert encoders.jsonable_encoder(result) == result.to_dict()
