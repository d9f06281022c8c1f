"""The rules of admission on single lines. Texts and secrets are model-written."""

import pytest

from engram.recall.context.admission.evidence import Evidence
from engram.recall.context.admission.lines import Line
from engram.recall.context.admission.pleas import Pleas
from engram.recall.context.admission.rules import admit
from engram.recall.context.admission.secrets import Secrets
from engram.recall.context.admission.stage import Admission
from engram.recall.context.admission.wishes import Wishes
from engram.recall.context.selection.exclusions import NO_EXCLUSIONS
from engram.recall.hits.search_types import SearchHit
from engram.recall.index.session import IS_PRIVATE
from tests.recall.rows import TOKENS, message, session


@pytest.fixture
def evidence():
    secrets = Secrets((), (), None, 0, masks_codes=False, by_shape=False)
    return Evidence(1, (), False, NO_EXCLUSIONS, "never", (), (), (), (), secrets, Wishes({}, (), {}, {}), Pleas(), {})  # noqa: FBT003


@pytest.mark.parametrize("kind", ["match", "turn", "long_answer", "guess", "partner", "plea"])
def test_a_private_message_is_withheld_however_it_is_recalled(evidence, kind):
    assert admit(Line(kind, "I have hepatitis.", flags=IS_PRIVATE), evidence)[:2] == (None, ("private",))


def test_a_secret_is_masked_in_a_summary(evidence):
    decision = admit(Line("summary", "She said that the password is hunter2-Xk9 now.", 1), evidence)

    assert decision[:2] == ("She said that the password is [hidden] now.", ("secret",))


def test_what_no_rule_has_seen_cannot_complete_a_passage(evidence):
    passage, whole = message(0, "The router is new."), message(0, "The router is new. Its password is hunter2-Xk9.")
    hit = SearchHit(session=session(), message=passage, score=1, similarity=None, characters_max=100, uncut=whole)

    [admitted] = Admission(evidence, TOKENS.count).admit_matches([hit], "match")

    assert (admitted.message, admitted.uncut) == (passage, None)
