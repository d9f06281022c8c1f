"""Every import that the manual or an example of any release shows still works. Names are added here, and never removed."""

import ast
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path

import pytest

MODULES = {
    "engram_client": {"AsyncEngram", "Engram", "EngramError", "NewStatement", "Session", "User", "redact"},
    "engram_client.errors": {"EngramError"},
    "engram_client.mem0": {"AsyncMemory", "AsyncMemoryClient", "Memory", "MemoryClient"},
    "engram_client.testing": {"Faulty"},
}

ADAPTERS = {
    "engram_client.agent_framework": {"EngramHistoryProvider"},
    "engram_client.anthropic": {"EngramMemoryTool"},
    "engram_client.google_adk": {"EngramMemoryService"},
    "engram_client.langchain": {"EngramChatMessageHistory"},
    "engram_client.langchain_agents": {"EngramMiddleware"},
    "engram_client.langgraph": {"EngramStore"},
    "engram_client.llama_index": {"EngramMemory", "EngramMemoryBlock"},
    "engram_client.openai_agents": {"EngramSession"},
    "engram_client.pydantic_ai": {"load", "save"},
    "engram_client.strands": {"EngramMemoryStore"},
}
"""These import their frameworks, which only `make frameworks` installs, so their source is read instead."""


@pytest.mark.parametrize("module", MODULES)
def test_a_documented_module_has_its_names(module: str) -> None:
    assert MODULES[module] <= set(dir(import_module(module)))


@pytest.mark.parametrize("module", ADAPTERS)
def test_a_documented_adapter_defines_its_names(module: str) -> None:
    statements = ast.parse(Path(find_spec(module).origin).read_text(encoding="utf-8")).body

    assert ADAPTERS[module] <= {getattr(statement, "name", None) for statement in statements}
