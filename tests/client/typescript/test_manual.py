"""The examples of docs/typescript.md, in a project that has only the packed client and the frameworks."""

import json
import re
import shutil
from pathlib import Path

import pytest

from engram_client import MEMORY_TOOL, Engram
from tests.chat_apis.provider import Provider
from tests.client.typescript.runtimes import FRAMEWORKS, NODE, NPM, ONLY_LOOPBACK, needs_runtimes, run
from tests.server_process import PROJECT, ServerProcess, find_free_port

pytestmark = needs_runtimes

MANUAL = (PROJECT / "docs" / "typescript.md").read_text()
EXAMPLES = re.findall(r"```ts\n(.*?)```", MANUAL, re.DOTALL)
TSC = (
    FRAMEWORKS / "node_modules/typescript/bin/tsc",
    "--strict",
    "--noEmit",
    "--module",
    "nodenext",
    "--types",
    "node",
)

USE_ROUTES = """
import { GET, POST } from "./example1.ts";

const messages = [{ id: "m1", role: "user", parts: [{ type: "text", text: "Add it up." }] }];
for (const trigger of ["submit-message", "regenerate-message"]) {
  const body = JSON.stringify({ id: "web", messages, trigger });
  await (await POST(new Request("http://127.0.0.1", { method: "POST", body }))).text();
}
console.log(await (await GET(new Request("http://127.0.0.1?id=web"))).text());
"""

EDIT_IN_TEMPLATE = """
import { POST } from "./example2.ts";

for (const [id, text] of [["q1", "On fever."], ["q2", "He weighs 61 kg."], ["q3", "Which dose?"], ["q2", "He weighs 16 kg."]]) {
  const body = JSON.stringify({ id: "template", message: { id, role: "user", parts: [{ type: "text", text }] } });
  await (await POST(new Request("http://127.0.0.1", { method: "POST", body }))).text();
}
"""


def read_dependencies(folder):
    return json.loads((folder / "package.json").read_text())["dependencies"]


def create_project(folder, package):
    """Link to the frameworks: they are too large to install again."""
    (folder / "package.json").write_text('{"type": "module"}')
    run(NPM, "install", "--offline", "--no-audit", "--no-fund", package, cwd=folder)
    for name in read_dependencies(FRAMEWORKS):
        link = folder / "node_modules" / name
        link.parent.mkdir(exist_ok=True)
        link.symlink_to(FRAMEWORKS / "node_modules" / name)


@pytest.mark.node
def test_the_examples_have_strict_types_and_recall(package: Path, tmp_path: Path) -> None:
    create_project(tmp_path, package)
    programs = [tmp_path / f"example{number}.ts" for number in range(len(EXAMPLES))]
    for program, example in zip(programs, EXAMPLES, strict=True):
        program.write_text(example)
    (tmp_path / "routes.mjs").write_text(USE_ROUTES)
    (tmp_path / "template.mjs").write_text(EDIT_IN_TEMPLATE)
    script = {"Add it up.": [[(MEMORY_TOOL, {"exact": "$"})]]}

    run(NODE, *TSC, "--skipLibCheck", *programs, cwd=tmp_path)
    with ServerProcess(tmp_path, find_free_port()) as node, Engram(node.url) as engram, Provider(script) as provider:
        environ = {"ENGRAM_URL": node.url, "OPENAI_BASE_URL": provider.url}
        for program in (programs[0], *programs[3:]):
            assert run(NODE, *ONLY_LOOPBACK, program, cwd=tmp_path, environ=environ).endswith("Noted.\n")
            assert "allergic to nuts" in str(provider.requests[-1])
        engram.user("ann").add("The taxi was $38.")
        question, answer = json.loads(run(NODE, *ONLY_LOOPBACK, "routes.mjs", cwd=tmp_path, environ=environ))
        assert run(NODE, *ONLY_LOOPBACK, "template.mjs", cwd=tmp_path, environ=environ) == ""
        edited = [message.content for message in engram.session("template").messages()]

    assert provider.refusals == []
    assert edited == ["On fever.", "Noted.", "He weighs 16 kg.", "Noted."]
    assert question == {"id": "m1", "role": "user", "parts": [{"type": "text", "text": "Add it up."}]}
    assert json.dumps(answer).count("Found 1 matching message") == 1


def test_the_examples_need_no_cast() -> None:
    assert not re.search(r"\bany\b|(?<!\*) as |\w!|@ts-", "".join(re.sub("//.*", "", each) for each in EXAMPLES))


def test_the_declarations_are_valid_and_fit_the_frameworks(package: Path, tmp_path: Path) -> None:
    create_project(tmp_path, package)
    paths = ("", "/ai-sdk", "/langchain", "/openai-agents")
    (tmp_path / "all.ts").write_text("".join(f'import "engram-js{path}";\n' for path in paths))

    run(NODE, *TSC, "all.ts", cwd=tmp_path)
    run(NODE, *TSC, "--skipLibCheck", shutil.copy(FRAMEWORKS / "types.ts", tmp_path), cwd=tmp_path)


def test_the_manual_names_the_versions_that_are_installed() -> None:
    installed = read_dependencies(FRAMEWORKS)

    listed = dict(re.findall(r"^\| `(.+)` \| (\d.*) \|$", MANUAL, re.MULTILINE))

    assert listed == {name: installed[name] for name in listed}
    assert "ai" in listed
