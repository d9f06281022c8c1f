// Runs a turn with the memory tool and a tool of the app, and prints the answer: node look_up.mjs FORMAT MODEL_URL
import assert from "node:assert/strict";
import { Engram, MEMORY_TOOL } from "engram-js";

const [format, modelUrl] = process.argv.slice(2);
const WEATHER = "Sleet";

async function post(path, prompt) {
  const response = await fetch(modelUrl + path, { method: "POST", body: JSON.stringify({ model: "m", ...prompt }) });
  const body = await response.json();
  assert.ok(response.ok, body.error?.message);
  return body;
}

const api = {
  openai: {
    tool: { type: "function", function: { name: "weather" } },
    ask: async (prompt) => [(await post("/chat/completions", prompt)).choices[0].message],
    listCalls: ([reply]) => (reply.tool_calls ?? []).map((call) => ({ id: call.id, ...call.function })),
    buildResult: (call) => ({ role: "tool", tool_call_id: call.id, content: WEATHER }),
  },
  responses: {
    tool: { type: "function", name: "weather" },
    ask: async (prompt) => (await post("/responses", prompt)).output,
    listCalls: (items) => items.filter((item) => item.type === "function_call"),
    buildResult: (call) => ({ type: "function_call_output", call_id: call.call_id, output: WEATHER }),
  },
  anthropic: {
    tool: { name: "weather", input_schema: { type: "object" } },
    ask: async (prompt) => [await post("/messages", prompt)],
    listCalls: ([reply]) => reply.content.filter((block) => block.type === "tool_use"),
    buildResult: (call) => ({ role: "user", content: [{ type: "tool_result", tool_use_id: call.id, content: WEATHER }] }),
  },
}[format];

const user = new Engram().user(crypto.randomUUID());
for (const text of ["My kayak is called Otter.", "My tent is a Hilleberg."]) await user.session(crypto.randomUUID()).add(text);
await user.add("Is Friday a good day?");
while (true) {
  const replies = await api.ask(
    await user.prompt(format, { memory_tool: true, tools: [api.tool], recall: "strict", profile: false }),
  );
  const calls = api.listCalls(replies);
  await user.addAll([...replies, ...calls.filter((call) => call.name !== MEMORY_TOOL).map(api.buildResult)]);
  if (!calls.length) break;
}
console.log((await user.session().latest(1))[0].content);
