// The headers by which a node recognizes the attempts of one call.
import assert from "node:assert/strict";
import { test } from "node:test";

const { Engram } = await import(`${process.env.ENGRAM_JS}/src/index.js`);

/** Return the headers of each request that `use` sends to a node that answers every other one with 504. */
async function listHeaders(use) {
  const sent = [];
  const fetch = (_, { headers }) => {
    sent.push(new Headers(headers));
    const [status, body] = sent.length % 2
      ? [504, { code: "outcome_unknown", detail: "" }]
      : [200, { erased: 1, messages: [] }];
    return Promise.resolve(Response.json(body, { status, headers: { "Engram-Index": "1" } }));
  };
  await use(new Engram({ url: "http://a", fetch }).session("s"));
  return sent;
}

test("the attempts of a rewind have one name and its age, and the next rewind has another name", async () => {
  const sent = await listHeaders(async (session) => [await session.rewind("q"), await session.rewind("q")]);

  const [first, retry, next] = sent.map((headers) => headers.get("Idempotency-Key"));
  assert.ok(first && first === retry && next !== first);
  assert.ok(Number(sent[1].get("Engram-Age-Ms")) > 0);
});

test("a deletion has a name, too", async () => {
  const [first, retry] = (await listHeaders((session) => session.delete())).map((headers) => headers.get("Idempotency-Key"));

  assert.ok(first && first === retry);
});
