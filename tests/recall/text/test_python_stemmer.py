"""Without PyStemmer the terms of a text are the same, also when several threads make them."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from engram.recall.text.terms import Stemmer  # type: ignore[attr-defined]

WORDS = {
    "english": "running generously universities cried agreed",
    "german": "häusern aufeinanderfolgenden kategorischen",
    "dutch": "lichamelijke opheffende gewerkt",
    "french": "continuellement maintenaient chevaux",
    "finnish": "edeltäjiinsä taloissamme",
    "turkish": "kitaplarımızdan evlerinde",  # noqa: RUF001 - Turkish
    "russian": "важнейшими павловича книгами",
    "greek": "ανθρώπους παιδιών",
    "arabic": "والمكتبات يكتبون",
    "hindi": "लड़कियों किताबें",
}

PROGRAM = """
import json, sys
from concurrent.futures import ThreadPoolExecutor

sys.modules["Stemmer"] = None
sys.setswitchinterval(1e-6)
from engram.recall.text.terms import Stemmer

stems = {}
with ThreadPoolExecutor(4) as threads:
    for language, words in json.load(sys.stdin).items():
        stems[language] = list(threads.map(Stemmer(language, 0).stemWord, words))
print(json.dumps([Stemmer.__module__, stems]))
"""


@pytest.mark.node
def test_stems_are_the_same_without_pystemmer() -> None:
    words = {language: text.split() * 100 for language, text in WORDS.items()}
    expected = {language: list(map(Stemmer(language, 0).stemWord, each)) for language, each in words.items()}

    output = subprocess.check_output(
        [sys.executable, "-c", PROGRAM], input=json.dumps(words), text=True, cwd=Path(__file__).parents[3]
    )

    assert json.loads(output) == ["engram.recall.text.python_stemmer", expected]
    assert expected["english"][:3] == ["run", "generous", "universiti"]
