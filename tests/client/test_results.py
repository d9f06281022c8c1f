"""Results as dictionaries and JSON, and hints for what users of other libraries type."""

import json

import pytest

from engram_client import Engram, InvalidError, User


@pytest.fixture
def user(engram: Engram, session_id: str) -> User:
    user = engram.user(session_id)
    user.add("My boat is red.", metadata={"page": 3})
    return user


def test_results_become_json_with_all_their_fields(user: User) -> None:
    hits, context = user.search("boat", explain=True), user.prompt(explain=True, today=False).context

    assert json.loads(json.dumps(hits.to_dict()))["results"][0]["metadata"] == {"page": 3}
    assert json.loads(json.dumps(context.to_dict()))["arguments"]["messages"] == [
        {"role": "user", "content": "My boat is red."}
    ]
    assert user.search("boat", min_score=1).to_dict()["results"] == []


def test_a_result_reads_like_a_dictionary_and_hits_still_like_a_list(user: User) -> None:
    hits = user.search("boat")

    assert dict(hits[0])["text"] == hits["results"][0]["text"] == "My boat is red."
    assert dict(hits)["results"] == list(hits) == hits[:1]


@pytest.mark.parametrize(
    ("mistake", "error", "hint"),
    [
        (lambda user: user.search("boat")[0]["memory"], KeyError, "use 'text'"),
        (lambda user: user.search("boat")[0].model_dump(), AttributeError, r"call to_dict\(\)"),
        (lambda user: user.search("boat")[0].memory, AttributeError, "use 'text'"),
        (lambda user: user.context([{"role": "user"}]), InvalidError, "query is .* it takes a text"),
        (lambda user: user.add("Hi", metadata="tag"), InvalidError, "metadata"),
        (lambda _: Engram().user(None), InvalidError, "user_id is None; it takes a text$"),
        (lambda user: user.search("boat", limit=3), TypeError, "pass top_k"),
        (lambda user: user.session().search("boat", filters={}), TypeError, "pass filter"),
        (lambda user: user.search("boat", colour=3), TypeError, "unexpected keyword argument 'colour'$"),
    ],
)
def test_a_habit_from_another_library_gets_a_hint(user: User, mistake, error, hint: str) -> None:
    with pytest.raises(error, match=hint):
        mistake(user)


def test_importing_the_client_from_the_server_names_the_right_module() -> None:
    with pytest.raises(ImportError, match="from engram_client import Engram"):
        from engram import Engram  # noqa: F401, PLC0415
