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

test("a field with a similar name is refused, and the error names the option", async () => {
  const session = new Engram().session(`channel ${Math.random()}`);

  for (const name of ["replyTo", "in_reply_to"]) {
    await assert.rejects(session.add("Yes.", { [name]: "q" }), /did you mean "reply_to"/);
  }

  assert.deepEqual(await session.latest(1), []);
});
