// Forgetting a subject. ENGRAM_URL is a node.
import assert from "node:assert/strict";
import { test } from "node:test";

const { Engram, InvalidError } = await import(`${process.env.ENGRAM_JS}/src/index.js`);
const createUser = () => new Engram().user(`ann ${Math.random().toString(36).slice(2)}`);

test("a subject is erased with its reply, for a user and for a session", async () => {
  for (const getOwner of [(user) => user, (user) => user.session()]) {
    const user = createUser();
    await user.add("My salary is 48,000.");
    await user.add("Got it, 48,000.", { role: "assistant" });
    await user.add("My rent is 900.");
    const { mentions } = getOwner(user);
    const found = await mentions.find("my salary");

    assert.equal((await mentions.forget(found.mentions.slice(1))).erased, 1);
    assert.deepEqual(await mentions.forget(found), { erased: 1, already_gone: 1, changed: 0, kept: 0 });
    assert.deepEqual((await user.session().latest(5)).map((message) => message.content), ["My rent is 900."]);
  }
});

test("only a list of mentions is erased", async () => {
  const user = createUser();
  await user.add("My salary is 48,000.");

  for (const wrong of ["salary", undefined, [null], await user.search("salary")]) {
    await assert.rejects(user.mentions.forget(wrong), InvalidError);
  }
  await assert.rejects(user.mentions.find("that"), InvalidError);
});
