// Extra headers, and the log index of another cluster.
import assert from "node:assert/strict";
import { test } from "node:test";

const { ConflictError, Engram, InvalidError } = await import(`${process.env.ENGRAM_JS}/src/index.js`);

/** Return a client of the real node whose first response seems to come from a cluster with a longer log, and its requests. */
function createReroutedClient() {
  const requests = [];
  const engram = new Engram({
    headers: { "X-Cell": "a" },
    timeoutMs: 3000,
    fetch: (url, init) => {
      requests.push(init.headers);
      if (requests.length > 1) return fetch(url, init);
      const headers = { "Engram-Index": "999999999", "Engram-Cluster": "another" };
      return Promise.resolve(Response.json({ sessions: [], next_cursor: null }, { headers }));
    },
  });
  return { engram, requests, read: () => engram.sessions({ prefix: "no such" }).page() };
}

test("another cluster's index is refused once, without a retry, and every request has the extra headers", async () => {
  const { requests, read } = createReroutedClient();
  await read();

  await assert.rejects(read(), (error) => error instanceof ConflictError && error.code === "foreign_index");
  await read();

  assert.deepEqual(requests.map((headers) => headers["X-Cell"]), ["a", "a", "a"]);
});

test("a write to the other cluster replaces the index", async () => {
  const { engram, read } = createReroutedClient();
  await read();

  const session = engram.session(`cells ${Math.random()}`);
  await session.pin("A fact.");

  assert.equal((await session.facts()).length, 1);
});

test("a header that cannot be sent is refused without its value", () => {
  const wrong = [
    { "X Cell": "secret" },
    { "X-Cell": "secret\n" },
    { "X-Cell": 7 },
    { authorization: "secret" },
    new Headers(),
    "secret",
  ];

  for (const headers of wrong) {
    const isRefusal = (error) => error instanceof InvalidError && !error.message.includes("secret");
    assert.throws(() => new Engram({ key: "key", headers }), isRefusal);
  }
});
