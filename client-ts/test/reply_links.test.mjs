// `reply_to`, beyond what tests/client/behaviours.json has. ENGRAM_URL is a node.
import assert from "node:assert/strict";
import { test } from "node:test";

const { Engram } = await import(`${process.env.ENGRAM_JS}/src/index.js`);

test("a message that a call returned serves as its id", async () => {
  const session = new Engram().session(`channel ${Math.random()}`);
  const question = await session.add("Where is the boat?");

  await session.add("One", { reply_to: question });
  await session.addAll([["assistant", "Two"]], { reply_to: await session.message(question.id) });

  const replies = await session.latest(2);
  assert.deepEqual(replies.map((message) => message.reply_to), [question.id, question.id]);
});

test("a link of another type, and an owner or a mark in the wrong place, are refused", async () => {
  const session = new Engram().session(`channel ${Math.random()}`);
  const said = { role: "user", content: "I have lupus." };

  await assert.rejects(session.add("Yes.", { reply_to: 17 }), /reply_to is 17; it takes a string/);
  await assert.rejects(session.addAll([{ ...said, reply_to: { id: "mine" } }]), /reply_to is an object/);
  await assert.rejects(session.add("Yes.", { owner: "ann" }), /owner is an owner/);
  await assert.rejects(session.addAll([{ ...said, userId: "ann" }]), /userId is an owner/);
  await assert.rejects(session.addAll([{ ...said, isPrivate: true }]), /isPrivate is a private mark/);

  assert.deepEqual(await session.latest(1), []);
});

test("a field with a similar name is refused, and the error names the option", async () => {
  const session = new Engram().session(`channel ${Math.random()}`);

  for (const name of ["replyTo", "in_reply_to"]) {
    await assert.rejects(session.add("Yes.", { [name]: "q" }), /did you mean "reply_to"/);
  }

  assert.deepEqual(await session.latest(1), []);
});
