// `reply_to`, beyond what tests/client/behaviours.json has. ENGRAM_URL is a node.
import assert from "node:assert/strict";
import { test } from "node:test";

const { Engram } = await import(`${process.env.ENGRAM_JS}/src/index.js`);

test("a message that a call returned serves as its id, and an app's own object is kept", async () => {
  const session = new Engram().session(`channel ${Math.random()}`);
  const question = await session.add("Where is the boat?");

  await session.add("One", { reply_to: question });
  await session.addAll([["assistant", "Two"]], { reply_to: await session.message(question.id) });
  await session.addAll([{ role: "user", content: "Three", reply_to: { id: "mine" } }], { reply_to: question });

  const replies = await session.latest(3);
  assert.deepEqual(replies.map((message) => message.reply_to), [question.id, question.id, undefined]);
  assert.deepEqual(replies[2].original.reply_to, { id: "mine" });
});

test("a field with a similar name is still stored, and the warning names the option", async () => {
  const warnings = [];
  const session = new Engram({ log: (warning) => warnings.push(warning) }).session(`channel ${Math.random()}`);

  const { id } = await session.add("Yes.", { replyTo: "q", in_reply_to: "q" });

  assert.deepEqual((await session.message(id)).original, { role: "user", content: "Yes.", replyTo: "q", in_reply_to: "q" });
  assert.equal(warnings.filter((warning) => warning.includes('use "reply_to"')).length, 2);
});
