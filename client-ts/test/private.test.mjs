// Private messages. ENGRAM_URL is a node.
import assert from "node:assert/strict";
import { test } from "node:test";

const { Engram } = await import(`${process.env.ENGRAM_JS}/src/index.js`);
const PRIVATE = { role: "user", content: "I live in Narvik.", private: true };
const listMarks = async (user) => (await user.session().latest(10)).map((message) => message.private ?? false);

test("each way to add takes the mark", async () => {
  const user = new Engram().user(`ann ${Math.random()}`);

  await user.add("one", { private: true });
  await user.addAll([["user", "two"], { role: "assistant", content: "three" }], { private: true });
  const written = await user.addAll([PRIVATE, ["user", "five"], ["user", "six"]]);
  await user.rewind(written.at(-1), { replacement: [PRIVATE] });

  assert.deepEqual(await listMarks(user), [true, true, true, true, false, true]);
});

test("a node that does not know the mark stores no private message", async () => {
  const fetchFromOlderNode = (url, init) => fetch(String(url).replace("has_private", "unknown_to_the_node"), init);
  const user = new Engram({ fetch: fetchFromOlderNode }).user(`ann ${Math.random()}`);
  const refusal = { name: "ConflictError", code: "nodes_too_old" };

  const first = await user.add("one", { private: false });

  await assert.rejects(user.add("two", { private: true }), refusal);
  await assert.rejects(user.rewind(first, { replacement: [PRIVATE] }), refusal);
  assert.deepEqual(await listMarks(user), [false]);
});
