// A stand-in for `@openai/agents`, with as much of its behaviour as the tests need. The tests also pass with the sources of 0.17.0.

export class Agent {
  constructor({ model }) {
    this.model = model;
  }
}

const fromLastCompaction = (items) => items.slice(Math.max(0, items.map((item) => item.type).lastIndexOf("compaction")));

/** A session that has no method to replace its history is cleared and filled, and after a failure filled with the old items. */
async function refill(session, items) {
  const before = await session.getItems();
  await session.clearSession();
  try {
    await session.addItems(items);
  } catch (error) {
    await session.clearSession();
    await session.addItems(before);
    throw error;
  }
}

/** The runner drops all that precedes a compaction item: from the model's input, and from what it stores of this turn. */
export async function run(agent, text, { session }) {
  const question = { type: "message", role: "user", content: text };
  const { output } = await agent.model.getResponse({ input: [...fromLastCompaction(await session.getItems()), question] });
  const items = fromLastCompaction([question, ...output]);
  if (items[0].type !== "compaction") await session.addItems(items);
  else if (session.replaceHistoryWithCompaction) await session.replaceHistoryWithCompaction(items);
  else await refill(session, items);
  await session.runCompaction?.();
}

export class OpenAIResponsesCompactionSession {
  constructor({ client, underlyingSession }) {
    for (const name of ["getItems", "addItems", "popItem", "clearSession"]) {
      this[name] = (...values) => underlyingSession[name](...values);
    }
    this.runCompaction = async ({ force } = {}) => {
      const input = await underlyingSession.getItems();
      if (!force && input.filter((item) => item.role !== "user" && item.type !== "compaction").length < 10) return;
      await refill(underlyingSession, (await client.responses.compact({ input })).output);
    };
  }
}
